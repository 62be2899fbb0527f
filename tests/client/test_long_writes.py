"""The clients await the answer to a long write beyond their default timeout, but never beyond a given one."""

import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from yakt.client import BlockingClient, open_client
from yakt.errors import RefusedError
from yakt.net.address import Address

NODE = Address("127.0.0.1", 1)
pytestmark = pytest.mark.parametrize(("options", "waits_s"), [({}, 16), ({"timeout": 10}, 10)])


async def test_the_trio_client_awaits_a_replacement(autojump_clock, options, waits_s):
    async def stay_silent(_line):
        await trio.sleep_forever()

    async with open_client([NODE], **options) as client:
        client._connect = AsyncMock(return_value=Mock(address=NODE, ask=stay_silent))
        with pytest.raises(RefusedError):
            await client.ask("QUORUM REPLACE", id=3)
    assert trio.current_time() == waits_s


def test_the_blocking_client_awaits_a_replacement(monkeypatch, options, waits_s):
    clock = SimpleNamespace(monotonic=lambda: 0, sleep=time.sleep)
    monkeypatch.setattr("yakt.client.blocking_client.time", clock)

    def stay_silent(_line, deadline):
        clock.monotonic = lambda: deadline
        raise TimeoutError

    with BlockingClient([NODE], **options) as client:
        client._connect = Mock(return_value=Mock(address=NODE, ask=stay_silent))
        with pytest.raises(RefusedError):
            client.ask("QUORUM REPLACE", id=3)
    assert clock.monotonic() == waits_s
