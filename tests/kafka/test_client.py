"""The client of Kafka's protocol: listeners that answer in another protocol, and correlation ids that wrap."""

import struct

import pytest
import trio

from yakt.kafka import apis, client
from yakt.net.address import Address
from yakt.wire.frame import FrameDecoder, encode_frame

TLS_ALERT = bytes.fromhex("15030300020250")


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (TLS_ALERT, "expects TLS: add --command-config"),
        (b"HTTP/1.1 400", "does not answer in Kafka's protocol"),
        (len(TLS_ALERT).to_bytes(4, "big") + TLS_ALERT, "does not answer in Kafka's protocol"),
    ],
)
async def test_only_an_alert_at_the_start_is_taken_for_tls(answer, said, monkeypatch):
    monkeypatch.setattr(client, "_RECEIVE_SIZE", 4)  # A frame's body arrives apart from its length.
    ours, theirs = trio.socket.socketpair()
    with ours, theirs:
        await theirs.send(answer)
        connection = client.Connection(trio.SocketStream(ours), Address("b", 9092), client.ClientSettings())
        with pytest.raises(client.KafkaError, match=said):
            await connection.greet()


async def test_the_client_and_the_listener_go_on_when_the_correlation_id_wraps(server):
    listener = await server.connect()
    ours, theirs = trio.socket.socketpair()
    seen = []

    async def relay():
        frames = FrameDecoder(4096)
        while len(seen) < 3:
            for frame in frames.feed(await theirs.recv(4096)):
                seen.append(int.from_bytes(frame[4:8]))
                await theirs.send(b"".join(encode_frame([await listener.exchange(frame)])))

    with ours, theirs:
        connection = client.Connection(trio.SocketStream(ours), Address("b", 9092), client.ClientSettings())
        connection._correlation = 2**31 - 2
        async with trio.open_nursery() as nursery:
            nursery.start_soon(relay)
            for _ in range(3):
                await connection.greet()
    assert seen == [2**31 - 1, 1, 2]


@pytest.mark.parametrize("correlation", [2**31 - 1, -(2**31), -1])
async def test_the_listener_returns_the_negative_ids_to_which_javas_client_wraps(server, correlation):
    listener = await server.connect()
    response = await listener.exchange(struct.pack(">hhih", apis.API_VERSIONS.key, 0, correlation, -1))
    assert struct.unpack_from(">ih", response) == (correlation, 0)
