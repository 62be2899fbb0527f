"""AlterPartitionReassignments, ListPartitionReassignments and ElectLeaders."""

from collections.abc import Sequence

import pytest

from tests.kafka.harness import KafkaServer, error_codes
from yakt.errors import NotLeaderError
from yakt.kafka import apis
from yakt.kafka.messages import topics
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer, Result
from yakt.metadata.request import Request


@pytest.fixture
def server(server: KafkaServer, broker: None) -> KafkaServer:
    """A server of a cluster with a broker."""
    return server


async def test_thousands_of_elections_are_submitted_in_parts(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    at_once: list[int] = []
    submit_all = server.service.submit_all

    async def counted(asked: Sequence[Request], has_given_up=None) -> Sequence[Result]:
        at_once.extend(len(request.command.commands) for request in asked)
        return await submit_all(asked)

    monkeypatch.setattr(server.service, "submit_all", counted)
    client = await server.connect()
    named = topics.ElectLeadersTopicPartitions("none", tuple(range(2500)))
    answer = await client.ask(apis.ELECT_LEADERS, 2, topics.ElectLeadersRequest(topic_partitions=(named,)))
    [told] = answer.replica_election_results
    assert [(one.partition_id, one.error_code) for one in told.partition_result] == [(n, 3) for n in range(2500)]
    assert at_once == [1000, 1000, 500]


async def test_a_leader_lost_during_elections_answers_not_controller(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some elections were held already. The client repeats all of them at the next controller."""

    async def deposed(asked: Sequence[Request], has_given_up=None) -> Sequence[Result]:
        return [Answer({}), *[NotLeaderError(None)] * (len(asked) - 1)]

    monkeypatch.setattr(server.service, "submit_all", deposed)
    client = await server.connect()
    named = topics.ElectLeadersTopicPartitions("t", tuple(range(2500)))
    answer = await client.ask(apis.ELECT_LEADERS, 2, topics.ElectLeadersRequest(topic_partitions=(named,)))
    assert error_codes(answer) == {41}


async def test_elections_that_are_all_refused_let_other_work_have_its_turn(server, monkeypatch):
    driver = server.node.driver
    turns = []
    decide_queue = driver._deciding.decide_queue

    def count_turn(active, now, now_ms, _has_time):
        turns.append(now)
        return decide_queue(active, now, now_ms, lambda: False)

    monkeypatch.setattr(driver._deciding, "decide_queue", count_turn)
    client = await server.connect()
    named = topics.ElectLeadersTopicPartitions("none", tuple(range(5000)))
    answer = await client.ask(apis.ELECT_LEADERS, 2, topics.ElectLeadersRequest(topic_partitions=(named,)))
    assert error_codes(answer) == {3}
    assert len(turns) >= 5


async def test_the_number_of_elections_is_limited(server: KafkaServer) -> None:
    client = await server.connect()
    named = topics.ElectLeadersTopicPartitions("none", tuple(range(1_000_000)))
    answer = await client.ask(apis.ELECT_LEADERS, 2, topics.ElectLeadersRequest(topic_partitions=(named,)))
    assert (answer.error_code, answer.replica_election_results) == (44, ())


async def test_reassignments_of_one_request_are_written_together(server: KafkaServer) -> None:
    await server.service.submit(Request(c.RegisterBroker(2, "h", 1, session_ms=86_400_000, alive=True)))
    await server.service.submit(Request(c.CreateTopic("t", assignment=((1,), (1,)))))
    client = await server.connect()
    since = server.service.applied_end_offset
    answer = await client.ask(
        apis.ALTER_PARTITION_REASSIGNMENTS,
        0,
        topics.AlterPartitionReassignmentsRequest(
            5000,
            topics=(
                topics.ReassignableTopic(
                    "t",
                    tuple(topics.ReassignablePartition(number, (2,)) for number in (0, 1, 7)),
                ),
            ),
        ),
    )
    assert [part.error_code for part in answer.responses[0].partitions] == [0, 0, 3]
    moves, lowered_min_isr = server.operations_since(since)
    assert (len(moves), len(lowered_min_isr)) == (2, 1)


async def test_a_reassignment_is_listed_changed_and_cancelled(server: KafkaServer) -> None:
    for number in (2, 3):
        await server.service.submit(Request(c.RegisterBroker(number, "h", number, session_ms=86_400_000, alive=True)))
    await server.service.submit(Request(c.CreateTopic("t", assignment=((1,), (1,)))))
    client = await server.connect()

    async def reassign(*replicas: int, may_change: bool = True) -> int:
        asked = topics.ReassignableTopic("t", (topics.ReassignablePartition(1, replicas or None),))
        request = topics.AlterPartitionReassignmentsRequest(5000, may_change, (asked,))
        [topic] = (await client.ask(apis.ALTER_PARTITION_REASSIGNMENTS, 1, request)).responses
        return int(topic.partitions[0].error_code)

    async def listed(*numbers: int) -> list[topics.OngoingPartitionReassignment]:
        named = (topics.ListPartitionReassignmentsTopic("t", numbers),) if numbers else None
        request = topics.ListPartitionReassignmentsRequest(5000, named)
        answer = await client.ask(apis.LIST_PARTITION_REASSIGNMENTS, 0, request)
        return [part for topic in answer.topics for part in topic.partitions]

    assert await reassign(2) == 0
    under_way = topics.OngoingPartitionReassignment(1, replicas=(2, 1), adding_replicas=(2,), removing_replicas=(1,))
    assert await listed() == [under_way] == await listed(0, 1)
    assert await listed(0) == []
    assert await reassign(2, 3, may_change=False) == 38  # one of the two current replicas is being removed
    assert await reassign(3, may_change=False) == 0
    assert await reassign() == 0
    assert await listed() == []


async def test_an_election_for_all_partitions_reports_those_without_a_leader(server: KafkaServer) -> None:
    for number in (2, 3):
        await server.service.submit(Request(c.RegisterBroker(number, "h", number, session_ms=86_400_000, alive=True)))
    await server.service.submit(Request(c.CreateTopic("gone", assignment=((2,),))))
    await server.service.submit(Request(c.CreateTopic("moved", assignment=((1, 3), (3, 1)))))
    client = await server.connect()
    for number in (2, 3):
        await server.service.submit(Request(c.HeartbeatBroker(number, fence=True)))
    everything = topics.ElectLeadersRequest(election_type=0, topic_partitions=None)
    answer = await client.ask(apis.ELECT_LEADERS, 2, everything)
    assert {
        (topic.topic, part.partition_id): part.error_code
        for topic in answer.replica_election_results
        for part in topic.partition_result
    } == {("gone", 0): 80, ("moved", 1): 80}
