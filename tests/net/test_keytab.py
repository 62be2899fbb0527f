"""Only the live keys of exactly one principal are selected from a keytab."""

import pytest

from yakt.net.keytab import with_only

VERSION = b"\x05\x02"
OWN = "kafka/k1@EXAMPLE.COM"


def entry(realm, *components, key=b"key", is_deleted=False):
    texts = b"".join(len(text).to_bytes(2) + text.encode() for text in (realm, *components))
    body = len(components).to_bytes(2) + texts + key
    return (-len(body) if is_deleted else len(body)).to_bytes(4, signed=True) + body


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(entry("EXAMPLE.COM", "kafka", "k1", is_deleted=True), id="deleted"),
        pytest.param(entry("EXAMPLE.COM", "kafka", "k10"), id="longer host"),
        pytest.param(entry("EXAMPLE.COM", "host", "k1"), id="other service"),
        pytest.param(entry("EXAMPLE.ORG", "kafka", "k1"), id="other realm"),
        pytest.param(entry("EXAMPLE.COM", "kafka", "k1", "more"), id="further component"),
    ],
)
def test_an_entry_that_differs_in_one_respect_is_left_out(other):
    old = entry("EXAMPLE.COM", "kafka", "k1", key=b"old")
    new = entry("EXAMPLE.COM", "kafka", "k1", key=b"new")
    assert with_only(VERSION + old + other + new, OWN) == VERSION + old + new
    assert with_only(VERSION + other, OWN) is None
