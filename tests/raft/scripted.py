"""A cluster of replicas that a script drives line by line. The tests record what it prints as transcripts.

Set up:

    cluster 3 [option=value …]     voters 1, 2, 3; options are those of RaftConfig, kraft=1 (VotersRecord in 0-0), or
                                   log=1x2 (not a new cluster: each node has two records of epoch 1)
    unmet 3                        node 3 and the others have never been connected
    address 1 7501                 the port that node 1 gives for brokers, or none (7401, … with kraft_version=1)
    log / election / voters        prepare a node's disk (see the methods)
    start                          start all nodes that are down

Time and messages. They stay on the link until they are delivered, except during `run`:

    tick 300ms                     let time pass and timers fire
    run 300ms                      the same, but messages and flushes take 1 ms each; prints only the final state
    deliver 1 -> 2 [N]             deliver all messages on that link (the first N)
    drop 1 -> 2 / drop all         lose them
    copy 1 -> 2 as NAME            remember the first message on that link; `replay NAME` delivers it (again)
    cut 1 -> 2 / cut 1 - 2         lose all further messages there (both ways); `heal` ends this for all links
    distance 1 - 2 80ms            the round trip of that link during `run`, which both nodes measure three times
    distance all 80ms              the same for all links; a message in flight starts its way anew with each `run`
    ping 1 -> 2 900ms              node 1 measures this round trip once; the link stays as it is
    unmeasuring 1                  node 1 measures nothing, and so follows the rules of release 0.7.0
    flush 1                        all that node 1 has written becomes durable

What happens to nodes:

    propose 1 [COUNT]              node 1 appends a batch of COUNT records
    read 1                         node 1 receives a read
    transfer 1 [TO] / shutdown 1   an operator's request
    crash 1 [silently]             unflushed batches are lost; the others notice that the connection ends, or not
    restart 1 [wiped]              with its old disk, or with an empty one; after `wiped_alone` it meets nobody
    configure 1 1 2                the configuration of node 1 names these voters from its next start on
    restart 1 alone                with its old disk, and it meets nobody
    format 1 1 2 3                 node 1, which is down, gets an empty disk with its old directory id and these voters
    standalone 1                   the same with a new directory id, and node 1 as the only voter
    record 1 / delete_record 1     the machine of node 1 has recorded a log; the operator deletes that record
    dial 1 -> 2 CONNECTED          an attempt of node 1 to reach node 2 has made this progress
    keep 1 / roll_back 1           copy the disk of node 1; put that copy back while the node is down
    recover 1                      node 1, which is down, becomes the only voter of a new history
    unname 1                       the history of node 1 has no name, as after an earlier release
    restore 1                      node 1, which is down, gets a new disk with a backup, and the voters of its file
    hang 1 / block 1 300ms         the syncs of node 1 last until `flush 1`; its last step has waited for the disk
    fill 1                         the disk of node 1 is full
    probe 1                        node 1 starts a sync of no records
    bytes 1 -> 2                   a part of a response of node 1 arrives at node 2
    observer 4                     a new node starts, which the configuration does not name
    add 1 4 / remove 1 3           the leader 1 adds node 4 to the voters, or removes node 3
    roll_call 1                    the leader 1 begins a roll call; from now on, `add` and `remove` need it confirmed
    meet 1 2                       the two nodes connect
    hello 1 -> 2                   only node 2 hears of the other
    lose 1 -> 2 / open 1 -> 2      node 1 loses, or opens, its connection for requests to node 2
    snapshot 1 5 / trim 1 5        node 1 has written a snapshot that ends at 5; has deleted the log before it
    rot 1                          the newest snapshot of node 1 is damaged
    send 2 -> 1 Fetch epoch=1 …    node 1 receives this request from node 2 (`o7 -> 1`: from the outside observer 7)
    forget_commits                 stop checking that all nodes commit the same records
    random 1 0.5                   the random numbers of node 1 from now on

Checks. They are independent of the recorded output:

    state                          print the state of all nodes
    expect 1 role=leader log=5@2   fail unless this is true of node 1 now (see `do_expect`)
    did 1 Truncate end_offset=3    fail unless node 1 had an effect with these words in this stanza
    did_not 1 Truncate             fail if it had one
    refused NOT_LEADER add 2 4     fail unless the step `add 2 4` is refused for this reason

Any other refused step fails the script, because the steps after it would not test what they are meant to. That includes
steps that have nothing to act on, such as `deliver` on an empty link, or a request to a node that is down.

Random numbers are 0.1 x (id - 1), so that node 1 is the first to stand for election.
"""

import copy
import heapq
import itertools
from collections import defaultdict, deque
from collections.abc import Callable
from functools import cache
from typing import Any

import attrs
import msgspec
from msgspec.structs import replace

from yakt.batch import ControlRecord, Endpoint, KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.ids import NEVER, ZERO_UUID, Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.raft import invariants, messages, voter_changes
from yakt.raft.core import KRAFT_VERSIONS, ElectionState, LogState, RaftConfig, RaftCore
from yakt.raft.distances import SAMPLES
from yakt.raft.effects import (
    Append,
    ChangeLeader,
    CheckSnapshot,
    Commit,
    ConfirmReads,
    Disconnect,
    Effect,
    InstallSnapshot,
    RememberVoter,
    SaveElection,
    SaveGivenWay,
    SaveLineage,
    SaveVoters,
    Send,
    Truncate,
    WriteSnapshot,
)
from yakt.raft.events import (
    AddVoterRequested,
    Blocked,
    BytesArrived,
    Dialled,
    DialProgress,
    Event,
    Flushed,
    LinkLost,
    LinkOpened,
    LogTrimmed,
    MachineRecordDeleted,
    ObserverId,
    PeerMet,
    ProbeStarted,
    Proposed,
    ReadRequested,
    Received,
    RemoveVoterRequested,
    RoomChanged,
    RoundTripMeasured,
    ShutdownRequested,
    SnapshotChecked,
    SnapshotCreated,
    SnapshotLoaded,
    Source,
    TimerFired,
    TransferRequested,
    VoterRecordsRequested,
)
from yakt.raft.messages import (
    FetchRequest,
    FetchResponse,
    FetchSnapshotResponse,
    LogRange,
    Message,
    SnapshotRange,
)
from yakt.raft.roles import Leader

CLUSTER_ID = "scripted"
SNAPSHOT_SIZE = 100
STEPS_MAX = 10_000
"""Timers that fire while a test lets time pass. More are a loop without end."""


class StepRefusedError(AssertionError):
    """A step of a script was not carried out. `reason` is the word by which `refused` expects that."""

    def __init__(self, what: str, reason: str) -> None:
        super().__init__(f"{what}: {reason}")
        self.reason = reason


def directory(node: int, life: str = "a") -> Uuid:
    """The directory id of a node's first disk (`life` a), or of a later one (b, …)."""
    return Uuid(bytes([node % 256]) * 15 + life.encode())


def seal_control(records: tuple[ControlRecord, ...]) -> tuple[int, bytes]:
    return 0, b"control"


@attrs.define
class Disk:
    """A node's disk. Only the first `flushed` batches survive a crash."""

    election: ElectionState = attrs.Factory(ElectionState)
    directories: dict[NodeId, Uuid] = attrs.Factory(dict)
    start: OffsetAndEpoch = attrs.field(factory=lambda: OffsetAndEpoch(Epoch(0), Offset(0)))
    start_mark: int = 0
    batches: list[RecordBatch] = attrs.Factory(list)
    flushed: int = 0
    snapshots: dict[OffsetAndEpoch, int] = attrs.Factory(dict)
    snapshot_control: tuple[ControlRecord, ...] = ()
    """The KRaftVersion and Voters records in the newest snapshot."""
    is_rotten: bool = False
    """Whether the newest snapshot is damaged."""
    life: str = "a"
    bootstrap: tuple[ControlRecord, ...] = ()
    voters: tuple[NodeId, ...] = ()
    lineage_id: Uuid = ZERO_UUID
    given_way_by: Uuid | None = None
    committed: Offset = Offset(0)

    @property
    def flushed_end(self) -> Offset:
        return self.batches[self.flushed - 1].end_offset if self.flushed else self.start.offset

    def recover(self) -> LogState:
        epochs: list[OffsetAndEpoch] = []
        for batch in self.batches:
            if not epochs or batch.leader_epoch > epochs[-1].epoch:
                epochs.append(OffsetAndEpoch(batch.leader_epoch, batch.base_offset))
        control = [(Offset(-1), record) for record in self.bootstrap]
        control += [(Offset(self.start.offset - 1), record) for record in self.snapshot_control]
        control += [
            (Offset(batch.base_offset + index), record)
            for batch in self.batches
            for index, record in enumerate(batch.control)
        ]
        return LogState(
            start_offset=self.start.offset,
            end_offset=self.batches[-1].end_offset if self.batches else self.start.offset,
            epochs=tuple(epochs),
            snapshots=tuple(sorted(self.snapshots.items())),
            control=tuple(control),
            committed_offset=min(self.committed, self.flushed_end),
            lineage_id=self.lineage_id,
            marks=self.marks(),
            given_way_by=self.given_way_by,
        )

    def marks(self) -> dict[Epoch, int]:
        opening = [one for one in self.batches if one.control and isinstance(one.control[0], LeaderChange)]
        return {self.start.epoch: self.start_mark} | {one.leader_epoch: one.control[0].mark for one in opening}

    def read(self, wanted: LogRange) -> tuple[RecordBatch, ...]:
        return tuple(batch for batch in self.batches if wanted.start_offset < batch.end_offset <= wanted.end_offset)


@attrs.define
class Node:
    id: NodeId
    disk: Disk
    core: RaftCore | None = None
    is_down: bool = False
    chance: float = 0.0
    tickets: int = 0
    port: int | None = None
    configured: tuple[NodeId, ...] = ()
    """The voters in its configuration, if they are not those of the cluster."""
    machine_had_log: bool = False
    hangs: bool = False
    measures: bool = True
    kept: Disk | None = None
    roll_call: voter_changes.RollCall | None = None

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        return () if self.port is None else (Endpoint("CONTROLLER", "127.0.0.1", self.port),)


class ScriptedCluster:
    """Runs scripts. The module's documentation lists the commands."""

    def __init__(self) -> None:
        self.now = Instant(0.0)
        self.nodes: dict[NodeId, Node] = {}
        self.config = RaftConfig()
        self.links: dict[tuple[Source, Source], deque[tuple[Message, int]]] = defaultdict(deque)
        self.cuts: set[tuple[Source, Source]] = set()
        self.delays: dict[tuple[Source, Source], float] = defaultdict(lambda: 0.001)
        self.copies: dict[str, tuple[Source, Source, Message, int]] = {}
        self.committed: dict[tuple[Uuid, Offset], Epoch] | None = {}
        """The epoch of each committed batch, by history and base offset. None if they may differ."""
        self.committed_end = Offset(0)
        self.output: list[str] = []
        self.effects: dict[NodeId, list[str]] = defaultdict(list)
        """What each node did in this stanza."""
        self.is_quiet = False
        self.arrivals: list[tuple[Instant, int, Callable[[], None]]] | None = None
        self.counter = itertools.count()
        self.timers_fired = 0
        self.voters: tuple[NodeId, ...] = ()

    # The script

    def run(self, script: str) -> str:
        """Run the commands of one stanza. Returns its output."""
        self.output = []
        self.effects.clear()
        for line in script.splitlines():
            words = line.split("#")[0].split()
            if words:
                getattr(self, f"do_{words[0]}")(*words[1:])
        return "\n".join(self.output)

    def do_refused(self, reason: str, command: str, *arguments: str) -> None:
        try:
            getattr(self, f"do_{command}")(*arguments)
        except StepRefusedError as refusal:
            if refusal.reason != reason:
                raise
            self._say(str(refusal))
        else:
            raise AssertionError(f"{command} {' '.join(arguments)} was not refused")

    def do_cluster(self, size: str, *options: str) -> None:
        given = dict(option.split("=") for option in options)
        kraft, log = given.pop("kraft", "0"), given.pop("log", None)
        self.config = RaftConfig(**{name: type(getattr(self.config, name))(value) for name, value in given.items()})
        self.voters = tuple(NodeId(number) for number in range(1, int(size) + 1))
        bootstrap: tuple[ControlRecord, ...] = ()
        if kraft == "1":
            voters = tuple(Voter(voter, directory(voter), ()) for voter in self.voters)
            bootstrap = (KRaftVersion(1), Voters(voters))
        for voter in self.voters:
            disk = Disk(bootstrap=bootstrap)
            if kraft == "0":
                disk.directories = {other: directory(other) for other in self.voters if other != voter}
            port = 7400 + voter if self.config.kraft_version else None
            self.nodes[voter] = Node(voter, disk, chance=0.1 * (voter - 1), port=port)
            if log is not None:
                self.do_log(str(voter), log)
                disk.election = ElectionState(disk.batches[-1].leader_epoch)

    def do_unmet(self, number: str) -> None:
        for node in self.nodes.values():
            for other in [other for other in node.disk.directories if str(node.id) == number or str(other) == number]:
                del node.disk.directories[other]

    def do_meet(self, number: str, other: str) -> None:
        self._meet(self._node(number), self._node(other))

    def do_hello(self, source: str, _: str, to: str) -> None:
        node = self._node(source)
        assert node.core is not None
        self._step(
            self._node(to), PeerMet(self._key(node), node.endpoints, KRAFT_VERSIONS, standing=node.core.standing)
        )

    def do_address(self, number: str, port: str) -> None:
        self._node(number).port = None if port == "none" else int(port)

    def do_start(self) -> None:
        for node in self.nodes.values():
            if node.core is None:
                self._start(node)

    def do_log(self, node: str, *batches: str) -> None:
        """`log 1 1x2 3x1`: the log of node 1 has two records of epoch 1 and one of epoch 3."""
        disk = self.nodes[NodeId(int(node))].disk
        disk.batches.clear()
        end = Offset(0)
        for batch in batches:
            epoch, count = batch.split("x")
            opens = not disk.batches or disk.batches[-1].leader_epoch != int(epoch)
            control = (LeaderChange(NodeId(0), self.voters, ()),) if opens else ()
            disk.batches.append(RecordBatch(end, Epoch(int(epoch)), int(count), 0, b"", control))
            end = disk.batches[-1].end_offset
        disk.flushed = len(disk.batches)

    def do_election(self, node: str, epoch: str, *options: str) -> None:
        """`election 1 3 leader=2 voted=2`: the quorum-state of node 1 has epoch 3, with this leader and vote."""
        given = dict(option.split("=") for option in options)
        leader = NodeId(int(given["leader"])) if "leader" in given else None
        voted = ReplicaKey(NodeId(int(given["voted"])), directory(int(given["voted"]))) if "voted" in given else None
        self.nodes[NodeId(int(node))].disk.election = ElectionState(Epoch(int(epoch)), leader, voted)

    def do_voters(self, node: str, *voters: str) -> None:
        """`voters 1 1 2`: append a VotersRecord with voters 1 and 2 to the log of node 1."""
        disk = self.nodes[NodeId(int(node))].disk
        last = disk.batches[-1]
        record = Voters(tuple(Voter(NodeId(int(voter)), directory(int(voter)), ()) for voter in voters))
        disk.batches.append(RecordBatch(last.end_offset, last.leader_epoch, 1, 0, b"", (record,)))
        disk.flushed = len(disk.batches)

    def do_tick(self, duration: str) -> None:
        end = Instant(self.now + _seconds(duration))
        while True:
            due = [(node.core.deadline, node.id) for node in self.nodes.values() if node.core is not None]
            first, number = min(due, default=(NEVER, NodeId(0)))
            if first > end:
                break
            self._fire(first, number)
        self.now = end

    def do_run(self, duration: str) -> None:
        end = Instant(self.now + _seconds(duration))
        self.arrivals = []
        self.is_quiet = True
        for (source, to), queue in list(self.links.items()):
            while queue:
                self._arrive(source, to, *queue.popleft())
        for node in self.nodes.values():
            self._flush_soon(node)
        while True:
            due = [(node.core.deadline, node.id) for node in self.nodes.values() if node.core is not None]
            first, number = min(due, default=(NEVER, NodeId(0)))
            if self.arrivals and self.arrivals[0][0] <= first:
                if self.arrivals[0][0] > end:
                    break
                self.now, _, act = heapq.heappop(self.arrivals)
                act()
            elif first > end:
                break
            else:
                self._fire(first, number)
        self.now = end
        arrivals, self.arrivals = self.arrivals, None
        for _, _, act in sorted(arrivals, key=lambda arrival: arrival[:2]):
            act()  # This puts the message back onto its link.
        self.is_quiet = False
        self.do_state()

    def _fire(self, due: Instant, number: NodeId) -> None:
        self.timers_fired += 1
        assert self.timers_fired < STEPS_MAX, f"the timer of node {number} fires again and again at {due}"
        self.now = max(self.now, due)
        self._step(self.nodes[number], TimerFired())

    def do_deliver(self, source: str, _: str, to: str, count: str = "1000") -> None:
        queue = self._messages_on(source, to)
        for _unused in range(min(int(count), len(queue))):
            message, correlation = queue.popleft()
            self._hand_over(_source(source), _source(to), message, correlation)

    def do_drop(self, source: str, _: str = "", to: str = "") -> None:
        if source == "all":
            self.links.clear()
        else:
            self._messages_on(source, to).clear()

    def do_copy(self, source: str, _: str, to: str, __: str, name: str) -> None:
        message, correlation = self._messages_on(source, to)[0]
        self.copies[name] = (_source(source), _source(to), message, correlation)

    def do_replay(self, name: str) -> None:
        self._hand_over(*self.copies[name])

    def do_cut(self, source: str, arrow: str, to: str) -> None:
        self.cuts.add((_source(source), _source(to)))
        if arrow == "-":
            self.cuts.add((_source(to), _source(source)))

    def do_heal(self) -> None:
        self.cuts.clear()

    def do_distance(self, *words: str) -> None:
        *link, round_trip = words
        ends = list(self.nodes.values()) if link == ["all"] else [self._node(link[0]), self._node(link[2])]
        for node, other in itertools.permutations(ends, 2):
            self.delays[node.id, other.id] = _seconds(round_trip) / 2
            for _ in range(SAMPLES if node.measures else 0):
                self._step(node, RoundTripMeasured(other.id, _seconds(round_trip)))

    def do_ping(self, source: str, _: str, to: str, round_trip: str) -> None:
        self._step(self._node(source), RoundTripMeasured(NodeId(int(to)), _seconds(round_trip)))

    def do_unmeasuring(self, number: str) -> None:
        self._node(number).measures = False

    def do_flush(self, number: str) -> None:
        node = self._node(number)
        node.hangs = False
        if node.core is not None and node.core.quorum.pace.is_probing:
            self._step(node, Flushed(node.disk.flushed_end))
        self._flush(node)

    def do_hang(self, number: str) -> None:
        self._node(number).hangs = True

    def do_fill(self, number: str) -> None:
        self._step(self._node(number), RoomChanged(has_room=False))

    def do_probe(self, number: str) -> None:
        self._step(self._node(number), ProbeStarted())

    def do_block(self, number: str, duration: str) -> None:
        self._step(self._node(number), Blocked(_seconds(duration)))

    def do_bytes(self, source: str, _: str, to: str) -> None:
        self._step(self._node(to), BytesArrived(NodeId(int(source))))

    def do_configure(self, number: str, *voters: str) -> None:
        self._node(number).configured = tuple(NodeId(int(voter)) for voter in voters)

    def do_format(self, number: str, *voter_numbers: str) -> None:
        node = self._node(number)
        voters = tuple(Voter(*self._key(self._node(voter)), ()) for voter in voter_numbers)
        node.disk = Disk(life=node.disk.life, bootstrap=(KRaftVersion(1), Voters(voters)))

    def do_standalone(self, number: str) -> None:
        disk = self._node(number).disk
        disk.life = chr(ord(disk.life) + 1)
        self.do_format(number, number)

    def do_record(self, number: str) -> None:
        self._node(number).machine_had_log = True

    def do_delete_record(self, number: str) -> None:
        self._node(number).machine_had_log = False
        self._step(self._node(number), MachineRecordDeleted())

    def do_dial(self, source: str, _: str, to: str, progress: str) -> None:
        self._step(self._node(source), Dialled(NodeId(int(to)), DialProgress[progress]))

    def do_keep(self, number: str) -> None:
        self._node(number).kept = copy.deepcopy(self._node(number).disk)

    def do_roll_back(self, number: str) -> None:
        self._node(number).disk = self._node(number).kept
        self.do_forget_commits()

    def do_forget_commits(self) -> None:
        self.committed = None

    def do_recover(self, number: str) -> None:
        node = self._node(number)
        self._begin_lineage(node, b"only----node-%03d" % node.id)
        node.disk.snapshot_control = (KRaftVersion(1), Voters((Voter(node.id, self._key(node).directory_id, ()),)))

    def do_restore(self, number: str) -> None:
        node = self._node(number)
        node.disk = Disk(life=chr(ord(node.disk.life) + 1), voters=node.configured or self.voters)
        self._begin_lineage(node, b"from-monday-%04d" % len(node.disk.voters))

    def _begin_lineage(self, node: Node, name: bytes) -> None:
        disk = node.disk
        disk.start = OffsetAndEpoch(Epoch(100), Offset(1000))
        disk.batches, disk.flushed, disk.snapshots = [], 0, {disk.start: SNAPSHOT_SIZE}
        disk.election, disk.lineage_id = ElectionState(disk.start.epoch), Uuid(name)
        self.committed_end = max(self.committed_end, disk.start.offset)

    def do_propose(self, number: str, count: str = "1") -> None:
        node = self._node(number)
        assert node.core is not None
        self._step(node, Proposed(node.core.log_end_offset, int(count), 0, b""))

    def do_read(self, number: str) -> None:
        node = self._node(number)
        node.tickets += 1
        self._step(node, ReadRequested(node.tickets))

    def do_transfer(self, number: str, to: str | None = None) -> None:
        node = self._node(number)
        assert node.core is not None
        role = node.core.quorum.role
        self._step(node, TransferRequested(None if to is None else NodeId(int(to))))
        has_resigned = node.core.quorum.role is not role
        has_begun = isinstance(role, Leader) and role.transfer is not None
        if not has_resigned and not has_begun:
            raise StepRefusedError(f"{node.id} cannot transfer to {to}", "IGNORED")

    def do_shutdown(self, number: str) -> None:
        self._step(self._node(number), ShutdownRequested())

    def do_crash(self, number: str, how: str = "") -> None:
        node = self._node(number)
        node.core = None
        node.is_down = True
        del node.disk.batches[node.disk.flushed :]
        for link, queue in self.links.items():
            if node.id in link:
                queue.clear()
        if not how:
            for other in self._up():
                self._step(other, LinkLost(node.id))

    def do_restart(self, number: str, how: str = "") -> None:
        node = self._node(number)
        if how.startswith("wiped"):
            node.disk = Disk(life=chr(ord(node.disk.life) + 1))
        others = [other for other in self._up(but=node) if not how.endswith("alone")]
        self._start(node)
        for other in others:
            self._meet(node, other)

    def do_observer(self, number: str) -> None:
        node = Node(NodeId(int(number)), Disk(), chance=0.1 * (int(number) - 1))
        others = self._up()
        self.nodes[node.id] = node
        self._start(node)
        for other in others:
            self._meet(node, other)

    def do_add(self, leader: str, number: str) -> None:
        node, voter = self._node(leader), self._key(self._node(number))
        assert node.core is not None
        if (obstacle := node.core.obstacle_to_adding(voter, self.now)) is not None:
            raise StepRefusedError(f"{node.id} cannot add {describe(voter)}", obstacle.name)
        self._check_roll_call(node, voter)
        self._step(node, AddVoterRequested(voter))

    def do_remove(self, leader: str, number: str, force: str = "") -> None:
        node, voter_id = self._node(leader), NodeId(int(number))
        assert node.core is not None
        voter = node.core.voters.key(voter_id) or self._key(self._node(number))
        if (obstacle := node.core.obstacle_to_removing(voter, self.now)) is not None and not force:
            raise StepRefusedError(f"{node.id} cannot remove {describe(voter)}", obstacle.name)
        self._check_roll_call(node, voter)
        self._step(node, RemoveVoterRequested(voter))

    def do_roll_call(self, leader: str) -> None:
        node = self._node(leader)
        assert node.core is not None
        node.roll_call = voter_changes.begin_roll_call(node.core.quorum, self.now)
        self.do_read(leader)

    def _check_roll_call(self, node: Node, voter: ReplicaKey) -> None:
        assert node.core is not None
        roll_call = node.roll_call
        if roll_call is not None and not voter_changes.is_confirmed(node.core.quorum, roll_call, voter, self.now):
            raise StepRefusedError(f"{node.id} cannot change {describe(voter)}", "NOT_CONFIRMED")

    def do_lose(self, source: str, _: str, to: str) -> None:
        self._step(self._node(source), LinkLost(NodeId(int(to))))

    def do_open(self, source: str, _: str, to: str) -> None:
        node, other = self._node(source), self._node(to)
        assert other.core is not None
        self._step(node, LinkOpened(other.id, other.core.recognizes_voter(self._key(node))))

    def do_snapshot(self, number: str, offset: str) -> None:
        node = self._node(number)
        snapshot = self._point(node, Offset(int(offset)))
        node.disk.snapshots[snapshot], node.disk.is_rotten = SNAPSHOT_SIZE, False
        assert node.core is not None
        voters = node.core.voters
        if voters.record is not None:
            assert voters.record_offset < snapshot.offset, "the snapshot does not cover the voters"
            node.disk.snapshot_control = (KRaftVersion(voters.kraft_version), voters.record)
        self._step(node, SnapshotCreated(snapshot, SNAPSHOT_SIZE))

    def do_rot(self, number: str) -> None:
        self._node(number).disk.is_rotten = True

    def do_unname(self, number: str) -> None:
        node = self._node(number)
        assert node.core is not None
        node.disk.lineage_id = node.core.quorum.trust.lineage_id = ZERO_UUID

    def do_trim(self, number: str, offset: str) -> None:
        node = self._node(number)
        disk = node.disk
        oldest = self._point(node, Offset(int(offset)))
        disk.start, disk.start_mark = oldest, disk.marks().get(oldest.epoch, 0)
        kept = [batch for batch in disk.batches if batch.base_offset >= oldest.offset]
        disk.flushed -= len(disk.batches) - len(kept)
        disk.batches = kept
        disk.snapshots = {known: size for known, size in disk.snapshots.items() if known.offset >= oldest.offset}
        self._step(node, LogTrimmed(oldest))

    def do_send(self, source: str, _: str, to: str, kind: str, *fields: str) -> None:
        given: dict[str, Any] = {"cluster_id": None} if kind != "ReadIndex" else {}
        given |= {name: _value(name, text) for name, text in (field.split("=") for field in fields)}
        message_type = getattr(messages, f"{kind}Request")
        if message_type is FetchRequest:
            defaults = {"replica": None, "last_fetched_epoch": 0, "max_wait_ms": 0, "max_bytes": 0}
            given = {**defaults, **given}
        self._hand_over(_source(source), _source(to), message_type(**given), 0)

    def do_random(self, number: str, chance: str) -> None:
        self._node(number).chance = float(chance)

    def do_state(self) -> None:
        for node in self.nodes.values():
            if node.core is None:
                self.output.append(f"{node.id} down, log to {self._end(node)}")
                continue
            quorum = node.core.quorum
            leader = "" if node.core.is_leader or quorum.leader_id is None else f" of {quorum.leader_id}"
            role = quorum.role.name if quorum.is_voter else f"observer, {quorum.role.name}"
            log = quorum.log
            start = f"{log.start_offset}.." if log.start_offset else ""
            durable = "" if log.flushed_end == log.end_offset else f" (durable {log.flushed_end})"
            self.output.append(
                f"{node.id} {role}{leader}, epoch {quorum.epoch}, log {start}{_point(log.end)}{durable},"
                f" high watermark {quorum.high_watermark}"
            )

    def do_expect(self, number: str, *conditions: str) -> None:
        """`expect 1 role=follower leader=2 epoch=3 log=5@2 durable=4 committed=4 voters=1,2,3 observer=False …`."""
        core = self._node(number).core
        assert core is not None, f"node {number} is down"
        quorum = core.quorum
        obstacle = quorum.bootstrap.obstacle()
        state = {
            "obstacle": obstacle and f"{obstacle.cause.name}:{','.join(map(str, obstacle.nodes))}",
            "role": core.role_name,
            "leader": quorum.leader_id,
            "epoch": quorum.epoch,
            "log": _point(quorum.log.end),
            "durable": quorum.log.flushed_end,
            "committed": quorum.high_watermark,
            "voters": ",".join(map(str, quorum.voters.ids)),
            "voters_in_log": quorum.voters.is_in_log,
            "observer": not quorum.is_voter,
            "reads": quorum.reads.confirmed,
            "leader_lost": core.is_leader_lost,
            "distrusts": ",".join(
                f"{node}:{spelled(why.name)}" for node, why in sorted(quorum.trust.distrusted.items())
            ),
            "troubles": ",".join(f"{one.id}:{one.trouble}" for one in core.statistics(self.now).voters if one.trouble),
            "unproven": ",".join(map(str, sorted(quorum.trust.unproven))),
            "fetch_bytes": quorum.fetch_bytes,
        }
        for condition in conditions:
            name, _, expected = condition.partition("=")
            assert str(state[name]) == expected, f"node {number}: {name} is {state[name]}, not {expected}"

    def do_did(self, number: str, *words: str) -> None:
        did = self.effects[NodeId(int(number))]
        assert any(all(word in effect for word in words) for effect in did), f"node {number} did not {words}: {did}"

    def do_did_not(self, number: str, *words: str) -> None:
        did = self.effects[NodeId(int(number))]
        assert not any(all(word in effect for word in words) for effect in did), f"node {number} did {words}: {did}"

    # Nodes

    def _node(self, number: str) -> Node:
        return self.nodes[NodeId(int(number))]

    def _up(self, but: Node | None = None) -> list[Node]:
        return [node for node in self.nodes.values() if node.core is not None and node is not but]

    def _down(self) -> list[Source]:
        """Nodes that have crashed. Messages to a node that has not started yet are kept."""
        return [node.id for node in self.nodes.values() if node.is_down]

    def _key(self, node: Node) -> ReplicaKey:
        return ReplicaKey(node.id, directory(node.id, node.disk.life))

    def _start(self, node: Node) -> None:
        node.tickets = 0
        node.is_down = False
        if not (node.disk.voters and node.disk.recover().end_offset):
            node.disk.voters = node.configured or self.voters
        node.core = RaftCore(
            me=self._key(node),
            voters=node.disk.voters,
            config=self.config,
            election=node.disk.election,
            log=node.disk.recover(),
            directories=node.disk.directories,
            random=lambda: node.chance,
            seal_control=seal_control,
            cluster_id=CLUSTER_ID,
            endpoints=node.endpoints,
            named_in_file=node.configured,
            machine_had_log=node.machine_had_log,
        )
        effects = node.core.start(self.now)
        self._say(f"{node.id} {node.core.role_name}, epoch {node.core.epoch}")
        self._carry_out(node, effects)

    def _meet(self, node: Node, other: Node) -> None:
        for one, two in ((node, other), (other, node)):
            assert two.core is not None
            self._step(one, PeerMet(self._key(two), two.endpoints, KRAFT_VERSIONS, standing=two.core.standing))
        for one, two in ((node, other), (other, node)):
            assert two.core is not None
            self._step(one, LinkOpened(two.id, two.core.recognizes_voter(self._key(one))))

    def _end(self, node: Node) -> str:
        disk = node.disk
        if not disk.batches:
            return _point(disk.start)
        return _point(OffsetAndEpoch(disk.batches[-1].leader_epoch, disk.batches[-1].end_offset))

    def _point(self, node: Node, offset: Offset) -> OffsetAndEpoch:
        epoch = next(batch.leader_epoch for batch in node.disk.batches if batch.end_offset >= offset)
        return OffsetAndEpoch(epoch, offset)

    def _step(self, node: Node, event: Event) -> None:
        if node.core is None:
            raise StepRefusedError(f"{node.id} cannot take {type(event).__name__}", "DOWN")
        before = (node.core.quorum.role.name, node.core.epoch)
        effects = node.core.step(self.now, event)
        after = (node.core.quorum.role.name, node.core.epoch)
        if effects or before != after:
            self._say(f"{node.id} {after[0]}, epoch {after[1]}")
        self._carry_out(node, effects)
        if node.core is not None and node.core.are_voter_records_due:
            self._step(node, VoterRecordsRequested())

    def _carry_out(self, node: Node, effects: list[Effect]) -> None:
        disk = node.disk
        core = node.core
        assert core is not None
        # A proposed batch is sent to the followers before it is written.
        ahead = [batch for effect in effects if isinstance(effect, Append) for batch in effect.batches]
        for effect in effects:
            match effect:
                case SaveElection(epoch=epoch, leader_id=leader_id, voted=voted):
                    assert epoch >= disk.election.epoch
                    disk.election = ElectionState(epoch, leader_id, voted)
                case RememberVoter(voter=voter):
                    disk.directories[voter.id] = voter.directory_id
                case SaveVoters(voters=voters):
                    disk.voters = voters
                case SaveGivenWay(lineage_id=lineage_id):
                    disk.given_way_by = lineage_id
                case SaveLineage(lineage_id=lineage_id):
                    disk.lineage_id = lineage_id
                case Append(batches=batches):
                    disk.batches.extend(batches)
                    if self.arrivals is not None:
                        self._flush_soon(node)
                case Truncate(end_offset=end_offset):
                    disk.batches = [batch for batch in disk.batches if batch.end_offset <= end_offset]
                    disk.flushed = min(disk.flushed, len(disk.batches))
                case Send(to=to, message=message, correlation=correlation):
                    message = self._fill(disk, ahead, message)
                    effect = Send(to, message, correlation)
                    self._post(node, to, message, correlation)
                case Commit(high_watermark=high_watermark):
                    self._check_commit(node, high_watermark)
                    disk.committed = high_watermark
                case InstallSnapshot(snapshot_id=snapshot_id):
                    leader = self.nodes[core.quorum.leader_id or node.id]
                    disk.start, disk.snapshot_control = snapshot_id, leader.disk.snapshot_control
                    disk.start_mark = leader.disk.marks().get(snapshot_id.epoch, 0)
                    disk.batches, disk.flushed, disk.snapshots = [], 0, {snapshot_id: SNAPSHOT_SIZE}
                case WriteSnapshot() | ConfirmReads() | ChangeLeader():
                    pass
            self.effects[node.id].append(describe(effect))
            self._say(f"  {describe(effect)}")
        invariants.check(core.quorum)
        if any(isinstance(effect, CheckSnapshot) for effect in effects):
            leader = self.nodes[core.quorum.leader_id or node.id]
            self._step(node, SnapshotChecked(is_intact=not leader.disk.is_rotten))
        if any(isinstance(effect, InstallSnapshot) for effect in effects) and disk.snapshot_control:
            self._step(node, SnapshotLoaded(disk.start, disk.snapshot_control))
        for effect in effects:
            if (
                isinstance(effect, Disconnect)
                and self.nodes[effect.peer].core
                and (node.id, effect.peer) not in self.cuts
            ):
                self._meet(node, self.nodes[effect.peer])

    def _fill(self, disk: Disk, ahead: list[RecordBatch], message: Message) -> Message:
        if isinstance(message, FetchResponse) and isinstance(message.records, LogRange):
            wanted = message.records
            have = disk.read(wanted)
            have += tuple(
                batch
                for batch in ahead
                if batch not in have and wanted.start_offset < batch.end_offset <= wanted.end_offset
            )
            if wanted.max_bytes == 1:
                have = have[:1]
            assert have, f"no batches in {wanted}"
            return replace(message, records=have)
        if isinstance(message, FetchSnapshotResponse) and isinstance(message.data, SnapshotRange):
            wanted_bytes = message.data
            size = disk.snapshots[wanted_bytes.snapshot_id]
            return replace(message, data=b"s" * min(size - wanted_bytes.position, wanted_bytes.max_bytes))
        return message

    def _check_commit(self, node: Node, high_watermark: Offset) -> None:
        """Committed records are on the disks of a majority of the leader's voters, and the same on all nodes."""
        assert node.core is not None
        if node.core.quorum.election.leader_id == node.id and high_watermark > node.disk.committed:
            voters = node.core.voter_ids
            durable = sum(self.nodes[voter].disk.flushed_end >= high_watermark for voter in voters)
            assert durable > len(voters) // 2, f"{high_watermark} is committed, but not on a majority"
            self.committed_end = max(self.committed_end, high_watermark)
        assert high_watermark <= self.committed_end, f"no leader has committed {high_watermark}"
        for batch in node.disk.batches:
            if batch.end_offset <= high_watermark and self.committed is not None:
                place = (node.disk.lineage_id, batch.base_offset)
                assert self.committed.setdefault(place, batch.leader_epoch) == batch.leader_epoch

    def _flush_soon(self, node: Node) -> None:
        if self.arrivals is not None and node.disk.flushed < len(node.disk.batches):
            heapq.heappush(self.arrivals, (Instant(self.now + 0.001), next(self.counter), lambda: self._flush(node)))

    def _flush(self, node: Node) -> None:
        if node.core is not None and not node.hangs and node.disk.flushed < len(node.disk.batches):
            node.disk.flushed = len(node.disk.batches)
            self._step(node, Flushed(node.disk.batches[-1].end_offset))

    # The links

    def _messages_on(self, source: str, to: str) -> deque[tuple[Message, int]]:
        queue = self.links[_source(source), _source(to)]
        if not queue:
            raise StepRefusedError(f"the link {source} -> {to} has no message", "EMPTY_LINK")
        return queue

    def _post(self, node: Node, to: Source, message: Message, correlation: int) -> None:
        if (node.id, to) in self.cuts or to in self._down():
            return
        if self.arrivals is not None:
            self._arrive(node.id, to, message, correlation)
        else:
            self.links[node.id, to].append((message, correlation))

    def _arrive(self, source: Source, to: Source, message: Message, correlation: int) -> None:
        def act() -> None:
            if self.arrivals is None:
                self.links[source, to].append((message, correlation))
            elif (source, to) not in self.cuts and to in [node.id for node in self._up()]:
                self._hand_over(source, to, message, correlation)

        assert self.arrivals is not None
        heapq.heappush(self.arrivals, (Instant(self.now + self.delays[source, to]), next(self.counter), act))

    def _hand_over(self, source: Source, to: Source, message: Message, correlation: int) -> None:
        if (source, to) in self.cuts:
            raise StepRefusedError(f"{describe(source)} cannot reach {describe(to)}", "CUT_LINK")
        if isinstance(to, int):
            self._step(self.nodes[to], Received(source, message, correlation))

    def _say(self, line: str) -> None:
        if not self.is_quiet:
            self.output.append(line)


def _seconds(text: str) -> float:
    return float(text[:-2]) / 1000 if text.endswith("ms") else float(text[:-1])


def _source(text: str) -> Source:
    return ObserverId(int(text[1:])) if text.startswith("o") else NodeId(int(text))


def _value(name: str, text: str) -> Any:
    if name in ("candidate", "voter", "replica"):
        return ReplicaKey(
            NodeId(int(text.rstrip("abc"))),
            directory(max(int(text.rstrip("abc")), 0), text.lstrip("-0123456789") or "a"),
        )
    if name == "snapshot_id":
        offset, epoch = text.split("@")
        return OffsetAndEpoch(Epoch(int(epoch)), Offset(int(offset)))
    if name == "preferred_successors":
        return tuple(NodeId(int(node)) for node in text.split(",") if node)
    if name == "pre_vote":
        return text == "True"
    if name == "cluster_id":
        return text
    return int(text)


def _point(point: OffsetAndEpoch) -> str:
    return f"{point.offset}@{point.epoch}"


def _is_prepared(record: ControlRecord) -> bool:
    """Whether `log` has made the record, and no leader."""
    return isinstance(record, LeaderChange) and not record.granting_voters


def describe(value: object) -> str:
    """An effect or a part of one in short form: without defaults, and with offset and epoch as `offset@epoch`."""
    match value:
        case Send(to=to, message=message):
            return f"Send({describe(to)}, {describe(message)})"
        case OffsetAndEpoch():
            return _point(value)
        case ReplicaKey(id=id, directory_id=directory_id):
            life = directory_id[-1:].decode()
            return f"{id}" if life == "a" else f"{id}{life}"
        case ObserverId(number=number):
            return f"o{number}"
        case RecordBatch():
            control = "".join(f" {describe(record)}" for record in value.control if not _is_prepared(record))
            return f"{value.base_offset}..{value.end_offset}@{value.leader_epoch}{control}"
        case LeaderChange(leader_id=leader_id, granting_voters=granting):
            return f"LeaderChange({leader_id} by {describe(granting)})"
        case Voters(voters=voters):
            ports = {voter.id: voter.endpoints[0].port for voter in voters if voter.endpoints}
            return (
                f"Voters({','.join(f'{voter.id}:{ports[voter.id]}' if ports else str(voter.id) for voter in voters)})"
            )
        case messages.Error() | messages.FetcherState():
            return value.name
        case bytes():
            return f"<{len(value)} bytes>"
        case tuple() | list():
            return "[" + ", ".join(map(describe, value)) + "]"
    if attrs.has(type(value)) or isinstance(value, msgspec.Struct):
        shown = []
        if isinstance(value, FetchRequest):
            shown.append(f"log={value.fetch_offset}@{value.last_fetched_epoch}")
        for name, default in _fields(type(value)):
            given = getattr(value, name)
            if name in ("fetch_offset", "last_fetched_epoch"):
                continue
            if name in ("cluster_id", "max_bytes", "voter", "unlinked", "mark") and not isinstance(
                value, RememberVoter
            ):
                continue
            if given is None or (default not in (attrs.NOTHING, msgspec.NODEFAULT) and given == default):
                continue
            shown.append(f"{spelled(name)}={describe(given)}")
        return f"{spelled(type(value).__name__)}({', '.join(shown)})"
    return str(value)


def spelled(name: str) -> str:
    """Return `name` as transcripts spell it. Like the file and wire formats, transcripts call a lineage a history."""
    return {"SaveLineage": "SaveHistory", "lineage_id": "history_id", "OTHER_LINEAGE": "OTHER_HISTORY"}.get(name, name)


@cache
def _fields(cls: type) -> list[tuple[str, object]]:
    """The names and defaults of the fields of an event, effect or message; the error comes first."""
    fields = attrs.fields(cls) if attrs.has(cls) else msgspec.structs.fields(cls)
    return sorted([(field.name, field.default) for field in fields], key=lambda field: field[0] != "error")
