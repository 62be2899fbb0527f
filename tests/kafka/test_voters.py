"""AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter: every error with its number, and changes of a quorum in memory."""

from collections.abc import AsyncIterator
from typing import Any

import attrs
import pytest
import trio.testing

from tests.kafka.harness import Client, Quorum, context, running_quorum
from tests.kafka.quorum_statistics import BROKER, DIRECTORIES, FOLLOWER, ME, statistics
from tests.node.cluster import CLUSTER_ID
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, NodeId, ReplicaKey, Uuid, format_uuid
from yakt.kafka import apis, codec
from yakt.kafka.apis import Api
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID
from yakt.kafka.messages import cluster, connections, fetch
from yakt.kafka.messages import voters as wire
from yakt.kafka.plan import Plan
from yakt.kafka.voters import add_raft_voter, remove_raft_voter, update_raft_voter
from yakt.metadata import commands as c
from yakt.metadata.records import BrokerFeature
from yakt.metadata.request import Request
from yakt.node.replica.voter_plans import VoterPlanner
from yakt.raft import events
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

OTHER_DIRECTORY = Uuid(b"o" * 16)


def listener(node: int, name: str = "CONTROLLER") -> tuple[wire.RaftVoterListener, ...]:
    return (wire.RaftVoterListener(name, "127.0.0.1", 7400 + node),)


# --- what is checked before the quorum is asked

ADD: dict[str, Any] = {"voter_id": 4, "voter_directory_id": OTHER_DIRECTORY, "listeners": listener(4)}
REMOVE: dict[str, Any] = {"voter_id": FOLLOWER, "voter_directory_id": DIRECTORIES[FOLLOWER]}
UPDATE: dict[str, Any] = {
    **REMOVE, "current_leader_epoch": 5, "listeners": listener(FOLLOWER),
    "k_raft_version_feature": wire.KRaftVersionRange(0, 1),
}  # fmt: skip
FAULTS: list[tuple[int, dict[str, Any]]] = [
    (104, {"cluster_id": "another"}),
    (6, {}),
    (42, {"voter_directory_id": ZERO_UUID}),
    (42, {"voter_id": -1}),
    (42, {"listeners": listener(4, "PLAINTEXT")}),
    (42, {"listeners": ()}),
    (35, {}),
]
"""The errors in the order in which Kafka's leader finds them, and what is wrong. 6: the node does not lead. 35: the
cluster is at kraft.version 0."""


@pytest.mark.parametrize("start", range(len(FAULTS)))
def test_the_first_fault_of_an_addition_is_reported(start: int) -> None:
    """The request has all faults from `start` on."""
    rest = FAULTS[start:]
    wrong = {key: value for _, fault in reversed(rest) for key, value in fault.items()}
    there = context(is_controller=6 not in [code for code, _ in rest], statistics=lambda: statistics(kraft_version=0))
    answer = add_raft_voter(wire.AddRaftVoterRequest(**ADD | wrong), there)
    assert isinstance(answer, wire.AddRaftVoterResponse)
    assert answer.error_code == FAULTS[start][0]
    assert answer.error_message


@pytest.mark.parametrize("start", [0, 1, 2, 3, 6])
def test_the_first_fault_of_a_removal_is_reported(start: int) -> None:
    rest = [one for one in FAULTS[start:] if "listeners" not in one[1]]
    wrong = {key: value for _, fault in reversed(rest) for key, value in fault.items()}
    there = context(is_controller=6 not in [code for code, _ in rest], statistics=lambda: statistics(kraft_version=0))
    answer = remove_raft_voter(wire.RemoveRaftVoterRequest(**REMOVE | wrong), there)
    assert isinstance(answer, wire.RemoveRaftVoterResponse)
    assert answer.error_code == FAULTS[start][0]
    assert answer.error_message


def test_the_commands_are_those_of_the_line_protocol() -> None:
    there = context(statistics=statistics)
    for plan, command in (
        (add_raft_voter(wire.AddRaftVoterRequest(CLUSTER_ID, **ADD), there), c.AddVoter(4, OTHER_DIRECTORY)),
        (
            remove_raft_voter(wire.RemoveRaftVoterRequest(CLUSTER_ID, **REMOVE), there),
            c.RemoveVoter(FOLLOWER, DIRECTORIES[FOLLOWER]),
        ),
    ):
        assert isinstance(plan, Plan)
        assert plan.items == [command]
        assert plan.timeout_ms < 30_000, "a tool would repeat the request meanwhile"


def test_what_is_said_at_kraft_version_0() -> None:
    """Scripts know the first words as Kafka's own. The others say what to type."""
    answer = add_raft_voter(wire.AddRaftVoterRequest(**ADD), context(statistics=lambda: statistics(kraft_version=0)))
    assert isinstance(answer, wire.AddRaftVoterResponse)
    assert answer.error_message == (
        "Cluster doesn't support adding voter because the kraft.version feature is 0. Raise it to 1 first: "
        "kafka-features.sh upgrade --feature kraft.version=1"
    )


@pytest.mark.parametrize(
    ("code", "wrong", "leads", "kraft_version"),
    [
        (0, {}, True, 1),
        (104, {"cluster_id": "another", "current_leader_epoch": 4}, False, 1),
        (74, {"current_leader_epoch": 4}, False, 1),
        (75, {"current_leader_epoch": 6}, False, 1),
        (6, {"voter_id": -1}, False, 1),
        (42, {"voter_id": -1}, True, 0),
        (42, {"listeners": listener(2, "PLAINTEXT")}, True, 0),
        (42, {"k_raft_version_feature": wire.KRaftVersionRange(1, 0)}, True, 0),
        (42, {"k_raft_version_feature": wire.KRaftVersionRange(-1, 1)}, True, 0),
        (35, {}, True, 0),
        (42, {"k_raft_version_feature": wire.KRaftVersionRange(0, 0), "voter_id": 9}, True, 1),
        (127, {"voter_id": 9}, True, 1),
        (127, {"voter_directory_id": OTHER_DIRECTORY}, True, 1),
        (42, {"listeners": listener(9)}, True, 1),
    ],
)
def test_updates_of_a_voter(code: int, wrong: dict[str, Any], leads: bool, kraft_version: int) -> None:
    there = context(is_controller=leads, statistics=lambda: statistics(kraft_version=kraft_version))
    answer = update_raft_voter(wire.UpdateRaftVoterRequest(**UPDATE | wrong), there)
    assert answer.error_code == code
    assert answer.current_leader == wire.RaftVoterLeader(ME, 5, "127.0.0.1", 7401)


def test_no_leader_is_named_without_an_address() -> None:
    there = context(statistics=statistics, find_address=lambda _node: None)
    assert update_raft_voter(wire.UpdateRaftVoterRequest(), there).current_leader == wire.RaftVoterLeader(-1, 5)


# --- a quorum of three at kraft.version 1, and a fourth node that follows it


@attrs.define(eq=False)
class Tool:
    """Sends requests to the leader, node 1, as Kafka's admin client does."""

    quorum: Quorum
    client: Client

    def directory(self, node: int) -> Uuid:
        return self.quorum.node(node).driver.core.me.directory_id

    async def add(self, node: int, directory: Uuid | None = None, version: int = 1) -> tuple[int, str]:
        asked = wire.AddRaftVoterRequest(None, 5000, node, directory or self.directory(node), listener(node))
        answer = await self.quorum.ask(self.client, apis.ADD_RAFT_VOTER, version, asked)
        return answer.error_code, answer.error_message or ""

    async def remove(self, node: int, directory: Uuid | None = None) -> tuple[int, str]:
        asked = wire.RemoveRaftVoterRequest(None, node, directory or self.directory(node))
        answer = await self.quorum.ask(self.client, apis.REMOVE_RAFT_VOTER, 0, asked)
        return answer.error_code, answer.error_message or ""

    async def describe(self) -> tuple[dict[int, Uuid], dict[int, Uuid], dict[int, list[int]]]:
        """The directory ids of the voters and of the observers, and the ports of the nodes."""
        asked = cluster.DescribeQuorumTopic(METADATA_TOPIC, (cluster.DescribeQuorumPartition(),))
        answer = await self.quorum.ask(self.client, apis.DESCRIBE_QUORUM, 2, cluster.DescribeQuorumRequest((asked,)))
        [[found]] = [topic.partitions for topic in answer.topics]
        voters, observers = (
            {one.replica_id: one.replica_directory_id for one in replicas}
            for replicas in (found.current_voters, found.observers)
        )
        return voters, observers, {node.node_id: [one.port for one in node.listeners] for node in answer.nodes}


@pytest.fixture
async def tool(autojump_clock: trio.testing.MockClock) -> AsyncIterator[Tool]:
    async with running_quorum(1, 2, 3, kraft_version=1) as quorum:
        await quorum.join(4)
        leader, newcomer = quorum.node(1).driver.core, quorum.node(4).driver.core.me
        await quorum.run_until(lambda: leader.obstacle_to_adding(newcomer, quorum.node(1).now()) is None)
        assert leader.voters.kraft_version == 1
        yield Tool(quorum, await quorum.servers[1].connect())


async def test_a_node_is_added_and_removed(tool: Tool) -> None:
    before = {node: tool.directory(node) for node in (1, 2, 3)}
    assert await tool.describe() == (before, {4: tool.directory(4)}, {1: [7401], 2: [7402], 3: [7403]})
    assert await tool.add(4) == (0, "")
    voters, observers, nodes = await tool.describe()
    assert (voters, observers) == (before | {4: tool.directory(4)}, {})
    assert nodes == {1: [7401], 2: [7402], 3: [7403], 4: [7404]}
    assert await tool.add(4) == (126, "node 4 is already a voter")
    assert await tool.remove(2) == (0, "")
    leader = tool.quorum.node(1).driver.core
    await tool.quorum.run_until(lambda: len(leader.statistics(tool.quorum.node(1).now()).observers) == 1)
    voters, observers, nodes = await tool.describe()
    assert (sorted(voters), observers, sorted(nodes)) == ([1, 3, 4], {2: tool.directory(2)}, [1, 3, 4])
    assert (await tool.remove(2))[0] == 127


async def test_the_leader_is_removed(tool: Tool) -> None:
    """It responds, and another node leads."""
    assert await tool.remove(1) == (0, "")
    drivers = [tool.quorum.node(node).driver for node in (2, 3)]
    await tool.quorum.run_until(lambda: any(driver.loader.active is not None for driver in drivers))
    assert (await tool.remove(2))[0] == 6


async def test_what_the_quorum_refuses(tool: Tool) -> None:
    assert await tool.remove(2, OTHER_DIRECTORY) == (
        127, f"voter 2 has the directory id {format_uuid(tool.directory(2))}, not {format_uuid(OTHER_DIRECTORY)}"
    )  # fmt: skip
    assert await tool.remove(4) == (127, "node 4 is not a voter")
    code, why = await tool.add(4, OTHER_DIRECTORY)
    assert (code, why.endswith("not b29vb29vb29vb29vb29vbw")) == (7, True)
    code, why = await tool.add(5, OTHER_DIRECTORY, version=0)
    assert (code, why.partition(":")[0]) == (7, "node 5 has never connected to the leader")
    leader = tool.quorum.node(1).driver
    leader.take(events.PeerMet(ReplicaKey(NodeId(6), OTHER_DIRECTORY), (), (0, 0)))
    assert await tool.add(6, OTHER_DIRECTORY) == (42, "node 6 cannot read this log: start it with this release")
    leader.take(events.PeerMet(ReplicaKey(NodeId(7), OTHER_DIRECTORY), (), (0, 1)))
    code, why = await tool.add(7, OTHER_DIRECTORY)
    assert (code, why.partition(":")[0]) == (7, "node 7 does not have the whole log yet")


async def test_an_addition_that_need_not_be_committed(tool: Tool) -> None:
    """The response comes when the leader has the record. No other node has flushed it."""
    core = tool.quorum.node(1).driver.core
    for node in (2, 3, 4):
        tool.quorum.node(node).holds_flushes = True
    asked = wire.AddRaftVoterRequest(None, 5000, 4, tool.directory(4), listener(4), ack_when_committed=False)
    assert (await tool.quorum.ask(tool.client, apis.ADD_RAFT_VOTER, 1, asked)).error_code == 0
    assert core.voter_ids == (1, 2, 3, 4)
    assert core.voters.record_offset >= core.high_watermark


async def test_one_change_at_a_time(tool: Tool) -> None:
    """Until a change is committed, every other one is refused with 7, also one that would be refused anyway."""
    leader = tool.quorum.node(1)
    for node in (2, 3, 4):
        tool.quorum.node(node).holds_flushes = True
    leader.write("QUORUM ADD id=4")
    await tool.quorum.run_until(lambda: leader.driver.core.voter_ids == (1, 2, 3, 4))
    planner = VoterPlanner(leader.driver.core)
    for command in (c.AddVoter(4, tool.directory(4)), c.RemoveVoter(3, tool.directory(3)), c.RemoveVoter(9)):
        with pytest.raises(RefusedError, match="another change to the voters is not committed yet") as refused:
            planner.plan(command, leader.now())
        assert refused.value.kafka == 7


async def test_a_controller_of_kafka_cannot_vote(tool: Tool) -> None:
    """It follows as an observer through the Kafka listener."""
    core = tool.quorum.node(1).driver.core
    partition = fetch.FetchPartition(
        current_leader_epoch=core.epoch, last_fetched_epoch=0, replica_directory_id=OTHER_DIRECTORY
    )
    asked = fetch.FetchRequest(
        cluster_id=CLUSTER_ID, replica_state=fetch.FetchReplicaState(3000), max_bytes=1 << 20,
        topics=(fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),),
    )  # fmt: skip
    await tool.quorum.ask(tool.client, apis.FETCH, 17, asked)
    assert await tool.add(3000, OTHER_DIRECTORY) == (
        42, "node 3000 is not a YAKt node: it can follow the log, but only YAKt nodes can vote"
    )  # fmt: skip


async def test_a_broker_cannot_vote(tool: Tool) -> None:
    """A broker of Kafka's with the id of a voter would not start again."""
    features = (BrokerFeature("metadata.version", 1, 25), BrokerFeature("kraft.version", 0, 1))
    broker = c.RegisterKafkaBroker(BROKER, CLUSTER_ID, OTHER_DIRECTORY, (), features, None, (OTHER_DIRECTORY,))
    tool.quorum.nursery.start_soon(tool.quorum.servers[1].service.submit, Request(broker))
    await tool.quorum.run_until(lambda: tool.quorum.servers[1].service.image.brokers.get(BROKER) is not None)
    code, why = await tool.add(BROKER, OTHER_DIRECTORY)
    assert (code, why.partition(",")[0]) == (42, "id 11 is taken by a broker")


PRINCIPAL = bytes(2) + codec_of(schema_of(connections.Principal), 0).encode(connections.Principal("User", "ann"))


@pytest.mark.parametrize(
    ("api", "request_", "code"),
    [
        (apis.ADD_RAFT_VOTER, wire.AddRaftVoterRequest("another", 0, 4, OTHER_DIRECTORY, listener(4)), 104),
        (apis.ADD_RAFT_VOTER, wire.AddRaftVoterRequest(None, 0, 4), 42),
        (apis.ADD_RAFT_VOTER, wire.AddRaftVoterRequest(None, 0, 5, OTHER_DIRECTORY, listener(5)), 7),
        (apis.ADD_RAFT_VOTER, wire.AddRaftVoterRequest(None, 0, 2, OTHER_DIRECTORY, listener(2)), 126),
        (apis.REMOVE_RAFT_VOTER, wire.RemoveRaftVoterRequest(None, 2, OTHER_DIRECTORY), 127),
    ],
)
async def test_requests_that_a_broker_forwards(tool: Tool, api: Api, request_: Any, code: int) -> None:
    """The Envelope says that a node does not lead. Every other error is in the response inside it."""
    inside = codec.encode_request(api, api.max_version, 5, "tool", request_)
    sent = connections.EnvelopeRequest(inside, PRINCIPAL, bytes((10, 0, 0, 7)))
    answer = await tool.quorum.ask(tool.client, apis.ENVELOPE, 0, sent)
    assert answer.error_code == 0
    assert codec.decode_response(api, api.max_version, answer.response_data)[1].error_code == code
    follower = await tool.quorum.servers[2].connect()
    assert (await tool.quorum.ask(follower, apis.ENVELOPE, 0, sent)).error_code == 41
