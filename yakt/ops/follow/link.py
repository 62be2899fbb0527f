"""The link to Kafka's leader: the environment of a follower's driver.

Theory of operation. `run` looks for the leader, checks that its log continues this one, and only then names it to the
core: so the core never learns an epoch from a controller that cannot win. Then one connection answers the core's Fetch
and FetchSnapshot, and a second one its ReadIndex, which must not wait behind a parked Fetch. The core has one request
of each kind in flight, so only the last is kept. Any error ends both connections, and the search starts again.
"""

import time
from pathlib import Path
from typing import Generic, TypeVar

import attrs
import trio

from yakt.ids import ZERO_UUID, Epoch, Instant, NodeId, ReplicaKey
from yakt.kafka.client import KafkaError, KafkaRefusalError, connect
from yakt.logger import logger
from yakt.metadata.answers import Answer
from yakt.net.address import Address
from yakt.node.flusher import Flusher
from yakt.node.replica.driver import Driver
from yakt.node.replica.environment import Environment, Flush
from yakt.node.replica.request_groups import WriteGroup
from yakt.ops.follow import directory
from yakt.ops.follow.fetching import ContradictionError, Fetcher, check_history
from yakt.ops.follow.quorum_rows import quorum_answer
from yakt.ops.follow.requests import KafkaLeader
from yakt.ops.follow.search import LeaderSearch
from yakt.raft import events, messages
from yakt.raft.distances import LONG_LINK_S
from yakt.storage.store import Store

PAUSE_MIN_S, PAUSE_MAX_S, REFUSED_PAUSE_MAX_S = 0.1, 4.0, 30.0
"""The pause between two attempts doubles. Kafka logs each refusal, so the pause grows further after those."""
OLD_LEADER_S = 15.0
"""A leader that is partitioned from the voters resigns within seconds. If one of an earlier epoch lasts this long, the
cluster's epochs were reset.
"""
DESCRIBE_S = 3.0
DESCRIBED_S = 0.25
"""Seconds for which a DescribeQuorum response is cached."""
IDLE_S = 60.0
"""The connection for reads is used at least this often, because Kafka closes idle ones."""
_TRIPS_OF_CONFIRMATION = 3
"""A read waits for the request that is in flight, for its own, and for the fetch that brings the high watermark."""
_ROUND_TRIP_MAX_S = 1.0
"""A later answer comes from a leader that has paused, and says nothing about the link."""

_T = TypeVar("_T")


class _LastRequest(Generic[_T]):
    """The request that the core has sent last, until it is taken. A repetition of the one in progress is dropped."""

    def __init__(self) -> None:
        self._waiting: tuple[NodeId, _T, int] | None = None
        self._in_progress: int | None = None
        self._has_come = trio.Event()

    def put(self, to: NodeId, request: _T, correlation: int) -> None:
        if correlation != self._in_progress:
            self._waiting = to, request, correlation
            self._has_come.set()

    async def take(self) -> tuple[NodeId, _T, int]:
        self._in_progress = None
        while self._waiting is None:
            self._has_come = trio.Event()
            await self._has_come.wait()
        taken, self._waiting = self._waiting, None
        self._in_progress = taken[2]
        return taken


class KafkaLink(Environment):
    """Implements the driver's `Environment`. Call `attach` before `run`."""

    _driver: Driver
    flusher: Flusher

    def __init__(self, search: LeaderSearch, store: Store, data: Path) -> None:
        self.name = ",".join(map(str, search.given))
        self._search = search
        self._store = store
        self._data = data
        self._fetches = _LastRequest[messages.FetchRequest | messages.FetchSnapshotRequest]()
        self._reads = _LastRequest[messages.ReadIndexRequest]()
        self._leader: KafkaLeader | None = None
        self.trouble: str | None = None
        """Why Kafka cannot be followed at the moment; None if it can."""
        self._fetched_at = trio.current_time()
        self._round_trip_s = 0.0
        """How long the leader last took to tell its high watermark."""
        self._pause_s = PAUSE_MIN_S
        self._old_leader_since: dict[Epoch, float] = {}
        self._description: Answer | None = None
        """The last answer to DescribeQuorum."""
        self.describe_trouble: str | None = None
        """Why the last DescribeQuorum has failed."""
        self._describe_at = trio.current_time()
        self._describing = trio.Lock()

    def attach(self, driver: Driver) -> None:
        """Take the driver that was built with this environment."""
        self._driver = driver
        self.flusher = Flusher(driver.flushed, driver.begin_probe)

    # --- the connections

    async def run(self) -> None:
        """Follow each leader, until cancelled. Raises ContradictionError and StorageError."""
        while True:
            longest, is_first = PAUSE_MAX_S, self._pause_s == PAUSE_MIN_S
            try:
                await self._follow(*await self._search.find(self._driver.core.epoch))
            except* KafkaError as errors:
                cause = errors.exceptions[0]
                if isinstance(cause, KafkaRefusalError):
                    longest = REFUSED_PAUSE_MAX_S
                if not is_first and str(cause) != self.trouble:  # the first error is usually a change of the leader
                    self.trouble = str(cause)
                    logger.warning("cannot follow Kafka; trying again", reason=self.trouble)
            await trio.sleep(min(self._pause_s, longest))
            self._pause_s = min(2 * self._pause_s, longest)

    async def _follow(self, address: Address, leader_id: NodeId, epoch: Epoch) -> None:
        settings, cluster_id, core = self._search.settings, self._search.cluster_id, self._driver.core
        async with connect(address, settings) as first, connect(address, settings) as second:
            leader = KafkaLeader(first, cluster_id, leader_id, epoch)
            began = trio.current_time()
            await check_history(leader, self._store, core.high_watermark, core.epoch)
            self._round_trip_s = trio.current_time() - began  # This may be two round trips, until the first read.
            self._check_epoch(leader)
            first.on_bytes = lambda: self._tell(events.BytesArrived(leader_id))
            self._leader = leader
            self._describe_at = trio.current_time()  # The last description may count a leader that has died.
            logger.info("following", leader=leader_id, epoch=epoch, address=str(address))
            self._tell(events.PeerMet(ReplicaKey(leader_id, ZERO_UUID)))
            self._tell(
                events.Received(leader_id, messages.BeginQuorumEpochRequest(epoch=epoch, leader_id=leader_id), 0)
            )
            # Requests that were sent on earlier connections will never be answered.
            self._tell(events.LinkLost(leader_id))
            self._tell(events.LinkOpened(leader_id, recognized_as_voter=False))
            try:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._fetch, leader)
                    nursery.start_soon(self._confirm_reads, KafkaLeader(second, cluster_id, leader_id, epoch))
                    nursery.start_soon(self.describe)
            finally:
                self._leader = None

    def _check_epoch(self, leader: KafkaLeader) -> None:
        core, now = self._driver.core, trio.current_time()
        if leader.epoch == core.epoch and core.leader_id not in (None, leader.id):
            raise ContradictionError(
                f"node {leader.id} leads epoch {leader.epoch}, which node {core.leader_id} has led"
            )
        if leader.epoch >= core.epoch:
            self._old_leader_since = {}
            return
        since = self._old_leader_since.get(leader.epoch, now)
        self._old_leader_since = {leader.epoch: since}
        if now - since >= OLD_LEADER_S:
            raise ContradictionError(f"it is in epoch {leader.epoch}, but was in epoch {core.epoch}")
        raise KafkaError(f"{leader.connection.address} leads epoch {leader.epoch}, but epoch {core.epoch} has started")

    def _tell(self, event: events.Event) -> None:
        self._driver.take(event)
        self._driver.end_turn()

    async def _fetch(self, leader: KafkaLeader) -> None:
        fetcher, core = Fetcher(leader), self._driver.core
        while True:
            to, request, correlation = await self._fetches.take()
            if to != leader.id:  # The core had started to look for a leader by itself.
                self._tell(events.LinkLost(to))
                continue
            if isinstance(request, messages.FetchSnapshotRequest):
                self._tell(events.Received(to, await self._download(leader, request), correlation))
            else:
                response = await fetcher.answer(request)
                if request.state is not messages.FetcherState.READY:
                    await trio.sleep(PAUSE_MIN_S)  # The core takes no records while its disk is busy.
                self._tell(events.Received(to, response, correlation))
            if leader.id in core.quorum.trust.distrusted:
                raise ContradictionError(f"it lacks records below offset {core.high_watermark}")
            self._fetched_at, self._pause_s, self.trouble = trio.current_time(), PAUSE_MIN_S, None

    async def _download(self, leader: KafkaLeader, request: messages.FetchSnapshotRequest) -> messages.Message:
        part = await leader.fetch_snapshot(request.snapshot_id, request.position, request.max_bytes)
        if part is None:
            gone = messages.Error.SNAPSHOT_NOT_FOUND
            return messages.FetchSnapshotResponse(error=gone, leader_id=leader.id, epoch=leader.epoch)
        end_offset = self._store.end_offset
        if end_offset and part.position + len(part.unaligned_records) == part.size:  # The core will delete the log.
            self._store.files.system.check_not_replaced()
            kept_in = directory.keep_history(self._data, end_offset)
            logger.warning(
                "Kafka no longer has the next records, so the history has a gap; yakt open reads the part before it",
                from_offset=end_offset,
                to_offset=request.snapshot_id.offset,
                kept_in=str(kept_in),
            )
        return messages.FetchSnapshotResponse(
            leader_id=leader.id,
            epoch=leader.epoch,
            snapshot_id=request.snapshot_id,
            size=part.size,
            position=part.position,
            data=part.unaligned_records,
        )

    async def _confirm_reads(self, leader: KafkaLeader) -> None:
        while True:
            taken = None
            with trio.move_on_after(IDLE_S):
                taken = await self._reads.take()
            began = trio.current_time()
            offset = await leader.high_watermark()
            self._round_trip_s = trio.current_time() - began
            if taken is not None:
                response = messages.ReadIndexResponse(leader_id=leader.id, epoch=leader.epoch, offset=offset)
                self._tell(events.Received(leader.id, response, taken[2]))

    async def describe(self) -> Answer | None:
        """DescribeQuorum, on a connection of its own, since it may be refused or cancelled; None if that fails.

        However many clients ask, Kafka is asked only every DESCRIBED_S.
        """
        with trio.move_on_after(DESCRIBE_S) as limit:
            async with self._describing:
                if (leader := self._leader) is None:
                    return None
                if trio.current_time() >= self._describe_at:
                    await self._ask_description(leader)
        if limit.cancelled_caught:
            self.describe_trouble = f"Kafka's leader has not answered DescribeQuorum within {DESCRIBE_S:g} s"
        return None if self.describe_trouble else self._description

    async def _ask_description(self, leader: KafkaLeader) -> None:
        began, pause_s = trio.current_time(), DESCRIBED_S
        try:
            async with connect(leader.connection.address, self._search.settings) as connection:
                response = await attrs.evolve(leader, connection=connection).describe_quorum()
        except KafkaError as error:
            trouble = f"the health of Kafka's voters is unknown: {error}"
            if isinstance(error, KafkaRefusalError):
                pause_s = REFUSED_PAUSE_MAX_S
                if trouble != self.describe_trouble:
                    logger.warning(trouble)
            self.describe_trouble = trouble
        else:
            self._description = quorum_answer(response, self.wall_ms(), self._driver.core.voters.kraft_version)
            self.describe_trouble = None
        self._describe_at = began + pause_s

    # --- for the view

    def delay_s(self) -> float:
        """How much longer the confirmation of a read may take because Kafka's leader is far away; 0 on short links."""
        if self._round_trip_s <= LONG_LINK_S:
            return 0.0
        return _TRIPS_OF_CONFIRMATION * min(self._round_trip_s, _ROUND_TRIP_MAX_S)

    def seconds_since_fetch(self) -> float:
        """The time since Kafka's leader last answered a fetch, or since the start."""
        return trio.current_time() - self._fetched_at

    def voter_ids(self) -> tuple[int, ...] | None:
        """Kafka's voters; None if they are not known."""
        voters = self._driver.core.voters
        if self._description is not None and not voters.is_in_log:
            return tuple(sorted(int(str(row.pairs["id"])) for row in self._description.rows if row.kind == "voter"))
        return voters.ids or None

    # --- as an environment

    def now(self) -> Instant:
        return Instant(trio.current_time())

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def send(self, to: events.Source, message: messages.Message, correlation: int) -> None:
        """Queue a request for Kafka. Only three kinds of request are sent, and never one that only shows that this node
        is alive.
        """
        assert isinstance(to, int)
        match message:
            case messages.FetchRequest(state=messages.FetcherState.RECEIVING):
                pass
            case messages.FetchRequest() | messages.FetchSnapshotRequest():
                self._fetches.put(to, message, correlation)
            case messages.ReadIndexRequest():
                self._reads.put(to, message, correlation)

    def forward(self, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        return False

    def start_flush(self, flush: Flush) -> bool:
        return self.flusher.start(flush)

    def voters_changed(self) -> None:
        """Do nothing: the leader search does not depend on the voter set."""

    def disconnect(self, peer: NodeId) -> None:
        """Do nothing: Kafka's controllers send no hello that could be out of date."""
