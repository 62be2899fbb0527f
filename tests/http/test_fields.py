"""The fields of JSON bodies, in the forms that clients send them."""

import json
import sys

import pytest

from yakt.errors import RefusedError
from yakt.http.rest.fields import Fields, parse_body
from yakt.http.rest.schemas import field_names

TRAILING_COMMA = (
    "line 2, column 14: remove the comma"
    if sys.version_info >= (3, 13)
    else "line 3, column 1: remove the comma before it"
)


def test_a_body_may_have_an_envelope_around_its_fields() -> None:
    plain = parse_body(b'{"name": "t", "partitions": "3", "rackId": "", "x": null}', "TopicRecord")
    assert (plain.text("name"), plain.number("partitions"), plain.text("rackId")) == ("t", 3, None)
    assert plain.is_null("x")
    assert not plain.is_null("rackId")
    inside = parse_body(
        b'{"type":"metadata","name":"TopicRecord","fields":{"name":"t"},"timestamp":"1"}', "TopicRecord"
    )
    assert inside.text("name") == "t"
    change = b'{"name":"BrokerRegistrationChangeBrokerRecord","fields":{"brokerId":"1"}}'
    assert parse_body(change, "RegistrationChangeBrokerRecord").number("brokerId") == 1


@pytest.mark.parametrize(
    "body", [b"{", b"[]", b"1", b'"x"', b"\xff", b'{"name":"TopicRecord","fields":{}}', b"[" * 100_000]
)
def test_what_is_no_body_of_that_record_is_refused(body: bytes) -> None:
    with pytest.raises(RefusedError):
        parse_body(body, "RegisterBrokerRecord")


@pytest.mark.parametrize(
    ("value", "shown"),
    [(True, "true"), (1.5, "1.5"), ([], "a list"), ({}, "an object"), ("N/A", '"N/A"'), ("1e3", '"1e3"'),
     (2**63, "9223"), ("4_30", '"4_30"'), ("+4", '"\\+4"')],
)  # fmt: skip
def test_what_is_no_whole_number_is_refused_and_repeated(value: object, shown: str) -> None:
    with pytest.raises(RefusedError, match=f"n must be a whole number, not {shown}"):
        Fields({"n": value}).required_number("n")


@pytest.mark.parametrize("value", [3, 3.0, "3", " 3 "])
def test_whole_numbers_are_read_in_each_form(value: object) -> None:
    """Lua, R and pandas write whole numbers with a point."""
    assert Fields({"n": value}).required_number("n") == 3


@pytest.mark.parametrize("value", [7, 1.5, True, ["x"], {"x": 1}])
def test_a_text_must_be_a_json_string(value: object) -> None:
    with pytest.raises(RefusedError, match="name must be a string"):
        Fields({"name": value}).text("name")


def test_an_unknown_field_is_refused_instead_of_ignored() -> None:
    """{"partitons": 6} made a topic without partitions."""
    known = field_names("TopicRecord")
    Fields({"name": "x", "topicUUID": "", "partitions": 3}).check_names(known)
    for name, meant in (("partitons", "partitions"), ("Partitions", "partitions"), ("colour", None)):
        with pytest.raises(RefusedError, match=f"no field {name}") as refused:
            Fields({"name": "x", name: ""}).check_names(known)
        assert refused.value.details.get("did-you-mean") == meant


def test_a_record_can_be_sent_back_as_it_was_shown() -> None:
    shown = {
        "type": "metadata", "name": "TopicRecord", "fields": {"topicUUID": "u", "name": "t"}, "timestamp": "",
        "offset": 3, "topicUUID": "u", "partitions": [],
    }  # fmt: skip
    parse_body(json.dumps(shown).encode(), "TopicRecord").check_names(field_names("TopicRecord"))
    broker = {"internalUUID": "u", "brokerId": 1, "brokerEpoch": 4, "brokerHost": "h", "epoch": 0}
    for record in ("RegistrationChangeBrokerRecord", "BrokerKey", "MetadataFetch"):
        Fields(dict(broker)).check_names(field_names(record))
    whole = json.dumps({"name": "RegisterBrokerRecord", "fields": broker}).encode()
    assert parse_body(whole, "BrokerKey").number("brokerId") == 1
    with pytest.raises(RefusedError, match="no field feilds"):
        parse_body(json.dumps({**shown, "feilds": {}}).encode(), "TopicRecord")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("{“name”: 1}", "line 1, column 2: this is a typographic quotation mark"),
        ("{'name': 1}", "strings need double quotes"),
        ('{\n  "name": "x",\n}', TRAILING_COMMA),
        ('{"name":\u00a0"x"}', "no-break space"),
        ('{"name": "x"} // a comment', "Extra data in line 1, column 15: JSON has no comments"),
        ("[" * 100_000, "nested too deeply"),
        ('{"partitions": NaN}', "JSON has no NaN"),
        ('```json\n{"name": "x"}\n```', "code fence"),
    ],
)
def test_a_body_that_is_no_json_gets_the_place_and_the_cause(text: str, cause: str) -> None:
    with pytest.raises(RefusedError) as refused:
        parse_body(text.encode())
    assert refused.value.code == "BAD_SYNTAX"
    assert cause in refused.value.message


def test_a_body_in_an_old_code_page_is_refused_with_the_place() -> None:
    with pytest.raises(RefusedError, match="byte 0xfc in line 2, column 11 is not UTF-8"):
        parse_body('{\n"name": "Müller"}'.encode("cp1252"))
