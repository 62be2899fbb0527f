"""Nodes of the release before and of the working tree form one cluster, and a cluster is upgraded node by node.

The release before comes from this repository's own history. Where the history is not there (a shallow clone, an sdist)
the test is skipped.
"""

import json
import random
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import attrs
import pytest
import trio

from tests.checked_load import CheckedLoad
from tests.support.cluster import HANGS_S, ask, leader_of, ok, steady
from tests.support.voters import check_round, voter_configs
from yakt.client.trio_connection import TrioConnection
from yakt.config.settings import Config
from yakt.dev.cluster import Cluster, NodeProcess, open_cluster
from yakt.dev.configs import dev_configs
from yakt.line.declarations import COMMANDS

pytestmark = pytest.mark.processes

RELEASE_BEFORE = "a3a0cb1"
SOURCES = Path(__file__).parent.parent
SESSION = "session=3600000"
WRITES = (
    f"BROKER REGISTER {{id}} host=b{{id}} port=9092 {SESSION}",
    "BROKER HEARTBEAT {id}",
    "TOPIC CREATE t{id} partitions=2 replication=1",
    "PARTITION ADD t{id} count=3",
    "CONFIG SET topic/t{id} retention.ms=60000",
    "CONFIG DELETE topic/t{id} retention.ms",
    "FEATURE SET group.version=1",
    "PID ALLOC broker={id} epoch={epoch}",
    "PRODUCER REGISTER broker={id} epoch={epoch}",
    "QUOTA SET user=u{id} producer_byte_rate=1000",
    "SCRAM SET u{id} password=secret",
    "ACL ADD topic/t{id} principal=User:u{id} operation=READ",
    "ACL DELETE topic/t{id} principal=User:u{id}",
    "TOPIC DELETE t{id}",
)
"""A command of each noun. `{id}` is another number each time, `{epoch}` the epoch of the broker registered first."""


@pytest.fixture(scope="module")
def release_before(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The sources of the release before."""
    directory = tmp_path_factory.mktemp("release-before")
    archive = subprocess.run(
        ["git", "-C", str(SOURCES), "archive", RELEASE_BEFORE, "yakt"], capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"the history of the repository has no {RELEASE_BEFORE}: {archive.stderr.decode().strip()}")
    subprocess.run(["tar", "-x", "-C", str(directory)], input=archive.stdout, check=True)
    return directory


def run_release(sources: Path, *arguments: str) -> list[str]:
    """The command line that runs `yakt` from these sources."""
    program = (
        f"import sys; sys.path.insert(0, {str(sources)!r}); from yakt.cli import main; sys.exit(main(sys.argv[1:]))"
    )
    return [sys.executable, "-c", program, *arguments]


def format_plain_config(config: Config) -> str:
    """A configuration with the keys that both releases know."""
    voters = ", ".join(f'{{ id = {voter.id}, address = "{voter.address}" }}' for voter in config.cluster.voters)
    return f"""
[cluster]
id = "{config.cluster.id}"
voters = [{voters}]
[node]
id = {config.node.id}
data = "{config.node.data}"
[peer]
listen = "{config.peer.listen}"
[line]
listen = "{config.line.listen}"
[quorum]
fetch_timeout_ms = {config.quorum.fetch_timeout_ms}
"""


@attrs.define
class Releases:
    """Which sources each node runs."""

    configs: list[Config]
    sources: dict[int, Path]

    def command(self, config_path: Path) -> list[str]:
        [config] = [config for config in self.configs if config_path.stem == f"node{config.node.id}"]
        config_path.write_text(format_plain_config(config), encoding="utf-8")
        return run_release(self.sources[config.node.id], "serve", str(config_path))


async def transfer(cluster: Cluster, to: int) -> None:
    """Make a node the leader."""
    leader = await leader_of(cluster, cluster.node(to))
    if leader.id != to:
        await ok(leader, f"QUORUM TRANSFER to={to} timeout=60000")
    assert (await leader_of(cluster, cluster.node(to))).id == to


async def check_node(node: NodeProcess, number: int, repeat_at: Callable[[int], NodeProcess]) -> list[tuple[str, str]]:
    """Write, read and watch at a node; returns the requests that were sent there, each with its reply."""
    sent = []
    with trio.fail_after(HANGS_S):
        epoch: object = None
        async with await TrioConnection.open(node.line_address) as watcher:
            await watcher.send("WATCH kind=topic")
            await watcher.receive_lines()
            for index, template in enumerate(WRITES):
                command = template.format(id=number, epoch=epoch)
                line = f"{command} request=r{number}-{index} timeout=60000"
                reply = await ok(node, line)
                again = await ok(repeat_at(index), line)
                if not template.startswith("FEATURE"):  # a command that changes nothing is not remembered
                    assert again.pairs == reply.pairs, line
                    sent.append((line, str(reply.pairs)))
                epoch = reply.pairs.get("epoch", epoch)
            events = b""
            while f"name=t{number} deleted=true".encode() not in events:
                events += b"".join(await watcher.receive_lines())
    rows, _ = await ask(node, f"QUOTA LIST user=u{number} timeout=60000")
    assert [row.pairs["value"] for row in rows] == [1000]
    return sent


def test_the_writes_have_a_command_of_each_noun() -> None:
    nouns = {spec.name.split()[0] for spec in COMMANDS if spec.kind == "write"}
    missing = nouns - {template.split()[0] for template in WRITES}
    assert missing == {"TOKEN", "QUORUM"}, "Kafka's protocol creates tokens; the release before has no QUORUM ADD"


def image_hash(sources: Path, data: Path) -> str:
    """The hash of the image that a release makes of a stopped node's log."""
    found = subprocess.run(
        run_release(sources, "log", "--verify", "--json", str(data)), capture_output=True, check=True
    )
    [image] = [one for line in found.stdout.splitlines() if (one := json.loads(line))["_"] == "image"]
    return str(image["image_hash"])


async def test_a_cluster_of_two_releases_works_and_is_upgraded_node_by_node(
    tmp_path: Path, release_before: Path
) -> None:
    configs = [
        steady(attrs.evolve(config, http=None, kafka=None)) for config in dev_configs(tmp_path, nodes=3, base_port=0)
    ]
    releases = Releases(configs, {1: release_before, 2: release_before, 3: SOURCES})
    sent: list[tuple[str, str]] = []
    number = 100
    async with open_cluster(configs, tmp_path, lambda line: None, command=releases.command) as cluster:
        for node_id in (1, 2):
            cluster.start(node_id)
        await cluster.wait_serving(1, 2)
        await ok(cluster.node(1), "CONFIG SET client-metrics/first metrics=x timeout=60000")
        cluster.start(3)
        await cluster.wait_serving(3)
        for leader in (3, 1, 2):
            await transfer(cluster, leader)
            _, refused = await ask(cluster.node(3), "FEATURE SET metadata.version=22 timeout=60000")
            assert "INVALID_UPDATE_VERSION" in str(refused), "the release before could not read the log any more"
            if leader == 3:
                assert "Controller 1 only supports versions 19-21" in str(refused)
            for node in cluster.nodes.values():
                number += 1
                sent += await check_node(node, number, lambda index: cluster.node(index % 3 + 1))
        for node_id in (1, 2):
            cluster.terminate(node_id)
            with trio.fail_after(HANGS_S):
                await cluster.node(node_id).wait_until("down")
            releases.sources[node_id] = SOURCES
            cluster.start(node_id)
            await cluster.wait_serving(node_id)
        with trio.fail_after(HANGS_S):  # the leader has to meet the last node again
            while "Controller 2 only" in str(await ask(cluster.node(3), "FEATURE SET metadata.version=30 check=true")):
                pass
        for index, (line, reply) in enumerate(sent):
            assert str((await ok(cluster.node(index % 3 + 1), line)).pairs) == reply, line
        rows, _ = await ask(cluster.node(1), "CONFIG GET client-metrics/first timeout=60000")
        assert [row.pairs["value"] for row in rows] == ["x"]
    hashes = {image_hash(sources, config.node.data) for config in configs for sources in (release_before, SOURCES)}
    assert len(hashes) == 1
    for node in cluster.nodes.values():
        assert "Traceback" not in node.log_path.read_text()


LISTS = ("TOPIC LIST", "BROKER LIST", "ACL LIST", "QUOTA LIST", "SCRAM LIST", "CONFIG GET topic/kept")


async def read_all(node: NodeProcess) -> list[str]:
    """What a client reads of the state that the upgrade must not change."""
    return [str(row) for line in LISTS for row in (await ask(node, f"{line} timeout=60000"))[0]]


async def test_a_cluster_serves_while_it_is_upgraded_and_can_grow_afterwards(
    tmp_path: Path, release_before: Path
) -> None:
    configs = [steady(config) for config in voter_configs(tmp_path, voters=3, nodes=4)]
    releases = Releases(configs, {1: release_before, 2: release_before, 3: release_before, 4: SOURCES})
    async with open_cluster(configs, tmp_path, lambda line: None, command=releases.command) as cluster:
        first, second, third, fourth = cluster.nodes.values()
        for node in (first, second, third):
            cluster.start(node.id)
        await cluster.wait_serving(1, 2, 3)
        await check_node(first, 100, lambda _: second)
        await ok(first, "BROKER HEARTBEAT 100 timeout=60000")
        await ok(first, "TOPIC CREATE kept partitions=3 replication=1 timeout=60000")
        await ok(first, "CONFIG SET topic/kept retention.ms=60000 timeout=60000")
        before = await read_all(first)
        load = CheckedLoad(lambda: [node.line_address for node in cluster.nodes.values() if node.state == "serving"])
        load.checked_end = int(str((await ok(first, "STATUS")).pairs["applied"]))
        async with trio.open_nursery() as clients:
            clients.start_soon(load.run, random.Random(1))
            with trio.fail_after(HANGS_S):
                await load.wait_progress()
                for node in (first, second, third):
                    cluster.terminate(node.id)
                    await node.wait_until("down")
                    await load.wait_progress()
                    releases.sources[node.id] = SOURCES
                    cluster.start(node.id)
                    await cluster.wait_serving(node.id)
                    await load.wait_progress()
                    if node is first:
                        await transfer(cluster, 2)
                        message = await wait_refusal(first, "QUORUM ADD id=4", "node 2 leads")
                        assert "its release does not have this command: upgrade it" in message
                        await transfer(cluster, 1)
                        reasons = str((await ok(first, "HEALTH")).pairs["reasons"])
                        assert "node 2 runs an earlier release, and node 1 YAKt" in reasons
                        cluster.start(4)
                        await cluster.wait_serving(4)
                        message = await wait_refusal(fourth, "QUORUM ADD id=4", "earlier release")
                        assert "upgrade it, then repeat this" in message
                while (added := (await ask(fourth, "QUORUM ADD id=4 timeout=60000"))[1]).kind != "ok":
                    assert added.pairs["retry"], added
                assert added.pairs["voters"] == [1, 2, 3, 4]
                await load.wait_progress()
            clients.cancel_scope.cancel()
        for node in cluster.nodes.values():
            assert await read_all(node) == before
        await check_round(list(cluster.nodes.values()), load)


async def wait_refusal(node: NodeProcess, line: str, reason: str) -> str:
    """Repeat a command, which must be refused, until it is for this reason; the message."""
    while True:
        _, end = await ask(node, line)
        if reason in str(end.pairs["msg"]):
            return str(end.pairs["msg"])
        await trio.sleep(0.05)
