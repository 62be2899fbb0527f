"""The script of docs/whatif.md and the monitor `yakt follow`, beside three combined servers of Kafka's."""

import os
import re
import shlex
import subprocess
import urllib.request
from pathlib import Path

import confluent_kafka
import pytest
import trio

from tests.kafka.lab.combined import HANGS_S, combined_servers
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support.follower import following
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow]
PAGE = Path(__file__).parents[3] / "docs" / "whatif.md"
PARTITIONS = 3
ASK_THE_TEST = ("sh", "-c", 'echo "restart $0" && read -r _')


async def run_script(kafka, follower, directory, after_each=None):
    """Its exit status, the servers that it has restarted, and its standard error."""
    [script] = re.findall(r"```sh\n(#!.*?)```", await trio.Path(PAGE).read_text(), re.DOTALL)
    await trio.Path(directory / "rolling-restart").write_text(script)
    yakt = trio.Path(directory / "yakt")
    await yakt.write_text(f'#!/bin/sh\nexec {shlex.join(yakt_command())} "$@"\n')
    await yakt.chmod(0o700)
    path = f"{directory}{os.pathsep}{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "YAKT_SERVER": str(follower.line_address), "MIN_ISR": "2"}
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    process = await trio.lowlevel.open_process(
        ["sh", str(directory / "rolling-restart"), *ASK_THE_TEST], env=environment, **pipes
    )
    restarted = []
    try:
        async for said in process.stdout:
            for server_id in map(int, re.findall(rb"restart (\d+)", said)):
                server = kafka.servers[server_id - 1]
                server.terminate()
                await server.wait_until("down")
                await after_each()
                server.start(kafka.nursery)  # The script has to wait for the start by itself.
                restarted.append(server_id)
                await process.stdin.send_all(b"\n")
        errors = b"".join([part async for part in process.stderr])
        return await process.wait(), restarted, errors.decode()
    finally:
        process.kill()
        await trio.aclose_forcefully(process.stdio)
        await trio.aclose_forcefully(process.stderr)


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


@pytest.mark.parametrize(("version", "kraft_version"), [pytest.param(OLDEST, 0, marks=BEFORE_RELEASE), (NEWEST, 1)])
async def test_the_script_restarts_all_servers_under_writes_and_stops_when_one_is_down(
    kafka_tools, tmp_path, version, kraft_version
):
    settings = {
        "min.insync.replicas": "2",
        "authorizer.class.name": "",
        "offsets.topic.num.partitions": "1",
        "metadata.log.max.record.bytes.between.snapshots": "2000",
    }
    async with (
        combined_servers(kafka_tools(version), tmp_path, 3, kraft_version, settings) as kafka,
        following(tmp_path, kafka.controllers, "--min-isr", "2") as follower,
    ):
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in kafka.broker_ports)
        size = ("--partitions", str(PARTITIONS), "--replication-factor", "3")
        await kafka.tool("topics", "--create", "--topic", "orders", *size)
        with trio.fail_after(HANGS_S):
            await until(follower, "WHATIF EACH broker", safe=True)
            await until(follower, "HEALTH", tolerates=1, reasons=[])
            writer = Writer(bootstrap, **{"enable.idempotence": True})
            async with trio.open_nursery() as nursery:
                nursery.start_soon(writer.keep_sending)
                done = await run_script(kafka, follower, tmp_path, writer.write_to_each_partition)
                nursery.cancel_scope.cancel()
            assert done == (0, [1, 2, 3], "")
            await writer.write_to_each_partition()
        assert (writer.errors, len(writer.acknowledged)) == ([], writer.sent)
        assert not await trio.to_thread.run_sync(read_back, bootstrap, writer.acknowledged)
        for server in kafka.servers:
            assert "NotEnoughReplicasException" not in server.log_path.read_text()

        leader = (await follower.read("QUORUM SHOW"))[1].pairs["leader"]
        other, lost = sorted({1, 2, 3} - {leader})
        await kafka.servers[lost - 1].kill()
        with trio.fail_after(HANGS_S):
            await until(follower, "SUMMARY", fenced=1)
            health = await until(follower, "HEALTH", ready=True, tolerates=0)
            assert re.match(rf"node {lost} .*has not fetched from Kafka's leader", health["reasons"][0])
            down = (await follower.read(f"WHATIF DOWN brokers=[{other}] except=orders,__consumer_offsets"))[1].pairs
            assert (down["safe"], down["quorum"]) == (False, "lost")
            status, restarted, errors = await run_script(kafka, follower, tmp_path)
            print(writer.sent, "records;", errors)
            assert (status, restarted) == (1, [])
            assert re.search(rf"(?s)^stopped, because .*quorum=lost.*node {lost} .*has not fetched", errors)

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
