"""The advice of a node that refuses a damaged directory is followed word for word."""

import re
import shlex
from pathlib import Path

import pytest

from tests.ops.backup.commands import config_of, start, yakt
from tests.support.cluster import ask, ok, real_cluster
from yakt.errors import DamagedDirectoryError
from yakt.lab.dev.configs import dev_configs
from yakt.server.damaged_directory import with_advice
from yakt.wire.batch import batch_size


def start_of_batch_with(data, text):
    position = 0
    while position + (size := batch_size(data[position:])) <= data.index(text):
        position += size
    return position


def lose_last_write(directory):
    [segment] = directory.glob("*/0*.log")
    data = segment.read_bytes()
    segment.write_bytes(data[: start_of_batch_with(data, b"write-9")])


def flip_a_bit_of_last_write(directory):
    [segment] = directory.glob("*/0*.log")
    segment.write_bytes(segment.read_bytes().replace(b"write-9", b"write-8"))


def lose_quorum_state(directory):
    next(directory.glob("*/quorum-state")).unlink()


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize(
    ("nodes", "damage", "kept"),
    [(1, lose_last_write, 9), (1, flip_a_bit_of_last_write, 9), (3, lose_quorum_state, 10)],
)
async def test_a_node_gets_its_intact_writes_back_from_its_own_directory(tmp_path, nodes, damage, kept):
    async with real_cluster(tmp_path, nodes) as cluster:
        node, *others = cluster.nodes.values()
        for number in range(10):
            await ok(node, f"CONFIG SET client-metrics/write-{number} metrics=1 timeout=60000")
        await cluster.stop()
        damage(node.config.node.data)
        said = await yakt("serve", config_of(node, tmp_path), status=1)
        advice = re.search(r"move the directory to (\S+), and run `yakt ([^`]+)`", said)
        assert advice, said
        for other in others:
            other.config.node.data.rename(tmp_path / f"away{other.id}")
        node.config.node.data.rename(advice[1])
        await yakt(*shlex.split(advice[2]))
        await start(cluster, *cluster.nodes)
        await ok(node, "CONFIG SET client-metrics/after metrics=1 timeout=60000")
        found = [bool((await ask(node, f"CONFIG GET client-metrics/write-{number}"))[0]) for number in range(10)]
        assert found == [True] * kept + [False] * (10 - kept)


@pytest.mark.parametrize("nodes", [1, 3])
def test_the_advice_names_a_place_that_is_free_and_quotes_it(tmp_path, nodes):
    config = dev_configs(tmp_path / "a {b}", nodes=nodes, base_port=0)[0]
    Path(f"{config.node.data}.damaged").mkdir(parents=True)
    text = str(with_advice(DamagedDirectoryError("the log is damaged"), config, Path("node 1.toml")))
    words = shlex.split(re.search("`(yakt snapshot restore [^`]+)`", text)[1])
    assert words[3:6] == [f"{config.node.data}.damaged-2", "--config", "node 1.toml"]
    assert text.index("may be lost") < text.index("a backup")
    assert ("quorum replace id=1" in text) == (nodes == 3)


@pytest.mark.slow
@pytest.mark.processes
async def test_the_advised_restore_keeps_the_writes_before_the_damage_and_names_the_lost_offsets(tmp_path):
    async with real_cluster(tmp_path, 1) as cluster:
        node, offsets = cluster.node(1), []
        for number in range(10):
            reply = await ok(node, f"CONFIG SET client-metrics/write-{number} metrics=1 timeout=60000")
            offsets.append(reply.pairs["offset"])
            if number == 2:
                await ok(node, "SNAPSHOT CREATE wait=true timeout=60000")
        await cluster.stop()
        for segment in node.config.node.data.glob("*/0*.log"):
            segment.write_bytes(segment.read_bytes().replace(b"write-6", b"write-7"))
        said = await yakt("serve", config_of(node, tmp_path), status=1)
        aside, command = re.search(r"move the directory to (\S+), and run `yakt ([^`]+)`", said).groups()
        node.config.node.data.rename(aside)

        refusal = await yakt(*shlex.split(command.removesuffix(" --partial")), status=1)
        assert "add --partial, which gives up" in refusal
        assert not node.config.node.data.exists()
        first, last = re.search(r"at offsets (\d+) to (\d+)", await yakt(*shlex.split(command))).groups()
        assert offsets[5] < int(first) <= offsets[6]
        assert int(last) >= offsets[9]
        await start(cluster, 1)
        await ok(node, "CONFIG SET client-metrics/after metrics=1 timeout=60000")
        found = [bool((await ask(node, f"CONFIG GET client-metrics/write-{number}"))[0]) for number in range(10)]
        assert found == [True] * 6 + [False] * 4
