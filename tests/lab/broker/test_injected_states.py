"""An injected error brings about the state that it reports, and `group=` chooses who gets it."""

import uuid
from contextlib import closing

import confluent_kafka
import pytest

from tests.lab.broker.parties import Member, Producer, described, heartbeat, join_request, sync_request
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker import apis
from yakt.lab.broker.messages import groups, offsets
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture(scope="module")
def cluster():
    with KafkaCluster(2, timeout=WAIT_S) as cluster:
        yield cluster


@pytest.fixture
def name(cluster):
    """The name of a group, and of a topic that the group's coordinator leads."""
    name = f"t-{uuid.uuid4()}"
    cluster.create_topic(name, assignment=[[cluster.coordinator(name)]])
    return name


@pytest.fixture
def wire(cluster, name):
    with Wire(cluster.address(cluster.coordinator(name))) as wire:
        yield wire


@pytest.fixture
def member(wire, name):
    """The id of the only member of a stable classic group in generation 1."""
    member = wire.ask(apis.JOIN_GROUP, join_request(name), 3).member_id
    assert wire.ask(apis.SYNC_GROUP, sync_request(name, member, 1, member)).error_code == 0
    return member


@pytest.fixture
def producer(cluster, wire, name):
    """A producer with one record in an open transaction."""
    with Wire(cluster.address(wire.coordinator(name, 1))) as coordinator:
        producer = Producer(coordinator, wire, name)
        assert (producer.init(), producer.add(), producer.send(b"first")) == (0, 0, 0)
        yield producer


@pytest.mark.parametrize("api", ["OffsetCommit", "Heartbeat", "JoinGroup", "SyncGroup", "LeaveGroup"])
@pytest.mark.parametrize(
    ("error", "state"),
    [
        (E.UNKNOWN_MEMBER_ID, "Empty"),
        (E.ILLEGAL_GENERATION, "PreparingRebalance"),
        (E.REBALANCE_IN_PROGRESS, "PreparingRebalance"),
        (E.NOT_COORDINATOR, "Stable"),
    ],
)
def test_a_classic_group_gets_the_reported_state(cluster, wire, name, member, api, error, state):
    leave = groups.LeaveGroupRequest(name, members=(groups.MemberIdentity(member),))
    requests = {
        "OffsetCommit": lambda: wire.commit(name, name, 1, member, 1),
        "Heartbeat": lambda: heartbeat(wire, name, member, 1),
        "JoinGroup": lambda: wire.ask(apis.JOIN_GROUP, join_request(name, member)).error_code,
        "SyncGroup": lambda: wire.ask(apis.SYNC_GROUP, sync_request(name, member, 1)).error_code,
        "LeaveGroup": lambda: wire.ask(apis.LEAVE_GROUP, leave).error_code,
    }
    cluster.fail(api=api, error=error.name, group=name)
    assert requests[api]() == error
    assert wire.group(name).group_state == state


@pytest.mark.parametrize("error", [E.UNKNOWN_MEMBER_ID, E.REBALANCE_IN_PROGRESS])
def test_an_error_for_a_stranger_or_at_another_broker_leaves_the_group_alone(cluster, wire, name, member, error):
    cluster.fail(api="OffsetCommit", error=error.name, count=3)
    [other_id] = set(cluster.broker_ids) - {cluster.coordinator(name)}
    with Wire(cluster.address(other_id)) as other:
        assert other.commit(name, name, 1, member, 1) == error
    assert wire.commit(name, name, 1) == wire.commit(name, name, 1, "stranger", 1) == error
    assert heartbeat(wire, name, member, 1) == 0


def test_a_consumer_reads_again_without_waiting_for_its_old_session(cluster, wire, name):
    wire.produce(name, encoded(b"a"))
    settings = {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    times = {"session.timeout.ms": 300_000, "heartbeat.interval.ms": 100}
    with closing(confluent_kafka.Consumer(cluster.client_config() | settings | times)) as consumer:
        consumer.subscribe([name])
        message = consumer.poll(WAIT_S)
        cluster.fail(api="OffsetCommit", error="UNKNOWN_MEMBER_ID", topic=name)
        with pytest.raises(confluent_kafka.KafkaException, match="UNKNOWN_MEMBER_ID"):
            consumer.commit(message, asynchronous=False)
        assert consumer.poll(WAIT_S).value() == b"a"


def test_after_an_illegal_generation_a_repeated_commit_fails_and_the_record_comes_again(cluster, wire, name):
    wire.produce(name, encoded(b"a"))
    settings = {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    times = {"session.timeout.ms": 300_000, "heartbeat.interval.ms": 100}
    with closing(confluent_kafka.Consumer(cluster.client_config() | settings | times)) as consumer:
        consumer.subscribe([name], on_revoke=lambda *_: None)  # The consumer joins again only in `poll`.
        message = consumer.poll(WAIT_S)
        cluster.fail(api="OffsetCommit", error="ILLEGAL_GENERATION", group=name)
        for _ in range(2):
            with pytest.raises(confluent_kafka.KafkaException, match="ILLEGAL_GENERATION"):
                consumer.commit(message, asynchronous=False)
        assert consumer.poll(WAIT_S).value() == b"a"


def test_an_illegal_generation_lasts_until_the_member_has_joined_again(cluster, wire, name, member):
    cluster.fail(api="OffsetCommit", error="ILLEGAL_GENERATION", group=name)
    for generation in (1, 1, -1):
        assert wire.commit(name, name, 1, member, generation) == E.ILLEGAL_GENERATION
    assert wire.ask(apis.JOIN_GROUP, join_request(name, member)).generation_id == 2
    assert wire.ask(apis.SYNC_GROUP, sync_request(name, member, 2, member)).error_code == 0
    assert wire.commit(name, name, 1, member, 2) == 0


@pytest.mark.parametrize("error", [E.UNKNOWN_MEMBER_ID, E.FENCED_MEMBER_EPOCH, E.FENCED_INSTANCE_ID])
def test_a_fenced_static_member_of_the_consumer_protocol_can_join_again(cluster, wire, name, error):
    member = Member(wire, name, "a", "instance")
    assert member.join(name) == 0
    cluster.fail(api="ConsumerGroupHeartbeat", error=error.name)
    assert member.beat() == error
    assert described(wire, name).members == ()
    assert member.join(name) == 0


def test_a_member_with_a_stale_epoch_gets_a_new_one_and_keeps_its_partitions(cluster, wire, name):
    member = Member(wire, name, "a")
    member.join(name)
    epoch = member.epoch
    cluster.fail(api="OffsetCommit", error="STALE_MEMBER_EPOCH")
    assert wire.commit(name, name, 1, "a", epoch) == E.STALE_MEMBER_EPOCH
    assert (member.beat(), member.epoch, len(member.owned)) == (0, epoch + 1, 1)


def test_a_member_of_the_consumer_protocol_can_repeat_a_failed_commit(cluster, wire, name):
    member = Member(wire, name, "a")
    member.join(name)
    cluster.fail(api="OffsetCommit", error="UNKNOWN_MEMBER_ID")
    assert [wire.commit(name, name, 1, "a", member.epoch) for _ in range(2)] == [E.UNKNOWN_MEMBER_ID, 0]


def test_a_classic_member_that_keeps_its_id_can_repeat_a_failed_commit(cluster, wire, name, member, producer):
    cluster.fail(api="OffsetCommit", error="GROUP_ID_NOT_FOUND")
    assert [wire.commit(name, name, 1, member, 1) for _ in range(2)] == [E.GROUP_ID_NOT_FOUND, 0]
    cluster.fail(api="TxnOffsetCommit", error="UNKNOWN_MEMBER_ID")
    assert producer.commit(wire, 1, member, 1) == E.UNKNOWN_MEMBER_ID
    assert heartbeat(wire, name, member, 1) == 0


def test_an_old_generation_in_a_transaction_does_not_remove_the_consumer(cluster, wire, name, member, producer):
    cluster.fail(api="TxnOffsetCommit", error="ILLEGAL_GENERATION")
    assert producer.commit(wire, 1, member, 1) == E.ILLEGAL_GENERATION
    assert heartbeat(wire, name, member, 1) == E.REBALANCE_IN_PROGRESS


@pytest.mark.parametrize("api", ["Produce", "EndTxn", "AddPartitionsToTxn", "TxnOffsetCommit"])
@pytest.mark.parametrize("error", [E.PRODUCER_FENCED, E.INVALID_PRODUCER_EPOCH, E.INVALID_PRODUCER_ID_MAPPING])
def test_a_transaction_that_is_reported_over_blocks_no_consumer(cluster, wire, name, producer, api, error):
    requests = {
        "Produce": lambda: producer.send(b"second"),
        "EndTxn": lambda: producer.end(commits=True),
        "AddPartitionsToTxn": producer.add,
        "TxnOffsetCommit": lambda: producer.commit(wire, 1),
    }
    cluster.fail(api=api, error=error.name)
    assert requests[api]() == error
    wire.produce(name, encoded(b"later"))
    assert wire.stable_values(name) == [b"later"]
    assert producer.add() != 0  # Otherwise, it could commit the second half of its transaction.
    assert producer.end(commits=True) != 0
    assert producer.end(commits=False) == producer.init() == (error if error is E.PRODUCER_FENCED else 0)


def test_an_error_for_a_zombie_spares_its_successor(cluster, producer):
    zombie = producer.successor()
    zombie.id, zombie.epoch = producer.id, producer.epoch - 1
    cluster.fail(api="EndTxn", error="PRODUCER_FENCED")
    assert zombie.end(commits=True) == E.PRODUCER_FENCED
    assert producer.end(commits=True) == 0


def test_a_repeated_batch_is_acknowledged_and_its_transaction_stays_open(cluster, producer):
    cluster.fail(api="Produce", error="INVALID_PRODUCER_EPOCH")
    producer.sequence = 0
    assert (producer.send(b"first"), producer.end(commits=True)) == (0, 0)


def test_another_group_neither_takes_nor_cancels_an_error(cluster, wire, name):
    cluster.fail(api="OffsetCommit", error="POLICY_VIOLATION", group=name, topic=name, count=2)
    cluster.fail(api="OffsetCommit", group="other", count=0)
    assert wire.commit("other", name, 1) in (0, E.NOT_COORDINATOR)
    assert wire.commit(name, name, 1) == E.POLICY_VIOLATION
    cluster.fail(api="OffsetCommit", group=name, count=0)
    assert wire.commit(name, name, 1) == 0


def test_only_the_chosen_group_of_a_request_fails(cluster, wire, name):
    both = ("other", name)
    fetched = tuple(map(offsets.OffsetFetchRequestGroup, both))
    for api, request, field in [
        (apis.FIND_COORDINATOR, groups.FindCoordinatorRequest(coordinator_keys=both), "coordinators"),
        (apis.OFFSET_FETCH, offsets.OffsetFetchRequest(groups=fetched), "groups"),
        (apis.DESCRIBE_GROUPS, groups.DescribeGroupsRequest(both), "groups"),
        (apis.CONSUMER_GROUP_DESCRIBE, groups.ConsumerGroupDescribeRequest(both), "groups"),
        (apis.DELETE_GROUPS, groups.DeleteGroupsRequest(both), "results"),
    ]:
        cluster.fail(api=api.name, error="POLICY_VIOLATION", group=name)
        wire.coordinator(name, 1)  # A transactional id of the same name is not the group.
        for expected in ([False, True], [False, False]):
            results = getattr(wire.ask(api, request), field)
            assert [result.error_code == E.POLICY_VIOLATION for result in results] == expected, api.name


def test_a_wrong_group_is_refused(cluster):
    with pytest.raises(ValueError, match="Fetch cannot fail for one group"):
        cluster.fail(api="Fetch", error="disconnect", group="g")
    for group in ("", 7, None):
        with pytest.raises(ValueError, match="is not the id of a group"):
            cluster.coordinator(group)


def test_the_coordinator_is_the_one_that_clients_find_through_failures():
    with KafkaCluster(2, timeout=WAIT_S, strict=True) as cluster:
        cluster.kill(11, 12)
        with pytest.raises(ValueError, match="start the brokers"):
            cluster.coordinator("g")
        cluster.start(11, 12)
        for _ in cluster.broker_ids:
            broker_id = cluster.coordinator("g")
            with Wire(cluster.address(broker_id)) as wire:
                assert wire.coordinator("g") == broker_id
            cluster.kill(broker_id)
        assert cluster.coordinator("g") == -1
