"""Opening Envelopes. The error codes are those of Kafka's controllers."""

import pytest

from yakt.errors import RefusedError
from yakt.kafka import apis, codec, envelope
from yakt.kafka.messages import connections, topics
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

PRINCIPAL = codec_of(schema_of(connections.Principal), 0).encode(connections.Principal("User", "ann"))
INSIDE = codec.encode_request(apis.CREATE_TOPICS, 7, 5, "tool", topics.CreateTopicsRequest())
LATER = INSIDE[:2] + b"\0\x63" + INSIDE[4:]
NOT_FORWARDED = codec.encode_request(apis.API_VERSIONS, 0, 5, "tool", connections.ApiVersionsRequest())
HOST = bytes((10, 0, 0, 7))


@pytest.mark.parametrize(
    ("inside", "principal", "host", "error"),
    [
        (LATER, bytes(2) + PRINCIPAL, HOST, 35),
        (INSIDE + b"\0", bytes(2) + PRINCIPAL, HOST, 35),
        (INSIDE[:6], bytes(2) + PRINCIPAL, HOST, 35),
        (NOT_FORWARDED, bytes(2) + PRINCIPAL, HOST, 42),
        (INSIDE, bytes(2) + PRINCIPAL, HOST[:3], 42),
        (INSIDE, b"\0\1" + PRINCIPAL, HOST, 97),
        (INSIDE, b"\xff\xff" + PRINCIPAL, HOST, 97),
        (INSIDE, b"\0", HOST, 97),
        (INSIDE, b"", HOST, 97),
        (INSIDE, None, HOST, 97),
    ],
)
def test_envelopes_that_cannot_be_opened(inside: bytes, principal: bytes | None, host: bytes, error: int) -> None:
    with pytest.raises(RefusedError) as refused:
        envelope.open_envelope(connections.EnvelopeRequest(inside, principal, host))
    assert envelope.refuse(refused.value) == connections.EnvelopeResponse(None, error)


def test_the_caller_of_a_forwarded_request() -> None:
    found = envelope.open_envelope(connections.EnvelopeRequest(INSIDE, bytes(2) + PRINCIPAL, HOST))
    assert (found.caller.client_id, found.caller.address, found.caller.principal) == ("tool", "10.0.0.7", "User:ann")
    assert found.header.correlation == 5
