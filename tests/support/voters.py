"""Clusters of real processes whose voters change."""

from pathlib import Path

import attrs

from tests.checked_load import CheckedLoad, LogRecord
from tests.support.cluster import ask, ok
from yakt.config.settings import Config, LogConfig
from yakt.lab.dev.cluster import NodeProcess
from yakt.lab.dev.configs import dev_configs

SMALL_LOG = LogConfig(snapshot_bytes=1 << 18, segment_bytes=1 << 18, retention_bytes=1 << 19)
"""So small that a new node gets a snapshot when a loop runs for minutes."""


def voter_configs(directory: Path, voters: int, nodes: int) -> list[Config]:
    """Nodes of which only the first are voters in the configurations."""
    configs = dev_configs(directory, nodes=nodes, base_port=0)
    cluster = attrs.evolve(configs[0].cluster, voters=configs[0].cluster.voters[:voters])
    return [attrs.evolve(config, cluster=cluster, http=None, kafka=None, log=SMALL_LOG) for config in configs]


async def read_log(node: NodeProcess, start: int, end: int) -> list[LogRecord]:
    """The committed records of a node from `start` to `end`, or from where its log begins."""
    await ok(node, f"TOPIC LIST min={end - 1} timeout=60000")
    start = max(start, int(str((await ok(node, "STATUS")).pairs["log_start"])))
    records: list[LogRecord] = []
    while start < end:
        rows, last = await ask(node, f"LOG from={start} limit={min(10_000, end - start)} timeout=60000")
        assert last.kind == "ok", last
        for row in rows:
            offset, epoch, kind, request, fields = (
                row.pairs.get(key, "") for key in ("offset", "epoch", "kind", "request", "fields")
            )
            records.append((int(str(offset)), int(str(epoch)), str(kind), str(request), str(fields)))
        start = records[-1][0] + 1
    return records


async def check_round(nodes: list[NodeProcess], load: CheckedLoad) -> None:
    """Check that all nodes have the same log, and that it agrees with what the clients were told."""
    start, end = load.checked_end, load.known_offset + 1
    logs = [await read_log(node, start, end) for node in nodes]
    longest = max(logs, key=len)
    assert all(log == longest[len(longest) - len(log) :] for log in logs)
    load.check(longest)
