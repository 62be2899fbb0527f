"""Short histories of every kind of write, and what Kafka's own loader makes of their records (DivideHistories.java).

A family has a few commands that affect one another. Its histories are all sequences of them up to a length, without
commands that are refused or write nothing. They are stored as a tree in preorder. Each entry has its depth, its
command, the command's records, and the nodes' snapshot after it.
"""

import struct
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import attrs

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.kafka_commands import A, B, isr_change
from tests.controller.typed_lines import command_of
from yakt.controller import partitions
from yakt.controller.replay_bugs import FEW_DELETIONS_MAX
from yakt.errors import RefusedError
from yakt.image import snapshot
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.entities import Entity
from yakt.metadata.features import RELEASES

_SOURCE = Path(__file__).with_name("DivideHistories.java")


class Family(NamedTuple):
    """`lines` in lower case are those of `Leader.command`. `level` is the metadata.version that Kafka must support."""

    length: int
    setup: Sequence[str]
    lines: Sequence[str]
    level: int = 21


def _register(broker_id):
    return f"BROKER REGISTER {broker_id} host=b{broker_id} port=9092 alive=true"


def _changes(noun, *keys):
    lines = []
    for key in keys:
        lines += [f"{noun} SET {key}=50000", f"{noun} SET {key}=60000", f"{noun} DELETE {key}"]
    return lines


BROKERS = [_register(1), _register(2)]
CREATE = "TOPIC CREATE t assignment=[[1,2]]"
DELETE = "TOPIC DELETE t"
ELR_ON = "FEATURE SET eligible.leader.replicas.version=1"
MIN_ISR = "CONFIG SET broker/ min.insync.replicas="
_ACL = "topic/t principal=User:a operation=READ"
FAMILIES = {
    "topics": Family(5, BROKERS, [
        CREATE, f"{CREATE} config.retention.ms=1000", DELETE, "delete among many", "replace configs",
        "CONFIG SET topic/t retention.ms=2000", "CONFIG DELETE topic/t retention.ms", f"{DELETE} & {CREATE}",
    ]),
    "configs": Family(4, BROKERS, [
        *_changes("CONFIG", "broker/ log.retention.ms", "broker/1 log.retention.ms", "client-metrics/m interval.ms"),
        "BROKER UNREGISTER 1", _register(1),
    ]),
    "groups": Family(4, [], _changes(
        "CONFIG", "group/g consumer.session.timeout.ms", "group/g share.session.timeout.ms"
    ), 25),
    "acls": Family(5, [], [
        f"ACL ADD {_ACL}", f"ACL DELETE {_ACL}",
        f"ACL ADD {_ACL} permission=DENY", f"ACL DELETE {_ACL} permission=DENY",
        "ACL ADD topic/t principal=User:b operation=READ,WRITE", "ACL DELETE topic/t principal=User:b",
    ]),
    "users": Family(5, [], [
        "user a 1", "user b 1", "user c 1", "SCRAM DELETE a", "SCRAM DELETE b", "SCRAM DELETE c",
    ]),
    "mechanisms": Family(4, ["user a 1", "user a 2"], [
        "user a 1", "user b 1", "user b 2", "failover, user b 2", "SCRAM DELETE a", "failover, SCRAM DELETE b",
    ]),
    "replaced_users": Family(4, [], [
        "user a 1", "user b 1 & user c 1", "SCRAM DELETE a & user b 1", "SCRAM DELETE b & user a 1",
        "SCRAM DELETE a & SCRAM DELETE b", "user c 1 & SCRAM DELETE a",
    ]),
    "quotas": Family(4, [], _changes(
        "QUOTA", "user=a producer_byte_rate", "user=a consumer_byte_rate", "user= client-id=c producer_byte_rate"
    )),
    "tokens": Family(5, [], ["token create", "token renew", "token expire", "token delete"]),
    "brokers": Family(4, [*BROKERS, CREATE], [
        _register(1), "BROKER UNREGISTER 1", "BROKER FENCE 1", "BROKER HEARTBEAT 1", "BROKER HEARTBEAT 1 shutdown=true",
        "BROKER DEMOTE 1", "BROKER PROMOTE 1", "BROKER CHANGE 1 rack=r", "isr 1 2", "PARTITION ELECT", "sessions end",
    ]),
    "directories": Family(5, [
        "kafka starts", "BROKER HEARTBEAT 1", _register(2), CREATE, *_changes("CONFIG", "broker/ log.retention.ms"),
    ], ["kafka starts", "BROKER HEARTBEAT 1", "BROKER FENCE 1", "directory assigned", "directory fails", "isr 1 2"]),
    "partitions": Family(4, [*BROKERS, CREATE], [
        CREATE, DELETE, "PARTITION ADD t count=2", "PARTITION DELETE t:0",
        "PARTITION REASSIGN t:0 replicas=[2]", "PARTITION REASSIGN t:0 replicas=[1,2]", "PARTITION CANCEL t:0",
        "PARTITION CREATE t partition=0 replicas=[1]", "PARTITION LEADER t:0 to=2", "ISR [1]", "isr 1 2",
    ]),
    "producers": Family(3, BROKERS, ["producer ids", "producer register", "PRODUCER DELETE 0", "controller starts"]),
    "elr": Family(5, ["FEATURE SET metadata.version=25", ELR_ON, *BROKERS, f"{MIN_ISR}2"], [
        CREATE, DELETE, "isr 1", f"{MIN_ISR}1", f"{MIN_ISR}2", "CONFIG SET topic/t min.insync.replicas=1",
        "CONFIG DELETE topic/t min.insync.replicas", "sessions end",
    ], 25),
    "features": Family(4, ["FEATURE SET metadata.version=25", *BROKERS], [
        CREATE, DELETE, "BROKER FENCE 1", f"{MIN_ISR}2", ELR_ON,
        "FEATURE SET eligible.leader.replicas.version=0 downgrade=safe",
    ], 25),
    "levels": Family(4, [*BROKERS, CREATE], [
        "FEATURE SET metadata.version=25", "FEATURE SET metadata.version=27", "FEATURE SET group.version=1",
        "FEATURE SET group.version=0 downgrade=safe", "isr 1",
    ], 27),
    "newest": Family(4, ["FEATURE SET metadata.version=33", "kafka starts"], [
        "controller starts", "controller leaves", "directory cordoned", "BROKER FENCE 1", "kafka starts",
    ], 33),
}  # fmt: skip


def _believe(*_):
    """Whether a report of directories is believed depends on heartbeats that write nothing, which histories omit."""


class Leader(Cluster):
    """A controller without a follower. `written` are the encoded records of the last line, or of the setup."""

    def __init__(self, family, history=()):
        self.written = []
        self.kinds = set()
        """The classes of the commands that were not refused."""
        super().__init__(attrs.evolve(SETTINGS, node_id=91, cluster_id="test", controller_ids=frozenset([91])))
        for line in family.setup:
            self.do(self.command(line))
        for line in history:
            assert self.writes(line), line

    def commit(self, count=None):
        for values in self.active.take_batches():
            self.written += values
            self.active.commit(self.image.end_offset + len(values), self.epoch, self.now_ms)

    def writes(self, line):
        """Carry out a line, and return whether it wrote records."""
        self.written = []
        if line == "sessions end":
            if any(not broker.fenced for broker in self.image.brokers.rows()):
                self.wait(20)
            return bool(self.written)
        if line.startswith("failover, "):
            self.lead()
        try:
            command = self.command(line.removeprefix("failover, "))
            with mock.patch.object(partitions, "check_reporter", _believe):
                self.do(command, is_kafka=isinstance(command, c.DeleteAcls))  # which may include a DENY
        except RefusedError:
            return False
        self.kinds.update(map(type, getattr(command, "commands", [command])))
        return bool(self.written)

    def command(self, line):
        """Commands that are joined by `&` make up one request."""
        if " & " in line:
            return c.Batch(tuple(map(self.command, line.split(" & "))))
        tokens = sorted(self.image.tokens.all_keys()) or ["none"]
        match line.split():
            case "delete", "among", "many":
                unknown = [c.DeleteTopicById("unknown", A)] * FEW_DELETIONS_MAX
                return c.Batch((*unknown, c.DeleteTopicById("t", self._partition().topic_id)))
            case "replace", "configs":
                change = c.ConfigChange(key="cleanup.policy", operation="set", value="compact")
                return c.AlterConfigs(Entity("topic", "t"), (change,), replace=True)
            case "user", name, number:
                return c.UpsertScramCredential(name, int(number), 4096, self.new_uuid(), b"p" * 32 * int(number))
            case "token", "create":
                return c.CreateToken("User:a", "User:a", (), 0)
            case "token", "renew":
                return c.RenewToken(tokens[0], "User:a", 1000 * self.image.end_offset)
            case "token", "expire":
                return c.ExpireToken(tokens[0], "User:a", -1)
            case "token", "delete":
                return c.DeleteToken(tokens[-1])
        return self._command_of_server(line)

    def _command_of_server(self, line):
        match line.split():
            case "kafka", "starts":
                listeners = (r.BrokerEndpoint("PLAINTEXT", "b1", 9092, 0),)
                levels = (r.BrokerFeature("metadata.version", 7, max(RELEASES)),)
                return c.RegisterKafkaBroker(1, "test", self.new_uuid(), listeners, levels, None, (A, B))
            case "directory", "assigned":
                return c.AssignDirectories(1, self._epoch(1), ((B, self._partition().topic_id, 0),))
            case "directory", "fails":
                return c.HeartbeatBroker(1, offline=(B,))
            case "directory", "cordoned":
                return c.HeartbeatBroker(1, cordoned=(B,))
            case "isr", *members:
                row = self._partition()
                return c.AlterPartitions(row.leader, self._epoch(row.leader), (isr_change(row, *map(int, members)),))
            case "ISR", _:
                self._partition()
            case "producer", "ids":
                return c.AllocateProducerIds(1, self._epoch(1))
            case "producer", "register":
                return c.RegisterProducer(1, self._epoch(1))
            case "controller", "starts":
                levels = (r.ControllerFeature("metadata.version", 7, max(RELEASES)),)
                return c.RegisterController(95, self.new_uuid(), features=levels)
            case "controller", "leaves":
                return c.UnregisterController(95)
        return command_of(self, line)

    def _epoch(self, broker_id):
        return self.image.brokers.get(broker_id).epoch

    def _partition(self):
        for row in self.image.partitions.rows():
            if row.partition == 0 and row.leader > 0:
                return row
        raise RefusedError("BAD_ARGUMENT", "t:0 has no leader")

    def entry(self, history):
        """The entry of the file for this history, which must be the leader's."""
        state = [value for part in snapshot.values_of(self.image) for value in part]
        line = history[-1] if history else ""
        return struct.pack(">i", len(history)) + _framed([line.encode()]) + _framed(self.written) + _framed(state)


def _framed(values):
    return struct.pack(">i", len(values)) + b"".join(struct.pack(">i", len(value)) + value for value in values)


def all_entries(family, history=()):
    """The entries of this history, and of all that continue it."""
    leader = Leader(family, history)
    yield leader.entry(history)
    if len(history) == family.length:
        return
    for line in family.lines:
        has_written = leader.writes(line)
        if has_written:
            yield from all_entries(family, (*history, line))
        if has_written or line.startswith("failover"):
            leader = Leader(family, history)


def entries_of(family, history):
    """The entries of one history."""
    leader = Leader(family)
    yield leader.entry(())
    for length, line in enumerate(history, 1):
        assert leader.writes(line), line
        yield leader.entry(history[:length])


def random_history(family, random, length):
    leader = Leader(family)
    history = []
    for line in random.choices(family.lines, k=10 * length):
        if len(history) == length:
            break
        if leader.writes(line):
            history.append(line)
    return history


def highest_level(version):
    [level] = [level for level, release in RELEASES.items() if version.startswith(f"{release}.")]
    return level


def differences(release, files):
    """By the file's name and what differs: the shortest division of a history in which it does."""
    command = release.command(str(_SOURCE), *map(str, files), level="OFF")
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=3600)
    assert done.returncode == 0, done.stderr
    print(done.stdout)

    lines = [line.split("\t") for line in done.stdout.splitlines()]
    assert [fields[1] for fields in lines if fields[0] == "done"] == [file.name for file in files]
    return {(fields[1], fields[2]): fields[3] for fields in lines if fields[0] == "differs"}
