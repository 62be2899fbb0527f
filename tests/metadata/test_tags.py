"""YAKt's tags: the bytes that TAGS.md quotes, round trips, what other releases add, what is refused."""

import re
from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.metadata.record_values import written_records
from yakt.batch import Endpoint, SnapshotHeader, Voter, Voters
from yakt.errors import CodecError
from yakt.ids import NodeId, Uuid
from yakt.metadata import tags
from yakt.metadata.certificates import BrokerCertificate, Validity
from yakt.metadata.codec import decode, encode
from yakt.metadata.records import BrokerEndpoint, NoOpRecord, Record, RegisterBrokerRecord, TopicRecord
from yakt.metadata.rows import BrokerEvidence, ClosedBroker, RememberedRequest
from yakt.metadata.tags import (
    BackupTag,
    ImageHashTag,
    OriginTag,
    ProducerState,
    RegistrationTag,
    StateTag,
    backup_tag_of,
    image_hash_of,
    image_hash_record,
    origin_tag_of,
    plain_tags,
    registration_tag_of,
    remembered_request,
    state_record,
    state_tag_of,
    with_backup,
    with_origin,
    with_registration,
)
from yakt.wire.control import decode_control, encode_control

SPEC = Path(tags.__file__).with_name("TAGS.md").read_text()
QUOTED = [bytes.fromhex(block) for block in re.findall(r"```text\n([0-9a-f\n]+)```", SPEC)]
QUOTED_CONTROL = [bytes.fromhex(block) for block in re.findall(r"```\n([0-9a-f\n]+)```", SPEC)]

INCARNATION = Uuid(bytes.fromhex("11111111222243338444555555555555"))
TOPIC = TopicRecord("demo", Uuid(bytes.fromhex("99999999888847778666555544443333")))
REQUEST = OriginTag(
    4,
    client="shop",
    address="127.0.0.1:40112",
    request="r-17",
    by="ann",
    reason="new shop",
    crc=0x8A9136AA,
    answer={"id": "mZmZmYiIR3eGZlVVRENzMw", "partitions": 3},
)
BROKER = RegisterBrokerRecord(1, INCARNATION, 5, (BrokerEndpoint("PLAINTEXT", "h", 9092, 0),), (), None)
ROWS = StateTag(
    producers=(ProducerState(7000, 1, 5), ProducerState(7001, removed=True)),
    closed_brokers=(ClosedBroker(4, 9, INCARNATION, "b4.local", 9092, "PLAINTEXT", "r1", 2, 77, 1_700_000_000_000),),
    requests=(RememberedRequest("shop", "r-17", 0x8A9136AA, 80, {"id": "x"}, 1_700_000_000_000),),
)

EXAMPLES: list[Record] = [
    with_origin(TOPIC, OriginTag(4)),
    with_origin(TOPIC, REQUEST),
    with_registration(BROKER, RegistrationTag(3, 4000, "Telnet")),
    image_hash_record(ImageHashTag(2, 300, 0xFEDCBA9876543210)),
    state_record(ROWS),
    state_record(StateTag(evidence=(BrokerEvidence(11, ("SSL",), (12,)),))),
    state_record(StateTag(evidence=(BrokerEvidence(11, has_stopped_copying=True),))),
    state_record(StateTag(certificates=(BrokerCertificate(11, 5, Validity(256, 512)),))),
]


@pytest.mark.parametrize(("record", "quoted"), list(zip(EXAMPLES, QUOTED, strict=True)), ids=range(len(EXAMPLES)))
def test_bytes_are_those_of_the_spec(record: Record, quoted: bytes) -> None:
    assert encode(record) == quoted
    assert decode(quoted) == record


def test_the_address_of_a_voter_is_that_of_the_spec() -> None:
    endpoint = Endpoint("CONTROLLER", "127.0.0.1", 7404)
    directory = Uuid(bytes.fromhex("11111111222233334444555555555555"))
    voters = Voters((Voter(NodeId(4), directory, (endpoint,), peer_address="10.0.0.4:7101"),))
    key, value = encode_control(voters)
    assert value == QUOTED_CONTROL[0]
    assert decode_control(key, value) == voters


def test_the_header_of_a_backup_is_that_of_the_spec() -> None:
    quoted = QUOTED_CONTROL[1]
    tag = BackupTag(1230, "demo", (1, 2, 3))
    header = with_backup(SnapshotHeader(1_700_000_000_000), tag)
    key, value = encode_control(header)
    assert value == quoted
    decoded = decode_control(key, quoted)
    assert isinstance(decoded, SnapshotHeader)
    assert backup_tag_of(decoded) == tag
    assert backup_tag_of(SnapshotHeader(0)) is None
    part = with_backup(header, msgspec.structs.replace(tag, missing="gap"))
    assert encode_control(part)[1] == quoted.replace(b"\x1b", b"\x21")[:-1] + bytes.fromhex("01000404676170")


def test_what_the_examples_say() -> None:
    topic, request, broker, hashed, state, *_ = map(decode, QUOTED)
    assert origin_tag_of(topic) == OriginTag(4)
    assert origin_tag_of(request) == REQUEST
    assert isinstance(broker, RegisterBrokerRecord)
    assert registration_tag_of(broker) == RegistrationTag(3, 4000, "Telnet")
    assert isinstance(hashed, NoOpRecord)
    assert image_hash_of(hashed) == ImageHashTag(2, 300, 0xFEDCBA9876543210)
    assert isinstance(state, NoOpRecord)
    assert state_tag_of(state) == ROWS


def test_no_tag_means_nothing_is_known() -> None:
    assert origin_tag_of(TOPIC) is None
    assert registration_tag_of(BROKER) is None
    assert image_hash_of(NoOpRecord()) is None
    assert state_tag_of(NoOpRecord()) is None


JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-(1 << 63), (1 << 63) - 1) | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=5,
)
ANSWERS = st.dictionaries(st.text(max_size=9), JSON, max_size=4)
TEXT = st.text(max_size=30)
ORIGINS = st.builds(
    OriginTag,
    st.integers(1, 10_000),
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    st.integers(0, (1 << 32) - 1),
    st.none() | ANSWERS,
)


@given(written_records(), ORIGINS)
@settings(max_examples=50)
def test_origins_round_trip_on_any_record(record: Record, origin: OriginTag) -> None:
    marked = with_origin(record, origin)
    found = decode(encode(marked))
    assert origin_tag_of(found) == origin
    # All else is as it was, other tags included.
    assert msgspec.structs.replace(found, tags=tuple(pair for pair in found.tags if pair[0] != tags.ORIGIN)) == record
    assert with_origin(marked, OriginTag(1)) == with_origin(record, OriginTag(1))


@given(ANSWERS)
@settings(max_examples=50)
def test_answers_keep_order_and_types(answer: dict[str, object]) -> None:
    found = origin_tag_of(with_origin(TOPIC, OriginTag(2, client="c", request="r", crc=5, answer=answer)))
    assert found is not None
    assert found.answer == answer
    assert list(found.answer) == list(answer)
    assert remembered_request(found, 100) == RememberedRequest("c", "r", 5, 101, answer, principal="")


def test_fields_of_a_later_release_are_skipped() -> None:
    [(tag, data)] = with_origin(TOPIC, OriginTag(4, by="ann")).tags
    later = data[:-1] + b"\x01\x63\x02ab"
    assert origin_tag_of(msgspec.structs.replace(TOPIC, tags=((tag, later),))) == OriginTag(4, by="ann")


@pytest.mark.parametrize("size", range(12))
def test_cut_short(size: int) -> None:
    [(tag, data)] = with_origin(TOPIC, OriginTag(4, by="ann")).tags
    with pytest.raises(CodecError, match="tag 10000, OriginTag: "):
        origin_tag_of(msgspec.structs.replace(TOPIC, tags=((tag, data[:size]),)))


def test_an_answer_that_is_no_json_is_refused() -> None:
    [(tag, data)] = with_origin(TOPIC, OriginTag(1, request="r", answer={"n": 7})).tags
    with pytest.raises(CodecError, match=r"OriginTag\.answer"):
        origin_tag_of(msgspec.structs.replace(TOPIC, tags=((tag, data.replace(b"\x027\0", b"\x02{\0")),)))


def test_a_reason_too_long_is_refused() -> None:
    with pytest.raises(CodecError, match=r"OriginTag\.reason: 32768 bytes"):
        with_origin(TOPIC, OriginTag(1, reason="x" * 32_768))


def test_shown_to_people() -> None:
    assert plain_tags(with_origin(TOPIC, OriginTag(4))) == {}
    assert plain_tags(msgspec.structs.replace(TOPIC, tags=((77, b"\xab"),))) == {"77": "ab"}
    assert plain_tags(EXAMPLES[2]) == {"registration": {"changes": 3, "sessionMs": 4000, "protocol": "Telnet"}}
    assert plain_tags(EXAMPLES[3]) == {"imageHash": {"form": 2, "endOffset": 300, "hash": "0xfedcba9876543210"}}
