"""Names from the subjects of certificates, by Kafka's mapping rules."""

import pytest

from yakt.net.principal_rules import check_rules, mapped_name


@pytest.mark.parametrize(
    ("rules", "subject", "name"),
    [
        ("DEFAULT", "CN=alice,O=x", "CN=alice,O=x"),
        ("RULE:^CN=(.*?),OU=ops.*$/$1/L, DEFAULT", "CN=Alice,OU=ops,O=x", "alice"),
        ("RULE:^CN=(.*?),OU=ops.*$/$1/L, DEFAULT", "CN=Alice,OU=dev,O=x", "CN=Alice,OU=dev,O=x"),
        ("RULE:^CN=(.*?),OU=ops.*$/$1/L", "CN=Alice,OU=dev,O=x", ""),
        ("RULE:CN=a/b/", "CN=alice", ""),
        ("RULE:^CN=(\\w+),O=(\\w+)$/$1@$2/U,,", "CN=a,O=x", "A@X"),
        ("RULE:^CN=(?<host>[^,]+),O=a\\/b$/${host}\\/\\$/", "CN=h,O=a/b", "h/$"),
        ("RULE:^CN=(a)(b)?$/$12$2$4/", "CN=a", "a2$4"),
        ("RULE:^CN=(\\w+)$/$1/", "CN=é", ""),
        ("RULE:(.*)/x$1/", "CN=a", "xCN=ax"),  # Java's replaceAll finds the empty end too
    ],
)
def test_the_first_rule_that_matches_the_whole_subject_counts(rules: str, subject: str, name: str) -> None:
    check_rules(rules)
    assert mapped_name(rules, subject) == name


def test_text_after_an_empty_match_stays_in_the_name_as_in_java() -> None:
    rules = "RULE:(?:CN=(admin))?.*?/$1/"
    assert mapped_name(rules, "CN=admin") == "admin"
    assert mapped_name(rules, "CN=admin-guest") == "admin-guest"


@pytest.mark.parametrize(
    "rules",
    ["", "cn", "DEFAULTS", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:\\p{IsLatin}/b/", "RULE:[a&&]/b/", "RULE:a/$/"],
)
def test_a_rule_that_could_name_somebody_else_than_kafka_does_is_refused(rules: str) -> None:
    with pytest.raises(ValueError, match="write"):
        check_rules(rules)
