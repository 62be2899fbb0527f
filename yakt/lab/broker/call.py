"""What a handler knows besides the request itself: the broker that was asked, and the state that all brokers share."""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NoReturn

import attrs
import trio

from yakt.ids import ZERO_UUID, NodeId, Uuid
from yakt.image.image import MetadataImage
from yakt.kafka.codec import Header
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.request_context import Caller, RequestContext
from yakt.lab.broker.controller import Controller
from yakt.lab.broker.coordinator import Coordinators, StoredGroup
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.replicas import Replicas
from yakt.metadata.rows import TopicRow

HOST = "127.0.0.1"
"""The only address on which brokers listen, and so that of every client."""
WAIT_MAX_S = 600.0
"""No request waits longer for records or replicas, whatever it asks for."""
CONTROLLER_S = 5.0
"""How long a request waits for the controller to create a topic or give out ids, before the client is told to retry."""


@attrs.define(eq=False, kw_only=True)
class Shared:
    """The state of all brokers."""

    cluster_id: str
    default_partitions: int
    default_replication: int
    controller: Controller
    replicas: Replicas
    report: Callable[[str], None]
    """Prints a line in the feed."""
    on_group_change: Callable[[], None]
    coordinators: Coordinators = attrs.Factory(Coordinators)
    producer_ids: Iterator[int] = attrs.Factory(lambda: iter(()))
    """The rest of the last block."""
    _reported: set[str] = attrs.Factory(set)

    def report_once(self, line: str) -> None:
        """Print a line unless it was printed before. It must be one of a fixed number of texts."""
        if line not in self._reported:
            self._reported.add(line)
            self.report(line)

    def leave_out(self, feature: str) -> str:
        """A client has asked for a feature that does not exist here. Returns the message for it."""
        why = f"simulated brokers do not support {feature}; yakt dev --brokers runs real ones"
        self.report_once(f"a client was refused: {why}")
        return f"YAKt's {why}."


@attrs.frozen
class Call:
    """One request at one broker. `failure` is the error that the order `fail` has chosen for it."""

    shared: Shared
    broker_id: int
    header: Header
    failure: ErrorCode | None = None

    @property
    def version(self) -> int:
        return self.header.version

    @property
    def image(self) -> MetadataImage:
        return self.shared.controller.image

    def check_failure(self) -> None:
        """Raise RequestError if this request is to fail. `partition` and `group` do so too."""
        if self.failure is not None:
            raise RequestError(self.failure)

    def topic(self, name: str, topic_id: Uuid = ZERO_UUID) -> TopicRow:
        """The topic with this id, or with this name in versions without ids. Raises RequestError."""
        topic = self.image.topics.get(name) if topic_id == ZERO_UUID else self.image.topic_by_id(topic_id)
        if topic is None:
            raise RequestError(
                ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if topic_id == ZERO_UUID else ErrorCode.UNKNOWN_TOPIC_ID
            )
        return topic

    def partition(self, name: str, number: int, *, topic_id: Uuid = ZERO_UUID, leader_epoch: int = -1) -> Partition:
        """A partition that this broker leads. Raises RequestError."""
        self.check_failure()
        partition = self.shared.replicas.partitions.get((self.topic(name, topic_id).id, number))
        if partition is None:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        partition.check_leader(self.broker_id, leader_epoch)
        return partition

    def leader_hint(self, code: int, name: str, topic_id: Uuid, number: int) -> tuple[int, int]:
        """The leader and its epoch, with an error that sends the client there (KIP-951); otherwise -1 for both."""
        if code in (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH):
            topic = self.image.topics.get(name) or self.image.topic_by_id(topic_id)
            row = None if topic is None else self.image.partitions.get((topic.id, number))
            if row is not None:
                return row.leader, row.leader_epoch
        return -1, -1

    def endpoints(self, broker_ids: Collection[int], *, fenced: bool = False) -> list[tuple[int, str, int, str | None]]:
        """Id, host, port and rack of these brokers, without those that are unknown or, by default, fenced."""
        rows = (self.image.brokers.get(broker_id) for broker_id in sorted(broker_ids))
        return [
            (row.id, row.end_points[0].host, row.end_points[0].port, row.rack)
            for row in rows
            if row is not None and row.end_points and (fenced or not row.fenced)
        ]

    def group(self, group_id: str) -> StoredGroup | None:
        """A group that this broker coordinates, if it exists. Raises RequestError."""
        self.check_failure()
        return self.shared.coordinators.find(self.broker_id, group_id)

    def context(self) -> RequestContext:
        """What the handlers of `yakt.kafka` need. To them, this is a node that is not the controller."""
        return RequestContext(
            version=self.version,
            caller=Caller(self.header.client_id or "", HOST),
            image=self.image,
            cluster_id=self.shared.cluster_id,
            node_id=NodeId(self.broker_id),
            leader_id=None,
            is_controller=False,
            find_address=lambda _node_id: None,
            statistics=_no_statistics,
            wall_ms=0,
        )


def _no_statistics() -> NoReturn:
    raise AssertionError("only the active controller is asked for the statistics of the quorum")


async def wait_for(partitions: Sequence[Partition], holds: Callable[[], bool], timeout_ms: int) -> None:
    """Wait until `holds` is true or the time is over. It is asked now, and after each change of these partitions."""
    with trio.move_on_after(min(max(timeout_ms, 0) / 1000, WAIT_MAX_S)):
        while not holds():
            changed = trio.Event()
            for partition in partitions:
                partition.watchers.add(changed.set)
            try:
                await changed.wait()
            finally:
                for partition in partitions:
                    partition.watchers.discard(changed.set)
