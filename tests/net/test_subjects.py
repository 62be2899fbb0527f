"""Different subjects give different principals."""

import random

import pytest

from tests.support.subjects import BMP, TELETEX, UNIVERSAL, UTF8, element, named, random_subject, subject, unsigned
from yakt.net.certificates import principal_of, subject_of
from yakt.ops.directory.logins import PRINCIPAL_RULES


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("rule", ["subject", "cn", "DEFAULT", PRINCIPAL_RULES])
def test_different_names_give_one_principal_only_if_the_rule_says_so(rule):
    chance = random.Random(rule)
    names = {}
    for _ in range(4000):
        said, encoded = random_subject(chance)
        if rule == "cn":
            said = [text for part in said for kind, text in part if kind == "CN"][-1:]
        principal = principal_of(unsigned(encoded), rule)
        assert bool(principal) == bool(said)
        if principal == "User:all-brokers":
            assert said in [((("CN", "broker" + digits),),) for digits in ("00", "0000")]
        else:
            assert names.setdefault(principal, said) == said


@pytest.mark.parametrize(
    ("tag", "name", "garbled"),
    [(TELETEX, "Müller", "M\ufffdller"), (BMP, "扲潫敲", "broker"), (BMP, "a_b", r"\00a\00_\00b"), (UTF8, "ü", "ü")],
)
def test_a_string_is_decoded_by_its_tag(tag, name, garbled):
    certificate = unsigned(named(tag, name))
    assert principal_of(certificate, "subject") == f"User:CN={name}"
    assert principal_of(certificate, "cn") == f"User:{name}"
    assert principal_of(certificate, "subject", garbled=True) == f"User:CN={garbled}"


def test_a_value_that_java_does_not_take_for_a_string_is_not_read_as_one():
    assert subject_of(unsigned(named(UNIVERSAL, "a"))) == "CN=#1c0400000061"
    sequence = unsigned(subject([("CN", element(0x30, b"admin"))]))
    assert [principal_of(sequence, rule) for rule in ("subject", "cn")] == ["User:CN=#300561646d696e", ""]


@pytest.mark.parametrize("rule", ["subject", "cn", "RULE:.*/admin/"])
@pytest.mark.parametrize(
    "value", [element(UTF8, b"M\xfcller"), element(BMP, b"\0a\0"), element(BMP, b"\xd8\0"), b"\x2c\x80\4\1a\0\0"]
)
def test_bytes_that_do_not_decode_give_no_user(rule, value):
    certificate = unsigned(subject([("CN", value)]))
    assert principal_of(certificate, rule) == ""
    assert value.hex() in subject_of(certificate)


def test_a_subject_without_a_length_is_not_taken_for_an_empty_one():
    certificate = unsigned(b"\x30\x80" + named(UTF8, "a")[2:] + b"\0\0")
    assert principal_of(certificate, "RULE:^$/admin/,DEFAULT") == ""
