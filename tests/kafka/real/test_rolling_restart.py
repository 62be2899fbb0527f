"""`yakt roll` and WHATIF from a bootstrap address on real clusters, compared with `yakt follow` and with a producer."""

import json
import re
import urllib.request
from functools import partial

import confluent_kafka
import pytest
import trio

from tests.kafka.lab.combined import CLUSTER_ID, combined_servers
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.log_messages import TOO_FEW_REPLICAS
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.ops.roll.rolls import Rolls
from tests.support.follower import following
from tests.support.kafka_defaults import configs_like_kafka
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow]
PARTITIONS = 6
HANGS_S = 600
SETTINGS = {
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "1",
    "log.cleaner.dedupe.buffer.size": "2097152",
}


class Writer:
    """Writes numbers to `orders` with acks=all."""

    def __init__(self, bootstrap, **settings):
        self.producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "acks": "all", **settings})
        self.acknowledged, self.errors, self.sent = set(), [], 0

    def _note(self, error, message):
        self.errors.append(error.name()) if error else self.acknowledged.add(message.value())

    def send(self):
        self.producer.produce("orders", b"%d" % self.sent, partition=self.sent % PARTITIONS, on_delivery=self._note)
        self.sent += 1

    async def keep_sending(self):
        while True:
            self.send()
            self.producer.poll(0)
            await trio.sleep(0.05)

    async def write_to_each_partition(self):
        for _ in range(PARTITIONS):
            self.send()
        wanted = self.sent
        while len(self.acknowledged) + len(self.errors) < wanted:
            self.producer.poll(0)
            await trio.sleep(0.05)


def read_back(bootstrap, wanted):
    """Those of the wanted values that `orders` does not have."""
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": bootstrap, "group.id": "g", "enable.auto.commit": False, "enable.partition.eof": True}
    )
    consumer.assign([confluent_kafka.TopicPartition("orders", number, 0) for number in range(PARTITIONS)])
    missing, ended = set(wanted), set()
    while len(ended) < PARTITIONS and (message := consumer.poll(60)) is not None:
        ended.add(message.partition()) if message.error() else missing.discard(message.value())
    consumer.close()
    return missing


async def until(follower, line, **wanted):
    while True:
        pairs = (await follower.read(line))[1].pairs
        if wanted.items() <= pairs.items():
            return pairs
        await trio.sleep(0.2)


def metrics_of(follower):
    with urllib.request.urlopen(f"http://{follower.http_address}/metrics") as response:
        return {name: float(value) for name, value in re.findall(r"(?m)^(yakt_\S+) (\S+)$", response.read().decode())}


async def ask(bootstrap, *words):
    """The exit status and the lines of a command that asks the brokers."""
    command = yakt_command(*words, "--bootstrap-server", bootstrap, "--json")
    done = await trio.run_process(command, capture_stdout=True, check=False)
    return done.returncode, [json.loads(line) for line in done.stdout.splitlines()]


async def same_verdicts(follower, bootstrap):
    """Whether each broker can be spared, after checking that the brokers give the same rows as the metadata log."""

    async def from_log():
        rows, end = await follower.read("WHATIF EACH broker")
        return end.pairs["safe"], [{"_": "broker", **row.pairs} for row in rows]

    while True:  # The two answers are comparable only if the cluster has not changed between them.
        is_safe, expected = before = await from_log()
        status, (*rows, end) = await ask(bootstrap, "whatif", "each", "broker")
        if await from_log() == before:
            assert (status, rows) == (0 if is_safe else 5, expected), end
            return {row["id"]: row["safe"] for row in rows}


async def create_orders(tools, bootstrap):
    size = ("--partitions", str(PARTITIONS), "--replication-factor", "3")
    await trio.to_thread.run_sync(
        tools, "topics", "--bootstrap-server", bootstrap, "--create", "--topic", "orders", *size
    )


async def roll_under_writes(directory, servers, nursery, bootstrap, *options):
    """Restart all servers while a producer writes, and return the rounds. The roll is told only one broker."""
    by_id, token = {server.id: server for server in servers}, trio.lowlevel.current_trio_token()
    writer, restarted = Writer(bootstrap, **{"enable.idempotence": True, "log_level": 0}), []

    async def restart(server_id):
        server = by_id[server_id]
        server.terminate()
        await server.wait_until("down")
        await writer.write_to_each_partition()  # WHATIF has called this outage safe.
        server.start(nursery)  # The roll has to wait for the start by itself.
        restarted.append(server_id)

    with Rolls(directory, by_id, "--bootstrap-server", bootstrap.split(",")[0], "--canary", "2", *options) as rolls:
        await writer.write_to_each_partition()
        async with trio.open_nursery() as writing:
            writing.start_soon(writer.keep_sending)
            status = await trio.to_thread.run_sync(rolls.run, partial(trio.from_thread.run, restart, trio_token=token))
            writing.cancel_scope.cancel()
        assert (status, sorted(restarted), rolls.file.exists()) == (0, sorted(by_id), False), rolls.errors
        assert (sum(rolls.values("restarted", "elected")) > 0, "warning" in rolls.errors) == (True, False)
        assert set(rolls.values("restarted", "unelected")) == {0}
    await writer.write_to_each_partition()
    assert (writer.errors, len(writer.acknowledged)) == ([], writer.sent)
    assert not await trio.to_thread.run_sync(read_back, bootstrap, writer.acknowledged)
    for server in servers:
        assert TOO_FEW_REPLICAS not in server.log_path.read_text()
    print(writer.sent, "records were written and read back")
    return rolls.values("round", "ids")


@BEFORE_RELEASE
async def test_a_shorter_retention_reaches_only_one_broker_until_it_is_corrected_or_accepted(kafka_tools, tmp_path):
    async with combined_servers(kafka_tools(NEWEST), tmp_path, 3, 0, SETTINGS) as kafka:
        by_id, token = {server.id: server for server in kafka.servers}, trio.lowlevel.current_trio_token()
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in kafka.broker_ports)
        await create_orders(kafka.tools, bootstrap)

        async def restart(hours, server_id):
            server = by_id[server_id]
            server.terminate()
            await server.wait_until("down")
            server.more = {**server.more, "log.retention.hours": hours}
            server.start(kafka.nursery)

        async def roll(hours, *options):
            from_thread = partial(trio.from_thread.run, restart, hours, trio_token=token)
            return await trio.to_thread.run_sync(rolls.run, from_thread, *options)

        with Rolls(tmp_path, by_id, "--bootstrap-server", bootstrap, "--canary", "0") as rolls:
            assert await roll("1") == 5
            [[first]], [reason] = rolls.values("round", "ids"), rolls.values("stopped", "reason")
            assert f"broker {first} keeps less since its restart: log.retention.ms is 1 hour instead of 7" in reason
            assert (await roll("1"), rolls.values("round", "ids")) == (5, [])
            _, (*partitions, _) = await ask(bootstrap, "partition", "list", "--topic", "orders")
            assert {row["leader"] for row in partitions} == by_id.keys() - {first}

            await restart("168", first)
            assert (await roll("1"), rolls.values("restarted", "id")) == (5, [first])
            assert await roll("1", "--accept", "log.retention.hours") == 0
            assert len(rolls.values("round", "ids")) == 1


@pytest.mark.parametrize(("version", "kraft_version"), [(OLDEST, 0), (NEWEST, 1)])
@BEFORE_RELEASE
async def test_combined_servers_are_rolled_under_writes_but_not_while_one_is_down(
    kafka_tools, tmp_path, version, kraft_version
):
    settings = {**SETTINGS, "metadata.log.max.record.bytes.between.snapshots": "2000"}
    async with (
        combined_servers(kafka_tools(version), tmp_path, 3, kraft_version, settings) as kafka,
        following(tmp_path, kafka.controllers, "--min-isr", "2") as follower,
    ):
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in kafka.broker_ports)
        await create_orders(kafka.tools, bootstrap)
        with trio.fail_after(HANGS_S):
            await until(follower, "HEALTH", tolerates=1, reasons=[])
            assert await same_verdicts(follower, bootstrap) == {1: True, 2: True, 3: True}
        rounds = await roll_under_writes(tmp_path, kafka.servers, kafka.nursery, bootstrap, "--parallel", "2")
        assert sorted(rounds) == [[1], [2], [3]]

        leader = (await follower.read("QUORUM SHOW"))[1].pairs["leader"]
        other, lost = sorted({1, 2, 3} - {leader})
        await kafka.servers[lost - 1].kill()
        with trio.fail_after(HANGS_S):
            await until(follower, "SUMMARY", fenced=1)
            health = await until(follower, "HEALTH", ready=True, tolerates=0)
            assert re.match(rf"node {lost} .*has not fetched from Kafka's leader", health["reasons"][0])
            down = (await follower.read(f"WHATIF DOWN brokers=[{other}] except=orders,__consumer_offsets"))[1].pairs
            assert (down["safe"], down["quorum"]) == (False, "lost")
            assert set((await same_verdicts(follower, bootstrap)).values()) == {True, False}
            status, rows = await ask(bootstrap, "roll", str(tmp_path / "second.roll"), "--dry-run")
            assert (status, rows[0]) == (5, {"_": "stopped", "reason": f"server {lost} is down"})

            metrics = metrics_of(follower)
            assert metrics[f'yakt_quorum_voter_last_fetch_seconds{{voter="{lost}"}}'] > 2
            assert (metrics["yakt_quorum_tolerates"], metrics["yakt_quorum_voters"]) == (0, 3)
            assert metrics["yakt_partitions_below_min_isr"] == 0
            # Where eligible leader replicas are on, no broker has a minimum of its own.
            for kind, name in [("topics", "orders")] if kraft_version else [("brokers", leader), ("brokers", other)]:
                entity = ("--entity-type", kind, "--entity-name", str(name))
                await kafka.tool("configs", "--alter", *entity, "--add-config", "min.insync.replicas=3")
            await until(follower, "PARTITION LIST topic=orders below-min-isr=true", count=PARTITIONS)
            assert metrics_of(follower)["yakt_partitions_below_min_isr"] >= PARTITIONS
            refused = Writer(bootstrap, retries=0)
            while "NOT_ENOUGH_REPLICAS" not in refused.errors:  # The brokers learn of the value a moment later.
                await refused.write_to_each_partition()

        snapshot = max((kafka.servers[leader - 1].data / "__cluster_metadata-0").glob("*.checkpoint"))
        question = yakt_command("open", str(snapshot), "whatif", "down", "brokers=[1,2]")
        answered = await trio.run_process(question, capture_stdout=True, check=False)
        print(answered.stdout.decode())
        assert (answered.returncode, b"quorum=lost" in answered.stdout) == (5, True)


@BEFORE_RELEASE
async def test_six_brokers_in_three_racks_take_three_rounds_before_kafkas_dedicated_controllers(kafka_tools, tmp_path):
    tools = kafka_tools(NEWEST)
    places, ports = for_brokers(configs_like_kafka(tmp_path, nodes=3, base_port=0), 6)
    voters = [f"{place.node.id}@{place.peer.listen}" for place in places]
    common = {"voters": voters, "release": tools.release, "report": print}
    controllers = [
        KafkaController(
            id=number, port=place.peer.listen.port, data=tmp_path / f"kafka{number}",
            log_path=tmp_path / f"kafka{number}.log", more=SETTINGS, **common,
        )
        for number, place in enumerate(places, 1)
    ]  # fmt: skip
    brokers = [
        BrokerProcess(
            id=one, port=port, cluster_id=CLUSTER_ID, directory=tmp_path, log_path=tmp_path / f"broker{one}.log",
            replication=3, more={**SETTINGS, "broker.rack": "abc"[(one - 11) % 3]}, **common,
        )
        for one, port in ports.items()
    ]  # fmt: skip
    for controller in controllers:
        await trio.to_thread.run_sync(controller.format, tools, CLUSTER_ID)
    bootstrap = ",".join(broker.address for broker in brokers)
    async with trio.open_nursery() as nursery:
        try:
            for group in (controllers, brokers):
                for server in group:
                    server.start(nursery)
                await processes.wait_serving(group, HANGS_S)
            await create_orders(tools, bootstrap)
            rounds = await roll_under_writes(tmp_path, [*controllers, *brokers], nursery, bootstrap, "--parallel", "2")
            assert (rounds[:3], sorted(rounds[3:])) == ([[11, 14], [12, 15], [13, 16]], [[1], [2], [3]])
            async with following(tmp_path, ",".join(voters), "--min-isr", "2") as follower:
                with trio.fail_after(HANGS_S):
                    await check_an_unsafe_outage(follower, {broker.id: broker for broker in brokers}, bootstrap)
            await check_a_dying_controller(tmp_path, controllers, brokers, nursery, bootstrap)
        finally:
            processes.kill_all([*controllers, *brokers])


async def check_a_dying_controller(tmp_path, controllers, brokers, nursery, bootstrap):
    """With its default options, a roll stops at the first controller, which dies after it was back."""
    down = ",".join(str(broker.id) for broker in brokers if broker.state == "down")
    (directory := tmp_path / "dying").mkdir()
    with Rolls(directory, (1, 2, 3), "--bootstrap-server", bootstrap, "--only", "controllers", "--skip", down) as rolls:
        rolls.start()
        first = controllers[(await trio.to_thread.run_sync(rolls.until, "command"))["id"] - 1]
        await first.kill()
        first.start(nursery)
        rolls.answer(first.id)
        assert await trio.to_thread.run_sync(rolls.until, "canary") == {"_": "canary", "ids": [first.id], "ms": 47000}
        await first.kill()
        assert await trio.to_thread.run_sync(rolls.finish, pytest.fail) == 5
        assert "has not kept running" in rolls.values("stopped", "reason")[0]


async def check_an_unsafe_outage(follower, brokers, bootstrap):
    """Stop a second broker although WHATIF warns of it. Exactly the predicted partitions then refuse writes."""
    first, second, _ = (await ask(bootstrap, "topic", "show", "orders"))[1][0]["replicas"]
    await brokers[first].kill()
    assert (await ask(bootstrap, "whatif", "down", f"brokers={second}"))[0] == 5  # whether or not it is fenced yet
    await until(follower, "SUMMARY", fenced=1)
    assert (await same_verdicts(follower, bootstrap))[second] is False
    *harms, _ = (await ask(bootstrap, "whatif", "down", f"brokers={second}", "except=__consumer_offsets"))[1]
    brokers[second].terminate()
    await brokers[second].wait_until("down")
    await until(follower, "SUMMARY", fenced=2)
    *short, _ = (await ask(bootstrap, "partition", "list", "topic=orders", "below-min-isr=true"))[1]
    assert [(one["partition"], one["isr"], one["elr"]) for one in short] == [
        (one["partition"], one["isr"], [second]) for one in harms
    ]
    await same_verdicts(follower, bootstrap)
    writer = Writer(bootstrap, retries=0, log_level=0)
    await writer.write_to_each_partition()
    assert set(writer.errors) == {"NOT_ENOUGH_REPLICAS"}
    assert set(range(PARTITIONS)) - set(map(int, writer.acknowledged)) == {one["partition"] for one in harms}


@BEFORE_RELEASE
async def test_real_brokers_and_their_yakt_nodes_are_rolled_under_writes(kafka_tools, tmp_path):
    configs, ports = for_brokers(configs_like_kafka(tmp_path, nodes=3, base_port=0), 3)
    async with trio.open_nursery() as nursery, open_cluster(configs, tmp_path, print) as cluster:
        for (one, port), version in zip(ports.items(), (OLDEST, NEWEST, NEWEST), strict=True):
            cluster.add_broker(one, port, kafka_tools(version).release, replication=3, more=SETTINGS)
        servers = [*cluster.nodes.values(), *cluster.brokers.values()]
        for server in servers:
            cluster.start(server.id)
        await processes.wait_serving(servers, HANGS_S)
        bootstrap = ",".join(broker.address for broker in cluster.brokers.values())
        await create_orders(kafka_tools(NEWEST), bootstrap)
        rounds = await roll_under_writes(tmp_path, servers, nursery, bootstrap, "--parallel", "2")
        assert (rounds[:3], sorted(rounds[3:])) == ([[11], [12], [13]], [[1], [2], [3]])
