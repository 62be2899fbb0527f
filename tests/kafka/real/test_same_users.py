"""The rules for certificates and for Kerberos never give another user than Kafka's own classes do."""

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.user_names import EXAMPLES, marking, random_cases, user_in_yakt, users_in_kafka

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
PROPERTIES = """
    ASCII Alnum Alpha Blank Cntrl Digit Graph Lower Print Punct Space Upper XDigit L Lu IsLl gc=Lt LC LD M N P S Z C
    IsAlphabetic IsControl IsDigit IsLetter IsPunctuation javaDigit javaLetter javaLetterOrDigit javaSpaceChar
"""


def test_the_examples_have_the_results_of_java(kafka_tools):
    cases = [marking(pattern, text) for pattern, text, _ in EXAMPLES]
    assert users_in_kafka(kafka_tools(NEWEST).release, cases) == [marked for _, _, marked in EXAMPLES]


def test_classes_and_cases_have_the_same_characters(kafka_tools):
    """These blocks are the same in all recent versions of Unicode."""
    codes = (*range(0x290), *range(0x370, 0x480), *range(0x1EA0, 0x2070), *range(0x2100, 0x2500))
    text = "".join(chr(code) for code in codes if chr(code) not in "/@\\" and code not in range(0x2427, 0x2440))
    patterns = [rf"{flag}\p{{{name}}}" for name in PROPERTIES.split() for flag in ("", "(?i)")]
    patterns += [rf"{flag}\{letter}" for letter in "dhsvwW" for flag in ("", "(?U)", "(?iu)")]
    patterns += [f"(?iu){form}" for letter in "iIksµÿİǅςᾳ" for form in (letter, f"[{letter}]", f"[{letter}-ῳ]")]
    cases = [marking(pattern, text) for pattern in patterns]
    users = users_in_kafka(kafka_tools(NEWEST).release, cases)
    assert [case.rules for case, user in zip(cases, users, strict=True) if user_in_yakt(case) != user] == []


def test_random_rules_give_the_same_user_or_none(kafka_tools):
    cases = list(random_cases(seed=0, rule_count=5000))
    users = users_in_kafka(kafka_tools(NEWEST).release, cases)
    results = [(case, user, user_in_yakt(case)) for case, user in zip(cases, users, strict=True) if user is not None]
    assert [(case, user, own) for case, user, own in results if own and own != user] == []
    assert sum(own == user for _, user, own in results) > len(cases) / 2
