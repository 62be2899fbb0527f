"""A real node knows of the connections that it keeps waiting at its Kafka port."""

import math
import ssl
from contextlib import ExitStack

import attrs
import pytest
import trio

from tests.server import listening_brokers
from tests.server.listening_brokers import CLIENT, ListeningBroker
from tests.server.tls_nodes import HOST, with_tls
from yakt import budget
from yakt.client import open_client
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.ops.certs import make_authority, make_certificates
from yakt.server import node


def secured(config, certs, monkeypatch):
    make_authority(certs)
    make_certificates(certs, {1: [HOST]}, [], cluster_id=config.cluster.id)
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    monkeypatch.setattr(listening_brokers, "CLIENT", attrs.evolve(CLIENT, tls=context))
    return attrs.evolve(with_tls(config, certs), line=config.line)


@pytest.mark.slow
@pytest.mark.parametrize("has_tls", [True, False])
async def test_a_broker_keeps_its_session_while_its_connections_wait(
    tmp_path, nursery, mock_clock, monkeypatch, has_tls
):
    mock_clock.rate = 1
    [config], _ = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 1, {"broker.session.timeout.ms": "9000"})
    config = attrs.evolve(secured(config, tmp_path / "certs", monkeypatch) if has_tls else config, http=None)
    nursery.start_soon(node.run, config)
    queued, queue = trio.open_memory_channel(math.inf)
    wait = budget.wait

    async def wait_until_released(work, *, is_begun=False):
        if work is not budget.CONNECTIONS or is_begun:
            return await wait(work, is_begun=is_begun)
        began, released = trio.current_time(), trio.Event()
        queued.send_nowait(released)
        await released.wait()
        return trio.current_time() - began

    async def reconnect():
        broker.heartbeats = await broker.open(config.kafka.advertised)

    async def is_fenced_after(seconds):
        for _ in range(seconds):
            mock_clock.jump(1)
            await client.ask_line(f"CONFIG SET broker/ log.retention.ms={trio.current_time() * 1000:.0f}")
        return (await client.ask("BROKER LIST")).rows[0].pairs["fenced"]

    with ExitStack() as stack:
        async with open_client([config.line.advertised], timeout=60) as client:
            await client.ask("BROKER LIST")
            broker = ListeningBroker(stack, 11, config.cluster.id, HOST)
            await broker.connect(config.kafka.advertised)
            await broker.register()
            await broker.beat()
            monkeypatch.setattr(budget, "wait", wait_until_released)
            favoured = []
            monkeypatch.setattr(budget, "favour", favoured.append)

            # The broker gives up on its first connection, and opens the second only after its session's end.
            async with trio.open_nursery() as connecting:
                connecting.start_soon(broker.open, config.kafka.advertised)
                first = await queue.receive()
                assert not await is_fenced_after(11)
                connecting.cancel_scope.cancel()
            async with trio.open_nursery() as connecting:
                connecting.start_soon(reconnect)
                second = await queue.receive()
                first.set()
                assert not await is_fenced_after(6)
                second.set()

            # Only an authorized request shows that the delayed connection is a broker's.
            assert favoured == []
            await broker.beat()
            assert budget.CONNECTIONS in favoured
            assert await is_fenced_after(12)
