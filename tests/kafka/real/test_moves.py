"""A cluster moves from Kafka's controllers to YAKt and back, as docs/moving.md describes it, while a broker keeps
running. It has the features that its release turns on by default."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import attrs
import pytest
import trio

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.log_messages import LOADING_FAULT
from tests.kafka.lab.tools import Tools
from tests.kafka.real.kafka_quorum import INITIAL, STANDALONE, START_S, VOTERS, KafkaQuorum
from yakt import cli
from yakt.client.trio_client import Client, open_client
from yakt.config.settings import ClusterConfig, Config, NodeConfig, VoterAddress
from yakt.ids import NodeId
from yakt.image import snapshot
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.releases import TRIED
from yakt.logfiles.state import load_image
from yakt.metadata.codec import decode, kind_of
from yakt.ops.log.verify import verify

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
IDS = (3000, 3001, 3002)
SESSION_MS = 60_000
"""So long that the broker is not fenced between two quorums, however slowly they start."""
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
USER = ("configs", "--entity-type", "users", "--entity-name", "alice")
KEPT = {
    "TopicRecord", "ConfigRecord", "UserScramCredentialRecord", "ClientQuotaRecord", "AccessControlEntryRecord",
    "FeatureLevelRecord", "RegisterBrokerRecord",
}  # fmt: skip
"""Records that only change if somebody asks for it. Partitions get new leaders, and producer ids are used up."""
WAYS = [(version, how) for version in TRIED for how in (VOTERS, STANDALONE, INITIAL)]
WAYS.remove((TRIED[-1], STANDALONE))  # test_migration.py has this one.


def node_configs(places: Sequence[Config], cluster_id: str) -> list[Config]:
    """Configurations of nodes with the ids of the controllers, and the addresses and directories of `places`."""
    numbered = [(NodeId(node_id), place) for node_id, place in zip(IDS, places, strict=False)]
    voters = tuple(VoterAddress(node_id, place.peer.advertised) for node_id, place in numbered)
    return [
        attrs.evolve(
            place,
            cluster=ClusterConfig(cluster_id, voters),
            node=NodeConfig(node_id, place.node.data),
            http=None,
            controller=attrs.evolve(place.controller, broker_session_timeout_ms=SESSION_MS, default_replication=1),
        )
        for node_id, place in numbered
    ]


@pytest.mark.parametrize(("version", "how"), WAYS, ids=lambda word: word.strip("-"))
async def test_a_cluster_moves_to_yakt_and_back(
    kafka_tools: Callable[[str], Tools], version: str, how: str, tmp_path: Path
) -> None:
    tools = kafka_tools(version)
    told: list[str] = []
    cluster_id = tools("storage", "random-uuid").strip()
    places = dev_configs(tmp_path, nodes=1 if how == STANDALONE else 3, base_port=0)
    [(broker_id, broker_port)] = for_brokers(places, 1)[1].items()
    configs = node_configs(places, cluster_id)
    listeners = {config.node.id: config.kafka.listen for config in configs if config.kafka is not None}
    voters = [f"{node_id}@{address}" for node_id, address in listeners.items()] if how == VOTERS else []
    found = {} if voters else {"controller.quorum.bootstrap.servers": ",".join(map(str, listeners.values()))}
    name = "CTRL" if how == STANDALONE else "CONTROLLER"  # the nodes are not told: they have to keep what the log has
    found |= {
        "controller.listener.names": name,
        "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,{name}:PLAINTEXT",
    }
    kafka = KafkaQuorum(
        tools,
        [
            KafkaController(
                id=config.node.id, port=listeners[config.node.id].port, voters=voters, data=config.node.data,
                release=tools.release, log_path=tmp_path / f"kafka{config.node.id}.log", report=told.append,
                more={
                    **AUTHORIZER, **found, "broker.session.timeout.ms": str(SESSION_MS),
                    "listeners": f"{name}://{listeners[config.node.id]}",
                    "metadata.log.max.record.bytes.between.snapshots": "500",
                },
            )
            for config in configs
        ],
    )  # fmt: skip
    kafka.format(how, cluster_id)
    broker = BrokerProcess(
        id=broker_id, port=broker_port, voters=voters, cluster_id=cluster_id, directory=tmp_path,
        log_path=tmp_path / "broker.log", report=told.append, release=tools.release, more={**AUTHORIZER, **found},
    )  # fmt: skip
    async with trio.open_nursery() as nursery:
        run = partial(_tool, tools, broker)
        try:
            await kafka.start(nursery)
            broker.start(nursery)
            await processes.wait_serving([broker], START_S)
            await run("topics", "--create", "--topic", "before", "--config", "retention.ms=777000")
            for setting in ("SCRAM-SHA-256=[password=secret]", "producer_byte_rate=777000"):
                await run(*USER, "--alter", "--add-config", setting)
            await run("acls", "--add", "--allow-principal", "User:alice", "--operation", "Read", "--topic", "before")
            await run("console-producer", "--topic", "before", stdin="from Kafka\n")
            await kafka.stop()
            before, producer_id = _records(configs[0])

            async with open_cluster(configs, tmp_path, told.append) as cluster:
                for node_id in cluster.nodes:
                    cluster.start(node_id)
                await cluster.wait_serving()
                async with open_client(",".join(str(node.line_address) for node in cluster.nodes.values())) as client:
                    await _use(client)
                    for node_id in cluster.nodes:  # the broker has to look the leader up in the log again
                        await cluster.kill(node_id)
                        cluster.start(node_id)
                        await cluster.wait_serving(node_id)
                        await client.ask_line("BROKER LIST", timeout=START_S)  # waits for a leader
                    epoch = await _use(client)
                    await run("topics", "--create", "--topic", "during")
                    await run("console-producer", "--topic", "during", stdin="from YAKt\n")
                    await client.ask_line("SNAPSHOT CREATE wait=true", timeout=START_S)

            await kafka.start(nursery)
            await run("topics", "--create", "--topic", "after")
            for topic, line in (("before", "from Kafka\n"), ("during", "from YAKt\n")):
                read = ("console-consumer", "--topic", topic, "--from-beginning", "--max-messages", "1")
                assert await run(*read) == line
            described = await run(*USER, "--describe")
            assert "producer_byte_rate=777000" in described
            assert "SCRAM-SHA-256=iterations=" in described
            assert "principal=User:alice" in await run("acls", "--list", "--topic", "before")
            await kafka.wait_snapshots(epoch)
            await kafka.stop()
        finally:
            with trio.CancelScope(shield=True):
                await processes.stop([broker], 20, told.append)
                processes.kill_all(kafka.controllers)
    after, next_producer_id = _records(configs[0])
    assert before <= after
    assert producer_id < next_producer_id
    for config in configs:
        _check_files(config, epoch)
    log = broker.log_path.read_text()
    assert log.count("Kafka Server started") == 1
    assert LOADING_FAULT not in log


async def _use(client: Client) -> int:
    """The broker serves on without having been fenced, and the nodes can write. Returns their epoch."""
    [row] = (await client.ask("BROKER LIST", timeout=START_S)).rows
    assert row.pairs["fenced"] is False
    await client.ask_line("CONFIG SET topic/before segment.bytes=7770000", timeout=START_S)
    await client.ask_line("CONFIG DELETE topic/before segment.bytes", timeout=START_S)
    block = await client.ask("PID ALLOC", broker=11, epoch=row.pairs["epoch"], timeout=START_S)
    assert block.pairs["count"] == 1000
    return int(str((await client.ask("QUORUM SHOW", timeout=START_S)).pairs["epoch"]))


def _records(config: Config) -> tuple[set[str], int]:
    """What a log holds of KEPT, and the next producer id."""
    image = load_image(config.node.data)
    records = [decode(value) for group in snapshot.values_of(image) for value in group]
    [producer_id] = image.next_producer_id.rows()
    return {str(record) for record in records if kind_of(record) in KEPT}, producer_id.next


def _check_files(config: Config, epoch: int) -> None:
    """Kafka's controllers have written snapshots after this epoch of YAKt, and all say the same as the log."""
    assert cli.main(["log", str(config.node.data)]) == 0
    findings = list(verify([config.node.data]))
    assert not [finding.text for finding in findings if finding.kind == "trouble"]
    assert max(int(str(one.pairs["epoch"])) for one in findings if one.kind == "compared") > epoch


async def _tool(tools: Tools, broker: BrokerProcess, tool: str, *arguments: str, stdin: str = "") -> str:
    return await trio.to_thread.run_sync(
        partial(tools, tool, "--bootstrap-server", broker.address, *arguments, stdin=stdin)
    )
