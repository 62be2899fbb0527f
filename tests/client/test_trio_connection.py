"""The time limits of a new connection."""

import pytest
import trio
import trio.testing

from yakt.client import trio_connection
from yakt.client.trio_connection import CONNECT_S, TrioConnection
from yakt.net.address import Address


@pytest.fixture
def connect(monkeypatch, nursery, autojump_clock):
    async def connect(handshakes_s, hello_s):
        ours, theirs = trio.testing.memory_stream_pair()

        async def shake_hands(_address, _tls):
            await trio.sleep(handshakes_s)
            return ours

        async def answer_hello():
            await theirs.receive_some()
            await trio.sleep(hello_s)
            await theirs.send_all(b'{"_":"ok","node":1}\n')

        monkeypatch.setattr(trio_connection, "_open_secure", shake_hands)
        nursery.start_soon(answer_hello)
        return await TrioConnection.open(Address("node", 7201), hello="HELLO 1 format=json", tls=object())

    return connect


async def test_a_connection_with_tls_is_opened_at_a_round_trip_of_700_ms(connect):
    assert (await connect(2 * 0.7, 0.7)).hello.pairs["node"] == 1


async def test_a_near_node_that_hangs_is_given_up_after_one_time_limit(connect):
    with pytest.raises(TimeoutError):
        await connect(0, 3600)
    assert trio.current_time() == CONNECT_S
