"""Once a leader has been refused a new member of its ISR, no delayed copy of the request can add that member."""

from copy import deepcopy

import pytest
from msgspec.structs import replace

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import isr_change, partition
from tests.node import cluster as nodes
from yakt.kafka.error_codes import ErrorCode
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.records import BrokerRegistrationChangeRecord, PartitionChangeRecord
from yakt.metadata.request import Request
from yakt.node.replica.request_groups import WriteGroup

INELIGIBLE = ErrorCode.INELIGIBLE_REPLICA
OUTDATED = ErrorCode.INVALID_UPDATE_VERSION


@pytest.fixture
def cluster():
    """Broker 11 is alone in the ISRs of the topics t, u and v."""
    cluster = Cluster()
    for broker_id in (11, 12, 13):
        cluster.broker(broker_id)
    for topic in "tuv":
        cluster.topic(topic, (11, 12, 13))
    assert send(cluster, request(cluster, t=[11], u=[11], v=[11])) == [0, 0, 0]
    return cluster


def request(cluster, has_epochs=True, **isrs):
    epochs = {broker.id: broker.epoch for broker in cluster.image.brokers.rows()}
    changes = []
    for topic, isr in isrs.items():
        members = tuple((member, epochs[member] if has_epochs else -1) for member in isr)
        changes.append(isr_change(partition(cluster, topic), isr=members))
    return c.AlterPartitions(11, epochs[11], tuple(changes))


def send(cluster, command):
    return [result["error"] for result in cluster.do(command)["partitions"]]


def fence(cluster):
    cluster.do(c.FenceBroker(12))


def unfence(cluster):
    cluster.do(c.HeartbeatBroker(12))


def begin_shutdown(cluster):
    cluster.write(BrokerRegistrationChangeRecord(12, cluster.image.brokers.get(12).epoch, in_controlled_shutdown=1))


def unregister(cluster):
    fence(cluster)
    cluster.do(c.UnregisterBroker(12))


def register_again(cluster):
    if cluster.image.brokers.get(12) is not None:
        fence(cluster)
    cluster.broker(12, alive=False)


def restart(cluster):
    register_again(cluster)
    unfence(cluster)


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("has_epochs", [True, False])
@pytest.mark.parametrize(
    ("cause", "end"),
    [(fence, unfence), (fence, restart), (begin_shutdown, restart), (unregister, restart), (register_again, unfence)],
)
def test_a_late_copy_of_a_refused_request_adds_nobody(cluster, cause, end, has_epochs, fails_over):
    copy = request(cluster, has_epochs, t=[11, 12])
    cause(cluster)
    assert send(cluster, copy) == [INELIGIBLE]
    if fails_over:
        cluster.lead()
    end(cluster)

    send(cluster, copy)
    assert partition(cluster).isr == (11,)
    assert send(cluster, request(cluster, has_epochs, t=[11, 12])) == [0]


def test_a_request_is_void_even_if_it_was_refused_because_of_an_old_member(cluster):
    """A fenced broker with many partitions leaves its ISRs in several steps, and can be back before the last."""
    send(cluster, request(cluster, t=[11, 12]))
    copy = request(cluster, t=[11, 12, 13])
    cluster.write(BrokerRegistrationChangeRecord(12, cluster.image.brokers.get(12).epoch, fenced=1))
    assert send(cluster, copy) == [INELIGIBLE]
    unfence(cluster)
    assert send(cluster, copy) == [OUTDATED]


@pytest.mark.parametrize("cause", [begin_shutdown, unregister, restart])
def test_a_request_that_can_never_be_granted_writes_nothing(cluster, cause):
    copy = request(cluster, t=[11, 12])
    cause(cluster)
    assert cluster.records_of(copy) == []
    assert send(cluster, copy) == [INELIGIBLE]


def test_a_controlled_shutdown_lasts_as_long_as_the_broker_epoch(cluster):
    copy = request(cluster, t=[11, 12])
    begin_shutdown(cluster)
    fence(cluster)
    cluster.broker(12, incarnation=cluster.image.brokers.get(12).incarnation)
    assert send(cluster, copy) == [INELIGIBLE]


def test_each_refused_partition_gets_one_record_however_often_the_leader_asks(cluster):
    copy = request(cluster, t=[11, 12], u=[11, 13], v=[11, 12])
    copy = replace(copy, changes=(*copy.changes, copy.changes[0]))
    fence(cluster)
    assert send(cluster, copy) == [INELIGIBLE, 0, INELIGIBLE, ErrorCode.INVALID_REQUEST]
    assert [partition(cluster, topic).partition_epoch for topic in "tuv"] == [2, 2, 2]
    assert cluster.records_of(copy) == []


def test_a_dry_run_leaves_the_request_valid(cluster):
    copy = request(cluster, t=[11, 12])
    fence(cluster)
    assert cluster.records_of(copy, check=True) == []
    unfence(cluster)
    assert send(cluster, copy) == [0]


def test_the_refusal_waits_for_its_record_and_is_repeated_if_a_failover_loses_it(cluster):
    copy = request(cluster, t=[11, 12])
    fence(cluster)
    outcome = cluster.submit(copy)
    assert (outcome.wrote, outcome.end_offset) == (True, cluster.image.end_offset + 1)

    cluster.lead()
    [record] = cluster.records_of(copy)
    assert isinstance(record, PartitionChangeRecord)


def test_a_node_sends_the_refusal_only_when_a_majority_has_its_record():
    quorum = nodes.Cluster()
    leader = quorum.elect()
    registrations = [f"BROKER REGISTER {broker_id} host=b port=9092 alive=true" for broker_id in (11, 12)]
    leader.write(*registrations, "TOPIC CREATE t assignment=[[11,12]]", "BROKER FENCE 12")
    quorum.settle()
    for follower in quorum.others(leader):
        follower.holds_flushes = True

    reply = nodes.PendingReply()
    asked = Request(request(leader.driver.loader, t=[11, 12]))
    leader.driver.submit_writes(WriteGroup([asked], quorum.time + 5, reply.take))
    leader.driver.end_turn()
    quorum.run(0.1)
    assert reply.results is None

    [flush] = follower.held
    flush.run()
    follower.driver.flushed(flush)
    quorum.settle()
    assert reply.answer.pairs["partitions"] == [{"error": INELIGIBLE}]


def test_the_refusal_changes_only_the_partition_epoch(cluster):
    cluster.do(c.SetConfigs(Entity("topic", "t"), (("min.insync.replicas", "2"),)))
    fence(cluster)
    before = partition(cluster)
    demoter = cluster.active._context.demoter
    evidence = deepcopy(demoter.detector.evidence)
    send(cluster, request(cluster, t=[11, 12]))

    after = partition(cluster)
    assert after == replace(before, partition_epoch=2, offset=after.offset)
    assert demoter.detector.evidence == evidence
    assert not demoter.catch_ups.is_running(after, cluster.now)
