"""Nodes whose log no longer has its beginning."""

from contextlib import AsyncExitStack

import attrs

from tests.kafka.lab.cluster import KafkaCluster, ask
from yakt.client.trio_client import open_client
from yakt.config.settings import Config, LogConfig


def with_small_log(config: Config) -> Config:
    log = LogConfig(snapshot_bytes=8192, segment_bytes=4096, retention_bytes=8192, retention_ms=100)
    return attrs.evolve(config, log=log)


async def fill_until_trimmed(cluster: KafkaCluster, offset: int = 0) -> None:
    """Write records until every node has deleted the beginning of its log, including `offset`.

    A long `reason=` fills the log, but is not in snapshots.
    """
    async with AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(open_client(str(node.line_address)))
            for node in cluster.processes.nodes.values()
        ]
        for timeout_ms in range(45000, 60000):
            await ask(
                cluster.client, f"CONFIG SET group/g consumer.session.timeout.ms={timeout_ms} reason={'x' * 1000}"
            )
            if all([(await client.ask("STATUS")).pairs["log_start"] > offset for client in clients]):
                return
    raise AssertionError(f"the nodes have not deleted offset {offset}")
