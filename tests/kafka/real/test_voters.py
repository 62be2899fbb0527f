"""kafka-metadata-quorum.sh adds and removes voters of a running quorum."""

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

import attrs
import pytest
import trio

from tests.kafka.lab.cluster import ask
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import NEWEST, OLDEST_AND_NEWEST
from tests.kafka.lab.tools import ToolResult, Tools
from tests.support.polling import until
from yakt.client.trio_client import open_client
from yakt.config.settings import ClusterConfig, Config, QuorumConfig
from yakt.errors import RefusedError
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow]
VERSIONS = pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
WAIT_S = 60.0


def write_properties(config: Config, path: Path) -> None:
    """What add-controller wants to know of a node: its id, its directory and its Kafka listener."""
    assert config.kafka is not None
    path.write_text(
        f"process.roles=controller\nnode.id={config.node.id}\nlog.dirs={config.node.data}\n"
        f"controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://{config.kafka.advertised}\n"
    )


@attrs.frozen
class QuorumTool:
    """`kafka-metadata-quorum.sh --bootstrap-controller` with the addresses of all nodes."""

    tools: Tools
    cluster: Cluster

    @property
    def controllers(self) -> str:
        """The nodes' Kafka listeners."""
        listeners = [node.config.kafka for node in self.cluster.nodes.values()]
        return ",".join(str(listener.advertised) for listener in listeners if listener is not None)

    async def run(self, *arguments: str, tool: str = "metadata-quorum") -> ToolResult:
        run = partial(self.tools.run, tool, "--bootstrap-controller", self.controllers, *arguments)
        return await trio.to_thread.run_sync(run)

    async def __call__(self, *arguments: str, tool: str = "metadata-quorum") -> str:
        """What the tool printed. It must succeed."""
        result = await self.run(*arguments, tool=tool)
        assert result.status == 0, result.out + result.err[-3000:]
        return result.out

    async def until(self, words: str, *arguments: str) -> str:
        """What the tool printed, which is run again until these words are in it."""
        said = None
        with trio.move_on_after(WAIT_S):
            while said is None or said.status or words not in said.out:
                said = await self.run(*arguments)
            return said.out
        raise AssertionError(f"{arguments} does not say {words!r}: {said}")

    async def replicas(self) -> dict[str, list[tuple[int, str]]]:
        """The ids and directory ids by status, as `describe --replication` prints them."""
        found: dict[str, list[tuple[int, str]]] = {}
        for line in (await self("describe", "--replication")).splitlines()[1:]:
            words = line.split()
            found.setdefault(words[6].replace("Leader", "Follower"), []).append((int(words[0]), words[1]))
        return {status: sorted(ids) for status, ids in found.items()}


@VERSIONS
async def test_voters_change_with_kafkas_own_tool(
    kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path
) -> None:
    configs = dev_configs(tmp_path, nodes=4, base_port=0)
    voters = ClusterConfig(configs[0].cluster.id, configs[0].cluster.voters[:3])
    configs = tuple(attrs.evolve(config, cluster=voters, http=None) for config in configs)
    properties = tmp_path / "controller.properties"
    write_properties(configs[3], properties)
    add = ("--command-config", str(properties), "add-controller")
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        quorum = QuorumTool(kafka_tools(version), cluster)
        for node in cluster.nodes:
            cluster.start(node)
        await cluster.wait_serving()

        # A quorum whose configuration names the voters, as every new one
        refused = await quorum.run(*add)
        assert refused.status == 1
        assert "Cluster doesn't support adding voter because the kraft.version feature is 0" in refused.err
        assert "kafka-features.sh upgrade --feature kraft.version=1" in refused.err
        await quorum("upgrade", "--feature", "kraft.version=1", tool="features")

        assert re.match(r"DRY RUN of adding controller 4 with directory id \S{22}", await quorum(*add, "--dry-run"))
        said = await quorum.until("Added", *add)
        added = re.match(r"Added controller 4 with directory id (\S{22}) and endpoints: CONTROLLER://127", said)
        assert added is not None, said
        assert configs[3].kafka is not None
        status = await quorum("describe", "--status")
        listener = re.escape(str(configs[3].kafka.advertised))
        assert re.search(
            rf'CurrentVoters: .*"id": 4, "directoryId": "{added[1]}", "endpoints": \["CONTROLLER://{listener}"\]',
            status,
        )
        replicas = await quorum.replicas()
        assert [node for node, _ in replicas["Follower"]] == [1, 2, 3, 4]
        assert "Observer" not in replicas
        again = await quorum.run(*add)
        assert (again.status, "node 4 is already a voter" in again.err) == (1, True)

        # The new node leads, whom no configuration names. The tool finds it, and removes it.
        async with open_client(str(cluster.node(1).line_address)) as client:
            while (await ask(client, "QUORUM TRANSFER to=4")).pairs["leader"] != 4:
                pass  # on a busy machine, another node may be elected instead
        assert re.search(r"LeaderId:\s+4\n", await quorum("describe", "--status"))
        remove = ("remove-controller", "--controller-id", "4", "--controller-directory-id")
        wrong = await quorum.run(*remove, replicas["Follower"][0][1])
        assert (wrong.status, f"has the directory id {added[1]}, not" in wrong.err) == (1, True)
        removed = await quorum(*remove, added[1])
        assert removed.split() == f"Removed KRaft controller 4 with directory id {added[1]}".split()
        await quorum.until("Observer", "describe", "--replication")
        assert await quorum.replicas() == {"Follower": replicas["Follower"][:3], "Observer": [(4, added[1])]}


@attrs.define(eq=False, kw_only=True)
class JoiningController(KafkaController):
    """A controller that counts as started when it was told that it cannot vote."""

    def is_serving_line(self, line: str) -> bool:
        return "node 3000 is not a YAKt node" in line


async def test_a_controller_of_kafka_that_wants_a_vote_follows_without_one(
    kafka_tools: Callable[[str], Tools], tmp_path: Path
) -> None:
    """With controller.quorum.auto.join.enable, it asks by itself, again and again. It goes on when it is refused."""
    tools = kafka_tools(NEWEST)
    first, place = dev_configs(tmp_path, nodes=2, base_port=0)
    alone = ClusterConfig(first.cluster.id, first.cluster.voters[:1])
    config = attrs.evolve(first, cluster=alone, http=None, quorum=QuorumConfig(kraft_version=1))
    assert config.kafka is not None
    assert place.kafka is not None
    async with open_cluster((config,), tmp_path, lambda line: None) as cluster, trio.open_nursery() as nursery:
        cluster.start(config.node.id)
        await cluster.wait_serving()
        controller = JoiningController(
            id=3000, port=place.kafka.listen.port, voters=(), data=tmp_path / "kafka", release=tools.release,
            log_path=tmp_path / "kafka.log", report=lambda line: None,
            more={
                "controller.quorum.bootstrap.servers": str(config.kafka.advertised),
                "controller.quorum.auto.join.enable": "true",
            },
        )  # fmt: skip
        prepare = partial(controller.format, tools, config.cluster.id, "--no-initial-controllers")
        await trio.to_thread.run_sync(prepare)
        controller.start(nursery)
        try:
            await processes.wait_serving([controller], WAIT_S)
            replicas = await QuorumTool(tools, cluster).replicas()
            assert {status: [node for node, _ in ids] for status, ids in replicas.items()} == {
                "Follower": [1], "Observer": [3000]
            }  # fmt: skip
            assert controller.state == "serving"
        finally:
            with trio.CancelScope(shield=True):
                await processes.stop([controller], 20, lambda line: None)


@pytest.mark.before_release
async def test_a_broker_with_the_id_of_a_follower_serves_and_is_reported(kafka_tools, tmp_path):
    tools = kafka_tools(NEWEST)
    *places, spare = dev_configs(tmp_path, nodes=4, base_port=0)
    three = ClusterConfig(spare.cluster.id, spare.cluster.voters[:3])
    dynamic = QuorumConfig(kraft_version=1)
    for_one_broker = attrs.evolve(spare.controller, default_replication=1)
    configs = [attrs.evolve(one, cluster=three, http=None, quorum=dynamic, controller=for_one_broker) for one in places]
    servers = ",".join(str(config.line.advertised) for config in configs)
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster, trio.open_nursery() as nursery:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        async with open_client(servers) as client:
            quorum = await until(partial(client.ask, "QUORUM SHOW"), lambda shown: shown.pairs["kraft_version"] == 1)
            follower = next(node_id for node_id in cluster.nodes if node_id != quorum.pairs["leader"])
            port = spare.kafka.listen.port
            broker = KafkaController(
                id=follower, port=port, voters=(), data=tmp_path / "kafka", release=tools.release,
                log_path=tmp_path / "kafka.log", report=lambda line: None,
                more={
                    "process.roles": "broker",
                    "listeners": f"PLAINTEXT://127.0.0.1:{port}",
                    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                    "controller.quorum.bootstrap.servers": ",".join(str(one.kafka.advertised) for one in configs),
                },
            )  # fmt: skip
            await trio.to_thread.run_sync(broker.format, tools, three.id)
            broker.start(nursery)
            try:
                await processes.wait_serving([broker], WAIT_S)
                health = (await client.ask("HEALTH")).pairs
                assert (health["ready"], health["tolerates"], health["codes"]) == (True, 1, ["broker_has_voter_id"])
                for config in configs:
                    async with open_client(str(config.line.advertised)) as direct:
                        with pytest.raises(RefusedError, match="is taken by a broker"):
                            await direct.ask("QUORUM REPLACE", id=follower)

                at_broker = ("--bootstrap-server", f"127.0.0.1:{port}", "--topic", "orders")
                await trio.to_thread.run_sync(partial(tools, "console-producer", *at_broker, "--sync", stdin="x\n"))
                assert (await trio.to_thread.run_sync(tools, "get-offsets", *at_broker)).strip() == "orders:0:1"
            finally:
                processes.kill_all([broker])
                await broker.wait_until("down")
