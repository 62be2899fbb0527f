"""A log and the metadata that results from replaying it. All reads are answered from such a view.

`yakt open` has a view of files, `yakt follow` one of Kafka's quorum, and a voter one of its own replica (`LocalNode`).
A view by itself is no part of the quorum that writes the log, and takes no writes: `LocalNode` adds that.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial
from math import inf

import attrs
import trio

from yakt import budget
from yakt.controller.active import ActiveController
from yakt.controller.crashes import CrashDetector
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, Instant, NodeId, Uuid, format_uuid
from yakt.image.access import Viewer
from yakt.image.image import MetadataImage
from yakt.logfiles.findings import FileFinding, doubts_about
from yakt.metadata.answers import Answer, Pairs, Result
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.findings import NodeProfile
from yakt.metadata.queries import ListFeatures
from yakt.metadata.reasons import Reason
from yakt.metadata.request import Options, Request
from yakt.metadata.settings import ControllerSettings
from yakt.node.errors import read_only
from yakt.node.histogram import Histogram
from yakt.node.overload import describe_overload
from yakt.node.replica.request_groups import ReadGroup, WriteGroup
from yakt.node.snapshots import SnapshotsOnRequest
from yakt.past.history import History, Present
from yakt.past.log_rows import describe_offset
from yakt.past.record_operations import RecordOperations
from yakt.past.record_times import RecordTimes
from yakt.past.service_store import ServiceStore
from yakt.past.timeline import Timeline
from yakt.queries import explain
from yakt.queries.isr_history import IsrHistory
from yakt.queries.quorum_outlook import Reports
from yakt.raft.statistics import LogProgress

READER_ID = NodeId(-1)
"""The id of `yakt open` and `yakt follow`."""
_READS_INSTEAD = {"UNKNOWN_BROKER": "BROKER LIST", "FORBIDDEN": None}
"""Replacement hints for a read-only node, by error code, for the errors whose usual hint suggests a write."""


@attrs.define(eq=False, kw_only=True)
class LogView(ABC):
    """The base class of all views. `name` says where the log comes from, `role` is the role that STATUS reports, and
    `version` is the release of YAKt."""

    name: str
    role: str
    version: str
    settings: ControllerSettings
    store: ServiceStore
    present: Present
    history: History
    snapshots: SnapshotsOnRequest
    commit_seconds: Histogram = attrs.Factory(Histogram)
    """The time from proposal to commit, for the batches that this node proposed as the leader."""
    is_min_isr_given: bool = False
    """Whether the user has said what min.insync.replicas is in the brokers' files, and `settings` have that value."""
    why_no_download: str | None = None
    """If set, SNAPSHOT READ is refused with this message, because its clients must not get the log's secrets."""
    started_at: float = attrs.Factory(trio.current_time)
    times: RecordTimes = attrs.field(init=False)
    operations: RecordOperations = attrs.field(init=False)
    timeline: Timeline = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.times, self.timeline = RecordTimes(self.store), Timeline(self.store, self.history)
        self.operations = RecordOperations(self.store)

    # --- reads

    @abstractmethod
    def submit_reads(self, group: ReadGroup, options: Options) -> None:
        """Queue a group of queries, which is served once the image is as current as `options` require."""

    @abstractmethod
    def end_turn(self) -> None:
        """Handle what was submitted."""

    async def confirm(self, options: Options) -> None:
        """Wait until a query with these options may be answered from the image. Raises RefusedError."""
        refusals, done = list[Result](), trio.Event()

        def take(results: Sequence[Result]) -> None:
            refusals.extend(results)
            done.set()

        deadline = Instant(self.now() + options.timeout_ms / 1000)
        self.submit_reads(ReadGroup((Request(ListFeatures()),), deadline, lambda one: one.finish(()), take), options)
        self.end_turn()
        await done.wait()
        if refusals:
            assert isinstance(refusals[0], RefusedError)
            raise refusals[0]

    def time_limit(self, options: Options) -> AbstractContextManager[trio.CancelScope]:
        """The scope in which a request that takes long is answered."""
        return trio.move_on_after(options.timeout_ms / 1000)

    @property
    def lacks_leader(self) -> bool:
        """Whether requests may be waiting because no leader is known."""
        return self.leader_id is None

    @property
    def link_delay_s(self) -> float:
        """How much longer a confirmation or a write may take because the voters are far apart; 0 on short links."""
        return 0.0

    def knows_min_isr(self) -> bool:
        """Whether `settings` have the min.insync.replicas that the brokers use, and not just Kafka's default."""
        return self.is_min_isr_given

    def may_join(self, group: ReadGroup) -> bool:
        """Whether more reads may share this group's confirmation. They may until the confirmation has been
        requested."""
        return False

    def now(self) -> Instant:
        """The monotonic clock, in seconds."""
        return Instant(trio.current_time())

    def check_failure(self) -> None:
        """Raise the failure that must stop this node, if one has occurred in deciding, replaying or storing."""
        return

    # --- what is known of the log and its quorum

    @property
    def node_id(self) -> NodeId:
        """The id of this node."""
        return NodeId(self.settings.node_id)

    @property
    def leader_id(self) -> NodeId | None:
        """The leader, as far as this node knows."""
        return None

    @property
    def elections(self) -> int:
        """How many times this node saw a new leader."""
        return 0

    @property
    def repairs(self) -> int:
        """How many damaged files this node has repaired since its process started."""
        return 0

    @property
    def unclean_elections(self) -> int:
        """How many unclean elections of partition leaders this node has seen since it started."""
        return 0

    def note_applied(self) -> None:
        """The image has changed."""
        return

    @property
    def failed_decisions(self) -> int:
        """How many decisions of this node have failed because of a bug in YAKt."""
        return 0

    @property
    def crashes(self) -> CrashDetector | None:
        """The crash detection, if it is enabled and this node is the active controller."""
        return None

    def foreign_brokers(self) -> list[int]:
        """The ids of the brokers that this node refuses because they have another lineage, ascending."""
        return []

    def backlogs(self) -> list[budget.Backlog]:
        """The work that is queued at this node, for each kind of work."""
        return budget.backlogs()

    def strain(self) -> list[Reason]:
        """HEALTH's reasons about work that this node is too slow for, or has failed to do."""
        return describe_overload(self.backlogs())

    def seconds_since_fetch(self) -> float | None:
        """The time since Kafka's leader last answered a fetch, or since the start; None if nothing is followed."""
        return None

    @abstractmethod
    def voter_ids(self) -> tuple[int, ...] | None:
        """The voters of the quorum that writes the log; None if they are not known."""

    @property
    def is_live(self) -> bool:
        """Whether the log belongs to a running cluster."""
        return False

    def node_profiles(self) -> Mapping[int, NodeProfile | None] | None:
        """For CHECK, the settings of this node and of those that are connected to it; None outside a quorum."""
        return None

    async def voter_reports(self) -> Reports | None:
        """The leader's reports on its voters, for a node outside the quorum; None if the leader cannot be asked."""
        return None

    @abstractmethod
    def progress(self) -> LogProgress:
        """The current epoch, log end offset and high watermark."""

    def next_record(self, offset: int) -> int:
        """The first offset from this one on whose record can be read."""
        return max(offset, self.store.start_offset)

    def findings(self) -> list[FileFinding]:
        """What is wrong with the log, or with the way in which it is read."""
        return doubts_about(self.present.image)

    @abstractmethod
    def lineage_id(self) -> Uuid | None:
        """The lineage of the log; zero if it has no name or that name is unknown, and None before the first record."""

    def lineage_name(self) -> str | None:
        """The name by which clients recognize the log that their offsets belong to; None while the log is empty."""
        lineage_id = self.lineage_id()
        if lineage_id is None:
            return None
        is_unnamed = lineage_id == ZERO_UUID  # as in every cluster that Kafka has bootstrapped
        return self.settings.cluster_id if is_unnamed and self.settings.cluster_id else format_uuid(lineage_id)

    def status(self) -> Pairs:
        """The pairs of STATUS."""
        progress = self.progress()
        return {
            "node": self.node_id,
            "role": self.role,
            "leader": self.leader_id,
            "epoch": progress.epoch,
            "log_end": progress.log_end_offset,
            "high_watermark": progress.high_watermark,
            "applied": self.present.end_offset,
            "cluster": self.settings.cluster_id or None,
            "uptime_ms": int((trio.current_time() - self.started_at) * 1000),
            "voter": False,
            "log_start": self.store.start_offset,
            "version": self.version,
            "lineage": self.lineage_name(),
            "skipped": self.present.image.skipped,
            "read_only": True,
            "source": self.name,
        }

    async def show_quorum(self) -> Answer:
        """QUORUM SHOW, as far as it is known without asking anybody."""
        progress = self.progress()
        return Answer(
            {
                "leader": self.leader_id,
                "epoch": progress.epoch,
                "high_watermark": progress.high_watermark,
                "time": time.time_ns() // 1_000_000,
                "tolerates": None,
                "kraft_version": self.present.image.kraft_version,
            }
        )

    def asks_leader_about(self, subject: Entity | TopicPartition) -> bool:
        """Whether the leader knows more about this subject, so that EXPLAIN should be forwarded to it."""
        return False

    def explain(
        self,
        subject: Entity | TopicPartition,
        viewer: Viewer,
        past: MetadataImage | None = None,
        isr_history: IsrHistory | None = None,
    ) -> list[str]:
        """EXPLAIN of a partition or a broker, now or in a past state. Raises RefusedError if there is none."""
        wall_ms = time.time_ns() // 1_000_000
        image, leader = past or self.present.image, self.leader_id
        context = explain.OutsideContext(
            settings=attrs.evolve(
                self.settings, node_id=self.node_id if leader is None else leader, preferred_election_interval_s=inf
            ),
            sessions=None,
            now=self.now(),
            leader="",
            describe_offset=partial(describe_offset, self.store, image, wall_ms),
            viewer=viewer,
            at=None if past is None else past.end_offset,
            wall_ms=wall_ms,
            voters=self.voter_ids() or (),
            isr_history=isr_history,
        )
        return explain.entity(image, context, subject)

    # --- writes

    @property
    def active(self) -> ActiveController | None:
        """The active controller if this node is the active controller; otherwise None."""
        return None

    def submit_writes(self, group: WriteGroup) -> None:
        """Submit commands to be decided. A read-only view refuses all of them."""
        group.finish([read_only(self.name)] * len(group.requests))

    def fit_hints(self, requests: Sequence[Request], results: Sequence[Result]) -> None:
        """Replace or remove hints in the results that suggest a command which this read-only node would refuse."""
        for result in results:
            if isinstance(result, RefusedError):
                result.hint = _READS_INSTEAD.get(result.code, result.hint)
