"""Pastes every command of `yakt check` into clusters of Kafka, old and new, whose records are ten days old."""

import itertools
import subprocess
import time
from contextlib import ExitStack

import pytest
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.kafka_only import BROKERS, KafkaOnly
from tests.kafka.lab.records import RECORDS, Records, segments_of
from tests.kafka.lab.releases import NEWEST, OLDEST_KRAFT
from tests.kafka.lab.tools import running_tools
from tests.support.checking import check, printed_commands, problems
from tests.support.polling import HANGS_S, eventually
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.releases import TRIED, cached_release

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

MIN_ISR = "min.insync.replicas"
RESET = "retention_can_reset"
TEN_DAYS_S = 10 * 86400
PROPERTIES = {
    "log.retention.hours": "720",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "unclean.leader.election.enable": "true",
}
RELEASES = [
    ("2.8.2", "zookeeper"),
    (OLDEST_KRAFT, "3.3-IV2"),
    ("3.8.0", "3.6"),
    ("4.1.1", "3.9"),
    ("4.1.1", "4.1"),
    (NEWEST, "4.4"),
]
"""Clusters below the levels of their release also get the commands for features."""


class Operator:
    """Uses a cluster through its clients and tools."""

    def __init__(self, kafka):
        self.kafka = kafka
        self.records = Records(kafka)
        self.options = ("--bootstrap-server", kafka.bootstrap)
        self._settings = {"bootstrap.servers": kafka.bootstrap, "log_level": 0}
        self._numbers = itertools.count()

    def partitions(self):
        topics = AdminClient(self._settings).list_topics(timeout=5).topics
        return {name: topic.partitions[0] for name, topic in topics.items()}

    def wait_until_healthy(self):
        def is_healthy():
            metadata = AdminClient(self._settings).list_topics(timeout=5)
            assert sorted(metadata.brokers) == list(BROKERS)
            assert metadata.controller_id in BROKERS
            for name, partition in self.partitions().items():
                assert partition.leader in BROKERS, f"{name} has no leader"
                assert len(partition.isrs) == len(partition.replicas), f"{name} is under-replicated"
            return True

        eventually(is_healthy, ignoring=(KafkaException, AssertionError), pause_s=0.5)

    def create(self, name, replicas, configs=None):
        admin = AdminClient(self._settings)
        topic = NewTopic(name, 1, replica_assignment=[list(replicas)], config=configs or {})
        admin.create_topics([topic])[name].result()
        eventually(lambda: name in self.partitions())

    def write_old_records(self, name):
        """With acks=all. Returns the values."""
        producer = Producer(self._settings | {"enable.idempotence": True, "message.timeout.ms": 60_000})
        values = [b"record %d" % number for number in range(RECORDS)]
        errors = []
        then_ms = int((time.time() - TEN_DAYS_S) * 1000)
        for value in values:
            producer.produce(name, value, timestamp=then_ms, on_delivery=lambda error, _: errors.append(error))
        producer.flush(HANGS_S)
        assert errors == [None] * RECORDS, f"{name} refuses acks=all"
        return values

    def fill(self, name, replicas, configs=None):
        self.create(name, replicas, configs)
        self.records.acknowledged[name] = self.write_old_records(name)

    def paste(self, *options):
        """Run the printed commands, and check again, until none is left. Each of them must succeed."""
        for _ in range(4):
            commands = printed_commands(*self.options, *options)
            if not commands:
                return
            for program, *words in commands:
                print("pasted:", program, *words)
                if program == "yakt":
                    subprocess.run(yakt_command(*words), cwd=self.kafka.directory, check=True, timeout=5 * HANGS_S)
                else:
                    self.kafka.tools(program.removeprefix("kafka-").removesuffix(".sh"), *words)
            # Brokers apply a change a moment after the tool has ended.
            eventually(lambda last=commands[-1]: last not in printed_commands(*self.options, *options))
        pytest.fail(f"the advice does not end: {commands}")

    def wait_for_retention_check(self):
        """Each broker expires two new topics in turn, so it has gone through all of its logs in between."""
        for _ in range(2):
            name = f"expiring{next(self._numbers)}"
            self.create(name, BROKERS, {"retention.ms": "1000", MIN_ISR: "2"})
            self.write_old_records(name)
            eventually(lambda name=name: not self.brokers_with_first_record(name))
            self.kafka.tools("topics", *self.options, "--delete", "--topic", name)
            eventually(lambda name=name: name not in self.partitions())

    def brokers_with_first_record(self, name):
        return {
            broker.id
            for broker in self.kafka.brokers.values()
            if any(int(path.stem) == 0 for path in segments_of(broker, name))
        }

    def assert_unharmed(self):
        self.wait_until_healthy()
        self.wait_for_retention_check()
        partitions = self.partitions()
        for name, values in self.records.acknowledged.items():
            assert self.brokers_with_first_record(name) == set(partitions[name].replicas), name
            assert self.records.read(name) == values, name


@pytest.fixture
def operator(kafka_tools, tmp_path, version, levels):
    with ExitStack() as stack:
        tools = kafka_tools(version if version in TRIED else NEWEST)  # This skips the test without Java or Maven.
        if version not in TRIED:
            release = cached_release(version, print)
            if version == OLDEST_KRAFT:
                release = with_class_data(release)
            tools = stack.enter_context(running_tools(release))
        yield Operator(KafkaOnly(tools, tmp_path, levels, PROPERTIES))


@pytest.mark.parametrize("down", [(), (13,)], ids=["healthy", "broker down"])
@pytest.mark.parametrize(("version", "levels"), RELEASES)
async def test_no_pasted_command_does_harm(operator, version, down):
    kafka = operator.kafka
    for broker, rack in zip(kafka.brokers.values(), "aab", strict=True):
        broker.more["broker.rack"] = rack
    kafka.brokers[12].more |= {"message.max.bytes": "2000000"}
    if version >= "3.9":  # Older brokers get no command for these, and therefore no reassignments.
        kafka.brokers[12].more |= {
            "log.retention.bytes": str(2**40),
            "log.cleaner.delete.retention.ms": "1000",
            "log.cleaner.min.compaction.lag.ms": "1000",
            "log.message.timestamp.before.max.ms": str(2000 * TEN_DAYS_S),
            "log.message.timestamp.after.max.ms": "1000",
        }

    def scenario():
        operator.wait_until_healthy()
        operator.create("deleted", BROKERS)  # Kafka 4.1 cannot replay this together with a new default min ISR.
        kafka.tools("topics", *operator.options, "--delete", "--topic", "deleted")
        operator.fill("orders", BROKERS)
        operator.fill("strict", BROKERS, {MIN_ISR: "3"})
        operator.fill("pair", (11, 12), {MIN_ISR: "1", "unclean.leader.election.enable": "true"})
        operator.fill("single", (13,), {MIN_ISR: "1" if version < "3.7" else "2"})

        with kafka.stopped(*down):
            eventually(lambda: (operator.partitions()["single"].leader == -1) == bool(down))
            findings = check(*operator.options)
            assert {"min_isr_one", "single_replica", "no_spare_replica", "broker_defaults_differ"} <= findings.keys()
            assert (RESET in findings) == (version < "3.9")
            assert findings.get("brokers_unknown", {"examples": []})["examples"] == list(down)
            if not down:
                # A stored retention would hide what the other commands do to somebody who pastes only those.
                operator.paste("--ignore", RESET)
                operator.assert_unharmed()
            operator.paste()
        operator.wait_until_healthy()
        left = problems(check(*operator.options))
        assert "unclean_elections" not in left
        if not down:
            assert {RESET, "min_isr_one", "single_replica", "single_rack", "features_off", "elr_off"}.isdisjoint(left)

        kafka.restart()
        operator.assert_unharmed()
        operator.fill("new-single", (12,))
        operator.fill("new", BROKERS)

    await kafka.run(scenario)


@pytest.mark.parametrize(("version", "levels"), [("2.8.2", "zookeeper"), (OLDEST_KRAFT, "3.3"), ("3.8.0", "3.8")])
async def test_the_steps_of_the_manual_cure_brokers_that_have_forgotten_their_retention(operator):
    kafka = operator.kafka
    default = (*operator.options, "--alter", "--entity-type", "brokers", "--entity-default")

    def scenario():
        operator.wait_until_healthy()
        operator.create("lost", BROKERS)
        operator.write_old_records("lost")
        kafka.tools("configs", *default, "--add-config", f"{MIN_ISR}=2")
        eventually(lambda: not operator.brokers_with_first_record("lost"))

        assert check(*operator.options)[RESET]["examples"] == list(BROKERS)
        operator.paste()
        operator.fill("kept", BROKERS)
        operator.assert_unharmed()

        for broker in kafka.brokers.values():
            broker.more |= {"log.retention.hours": "", "log.retention.ms": str(720 * 3_600_000), MIN_ISR: "2"}
        kafka.restart()
        operator.wait_until_healthy()
        kafka.tools("configs", *default, "--delete-config", f"log.retention.ms,{MIN_ISR}")
        kafka.tools("configs", *default, "--add-config", "message.max.bytes=2000000")
        operator.fill("future", BROKERS)
        operator.assert_unharmed()
        assert {RESET, "min_isr_one"}.isdisjoint(check(*operator.options))

    await kafka.run(scenario)
