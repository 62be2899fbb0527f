"""The rules that derive a user name from a Kerberos principal."""

import pytest

from yakt.net.kerberos_rules import check_kerberos_rules, user_of


@pytest.mark.parametrize(
    ("rules", "principal", "user"),
    [
        ("DEFAULT", "kafka/k1@HOME", "kafka"),
        ("DEFAULT", "kafka@AWAY", ""),
        ("DEFAULT", "a/b/c@HOME", ""),
        ("DEFAULT", r"admin\/x@HOME", ""),
        ("DEFAULT, RULE:[1:$1.$0]/L", "Al@AWAY", "al.away"),
        ("RULE:[1:x],RULE:[2:$2]U,DEFAULT", "a/b@HOME", "B"),
        ("RULE:[1:$1](a)s/a/x/,DEFAULT", "anna@HOME", "anna"),
        ("RULE:[1:$1]s/a/x/", "anna@HOME", "xnna"),
        ("RULE:[1:$1]s/(a)/$1$1/g/U", "anna@HOME", "AANNAA"),
        ("RULE:[1:$1]s/.*?/x/g", "ab@HOME", "xaxbx"),
        ("RULE:[1:$1@$0],DEFAULT", "a@HOME", ""),
        ("RULE:[2:$1/$2],DEFAULT", "a/b@HOME", ""),
        ("RULE:[1:$1]s/.*//,DEFAULT", "a@HOME", ""),
    ],
)
def test_the_first_rule_that_applies_decides(rules, principal, user):
    assert user_of(rules, principal, "HOME") == user


@pytest.mark.parametrize(
    "rest", [":$1]", "1:$2]", "1:$]", "1:$1](*)", "1:$1]s/a/$1/", "1:$1]s/a/\\/", "1:$1]x", "1:a],"]
)
def test_a_bad_rule_is_found_before_it_is_applied(rest):
    with pytest.raises(ValueError, match=r": (write|use) "):
        check_kerberos_rules(f"DEFAULT,RULE:[{rest}")
