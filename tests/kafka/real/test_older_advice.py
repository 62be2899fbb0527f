"""The logs of the oldest supported releases, and the commands of `explain` and `follow` with those releases' tools."""

import json
import os
import re
import shlex
import subprocess
import time
from contextlib import closing
from functools import partial

import pytest
import trio
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.kafka.lab.combined import CLUSTER_ID, combined_servers
from tests.kafka.lab.kafka_only import KafkaOnly
from tests.kafka.lab.releases import BEFORE_RELEASE, OLDEST, OLDEST_KRAFT
from tests.kafka.lab.tools import running_tools
from tests.ops.backup.commands import yakt
from tests.ops.open.files import opened
from tests.support.follower import following, refusal
from tests.support.polling import eventually
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.releases import cached_release
from yakt.metadata.rows import TOPIC_CONFIG

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]

WAIT_S = 120
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
WITH_LOGINS = {
    "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": f'{PLAIN} username="k" password="k" user_k="k" user_a="a";',
    "super.users": "User:ANONYMOUS;User:k",
}
DAY_MS = 86_400_000
RETENTION = {"log.retention.hours": "720", "log.retention.check.interval.ms": "500"}
OLD_TOOLS = {
    "leader-election": "kafka.admin.LeaderElectionCommand",
    "reassign-partitions": "kafka.admin.ReassignPartitionsCommand",
}


@pytest.mark.parametrize(("version", "leftover"), [(OLDEST_KRAFT, ["refused"]), ("3.4.0", [])])
async def test_an_old_log_is_followed_opened_and_restored_with_its_configs(kafka_tools, tmp_path, version, leftover):
    kafka_tools(OLDEST)  # This skips the test without Java or Maven.
    login = tmp_path / "client.properties"
    login.write_text(
        f'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username="a" password="a";\n'
    )
    with running_tools(cached_release(version, print)) as tools:
        async with combined_servers(tools, tmp_path, 1, 0, WITH_LOGINS | RETENTION) as kafka:
            data = kafka.servers[0].data
            follow = (kafka.controllers, "--command-config", str(login), "--cluster-id", CLUSTER_ID)
            advice = await refusal(*follow)
            await kafka.tool("acls", *advice.partition("kafka-acls.sh --bootstrap-server BROKER")[2].split())

            create = ("topics", "--create", "--config", "retention.ms=-1", "--topic")
            await kafka.tool(*create, "refused", "--replication-factor", "9", may_fail=True)
            await kafka.tool(*create, "orders")
            await kafka.tool("configs", "--alter", "--broker-defaults", "--add-config", "message.max.bytes=2000000")
            async with following(tmp_path, *follow, "--data", str(tmp_path / "copy")) as follower:
                assert await follower.topics() == ["orders"]
                assert "retention.ms" in str(await follower.read("HISTORY topic/orders"))
                save = ("snapshot", "save", str(tmp_path / "backup"))
                assert "yakt open DIR" in await yakt(*save, "--server", str(follower.line_address), status=1)
                await yakt("open", str(tmp_path / "copy"), *save)

            await yakt("log", str(data), "--verify")
            image = opened(data).image
            assert (image.skipped, image.config(TOPIC_CONFIG, "refused", "retention.ms")) == (0, None)
            assert list(image.leftovers.by_topic) == leftover

            await kafka.lose_metadata()
            said = await yakt(
                "snapshot", "restore", str(tmp_path / "backup"), "--kafka", str(data), "--again", "0", "--backup-alone"
            )
            assert "whose file lacks log.retention.ms, and add that setting" in said
            kafka.servers[0].more |= {"log.retention.ms": str(30 * DAY_MS)}
            await kafka.start()
            assert "retention.ms=-1" in await kafka.tool("topics", "--describe", "--topic", "orders")
            await kafka.tool("topics", "--create", "--topic", "aged", "--partitions", "2")
            assert await trio.to_thread.run_sync(keeps_ten_days, f"127.0.0.1:{kafka.broker_ports[0]}")


def keeps_ten_days(bootstrap):
    """Whether a record of that age outlasts a whole retention check, which expired records in partition 1 reveal."""

    def write(partition, age_days):
        producer.produce("aged", b"record", partition=partition, timestamp=int(time.time() * 1000) - age_days * DAY_MS)
        assert producer.flush(WAIT_S) == 0

    def offsets(partition):
        return consumer.get_watermark_offsets(TopicPartition("aged", partition), WAIT_S)

    settings = {"bootstrap.servers": bootstrap, "log_level": 0}
    producer = Producer(settings)
    with closing(Consumer({**settings, "group.id": "unused"})) as consumer:
        write(0, age_days=10)
        for end in (1, 2, 3):
            write(1, age_days=40)
            eventually(lambda end=end: offsets(1) == (end, end))
        return offsets(0) == (0, 1)


def paste(cluster, line):
    """Run a line in a shell that has the tools of the cluster's release."""
    for name, main in OLD_TOOLS.items():
        script = cluster.directory / f"kafka-{name}.sh"
        script.write_text(f'#!/bin/sh\nexec {shlex.join(cluster.tools.release.command(main))} "$@"\n')
        script.chmod(0o700)
    print(f"$ {line}")
    environment = {**os.environ, "PATH": f"{cluster.directory}:{os.environ['PATH']}"}
    command = ["sh", "-c", line.replace("BROKER", cluster.bootstrap)]
    return subprocess.check_output(command, cwd=cluster.directory, env=environment, text=True, timeout=WAIT_S)


def explained(cluster, partition, pattern):
    """Wait until a line of `yakt explain` has the pattern, and return the text that matches."""
    command = yakt_command("explain", partition, "--bootstrap-server", cluster.bootstrap)
    explain = partial(subprocess.run, command, capture_output=True, text=True, check=False)
    text = eventually(lambda: explain().stdout, partial(re.search, pattern))
    return re.search(pattern, text)[0]


def start_slow_moves(cluster):
    """Copy two partitions from broker 12 to 11, each with more than a throttled follower gets in its first fetches."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    for number in range(100):
        producer.produce("large", bytes(900_000), partition=number % 2)
    assert producer.flush(WAIT_S) == 0

    moves = [{"topic": "large", "partition": number, "replicas": [12, 11]} for number in (0, 1)]
    (cluster.directory / "moves.json").write_text(json.dumps({"version": 1, "partitions": moves}))
    reassign = "kafka-reassign-partitions.sh --bootstrap-server BROKER"
    paste(cluster, f"{reassign} --execute --throttle 100000 --reassignment-json-file moves.json")


def elect_preferred(cluster, while_stopped=lambda: None):
    at = ("--bootstrap-server", cluster.bootstrap)
    cluster.tools("topics", *at, "--create", "--topic", "orders", "--replica-assignment", "12:11")
    with cluster.stopped(12):
        while_stopped()
    paste(cluster, explained(cluster, "orders:0", r"kafka-leader-election\.sh .* preferred .*"))
    explained(cluster, "orders:0", "is led by broker 12")


def cancel_and_elect(cluster):
    def elect_unclean():
        paste(cluster, explained(cluster, "large:0", r"kafka-leader-election\.sh .* unclean .*"))
        explained(cluster, "large:0", "is led by broker 11")

    at = ("--bootstrap-server", cluster.bootstrap)
    cluster.tools("topics", *at, "--create", "--topic", "large", "--replica-assignment", "12,12")
    start_slow_moves(cluster)
    paste(cluster, explained(cluster, "large:1", r"echo .* --cancel .*"))
    explained(cluster, "large:1", "its only replica is in sync")
    explained(cluster, "large:0", "It is being reassigned")
    assert "follower.replication.throttled.rate" in cluster.tools("configs", *at, "--describe", "--broker", "11")

    # An empty replica is never advised.
    eventually(lambda: any(file.stat().st_size for file in cluster.brokers[11].data[0].glob("large-0/*.log")))
    elect_preferred(cluster, while_stopped=elect_unclean)


@pytest.mark.parametrize(
    ("version", "levels", "scenario"),
    [("2.8.2", "zookeeper", elect_preferred), (OLDEST_KRAFT, "3.3", cancel_and_elect)],
)
async def test_the_commands_of_explain_work_with_the_oldest_tools(kafka_tools, tmp_path, version, levels, scenario):
    """On Kafka 2.8, `explain` can neither see reassignments nor compare replicas, so it offers only one command."""
    kafka_tools(OLDEST)
    with running_tools(cached_release(version, print)) as tools:
        cluster = KafkaOnly(tools, tmp_path, levels, {"auto.leader.rebalance.enable": "false"})
        await cluster.run(partial(scenario, cluster))
