"""Real servers keep the retention of a deleted topic. The printed advice and docs/leftovers.md save all records."""

import itertools
import os
import shutil
import subprocess
from contextlib import ExitStack, asynccontextmanager

import attrs
import pytest
import trio
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from tests.kafka.lab.cluster import ask
from tests.kafka.lab.kafka_controller import AT_3_9, KafkaController
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support.checking import check, printed_commands, repeating
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import eventually
from tests.support.releases import SOURCES, check_out, serve_file
from yakt import cli
from yakt.client.trio_client import open_client
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.own_command import yakt_command
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.state import load_image
from yakt.logfiles.stretches import scan
from yakt.metadata.findings import CODES
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.migration.checks import check_migration
from yakt.ops.migration.kafka_server import read_server
from yakt.wire.no_ops import single_batches

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]
CODE = "broker_state_differs"
SHORT = {"retention.ms": "1000"}
NAMED = "topic/orders retention.ms=1000"
FREQUENT_SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "500"}
START_S = 300


class Scene:
    """The methods run in a thread. No broker applies a retention before `assert_records_survive_restarts`."""

    def __init__(self, tools, nursery):
        self.tools = tools
        self.nursery = nursery
        self.sources = SOURCES

    def node_command(self, path):
        return serve_file(self.sources, path)

    def connect(self, cluster):
        self.nodes = list(cluster.nodes.values())
        self.brokers = list(cluster.brokers.values())
        self.bootstrap = self.brokers[0].address
        self.options = "--bootstrap-server", self.bootstrap, "--ignore", ",".join(set(CODES) - {CODE, "state_unknown"})
        self.records = Records(self)
        self.admin = AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200})
        voters = [f"{node.id}@{node.config.kafka.listen}" for node in self.nodes]
        self.controllers = [
            KafkaController(
                id=node.id, port=node.config.kafka.listen.port, voters=voters, data=node.config.node.data, report=print,
                release=self.tools.release, log_path=node.log_path.with_name(f"kafka{node.id}.log"),
            )
            for node in self.nodes
        ]  # fmt: skip

    def start(self, *servers):
        for server in servers:
            trio.from_thread.run_sync(server.start, self.nursery)
        trio.from_thread.run(processes.wait_serving, servers, START_S)

    def stop(self, *servers):
        for server in servers:
            trio.from_thread.run_sync(server.terminate)
        eventually(lambda: all(server.state == "down" for server in servers))

    def ask(self, line, node=None):
        async def send():
            async with open_client(str((node or self.nodes[0]).line_address)) as client:
                return await ask(client, line)

        return trio.from_thread.run(send)

    def create(self, name, configs=None):
        topic = NewTopic(name, 1, replica_assignment=[[broker.id for broker in self.brokers]], config=configs or {})
        self.admin.create_topics([topic])[name].result()

    def create_and_delete(self, name, configs):
        self.create(name, configs)
        self.admin.delete_topics([name])[name].result()

    def recreate(self, name, configs):
        self.create_and_delete(name, configs)
        self.create(name)
        eventually(lambda: not check(*self.options))
        self.records.produce(name)

    def set(self, name, key, value):
        entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        [future] = self.admin.incremental_alter_configs(
            [ConfigResource("topic", name, incremental_configs=[entry])]
        ).values()
        future.result()

    def restart_with_snapshot(self, server, directory):
        self.stop(server)
        server.more = server.more | FREQUENT_SNAPSHOTS
        self.start(server)
        wait_for_snapshot(directory, load_image(directory).end_offset)

    def finding(self):
        return eventually(lambda: check(*self.options), lambda found: "state_unknown" not in found).get(CODE)

    def paste(self, *options):
        [(program, *words)] = eventually(lambda: printed_commands(*self.options, *options))
        assert program == "kafka-configs.sh"
        self.tools("configs", *words)

    def assert_healthy_while_configs_change(self):
        self.create("busy", {"cleanup.policy": "delete, compact", "retention.bytes": "+01000000"})
        default = "--entity-type", "brokers", "--entity-default", "--add-config", "log.retention.bytes=9000000000"
        self.tools("configs", "--bootstrap-server", self.bootstrap, "--alter", *default)
        values = itertools.cycle(["7000000", "8000000"])
        with repeating(lambda: self.set("busy", "retention.ms", next(values))):
            for _ in range(10):
                assert CODE not in check(*self.options)

    def assert_records_survive_restarts(self):
        for broker in self.brokers:
            self.stop(broker)
            broker.more["log.initial.task.delay.ms"] = "500"
            self.start(broker)
        assert self.finding() is None

        # A broker that has expired two topics in turn has gone through all of its logs in between.
        for name in ("first", "second"):
            self.create(name, SHORT)
            Records(self).produce(name)
            eventually(lambda name=name: not any(has_first_record(broker, name) for broker in self.brokers))
        for name, values in self.records.acknowledged.items():
            assert all(has_first_record(broker, name) for broker in self.brokers)
            assert self.records.read(name) == values


def has_first_record(broker, topic):
    return any(int(path.stem) == 0 for path in segments_of(broker, topic))


def wait_for_snapshot(directory, offset):
    def has_snapshot():
        with ExitStack() as closing:
            return any(snapshot_id.offset > offset for snapshot_id, _ in hold_files(directory, closing).snapshots)

    eventually(has_snapshot)


@asynccontextmanager
async def open_scene(kafka_tools, directory, nodes, versions):
    configs, ports = for_brokers(configs_like_kafka(directory, nodes=nodes, base_port=0), len(versions))
    configs = [attrs.evolve(config, http=None) for config in configs]
    async with trio.open_nursery() as nursery:
        scene = Scene(kafka_tools(NEWEST), nursery)
        async with open_cluster(configs, directory, print, command=scene.node_command) as cluster:
            for (broker_id, port), version in zip(ports.items(), versions, strict=True):
                more = {"log.initial.task.delay.ms": "3600000", "log.retention.check.interval.ms": "500"}
                more |= {"log.retention.hours": str(broker_id * 100), "log.cleaner.dedupe.buffer.size": "2097152"}
                cluster.add_broker(broker_id, port, kafka_tools(version).release, replication=1, more=more)
            scene.connect(cluster)
            try:
                yield scene
            finally:
                processes.kill_all([*scene.nodes, *scene.controllers, *scene.brokers])


async def test_the_leftovers_that_a_broker_got_under_release_0_12_are_found_and_removed(kafka_tools, tmp_path):
    def scenario():
        [node] = scene.nodes
        broker = scene.brokers[0]
        scene.sources = check_out("b0a3df48", tmp_path)
        scene.start(node, *scene.brokers)
        scene.assert_healthy_while_configs_change()
        scene.recreate("orders", SHORT)
        scene.create_and_delete("gone", SHORT)
        scene.restart_with_snapshot(broker, broker.data[0])
        scene.stop(node)
        scene.sources = SOURCES
        scene.start(node)

        backup = read_backup(broker.data[0])
        assert f"{NAMED}, topic/gone retention.ms=1000" in backup.leftovers[0]
        assert not backup.image.configs_set(2, "orders")
        assert "not set on the active controller and broker 12; 1000 on broker 11" in scene.finding()["consequence"]
        scene.paste()
        assert scene.finding() is None

        # A reload cures both the remaining leftover and a deleted config that keeps the broker from starting.
        scene.create("gone")
        scene.records.produce("gone")
        assert scene.finding()["examples"] == ["gone"]
        stored = scene.ask("CONFIG SET broker/11 metric.reporters=a.Missing override-policy=true")
        wait_for_snapshot(broker.data[0], stored.pairs["offset"])
        scene.stop(broker)
        scene.ask("CONFIG DELETE broker/11 metric.reporters")
        with pytest.raises(processes.ProcessError):
            scene.start(broker)
        scene.ask("SNAPSHOT CREATE wait=true")
        shutil.move(broker.data[0] / "__cluster_metadata-0", tmp_path / "old-metadata")
        scene.start(broker)
        assert scene.finding() is None

        # Broker 12 has yet to replay the deleted topics in one step.
        scene.restart_with_snapshot(scene.brokers[1], scene.brokers[1].data[0])
        assert "1000 on broker 12" in scene.finding()["consequence"]
        scene.paste()
        scene.assert_records_survive_restarts()

    async with open_scene(kafka_tools, tmp_path, 1, [NEWEST, OLDEST]) as scene:
        await trio.to_thread.run_sync(scenario)


async def test_a_cluster_with_leftovers_on_kafkas_controllers_is_cured_and_migrates(kafka_tools, tmp_path):
    def obstructed():
        pairs = zip(scene.controllers, scene.nodes, strict=True)
        found = {node.id: check_migration(read_server(one.properties_path), node.config_path) for one, node in pairs}
        return [node_id for node_id, findings in found.items() if NAMED in str(findings.obstacles)]

    def scenario():
        [broker] = scene.brokers
        for controller in scene.controllers:
            controller.format(scene.tools, broker.cluster_id, *AT_3_9)
        scene.start(*scene.controllers, broker)
        scene.assert_healthy_while_configs_change()
        scene.recreate("orders", SHORT)
        scene.create_and_delete("gone", SHORT)
        scene.restart_with_snapshot(broker, broker.data[0])
        assert "not set on the active controller; 1000 on broker 11" in scene.finding()["consequence"]
        [(_, *words)] = eventually(lambda: printed_commands(*scene.options))
        scene.restart_with_snapshot(scene.controllers[0], scene.controllers[0].data)
        assert obstructed() == [1]

        scene.tools("configs", *words)
        eventually(lambda: not obstructed())
        scene.stop(*scene.controllers)
        assert [cli.main(["log", "--verify", str(one.data)]) for one in scene.controllers] == [0, 0, 0]
        scene.start(*scene.nodes)
        assert ["topic/gone" in node.log_path.read_text() for node in scene.nodes] == [True, False, False]

        # Only the broker gives the old retention to a new topic.
        offset = scene.ask("TOPIC CREATE gone").pairs["offset"]
        eventually(lambda: all(load_image(one.data).hash_agreed_offset > offset for one in scene.controllers))
        scene.paste()
        scene.records.produce("gone")
        scene.assert_records_survive_restarts()
        assert [node.state for node in scene.nodes] == ["serving"] * 3

    async with open_scene(kafka_tools, tmp_path, 3, [NEWEST]) as scene:
        await trio.to_thread.run_sync(scenario)


async def test_a_deleted_default_that_the_only_broker_has_revived_is_found_and_replaced(kafka_tools, tmp_path):
    def scenario():
        [broker] = scene.brokers
        broker.more |= FREQUENT_SNAPSHOTS
        scene.sources = check_out("b0a3df48", tmp_path)
        scene.start(*scene.nodes, broker)
        scene.create("orders")
        scene.records.produce("orders")
        wait_for_snapshot(broker.data[0], scene.ask("CONFIG SET broker/ log.retention.ms=1000").pairs["offset"])
        scene.stop(broker)
        scene.ask("CONFIG DELETE broker/ log.retention.ms")
        scene.start(broker)
        assert "not set on the active controller; 1000 on broker 11" in scene.finding()["consequence"]
        scene.paste()
        scene.assert_records_survive_restarts()

    async with open_scene(kafka_tools, tmp_path, 1, [NEWEST]) as scene:
        await trio.to_thread.run_sync(scenario)


async def test_two_nodes_that_agree_survive_a_leader_with_a_leftover_by_a_rollback(kafka_tools, tmp_path):
    def scenario():
        [broker] = scene.brokers
        first, *others = scene.controllers
        for controller in scene.controllers:
            controller.format(scene.tools, broker.cluster_id, *AT_3_9)
        scene.start(*scene.controllers, broker)
        scene.recreate("orders", SHORT)
        scene.restart_with_snapshot(first, first.data)
        scene.stop(*scene.controllers)
        with pytest.raises(processes.ProcessError):
            scene.start(scene.nodes[0])
        assert NAMED in scene.nodes[0].log_path.read_text()

        # The earlier release does not refuse. Node 1 leads first, because it is a quorum with node 2 and has the
        # longer log. The end that is cut off the other logs changes no metadata.
        for controller in others:
            cut_log(controller.data, load_image(first.data).end_offset - 1)
        scene.sources = check_out("b0a3df48", tmp_path)
        scene.start(scene.nodes[0])
        for node in scene.nodes[1:]:
            trio.from_thread.run_sync(node.start, scene.nursery)
            eventually(lambda node=node: node.state == "down")
            assert "differs from the leader's" in node.log_path.read_text()
            assert "--partial" not in node.log_path.read_text()
        scene.stop(scene.nodes[0])
        listed = [subprocess.check_output(yakt_command("open", str(one.data), "fetch")) for one in others]
        assert [b"orders" in one and b"retention.ms" not in one for one in listed] == [True, True]

        for controller in others:
            controller.more = FREQUENT_SNAPSHOTS
        scene.start(*scene.controllers)
        change = "--alter", "--topic", "orders", "--add-config", "retention.ms=-1"
        scene.tools("configs", "--bootstrap-server", scene.bootstrap, *change)
        for controller in scene.controllers:
            verify = ["snapshot", "verify", str(controller.data)]
            eventually(lambda verify=verify: cli.main(verify) == 0)
        scene.stop(*scene.controllers)
        scene.sources = SOURCES
        scene.start(*scene.nodes)
        scene.assert_records_survive_restarts()
        assert [node.state for node in scene.nodes] == ["serving"] * 3

    async with open_scene(kafka_tools, tmp_path, 3, [NEWEST]) as scene:
        await trio.to_thread.run_sync(scenario)


def cut_log(directory, end_offset):
    with ExitStack() as closing:
        for file, position, run in scan(hold_files(directory, closing).segments):
            if run.end_offset > end_offset:
                kept_size = sum(batch.size for batch in single_batches(run) if batch.end_offset <= end_offset)
                os.truncate(file.path, position + kept_size)
                return


async def test_a_broker_that_missed_a_deletion_keeps_a_stray_directory_until_it_is_removed(kafka_tools, tmp_path):
    def directories_of(broker, topic):
        return list(broker.data[0].glob(f"{topic}-0*"))

    def wait_for_complete_isr():
        eventually(lambda: len(scene.ask("TOPIC SHOW orders").rows[0].pairs["isr"]) == len(scene.brokers))

    def scenario():
        scene.start(*scene.nodes, *scene.brokers)
        for name in "orders", "missed", "seen":
            scene.create(name, {"retention.ms": "-1"})
        scene.create("expiring")
        scene.records.produce("orders", "missed", "seen", "expiring")
        scene.ask("TOPIC DELETE seen")
        eventually(lambda: all(list(broker.data[0].glob("seen-0.*-delete")) for broker in scene.brokers))
        scene.stop(*scene.brokers)
        scene.ask("TOPIC DELETE missed")

        for broker in scene.brokers:
            broker.more |= {"log.initial.task.delay.ms": "0", "log.segment.delete.delay.ms": "100"}
            broker.more["log.retention.ms"] = "1"
        scene.start(*scene.brokers)
        eventually(lambda: not any(directories_of(broker, "seen") for broker in scene.brokers))
        eventually(lambda: not any(has_first_record(broker, "expiring") for broker in scene.brokers))
        scene.stop(*scene.brokers)
        scene.start(*scene.brokers)

        for broker in scene.brokers:
            wait_for_complete_isr()
            [stray] = directories_of(broker, "missed")
            assert stray.name.endswith("-stray")
            assert f"Loaded stray log: {stray}" in broker.log_path.read_text()
            assert (stray / f"{0:020}.log").stat().st_size > 0
            scene.stop(broker)
            shutil.rmtree(stray)
            scene.start(broker)
            assert not directories_of(broker, "missed")
        wait_for_complete_isr()
        assert scene.records.read("orders") == scene.records.acknowledged["orders"]

    async with open_scene(kafka_tools, tmp_path, 1, [NEWEST, OLDEST]) as scene:
        await trio.to_thread.run_sync(scenario)
