"""Patterns mean what they mean in Java. tests/kafka/real/test_same_users.py asks Java itself."""

import pytest

from tests.kafka.lab.user_names import EXAMPLES, marking, user_in_yakt
from yakt.net.kerberos_rules import user_of
from yakt.net.principal_rules import check_rules, mapped_name


@pytest.mark.parametrize(("pattern", "text", "marked"), EXAMPLES)
def test_a_pattern_matches_what_it_matches_in_java(pattern, text, marked):
    assert user_in_yakt(marking(pattern, text)) == marked


def test_quoted_text_works_in_conditions_and_for_certificates():
    rules = r"RULE:[1:$1@$0](.*@\QA.COM\E)s/@.*//"
    assert [user_of(rules, principal, "HOME") for principal in ("al@A.COM", "al@AxCOM")] == ["al", ""]
    assert mapped_name(r"RULE:CN=(.*),O=\QA (EU)\E/$0001/", "CN=al,O=A (EU)") == "al"


@pytest.mark.parametrize(
    "pattern",
    [r"\Ga", r"\X", r"\141", "[&&a]", "(?<=a+)b", "(^|a){2}", r"(?!(a))\1", r"\x{110000}", "[a", "a)", "(" * 999],
    ids=lambda pattern: pattern[:12],
)
def test_a_pattern_without_an_exact_translation_is_refused(pattern):
    with pytest.raises(ValueError, match="cannot be used"):
        check_rules(f"RULE:{pattern}/x/")


@pytest.mark.parametrize("pattern", [r"(?:(\w))+c", "(?=(a))b|a", "(a)?+b", r"(?:(\w)+,)*", "(?:(^)|a)+"])
def test_a_group_that_java_fills_differently_is_refused_only_if_it_is_used(pattern):
    check_rules(f"RULE:{pattern}/$0/")
    with pytest.raises(ValueError, match="uses group 1"):
        check_rules(f"RULE:{pattern}/$1/")


@pytest.mark.parametrize(
    "pattern",
    [
        "^(?=.*CN=([^,]+)).*$",
        r"(?:.*,)?CN=((?:\\,|[^,])++).*",
        "(?:CN=([^,]*),?|[^,]+,?)+",
        "CN=(?P<user>[a-z]{,9})(?#only Python has this syntax).*",
    ],
)
def test_the_patterns_of_earlier_releases_stay_accepted(pattern):
    assert mapped_name(f"RULE:{pattern}/$1/", "CN=al,O=x") == "al"


@pytest.mark.parametrize(
    ("pattern", "name"), [(r"admin\b.*", "adminé"), (r"a\R", "a\r\n"), ("^.*?", "😀"), (r"\B", "a😀")]
)
def test_no_later_rule_applies_if_the_result_in_java_is_not_known(pattern, name):
    assert mapped_name(f"RULE:{pattern}/admin/,DEFAULT", name) == ""
    assert user_of(f"RULE:[1:$1]s/{pattern}/admin/g,DEFAULT", f"{name}@HOME", "HOME") == ""


@pytest.mark.parametrize("rule", ["RULE:^CN=.*/$1/", "RULE:^CN=(.*)/$2$3/"])
def test_a_replacement_that_fails_in_kafka_gives_no_user(rule):
    assert mapped_name(f"{rule},DEFAULT", "CN=al") == ""
