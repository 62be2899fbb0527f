"""The codec reads and writes every frame that was recorded between Kafka's own programs (tests/testdata/README.md)."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.kafka.recorded import lowered, plain, same
from yakt.errors import CodecError
from yakt.kafka import apis, codec
from yakt.kafka.apis import API_VERSIONS, APIS, Api

BY_NAME = {api.name: api for api in APIS.values()}
VOTER_APIS = {"Vote", "BeginQuorumEpoch", "EndQuorumEpoch"}


def exchanges(directory: Path) -> Iterator[tuple[str, Api, int, str, str, Any]]:
    """For each recorded frame: its place, the API and version, "request" or "response", the frame, and its content."""
    for path in sorted(directory.glob("*.jsonl")):
        for number, connection in enumerate(path.read_text().splitlines(), 1):
            entry = json.loads(connection)
            if "hex" in entry and (api := BY_NAME.get(entry["api"])) is not None:
                yield f"{path.name}:{number}", api, entry["version"], entry["event"], entry["hex"], entry["decoded"]
            elif "case" in entry and (api := BY_NAME.get(entry.get("name", ""))) is not None:
                for way in ("request", "response"):
                    if entry[way] is not None and entry["decoded"].get(way) is not None:
                        where = f"{path.name}:{entry['case']}"
                        yield where, api, entry["version"], way, entry[way], entry["decoded"][way]
    for path in sorted((directory / "api").glob("*.jsonl")):
        for number, connection in enumerate(path.read_text().splitlines(), 1):
            entry = json.loads(connection)
            if (api := APIS.get(entry["api"])) is not None:
                for way in ("request", "response"):
                    if entry[way] is None:
                        continue
                    where = f"{path.name}:{number}"
                    yield where, api, entry["version"], way, entry[way], entry["decoded"][way]


@pytest.mark.slow
def test_recorded_frames_are_decoded_and_encoded_as_by_kafka(kafka_wire: Path) -> None:
    count = 0
    for where, api, version, way, text, decoded in exchanges(kafka_wire):
        if not api.min_version <= version <= api.max_version:
            continue
        if api is API_VERSIONS and decoded.get("ErrorCode") == 35:
            version = 0
        frame = bytes.fromhex(text)
        if way == "request":
            header = codec.decode_header(frame)
            assert (header.api, header.version) == (api, version), where
            body = codec.decode_body(header, frame)
            again = codec.encode_request(api, version, header.correlation, header.client_id, body)
            struct = api.request
        else:
            correlation, body = codec.decode_response(api, version, frame)
            again = codec.encode_response(codec.Header(api, version, correlation, "", 0), body)
            struct = api.response
        assert again == frame, where
        assert same(plain(struct, body, version), lowered(decoded)), where
        count += 1
    assert count > 3900


def test_there_are_recorded_frames_of_every_api(kafka_wire: Path) -> None:
    """Except for those of SASL, one that no client sends to a controller, and one that is newer than the recordings."""
    seen = {
        (api.name, way)
        for _, api, version, way, _, _ in exchanges(kafka_wire)
        if api.min_version <= version <= api.max_version
    }
    missing = {(api.name, way) for api in APIS.values() for way in ("request", "response")} - seen
    assert {name for name, _ in missing} == {
        "DescribeDelegationToken", "SaslAuthenticate", "SaslHandshake", "UnregisterController",
    }  # fmt: skip


def test_recorded_requests_in_envelopes(kafka_wire: Path) -> None:
    count = 0
    for _, api, version, way, text, _ in exchanges(kafka_wire):
        if api is not apis.ENVELOPE or way != "request":
            continue
        frame = bytes.fromhex(text)
        inside = codec.decode_body(codec.decode_header(frame), frame).request_data
        try:
            header = codec.decode_header(inside)
            body = codec.decode_body(header, inside) if header.is_supported else None
        except CodecError:
            continue  # an unsupported API, or a request that was invalid on purpose
        if header.is_supported:
            again = codec.encode_request(header.api, header.version, header.correlation, header.client_id, body)
            assert again == inside
            count += 1
        assert version == 0
    assert count > 100


def test_a_recorded_response_to_an_unsupported_version(kafka_wire: Path) -> None:
    answers = [
        bytes.fromhex(entry["response"])
        for connection in (kafka_wire / "probes-3.9.1.jsonl").read_text().splitlines()
        if (entry := json.loads(connection))["name"] == "ApiVersions" and entry["version"] == 99
    ]
    for answer in answers:
        _, body = codec.decode_response(API_VERSIONS, 0, answer)
        assert body.error_code == 35
        assert [(one.api_key, one.min_version) for one in body.api_keys] == [(18, 0)]
    assert answers


@pytest.mark.parametrize("name", sorted(VOTER_APIS))
def test_the_apis_of_voters_are_not_supported(name: str) -> None:
    assert name not in BY_NAME
