"""The commands with --bootstrap-server on clusters that cannot run on YAKt, as docs/beside-kafka.md lists them."""

import json
from contextlib import asynccontextmanager
from functools import partial

import pytest
import trio
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.combined import CLUSTER_ID
from tests.kafka.lab.kafka_only import ZooKeeper, ZooKeeperBroker
from tests.kafka.lab.releases import BEFORE_RELEASE, OLDEST, OLDEST_KRAFT
from tests.kafka.real.reassigning import WAIT_S
from tests.ops.roll.rolls import Rolls
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import eventually
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.releases import cached_release

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]


@asynccontextmanager
async def running(version, directory, *, has_zookeeper):
    """The brokers 11 and 12 with two topics, and their nursery. In KRaft mode, 11 is also the controller."""
    [config], ports = for_brokers(configs_like_kafka(directory, nodes=1, base_port=0), 2)
    controller = config.kafka.listen
    common = {"release": cached_release(version, print), "report": print}
    more = {"log.cleaner.enable": "false", "replica.lag.time.max.ms": "2000", "broker.session.timeout.ms": "6000"}
    servers = {}
    if has_zookeeper:
        servers[1] = ZooKeeper(id=1, port=controller.port, log_path=directory / "zookeeper.log", **common)
        more |= dict.fromkeys(("process.roles", "node.id", "controller.quorum.voters", "controller.listener.names"), "")
        more |= {"zookeeper.connect": str(controller), "zookeeper.connection.timeout.ms": "120000"}
    if version == "2.8.2":
        more["inter.broker.protocol.version"] = "2.7"  # Topics then have no ids.
    for one, port in ports.items():
        servers[one] = (ZooKeeperBroker if has_zookeeper else BrokerProcess)(
            id=one, port=port, cluster_id=CLUSTER_ID, directory=directory, log_path=directory / f"broker{one}.log",
            voters=[f"11@{controller}"], more={**more, "broker.id": str(one)}, **common,
        )  # fmt: skip
    if not has_zookeeper:
        listeners = f"PLAINTEXT://{servers[11].address},CONTROLLER://{controller}"
        servers[11].more |= {"process.roles": "broker,controller", "listeners": listeners}
    async with trio.open_nursery() as nursery:
        try:
            for server in servers.values():
                server.start(nursery)
            await processes.wait_serving([*servers.values()], WAIT_S)
            await trio.to_thread.run_sync(create_topics, servers[11].address)
            yield servers, nursery
        finally:
            processes.kill_all(servers.values())
            for server in servers.values():
                await server.wait_until("down")


def knows_the_cluster(settings):
    """With ZooKeeper, a broker serves before it has heard from the controller, and a client would keep that answer."""
    try:
        metadata = AdminClient(settings).list_topics(timeout=5)
    except KafkaException:
        return False
    return len(metadata.brokers) == 2 and metadata.controller_id in metadata.brokers


def create_topics(bootstrap):
    settings = {"bootstrap.servers": bootstrap, "log_level": 0}
    eventually(lambda: knows_the_cluster(settings))
    admin, producer = AdminClient(settings), Producer(settings)
    topics = [NewTopic("orders", 1, replica_assignment=[[12, 11]]), NewTopic("single", 1, replica_assignment=[[12]])]
    for name, future in admin.create_topics(topics).items():
        future.result()
        producer.produce(name, b"record")
    assert producer.flush(WAIT_S) == 0


async def run(broker, line):
    """The exit status, the rows and the standard error of a command."""
    command = yakt_command(*line.split(), "--bootstrap-server", broker.address, "--json")
    done = await trio.run_process(command, cwd=broker.directory, capture_stdout=True, capture_stderr=True, check=False)
    print(f"$ yakt {line}\n{(done.stdout + done.stderr).decode()}")
    return done.returncode, [json.loads(one) for one in done.stdout.splitlines()], done.stderr.decode()


async def drain(yakt):
    assert (await yakt("reassign plan drain.json --drain 12 --replication 1 --topics *"))[0] == 0
    status, rows, _ = await yakt("reassign apply drain.json --throttle 10MiB")
    assert (status, "broker 12 is empty, and can be stopped" in rows[-2]["msg"]) == (0, True)


async def test_the_oldest_kraft_release_is_rolled_and_drained(kafka_tools, tmp_path):
    async def restart(one):
        servers[one].terminate()
        await servers[one].wait_until("down")
        servers[one].start(nursery)

    kafka_tools(OLDEST)  # This skips the test without Java or Maven.
    async with running(OLDEST_KRAFT, tmp_path, has_zookeeper=False) as (servers, nursery):
        yakt = partial(run, servers[11])
        status, rows, _ = await yakt("whatif down brokers=12")
        assert (status, rows[0]["topic"], rows[0]["effect"]) == (5, "single", "offline")
        with Rolls(tmp_path, servers, "--bootstrap-server", servers[11].address) as rolls:
            in_trio = partial(trio.from_thread.run, restart, trio_token=trio.lowlevel.current_trio_token())
            status = await trio.to_thread.run_sync(rolls.run, in_trio, "--only", "12", "--except-unavoidable")
            assert (status, rolls.values("canary", "ms")[-1:]) == (0, [4000]), rolls.errors
        await drain(yakt)


@pytest.mark.parametrize("version", [OLDEST, "2.8.2"])
async def test_a_cluster_with_zookeeper_is_read_and_drained_but_not_rolled(kafka_tools, tmp_path, version):
    kafka_tools(OLDEST)
    async with running(version, tmp_path, has_zookeeper=True) as (servers, _):
        yakt = partial(run, servers[11])
        status, rows, errors = await yakt("roll upgrade.roll --dry-run")
        assert (status, rows, "runs in ZooKeeper mode" in errors) == (1, [], True)
        status, rows, _ = await yakt("whatif each broker")
        assert (status, ["ZooKeeper mode" in reason for reason in rows[-1]["reasons"]]) == (5, [True])
        status, rows, _ = await yakt("topic list")
        assert (status, [row["name"] for row in rows[:-1]]) == (0, ["orders", "single"])
        assert (rows[0]["id"] is None) == (version == "2.8.2")
        await drain(yakt)
