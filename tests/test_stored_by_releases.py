"""Data directories and backups that earlier releases wrote open whole. They are in testdata/releases/."""

import json
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import attrs
import pytest

from tests.ops.backup.commands import restore, start
from tests.support.cluster import ask, ok, steady
from tests.support.record_release import ARCHIVES, read
from tests.support.releases import RELEASES
from yakt.config.settings import Config
from yakt.lab.dev.cluster import NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.ops.backup.restored_state import EPOCH_JUMP
from yakt.ops.log.verify import verify


@pytest.fixture(params=RELEASES)
def expected(request: pytest.FixtureRequest, tmp_path: Path) -> dict[str, Any]:
    """What a release made of its own files, which are now in `tmp_path`."""
    with tarfile.open(ARCHIVES / f"{request.param}.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return dict(json.loads((tmp_path / "expected.json").read_text()))


def configs_in(directory: Path, nodes: int) -> list[Config]:
    return [
        steady(attrs.evolve(one, http=None, kafka=None)) for one in dev_configs(directory, nodes=nodes, base_port=0)
    ]


async def check_answers(node: NodeProcess, answers: Mapping[str, list[dict[str, Any]]]) -> None:
    """The node has the same rows. They may have more keys than before, and more features may be known, at level 0."""
    for line, before in answers.items():
        rows = await read(node, line)
        if line == "FEATURE LIST":
            rows, before = ([{row["name"]: row["level"]} for row in found if row["level"]] for found in (rows, before))
        assert before, line
        assert [{key: row[key] for key in old} for row, old in zip(rows, before, strict=True)] == before, line


def test_the_logs_give_the_image_that_their_release_made_of_them(expected: dict[str, Any], tmp_path: Path) -> None:
    for node_id in (1, 2, 3):
        findings = {finding.kind: finding for finding in verify([tmp_path / f"node{node_id}"])}
        assert findings.keys() == {"snapshot", "compared", "log", "image"}
        assert findings["image"].pairs["image_hash"] == expected["image_hash"]


@pytest.mark.processes
@pytest.mark.slow
async def test_a_cluster_starts_on_the_directories(expected: dict[str, Any], tmp_path: Path) -> None:
    async with open_cluster(configs_in(tmp_path, 3), tmp_path, lambda line: None) as cluster:
        await start(cluster, 1, 2, 3)
        for node in cluster.nodes.values():
            await check_answers(node, expected["directories"])
        await ok(cluster.node(1), "TOPIC CREATE after timeout=60000")
        await ok(cluster.node(2), "AUTH user2 password=secret")
        assert (await ask(cluster.node(2), "AUTH user2 password=other"))[1].kind == "err"


@pytest.mark.processes
async def test_a_node_is_restored_from_the_backup(expected: dict[str, Any], tmp_path: Path) -> None:
    [backup] = (tmp_path / "backup").iterdir()
    for partition in expected["backup"]["PARTITION LIST"]:
        for key in ("leader_epoch", "partition_epoch"):
            partition[key] += EPOCH_JUMP
    async with open_cluster(configs_in(tmp_path, 1), tmp_path, lambda line: None) as cluster:
        await restore(cluster.node(1), backup)
        await start(cluster, 1)
        await check_answers(cluster.node(1), expected["backup"])
        await ok(cluster.node(1), "TOPIC CREATE after timeout=60000")
