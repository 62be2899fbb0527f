"""Sends the recorded requests of brokers whose leader was killed or shut down, and compares all responses.

Every recorded response shows which epoch and leader its controller knew. Before a request is sent to a YAKt node,
messages are delivered until the node knows the same epoch and leader. The duration of elections is not compared. Node
ids and epochs are those of the recording. Heartbeats of version 2 are sent in version 1.
"""

from collections import Counter
from pathlib import Path
from typing import Any, Literal

import attrs
import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, Quorum, find_address, running_quorum
from tests.kafka.recorded import Entry, RecordedBroker, events, key_of, read_request, recorded
from yakt.ids import NodeId
from yakt.kafka import apis, codec
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers as wire
from yakt.kafka.messages import fetch
from yakt.wire.batch import split

BROKER = 11
FIRST, NEXT, OTHER = 3000, 3002, 3001
"""The first leader, which is killed; the next one, which is shut down later; and the third node."""
BACK_MS = 7000.0
"""When the first leader was restarted."""
WAIT_S = 0.5
"""The MaxWaitMs of a Fetch."""
SESSION_S = 9.0

HELD = "without a leader, a Fetch waits up to 300 ms for one"
EPOCH_HELD = "a node tells a higher epoch only together with its leader; Kafka's tells it during the election"
STOPPING = "a leader that shuts down answers BROKER_NOT_AVAILABLE; Kafka's names itself as the leader"
RESIGNED = "Kafka's controller still accepts heartbeats for a while after it has resigned"
DIFFERENCES: dict[str, dict[str, int]] = {
    "failover-kill-3.9.1": {EPOCH_HELD: 1, HELD: 1},
    "failover-kill-4.3.1": {EPOCH_HELD: 1},
    "failover-graceful-3.9.1": {STOPPING: 10, RESIGNED: 1},
    "failover-graceful-4.3.1": {STOPPING: 17, RESIGNED: 1},
}
"""How many responses differ, and the reason. All others are equal field by field."""


@attrs.define(eq=False)
class Request:
    """A request without a response yet, and the time when it was sent."""

    api: Api
    version: int
    at: float


@attrs.define(eq=False)
class PlayedConnection:
    """A connection of the broker."""

    client: Client
    asked: Request | None = None
    answers: list[Any] = attrs.Factory(list)
    is_closed: bool = False

    async def listen(self) -> None:
        """Receive responses until the server closes the connection."""
        try:
            while True:
                frame = await self.client.receive()
                assert self.asked is not None, "a response without a request"
                _, body = codec.decode_response(self.asked.api, self.asked.version, frame)
                self.answers.append(body)
        except (EOFError, trio.BrokenResourceError):
            self.is_closed = True


@attrs.define(eq=False)
class TranscriptPlayer:
    """Sends the requests of transcripts to a quorum."""

    nodes: Quorum
    broker: RecordedBroker = attrs.Factory(lambda: RecordedBroker(BROKER))
    connections: dict[int, PlayedConnection] = attrs.Factory(dict)
    differences: Counter[str] = attrs.Factory(Counter)
    last_beat: float = 0.0
    """The time of the last accepted heartbeat."""
    compared: int = 0
    """The number of compared responses."""

    async def _connection_for(self, entry: Entry) -> PlayedConnection:
        found = self.connections.get(entry["connection"])
        if found is None:
            found = self.connections[entry["connection"]] = PlayedConnection(
                await self.nodes.servers[entry["to"]].connect()
            )
            self.nodes.nursery.start_soon(found.listen)
        return found

    async def _send(self, entry: Entry) -> None:
        connection = await self._connection_for(entry)
        api, version, body = read_request(entry)
        assert connection.asked is None, "one request at a time"
        connection.asked = Request(api, version, trio.current_time())
        frame = codec.encode_request(api, version, entry["correlation"], entry["client"], self.broker.patch(api, body))
        await connection.client.send(frame)

    async def _receive(self, connection: PlayedConnection) -> Any:
        """The response. Delivers messages between the nodes until it arrives."""
        await self.nodes.run_until(lambda: bool(connection.answers) or connection.is_closed)
        assert connection.answers, "the connection was closed"
        assert connection.asked is not None
        [answer], connection.answers = connection.answers, []
        self.broker.learn(connection.asked.api, answer)
        connection.asked = None
        return answer

    async def start_broker(self, path: Path) -> None:
        """Start the broker. The responses are compared in test_starts.py."""
        self.connections.clear()
        for request, _ in recorded(path):
            await self._send(request)
            answer = await self._receive(await self._connection_for(request))
            assert answer.error_code == 0

    async def play(self, path: Path, leader_id: int, *, by: Literal["kill", "stop"]) -> None:
        """Play a transcript in which the leader `dies` is killed or shut down."""
        self.connections.clear()
        self.differences.clear()
        self.compared = 0
        answers = {key_of(request): answer for request, answer in recorded(path)}
        for entry in events(path):
            where = f"{path.name}: {entry['ms']} {entry.get('api', entry['event'])}"
            if by == "kill" and entry["ms"] > BACK_MS and leader_id not in self.nodes.servers:
                await self.nodes.start(leader_id)
            match entry["event"]:
                case "open":
                    assert not (await self._connection_for(entry)).is_closed, where
                case "request":
                    await self._advance_node(entry, answers.get(key_of(entry)))
                    await self._send(entry)
                case "response" if entry["connection"] in self.connections:
                    await self._compare(entry, where)
                case "close" if entry["to"] == leader_id:
                    await self._close_connection(entry, by, where)
        assert self.compared == len(answers)
        assert self.differences == DIFFERENCES[path.stem]

    async def _advance_node(self, request: Entry, answered: Entry | None) -> None:
        """Deliver messages until the node knows the epoch and the leader in the recorded response."""
        if answered is None or answered["api"] != "Fetch":
            return
        error, leader_id, epoch = _leader_in(answered)
        core = self.nodes.node(answered["to"]).driver.core
        if error == 6 and leader_id == answered["to"]:
            # The recorded leader was about to resign, and had no new records for this Fetch. So fetch what is new
            # first.
            known = self.broker.raft_client
            while core.is_leader and (
                known.end_offset < core.log_end_offset or known.high_watermark < core.high_watermark
            ):
                await self._send(request)
                await self._receive(await self._connection_for(request))
            return
        await self.nodes.run_until(lambda: (core.epoch, core.leader_id or -1) == (epoch, leader_id))

    async def _close_connection(self, entry: Entry, by: str, where: str) -> None:
        """The recorded connection to the leader was closed. Check that this happens here, without another response."""
        if by == "kill" and entry["to"] in self.nodes.servers:
            # As in the recording, the log is committed completely before the leader is killed.
            cores = [node.driver.core for node in self.nodes.cluster.up()]
            await self.nodes.run_until(lambda: len({core.log_end_offset for core in cores}) == 1)
            self.nodes.kill(entry["to"])
        connection = self.connections.get(entry["connection"])
        if connection is not None:
            await self.nodes.run_until(lambda: connection.is_closed)
            assert not connection.answers, where

    async def _compare(self, entry: Entry, where: str) -> None:
        """Compare a response with the recorded one."""
        self.compared += 1
        connection = await self._connection_for(entry)
        asked = connection.asked
        assert asked is not None
        _, theirs = codec.decode_response(asked.api, asked.version, bytes.fromhex(entry["hex"]))
        if asked.api is apis.FETCH:
            await self._compare_fetch(entry, connection, theirs, where)
        else:
            ours = await self._receive(connection)
            if asked.api is apis.BROKER_HEARTBEAT:
                self._compare_heartbeat(entry["to"], ours, theirs, where)
            else:
                assert asked.api is apis.API_VERSIONS, where
                assert ours.error_code == theirs.error_code, where  # the APIs are compared in test_api_versions.py

    def _compare_heartbeat(self, to: int, ours: Any, theirs: Any, where: str) -> None:
        if self.nodes.node(to).driver.core.role_name == "resigned":
            self.differences[RESIGNED] += 1
            theirs = wire.BrokerHeartbeatResponse(error_code=41)
        else:
            self.last_beat = trio.current_time()
        assert ours == theirs, where

    async def _compare_fetch(
        self, entry: Entry, connection: PlayedConnection, theirs: fetch.FetchResponse, where: str
    ) -> None:
        error, leader_id, epoch = _leader_in(entry)
        if error == 6 and leader_id == entry["to"]:
            await self._resign(leader_id, epoch)
            self.differences[STOPPING] += 1
            error, leader_id = 8, -1
        elif (
            error in (6, 74) and leader_id < 0 and not self.nodes.node(entry["to"]).driver.core.quorum.is_shutting_down
        ):
            await trio.testing.wait_all_tasks_blocked()
            assert not connection.answers, where
            self.differences[HELD if error == 6 else EPOCH_HELD] += 1
            leader_id = NEXT
        expected = _with(theirs, error_code=error, leader_id=leader_id, epoch=epoch)
        before, asked = self.broker.raft_client.high_watermark, connection.asked
        assert asked is not None
        ours = await self._receive(connection)
        [[found]] = [topic.partitions for topic in ours.responses]
        [[known]] = [topic.partitions for topic in theirs.responses]
        if error == 0:
            # The number of records and the high watermark depend on the timing.
            # A new leader of Kafka sends its first record before it is committed. YAKt sends it with its commit.
            assert found.high_watermark >= 0, where
            assert found.records is not None, where
            assert found.records or found.high_watermark > before or trio.current_time() >= asked.at + WAIT_S, where
            ours = _with(ours, records=known.records, high_watermark=known.high_watermark)
            if known.high_watermark < 0:
                batch = split(found.records)[0]
                assert (bool(batch.control), batch.leader_epoch) == (True, epoch), where
        assert ours == expected, where

    async def _resign(self, to: int, epoch: int) -> None:
        """Shut down the leader, unless that was done before, and wait until it has resigned."""
        core = self.nodes.node(to).driver.core
        if core.is_leader:
            self.nodes.stop(to)
            await self.nodes.run_until(lambda: not core.is_leader)
        assert (core.role_name, core.epoch) == ("resigned", epoch)


def _leader_in(answer: Entry) -> tuple[int, int, int]:
    """The error code, the leader (or -1) and the epoch in a recorded Fetch response."""
    [partition] = [part for topic in answer["decoded"]["Responses"] for part in topic["Partitions"]]
    return partition["ErrorCode"], partition["CurrentLeader"]["LeaderId"], partition["CurrentLeader"]["LeaderEpoch"]


def _with(
    answer: fetch.FetchResponse, *, leader_id: int | None = None, epoch: int = -1, **changes: Any
) -> fetch.FetchResponse:
    """A copy of a response with other fields in its partition and, if given, another leader with its address."""
    replace = msgspec.structs.replace
    [topic] = answer.responses
    [partition] = topic.partitions
    if leader_id is not None:
        address = find_address(NodeId(leader_id))
        assert address is not None
        points = (fetch.FetchNodeEndpoint(leader_id, address.host, address.port),) if leader_id >= 0 else ()
        answer = replace(answer, node_endpoints=points)
        changes["current_leader"] = fetch.FetchLeader(leader_id, epoch)
    partition = replace(partition, **changes)
    return replace(answer, responses=(replace(topic, partitions=(partition,)),))


def _check(player: TranscriptPlayer, leader_id: int, epoch: int) -> None:
    """Check that the broker follows the leader and is not fenced."""
    raft_client = player.broker.raft_client
    assert (raft_client.leader_id, raft_client.epoch) == (leader_id, epoch)
    assert player.broker.summary == "healthy"
    leader = player.nodes.servers[leader_id]
    [row] = leader.service.image.brokers.rows()
    assert (row.id, row.epoch, row.fenced) == (BROKER, player.broker.epoch, False)
    start = leader.node.driver.core.epoch_start_offset
    assert start is not None
    assert raft_client.high_watermark > start


@pytest.mark.slow
@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_the_leader_is_killed_and_the_next_one_shuts_down(
    release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock
) -> None:
    """The killed node is restarted, and leads again after the second one was shut down."""
    async with running_quorum(FIRST, NEXT, OTHER, is_formatted=True) as nodes:
        player = TranscriptPlayer(nodes)
        await player.start_broker(kafka_wire / f"start-{release}-on-4.3.1.jsonl")
        await player.play(kafka_wire / f"failover-kill-{release}.jsonl", FIRST, by="kill")
        _check(player, NEXT, 2)
        await player.play(kafka_wire / f"failover-graceful-{release}.jsonl", NEXT, by="stop")
        _check(player, FIRST, 3)
        # The broker is fenced exactly one session timeout after its last heartbeat.
        rows = nodes.servers[FIRST].service.image.brokers.rows
        await nodes.run_until(lambda: all(row.fenced for row in rows()))
        assert trio.current_time() - player.last_beat == pytest.approx(SESSION_S, abs=0.5)
