"""Patterns mean what they mean in Java. tests/kafka/real/test_same_users.py asks Java itself."""

import pytest

from tests.kafka.lab.user_names import EXAMPLES, marking, user_in_yakt
from yakt.net.kerberos_rules import doubtful_kerberos_rules, user_of
from yakt.net.principal_rules import check_rules, doubtful_rules, mapped_name


@pytest.mark.parametrize(("pattern", "text", "marked"), EXAMPLES)
def test_a_pattern_matches_what_it_matches_in_java(pattern, text, marked):
    assert user_in_yakt(marking(pattern, text)) == marked


def test_quoted_text_works_in_conditions_and_for_certificates():
    rules = r"RULE:[1:$1@$0](.*@\QA.COM\E)s/@.*//"
    assert [user_of(rules, principal, "HOME") for principal in ("al@A.COM", "al@AxCOM")] == ["al", ""]
    assert mapped_name(r"RULE:CN=(.*),O=\QA (EU)\E/$0001/", "CN=al,O=A (EU)") == "al"


@pytest.mark.parametrize(
    "pattern",
    [r"\Ga", r"\X", "(?<=a+)b", "a{99999999999}", r"\x{110000}", r"\N{KEYCAP DIGIT ONE}", "[a", "a)", "(" * 999],
    ids=lambda pattern: pattern[:12],
)
def test_a_pattern_that_python_cannot_read_either_is_refused(pattern):
    with pytest.raises(ValueError, match="cannot be used"):
        check_rules(f"RULE:{pattern}/x/")


@pytest.mark.parametrize("pattern", [r"(?:(\w))+c", "(?=(a))b|a", "(a)?+b", r"(?:(\w)+,)*", "(?:(^)|a)+"])
def test_a_group_that_java_fills_differently_gets_a_warning_only_if_it_is_used(pattern):
    assert not any(doubtful_rules(rf"RULE:{pattern}/$0\\g<1>/"))
    [(_, doubt)] = doubtful_rules(f"RULE:{pattern}/$1/")
    assert "uses group 1" in doubt


@pytest.mark.parametrize("pattern", [r"(?:(\w))+", "^(a)?+", "^(^|a){2}$", "([&&a])", r"(\141)", r"(a)(?!(b))\2?"])
def test_a_rule_without_an_exact_translation_keeps_its_user_and_gets_a_warning(pattern):
    rules = f"RULE:b/c/,RULE:{pattern}/x$1/"
    assert mapped_name(rules, "a") == "xa"
    assert [number for number, _ in doubtful_rules(rules)] == [2]

    rules = f"DEFAULT,RULE:[1:$1]s/{pattern}/x$1/"
    assert user_of(rules, "a@AWAY", "HOME") == "xa"
    assert [number for number, _ in doubtful_kerberos_rules(rules)] == [2]


def test_a_condition_without_an_exact_translation_gets_a_warning():
    assert any(doubtful_kerberos_rules("RULE:[1:$1]([&&a])"))


@pytest.mark.parametrize(
    ("rule", "user"),
    [
        ("^CN=(.*?),OU=ops.*$/$1/", "Al"),
        ("^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$3/L", "al@x"),
        ("^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U", "AL"),
        ("^CN=([^,]*),(OU=[^,]*,)*O=([^,]*).*$/$1.$2$3/", "Al.OU=eu,x"),
        ("^CN=([^,]+)(?:,OU=([^,]+))+(,.*|$)/$1.$2/", "Al.eu"),
        (r"(?i)^(.*,\s*)?cn=([\w.-]+)(,.*)?$/$2/", "Al"),
    ],
)
def test_everyday_rules_for_certificates_work_without_a_warning(rule, user):
    assert mapped_name(f"RULE:{rule},DEFAULT", "CN=Al,OU=ops,OU=eu,O=x,L=Köln,ST=n,C=DE") == user
    assert not any(doubtful_rules(f"RULE:{rule},DEFAULT"))


@pytest.mark.parametrize(
    ("rule", "name", "user"),
    [
        ("[1:$1@$0](.*@A.COM)s/@.*///L", "Al", "al"),
        (r"[1:$1](App\..*)s/App\.(.*)/$1/g", "App.shop", "shop"),
        ("[2:$1/$2@$0]([ndj]n/.*@A.COM)s/.*/hdfs/", "nn/h1", "hdfs"),
        (r"[2:$1@$0](.*@\QA.COM\E$)s/@\QA.COM\E$//", "kafka/h1", "kafka"),
        ("[2:$1;$2](^.*;admin$)s/;admin$//", "al/admin", "al"),
    ],
)
def test_everyday_rules_for_kerberos_work_without_a_warning(rule, name, user):
    assert user_of(f"RULE:{rule},DEFAULT", f"{name}@A.COM", "HOME") == user
    assert not any(doubtful_kerberos_rules(f"RULE:{rule},DEFAULT"))


@pytest.mark.parametrize(
    "pattern",
    [
        "^(?=.*CN=([^,]+)).*$",
        r"(?:.*,)?CN=((?:\\,|[^,])++).*",
        "(?:CN=([^,]*),?|[^,]+,?)+",
    ],
)
def test_groups_in_lookaheads_and_loops_give_the_user(pattern):
    assert mapped_name(f"RULE:{pattern}/$1/", "CN=al,O=x") == "al"


@pytest.mark.parametrize("pattern", ["CN=(?P<user>[a-z]+).*", "CN=([a-z]{,9}).*", "CN=([a-z]+)(?#comment).*"])
def test_syntax_that_only_python_has_keeps_its_user_and_gets_a_warning(pattern):
    """A broker does not start with such a rule."""
    rule = f"RULE:{pattern}/$1/"
    assert mapped_name(rule, "CN=al,O=x") == "al"
    assert [number for number, _ in doubtful_rules(rule)] == [1]


@pytest.mark.parametrize(
    ("pattern", "name"), [(r"admin\b.*", "adminé"), (r"a\R", "a\r\n"), ("^.*?", "😀"), (r"\B", "a😀")]
)
def test_no_later_rule_applies_if_the_result_in_java_is_not_known(pattern, name):
    assert mapped_name(f"RULE:{pattern}/admin/,DEFAULT", name) == ""
    assert user_of(f"RULE:[1:$1]s/{pattern}/admin/g,DEFAULT", f"{name}@HOME", "HOME") == ""


@pytest.mark.parametrize("rule", ["RULE:^CN=.*/$1/", "RULE:^CN=(.*)/$2$3/"])
def test_a_replacement_that_fails_in_kafka_gives_no_user(rule):
    assert mapped_name(f"{rule},DEFAULT", "CN=al") == ""
