"""A real node under writes without a pause keeps its files within the bound in operations.md."""

from contextlib import suppress

import attrs
import pytest
import trio

from tests.support.cluster import ok, steady
from yakt.client.trio_connection import TrioConnection
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
RETENTION_BYTES = 100 << 20
WRITTEN_BYTES = 10**9
CLIENTS, VALUE_BYTES, PIPELINED = 4, 30_000, 8


def disk_bytes(directory):
    total = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


async def write(node, client):
    async with await TrioConnection.open(node.line_address) as connection:
        for first in range(0, WRITTEN_BYTES // CLIENTS // VALUE_BYTES, PIPELINED):
            for number in range(first, first + PIPELINED):
                await connection.send(
                    f"CONFIG SET client-metrics/m{client} metrics={number:0{VALUE_BYTES}} timeout=60000"
                )
            replies = []
            while len(replies) < PIPELINED:
                replies += await connection.receive_lines() or [b"closed"]
            assert all(reply.startswith(b"OK") for reply in replies), replies


async def test_a_gigabyte_of_writes_beside_80_000_partitions_stays_within_the_bound(tmp_path):
    [config] = map(steady, dev_configs(tmp_path, nodes=1, base_port=0))
    config = attrs.evolve(config, http=None, kafka=None, log=attrs.evolve(config.log, retention_bytes=RETENTION_BYTES))
    sizes, snapshots = [], {}

    async def measure():
        while True:
            sizes.append(disk_bytes(config.node.data))
            for path in config.node.data.glob("*/*.checkpoint"):
                with suppress(FileNotFoundError):
                    snapshots[path.name] = path.stat().st_size
            await trio.sleep(0.05)

    async with open_cluster([config], tmp_path, lambda _line: None) as cluster, trio.open_nursery() as measuring:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        for broker in 11, 12, 13:
            await ok(node, f"BROKER REGISTER {broker} host=b{broker} port=9092 session=3600000")
            await ok(node, f"BROKER HEARTBEAT {broker}")
        for topic in range(80):
            await ok(node, f"TOPIC CREATE t{topic} partitions=1000 replication=3")

        measuring.start_soon(measure)
        started_at = trio.current_time()
        async with trio.open_nursery() as writing:
            for client in range(CLIENTS):
                writing.start_soon(write, node, client)
        measuring.cancel_scope.cancel()

    bound = 2 * RETENTION_BYTES + 3 * max(snapshots.values()) + 64 * 10**6
    print(
        f"largest={max(sizes):,} {bound=:,} snapshots={len(snapshots)} seconds={trio.current_time() - started_at:.0f}"
    )
    assert max(sizes) <= bound
    assert len(snapshots) >= WRITTEN_BYTES // bound
