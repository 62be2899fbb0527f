"""A transactional producer, members of groups and an administrator that send single requests through a `Wire`."""

import itertools
import struct
from collections.abc import Callable
from typing import Any

import msgspec

from tests.lab.broker.records import TRANSACTIONAL, encoded
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.kafka import apis as controller_apis
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import configs
from yakt.lab.broker import apis
from yakt.lab.broker.coordinator import hash_of
from yakt.lab.broker.messages import groups, logs, offsets
from yakt.lab.broker.messages import transactions as messages

BUSY = (E.CONCURRENT_TRANSACTIONS, E.COORDINATOR_LOAD_IN_PROGRESS, E.NOT_COORDINATOR)


def patiently(ask: Callable[[], int]) -> int:
    return eventually(ask, lambda code: code not in BUSY)


class Producer:
    """Its transactional id and its group have the name of its topic. The methods return error codes."""

    def __init__(self, wire: Wire, leader: Wire, name: str) -> None:
        self.wire, self.leader, self.name = wire, leader, name
        self.id = self.epoch = -1
        self.sequence = 0

    def successor(self) -> "Producer":
        return Producer(self.wire, self.leader, self.name)

    def init(self, timeout_ms: int = 600_000, version: int = 5) -> int:
        request = logs.InitProducerIdRequest(self.name, timeout_ms, self.id, self.epoch)
        response = self.wire.ask(apis.INIT_PRODUCER_ID, request, version)
        if not response.error_code:
            self.id, self.epoch, self.sequence = response.producer_id, response.producer_epoch, 0
        return response.error_code

    def add(self, *topics: str, version: int = 3) -> Any:
        asked = tuple(messages.NamedPartitions(name, (0,)) for name in topics or (self.name,))
        request = messages.AddPartitionsToTxnRequest((), self.name, self.id, self.epoch, asked)
        found = self.wire.ask(apis.ADD_PARTITIONS_TO_TXN, request, version).topics
        codes = {topic.name: topic.partitions[0].error_code for topic in found}
        return codes if topics else codes[self.name]

    def send(self, value: bytes, version: int = 11, attributes: int = TRANSACTIONAL) -> int:
        records = encoded(value, producer=(self.id, self.epoch, self.sequence), attributes=attributes)
        return self.send_batch(records, version)

    def send_batch(self, records: bytes, version: int = 11) -> int:
        """Send a batch of one record."""
        data = logs.ProduceTopic(self.name, partition_data=(logs.ProducePartition(0, records),))
        self.leader.send(apis.PRODUCE, logs.ProduceRequest(self.name, -1, 100_000, (data,)), version)
        code, _ = self.leader.produced()
        self.sequence += not code
        return code

    def end(self, *, commits: bool, version: int = 4) -> int:
        request = messages.EndTxnRequest(self.name, self.id, self.epoch, commits)
        return self.wire.ask(apis.END_TXN, request, version).error_code

    def write(self, value: bytes, *, commits: bool) -> None:
        assert (patiently(self.add), self.send(value), self.end(commits=commits)) == (0, 0, 0)

    def add_offsets(self) -> int:
        request = messages.AddOffsetsToTxnRequest(self.name, self.id, self.epoch, self.name)
        return self.wire.ask(apis.ADD_OFFSETS_TO_TXN, request).error_code

    def commit(self, group: Wire, offset: int, member: str = "", generation: int = -1, version: int = 3) -> int:
        topics = (
            offsets.TxnOffsetCommitRequestTopic(self.name, (offsets.TxnOffsetCommitRequestPartition(0, offset),)),
        )
        request = offsets.TxnOffsetCommitRequest(
            self.name, self.name, self.id, self.epoch, generation, member, None, topics
        )
        return group.ask(apis.TXN_OFFSET_COMMIT, request, version).topics[0].partitions[0].error_code

    def described(self) -> messages.DescribedTransaction:
        request = messages.DescribeTransactionsRequest((self.name,))
        return self.wire.ask(apis.DESCRIBE_TRANSACTIONS, request).transaction_states[0]

    def wait(self, state: str) -> None:
        eventually(lambda: self.described().transaction_state, state.__eq__)


class Member:
    """`owned` is the last assignment that it was sent, as topic ids and numbers."""

    def __init__(self, wire: Wire, group: str, member_id: str, instance: str | None = None) -> None:
        self.wire, self.group, self.id, self.instance = wire, group, member_id, instance
        self.epoch, self.assignment = 0, ()

    @property
    def owned(self) -> set[tuple[bytes, int]]:
        return {(topic.topic_id, number) for topic in self.assignment for number in topic.partitions}

    def beat(self, version: int = 1, **fields: Any) -> int:
        """The error code of a heartbeat."""
        fields = {"member_epoch": self.epoch, "instance_id": self.instance, **fields}
        request = groups.ConsumerGroupHeartbeatRequest(self.group, self.id, **fields)
        self.response = self.wire.ask(apis.CONSUMER_GROUP_HEARTBEAT, request, version)
        if not self.response.error_code:
            self.epoch = self.response.member_epoch
            if self.response.assignment is not None:
                self.assignment = self.response.assignment.topic_partitions
        return self.response.error_code

    def join(self, *names: str, **fields: Any) -> int:
        usual = {"rebalance_timeout_ms": 100_000, "subscribed_topic_names": names, "topic_partitions": ()}
        return self.beat(**{"member_epoch": 0, **usual, **fields})

    def settle(self, count: int) -> None:
        """Send heartbeats until it has this many partitions, and has said so."""
        eventually(lambda: (self.beat(topic_partitions=self.assignment), len(self.owned)), (0, count).__eq__)
        assert self.beat(topic_partitions=self.assignment) == 0


def described(wire: Wire, group: str) -> groups.DescribedConsumerGroup:
    return wire.ask(apis.CONSUMER_GROUP_DESCRIBE, groups.ConsumerGroupDescribeRequest((group,))).groups[0]


def wait_known(wire: Wire, topic: str, partitions: int) -> None:
    """Wait until the coordinator of the group with the topic's name knows that many partitions of it."""
    names = (f"{topic}-{partitions}-{number}" for number in itertools.count())
    probe = Member(wire, next(name for name in names if hash_of(name) % 4 == hash_of(topic) % 4), "probe")
    probe.join(topic)
    probe.settle(partitions)
    probe.beat(member_epoch=-1)


def join_request(group: str, member_id: str = "", topic: str = "t", **changes: object) -> groups.JoinGroupRequest:
    subscription = struct.pack(">hih", 0, 1, len(topic)) + topic.encode() + struct.pack(">i", -1)
    protocols = (groups.JoinGroupRequestProtocol("range", subscription),)
    request = groups.JoinGroupRequest(group, 120_000, 120_000, member_id, None, "consumer", protocols)
    return msgspec.structs.replace(request, **changes)


def assignment_of(member_id: str) -> bytes:
    """One without partitions, whose user data names the member."""
    return struct.pack(">hii", 0, 0, len(member_id)) + member_id.encode()


def sync_request(group: str, member_id: str, generation: int, *members: str) -> groups.SyncGroupRequest:
    assignments = tuple(groups.SyncGroupRequestAssignment(one, assignment_of(one)) for one in members)
    return groups.SyncGroupRequest(group, generation, member_id, None, "consumer", "range", assignments)


def heartbeat(wire: Wire, group: str, member_id: str, generation: int, instance: str | None = None) -> int:
    return wire.ask(apis.HEARTBEAT, groups.HeartbeatRequest(group, generation, member_id, instance)).error_code


def alter(wire: Wire, kind: int, name: str, *changes: tuple[str, str | None]) -> int:
    asked = tuple(configs.IncrementalAlterConfig(key, 0, value) for key, value in changes)
    request = configs.IncrementalAlterConfigsRequest(
        (configs.IncrementalAlterConfigsResource(kind, name, asked),), True
    )
    return wire.ask(controller_apis.INCREMENTAL_ALTER_CONFIGS, request).responses[0].error_code
