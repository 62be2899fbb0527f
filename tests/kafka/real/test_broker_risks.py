"""The risks of brokers end when their remedies are followed, on plain Kafka with the oldest and the newest release."""

import os
import shutil
import subprocess
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import trio
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.node.cluster import CLUSTER_ID
from tests.support.checking import check, printed_commands, problems, producing, screen
from tests.support.polling import HANGS_S, eventually
from tests.support.sockets import free_ports
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
OTHER_SUBJECTS = "single_replica,transactions_unprotected,elr_off,features_off,skipped_markers,out_of_scope"
RECORDS = 200


def run(*words, status=0):
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == status, done.stdout
    return done.stdout


def issue(directory, name, days, *signer):
    """Write NAME.pem, which has the key and the certificate."""
    key, certificate = directory / f"{name}.key", directory / f"{name}.crt"
    subject = "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1"
    usage = "-addext", "keyUsage=digitalSignature,keyCertSign"
    files = "-keyout", key, "-out", certificate
    request = "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", str(days)
    run("openssl", *request, *subject, *usage, *files, *signer)
    (directory / f"{name}.pem").write_text(key.read_text() + certificate.read_text())


class Scene:
    """Broker 11 has two directories on one small volume. Broker 12 has a volume in /tmp, and a careless file."""

    def __init__(self, kafka_tools, directory, stack, nursery):
        self.directory = directory
        self.nursery = nursery
        self.tools = kafka_tools(NEWEST)
        self.volume = self._mount(stack, Path.home(), 30)
        self.permanent = self._mount(stack, Path.home(), 100)
        self.temporary = self._mount(stack, "/tmp", 100)

        self.signer = "-CA", directory / "ca.crt", "-CAkey", directory / "ca.key"
        issue(directory, "ca", 365)
        issue(directory, "11", 100, *self.signer)
        issue(directory, "12", 13, *self.signer)

        quorum_port, *ports = free_ports(5)
        self.voters = [f"1@127.0.0.1:{quorum_port}"]
        self.controller = KafkaController(
            id=1, port=quorum_port, log_path=directory / "1.log", voters=self.voters, release=self.tools.release,
            report=print, data=directory / "controller", more=ACLS,
        )  # fmt: skip
        self.controller.format(self.tools, CLUSTER_ID, "--release-version", "3.9")
        self.old = self._broker(11, kafka_tools(OLDEST).release, self.volume, *ports[:2])
        self.new = self._broker(12, self.tools.release, self.temporary, *ports[2:])
        self.old.more |= ACLS | {"log.retention.hours": "-1", "offsets.retention.minutes": "20160"}
        self.new.more |= {"message.max.bytes": "2000000", "log.message.timestamp.type": "LogAppendTime"}

        login = directory / "ann.properties"
        login.write_text(
            "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
            f'sasl.jaas.config={PLAIN} username="ann" password="pw";\n'
            f"ssl.truststore.type=PEM\nssl.truststore.location={directory}/ca.crt\n"
        )
        self.bootstrap = "--bootstrap-server", self.old.address
        self.as_admin = *self.bootstrap, "--ignore", OTHER_SUBJECTS
        self.as_ann = "--bootstrap-server", f"127.0.0.1:{ports[1]}", "--command-config", str(login), *self.as_admin[2:]
        self.client = {"bootstrap.servers": self.old.address, "log_level": 0}

    @staticmethod
    def _mount(stack, parent, size_mib):
        path = stack.enter_context(TemporaryDirectory(dir=parent))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "none", path], check=False).returncode:
            pytest.skip("mounting a file system needs root")
        stack.callback(run, "umount", "--lazy", path)
        return Path(path)

    def _broker(self, number, release, volume, port, login_port):
        listeners = f"PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:{login_port}"
        more = {
            "listeners": listeners,
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_SSL",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.login.plain.sasl.jaas.config": f'{PLAIN} user_ann="pw";',
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.directory / f"{number}.pem"),
            "log.initial.task.delay.ms": "100",
            "log.retention.check.interval.ms": "200",
            "replica.high.watermark.checkpoint.interval.ms": "500",
        }
        return BrokerProcess(
            id=number, port=port, log_path=self.directory / f"{number}.log", voters=self.voters, release=release,
            report=print, cluster_id=CLUSTER_ID, directory=volume, replication=2, log_dirs=2, more=more,
        )  # fmt: skip

    def start(self, *servers):
        for server in servers:
            trio.from_thread.run_sync(server.start, self.nursery)
        trio.from_thread.run(processes.wait_serving, servers, 2 * HANGS_S)

    def stop(self, broker):
        trio.from_thread.run(processes.stop, [broker], HANGS_S, print)
        trio.from_thread.run(broker.wait_until, "down")

    def expect(self, *codes):
        findings = eventually(partial(check, *self.as_admin), lambda seen: set(seen) == set(codes))
        print(*screen(*self.as_admin), sep="\n")
        return findings

    def yakt(self, *words, status=0):
        printed = run(*yakt_command(*words, *self.bootstrap), status=status)
        print(printed)
        return printed


def write_old_records(scene):
    admin = AdminClient(scene.client)
    topics = [NewTopic("orders", 1, replica_assignment=[[11]]), NewTopic("live", 4, 2)]
    for created in admin.create_topics(topics).values():
        created.result()
    producer = Producer(scene.client | {"enable.idempotence": True})
    for _ in range(RECORDS):
        producer.produce("orders", os.urandom(1 << 17), timestamp=int(time.time() - 30 * 86400) * 1000)
    assert producer.flush(HANGS_S) == 0


def end_the_risks_that_need_no_restart(scene):
    in_files = "broker_defaults_differ", "broker_authorizer_missing", "local_log_dir_temporary"
    (scene.volume / "other").write_bytes(bytes(1 << 20))
    full = scene.expect(*in_files, "broker_disk_full")["broker_disk_full"]
    assert full["examples"] == [11]
    assert "largest topics: orders (25.0 MiB)" in full["consequence"]
    assert scene.yakt("explain", "broker/11").count("of 30.0 MiB free") == 2
    run("mount", "-o", "remount,size=100m", scene.volume)

    plan = str(scene.directory / "plan.json")
    planning = "reassign", "plan", plan, "--drain", "11", "--topics", "orders", "--overwrite"
    assert "broker 12 would delete records of orders:0" in scene.yakt(*planning)
    with producing(scene.old.address, ["live"]):
        for _, *words in printed_commands(*scene.as_admin):
            scene.tools("configs", *words)
            # Without this part of the advice, broker 12 deletes the old records at its next start.
            key, value = words[-1].split("=")
            scene.old.more[key] = scene.new.more[key] = value
    eventually(partial(check, *scene.as_admin), lambda seen: not seen["broker_defaults_differ"]["commands"])
    assert "would delete" not in scene.yakt(*planning)
    # The status says that broker 11 still has the other topic.
    assert "done=1" in scene.yakt("reassign", "apply", plan, "--throttle", "none", status=5)
    scene.expect(*in_files)


def end_the_risks_in_the_file(scene):
    findings = check(*scene.as_ann)
    print(*screen(*scene.as_ann), sep="\n")
    assert findings["broker_certificate_expiry"]["examples"] == [12]
    assert "not_permitted" in findings

    scene.stop(scene.new)
    assert "brokers_unknown" in check(*scene.as_admin)
    issue(scene.directory, "12", 15, *scene.signer)
    for path in scene.new.data:
        shutil.move(path, scene.permanent)
    scene.new.directory = scene.permanent
    scene.new.more |= ACLS | {"offsets.retention.minutes": "20160", "log.message.timestamp.type": "CreateTime"}
    scene.start(scene.new)
    scene.expect()
    assert problems(check(*scene.as_ann)) == ["not_permitted"]


def repair_a_directory(scene):
    failing = scene.old.data[1]
    away = failing.rename(scene.volume / "away")
    assert f"{failing} on broker 11" in scene.expect("log_dir_offline")["log_dir_offline"]["consequence"]
    assert f"{failing} is offline" in scene.yakt("explain", "broker/11")
    away.rename(failing)
    scene.stop(scene.old)
    scene.start(scene.old)
    scene.expect()


def follow_all_remedies(scene):
    scene.start(scene.controller, scene.old, scene.new)
    write_old_records(scene)
    end_the_risks_that_need_no_restart(scene)
    end_the_risks_in_the_file(scene)
    repair_a_directory(scene)

    consumer = Consumer(scene.client | {"group.id": "reader"})
    assert consumer.get_watermark_offsets(TopicPartition("orders", 0), HANGS_S) == (0, RECORDS)
    consumer.close()


async def test_the_remedies_end_the_risks_of_brokers_and_keep_old_records(kafka_tools, tmp_path):
    with ExitStack() as stack:
        async with trio.open_nursery() as nursery:
            scene = Scene(kafka_tools, tmp_path, stack, nursery)
            try:
                await trio.to_thread.run_sync(follow_all_remedies, scene)
            finally:
                processes.kill_all([scene.controller, scene.old, scene.new])


async def test_a_stored_default_that_overrides_a_longer_retention_in_the_file_is_noted(kafka_tools, tmp_path):
    tools = kafka_tools(NEWEST)
    quorum_port, port = free_ports(2)
    common = {"voters": [f"1@127.0.0.1:{quorum_port}"], "release": tools.release, "report": print}
    controller = KafkaController(id=1, port=quorum_port, log_path=tmp_path / "1.log", data=tmp_path / "1", **common)
    controller.format(tools, CLUSTER_ID)
    broker = BrokerProcess(
        id=11, port=port, log_path=tmp_path / "11.log", cluster_id=CLUSTER_ID, directory=tmp_path, replication=1,
        more={"log.retention.hours": str(365 * 24)}, **common,
    )  # fmt: skip

    def follow_the_note():
        bootstrap = "--bootstrap-server", broker.address
        ninety_days = f"log.retention.ms={90 * 86_400_000}"
        tools("configs", *bootstrap, "--alter", "--broker-defaults", "--add-config", ninety_days)
        note = eventually(lambda: check(*bootstrap).get("file_retention_overridden"))
        assert "90 days instead of 365 days on broker 11" in note["consequence"]
        [(_, *words)] = [words for words in printed_commands(*bootstrap) if words[-1].startswith("log.")]
        tools("configs", *words)
        eventually(lambda: "file_retention_overridden" not in check(*bootstrap))

    async with trio.open_nursery() as nursery:
        try:
            controller.start(nursery)
            broker.start(nursery)
            await processes.wait_serving([controller, broker], 2 * HANGS_S)
            await trio.to_thread.run_sync(follow_the_note)
        finally:
            processes.kill_all([controller, broker])
