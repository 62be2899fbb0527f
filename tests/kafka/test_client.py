"""What the client says about a listener that does not answer in Kafka's protocol."""

import pytest
import trio

from yakt.kafka import client
from yakt.net.address import Address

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
