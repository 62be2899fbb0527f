"""Records what a release stores, for tests/test_stored_by_releases.py: `python -m tests.support.record_release COMMIT`.

The archive has the data directories of three nodes, a backup, and `expected.json` with what the release itself made of
them. The directories have a snapshot, records after it, and two epochs, and their nodes were killed.
"""

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import trio

from tests.support.cluster import ask, leader_of, ok, steady
from tests.support.releases import SOURCES, check_out, cluster_of_releases, image_hash, run_release
from yakt.lab.dev.cluster import NodeProcess
from yakt.lab.dev.configs import dev_configs

ARCHIVES = SOURCES / "tests" / "testdata" / "releases"
WRITES = (
    "BROKER REGISTER {n}1 host=b{n}1 port=9092 rack=r1 session=3600000",
    "BROKER HEARTBEAT {n}1",
    "BROKER REGISTER {n}2 host=b{n}2 port=9092 rack=r2 session=3600000",
    "BROKER HEARTBEAT {n}2",
    "BROKER REGISTER {n}3 host=fenced port=9092 session=3600000",
    "TOPIC CREATE orders{n} partitions=3 replication=2 config.retention.ms=60000",
    "TOPIC CREATE moved{n} assignment=[[{n}1]]",
    "PARTITION REASSIGN moved{n}:0 replicas=[{n}2]",
    "TOPIC CREATE deleted{n} partitions=1 replication=1",
    "TOPIC DELETE deleted{n}",
    "CONFIG SET broker/ message.max.bytes={n}000000",
    "PID ALLOC broker={n}1 epoch={epoch}",
    "PRODUCER REGISTER broker={n}1 epoch={epoch}",
    "QUOTA SET user=user{n} producer_byte_rate=1000",
    "SCRAM SET user{n} password=secret",
    "ACL ADD topic/orders{n} principal=User:user{n} operation=READ,WRITE",
)
"""Sent before the backup with n=1, and after it with n=2. `{epoch}` is the epoch of the first broker."""
READS = (
    "BROKER LIST", "TOPIC LIST", "PARTITION LIST", "CONFIG GET topic/orders1", "CONFIG GET broker/", "PRODUCER LIST",
    "QUOTA LIST", "SCRAM LIST", "ACL LIST", "FEATURE LIST",
)  # fmt: skip


async def read(node: NodeProcess, line: str) -> list[dict[str, object]]:
    """The rows of a reply, which must be OK."""
    rows, end = await ask(node, f"{line} timeout=60000")
    assert end.kind == "ok", f"{line}: {end}"
    return [dict(row.pairs) for row in rows]


async def _write_and_read(node: NodeProcess, number: int) -> dict[str, object]:
    epoch = None
    for template in WRITES:
        reply = await ok(node, f"{template.format(n=number, epoch=epoch)} timeout=60000")
        epoch = epoch or reply.pairs["epoch"]
    return {line: await read(node, line) for line in READS}


async def _record(sources: Path, directory: Path) -> None:
    configs = [steady(config) for config in dev_configs(directory, nodes=3, base_port=0)]
    async with cluster_of_releases(configs, directory, dict.fromkeys((1, 2, 3), sources)) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        leader = await leader_of(cluster, cluster.node(1))
        expected: dict[str, object] = {"backup": await _write_and_read(leader, 1)}
        for node in cluster.nodes.values():
            await read(node, "TOPIC LIST")
            await ok(node, "SNAPSHOT CREATE wait=true timeout=60000")
        (directory / "backup").mkdir()
        if (sources / "yakt" / "backup").exists() or (sources / "yakt" / "ops").exists():
            save = ("snapshot", "save", str(directory / "backup"), "--server", str(leader.line_address))
            await trio.run_process(run_release(sources, *save), stdout=subprocess.DEVNULL)
        else:  # Before there was a command for it, a backup was a copy of a snapshot.
            shutil.copy(max(leader.config.node.data.glob("*/*.checkpoint")), directory / "backup")
        await ok(leader, f"QUORUM TRANSFER to={leader.id % 3 + 1} timeout=60000")
        expected["directories"] = await _write_and_read(await leader_of(cluster, leader), 2)
        for node in cluster.nodes.values():
            await read(node, "TOPIC LIST")
        for node_id in cluster.nodes:
            await cluster.kill(node_id)
    [expected["image_hash"]] = {image_hash(sources, config.node.data) for config in configs}
    (directory / "expected.json").write_text(json.dumps(expected, indent=1))


def main(release: str) -> None:
    with tempfile.TemporaryDirectory() as sources, tempfile.TemporaryDirectory() as directory:
        trio.run(_record, check_out(release, Path(sources)), Path(directory))
        with tarfile.open(ARCHIVES / f"{release}.tar.xz", "w:xz") as archive:
            for name in ("node1", "node2", "node3", "backup", "expected.json"):
                archive.add(Path(directory) / name, name)


if __name__ == "__main__":
    main(sys.argv[1])
