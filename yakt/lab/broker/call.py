"""What a handler knows besides the request itself: the broker that was asked, and the state that all brokers share."""

import time
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NoReturn

import attrs
import trio

from yakt.ids import ZERO_UUID, NodeId, Uuid
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage
from yakt.kafka.codec import Header
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.request_context import Caller, RequestContext
from yakt.lab.broker.access import Access, ConnectedClient
from yakt.lab.broker.batches import ProducedBatch
from yakt.lab.broker.cleaner import Cleaner
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.controller import Controller
from yakt.lab.broker.coordinator import OFFSETS_TOPIC, Coordinators, StoredGroup, hash_of
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.first_sequences import FirstSequences
from yakt.lab.broker.options import BrokerListener
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.permissions import ERRORS, GROUP, TOPIC, TRANSACTIONAL_ID, rule_for
from yakt.lab.broker.replicas import Replicas
from yakt.lab.broker.transactions import Transaction, Transactions
from yakt.metadata.acls import CLUSTER_NAME
from yakt.metadata.permissions import Need
from yakt.metadata.printable import printable
from yakt.metadata.rows import PartitionKey, TopicRow
from yakt.net.address import Address

HOST = "127.0.0.1"
"""Where brokers listen, unless they are asked for a second listener."""
WAIT_MAX_S = 600.0
"""No request waits longer for records or replicas, whatever it asks for."""
CONTROLLER_S = 5.0
"""How long a request waits for the controller to create a topic or give out ids, before the client is told to retry."""
DENIALS_MAX = 1000
"""How many different denials are printed."""


@attrs.define(eq=False, kw_only=True)
class Shared:
    """The state of all brokers."""

    cluster_id: str
    config: BrokerConfig
    access: Access
    controller: Controller
    replicas: Replicas
    report: Callable[[str], None]
    """Prints a line in the feed."""
    on_deadline_change: Callable[[], None]
    """To be called when a group or a transaction may have an earlier deadline than before."""
    coordinators: Coordinators = attrs.Factory(Coordinators)
    first_sequences: FirstSequences = attrs.Factory(FirstSequences)
    transactions: Transactions = attrs.field(init=False)
    cleaner: Cleaner = attrs.field(init=False)
    addresses: dict[BrokerListener, dict[int, Address]] = attrs.Factory(dict)
    """For each listener, the address that each broker advertises."""
    producer_ids: deque[int] = attrs.Factory(deque)
    """The ids that the controller has allocated, and that no producer has received yet."""
    hidden_until: dict[str, float] = attrs.Factory(dict)
    """For each topic that strict brokers have just created automatically, the time from which requests find it."""
    _reported: set[str] = attrs.Factory(set)
    _denials: set[str] = attrs.Factory(set)

    def __attrs_post_init__(self) -> None:
        check_ms = self.config.number("transaction.abort.timed.out.transaction.cleanup.interval.ms")
        self.transactions = Transactions(self.replicas.partitions, self.take_marker, wall_ms, check_ms / 1000)
        self.cleaner = Cleaner(self.replicas, self.config, wall_ms, self.report_once)

    def take_marker(self, partition: Partition, batch: ProducedBatch) -> None:
        """A marker has become final. One in `__consumer_offsets` decides about the offsets in its transaction."""
        if partition.row.topic == OFFSETS_TOPIC and batch.marker is not None:
            self.coordinators.end_transaction(
                partition.row.partition, batch.producer_id, is_commit=batch.marker.is_commit
            )

    def partitions_of(self, name: str) -> list[Partition]:
        """The partitions of a topic in order; none if it does not exist."""
        topic = self.controller.image.topics.get(name)
        return [] if topic is None else [self.replicas.partitions[topic.id, one] for one in range(topic.partitions)]

    def report_once(self, line: str, kind: str = "") -> None:
        """Print a line unless it, or one of its kind, was printed before. There must be a fixed number of those."""
        if (kind or line) not in self._reported:
            self._reported.add(kind or line)
            self.report(line)

    def viewer(self, client: ConnectedClient) -> Viewer:
        """What a client may do. Each answer is by the ACLs of that moment."""
        rules = self.config.access_rules
        if rules is None:
            return UNRESTRICTED
        return rules.viewer(lambda: self.controller.image, client.principal, client.host)

    def report_denial(self, client: ConnectedClient, need: Need) -> None:
        """Print which permission a client lacks, once. Its error code names neither the operation nor the principal."""
        line = printable(f"denied: {client.principal} at {client.host} has no permission to {need}"[:1000])
        if len(self._denials) >= DENIALS_MAX:
            self.report_once(f"{DENIALS_MAX} different denials were printed; further ones are left out")
        elif line not in self._denials:
            self._denials.add(line)
            self.report(line)

    def leave_out(self, feature: str) -> str:
        """A client has asked for a feature that does not exist here. Returns the message for it."""
        why = f"simulated brokers do not support {feature}; yakt dev --brokers runs real ones"
        self.report_once(f"a client was refused: {why}")
        return f"YAKt's {why}."


@attrs.frozen
class Call:
    """One request at one broker. `failure` is the error that the order `fail` has chosen for it.

    `key`, `partition`, `group` and `transaction` authorize the client before they look whether something exists.
    """

    shared: Shared
    broker_id: int
    client: ConnectedClient
    header: Header
    viewer: Viewer
    failure: ErrorCode | None = None
    topic_failures: Mapping[str, ErrorCode] = attrs.Factory(dict)
    """Takes the place of `failure` if orders name topics of the request. `key` and `partition` raise these errors."""
    group_failures: Mapping[str, ErrorCode] = attrs.Factory(dict)
    """Takes the place of `failure` if orders name groups that the request lists. `group` raises these errors."""
    new_orders: Callable[[], Collection[object]] = tuple
    """Finds the orders to fail that fit a Fetch, but were given after its arrival."""

    @property
    def version(self) -> int:
        return self.header.version

    @property
    def image(self) -> MetadataImage:
        return self.shared.controller.image

    @property
    def injected_errors(self) -> list[ErrorCode]:
        """The errors that the order `fail` has chosen for this request, or for its topics or groups."""
        if self.failure is not None:
            return [self.failure]
        return sorted({*self.topic_failures.values(), *self.group_failures.values()})

    def check_failure(self) -> None:
        """Raise RequestError if this request is to fail. `partition` and `group` do so too."""
        if self.failure is not None:
            raise RequestError(self.failure)

    def may(self, resource: str, name: str = CLUSTER_NAME) -> bool:
        """Whether the client has the permission that this API needs on a resource. Lists are filtered with this."""
        return self.viewer is UNRESTRICTED or self.viewer.may(rule_for(self.header.api, resource).need(name))

    def denial(self, resource: str, name: str = CLUSTER_NAME) -> ErrorCode:
        """The error code if the client lacks that permission, which is also printed; otherwise NONE."""
        if self.may(resource, name):
            return ErrorCode.NONE
        self.shared.report_denial(self.client, rule_for(self.header.api, resource).need(name))
        return ERRORS[resource]

    def authorize(self, resource: str, name: str = CLUSTER_NAME) -> None:
        """Raise RequestError if the client lacks that permission."""
        if code := self.denial(resource, name):
            raise RequestError(code)

    def unrestricted(self) -> "Call":
        """A copy of this call without permission checks, for a client whose permission on the cluster covers it."""
        return attrs.evolve(self, viewer=UNRESTRICTED)

    def topic(self, name: str, topic_id: Uuid = ZERO_UUID) -> TopicRow:
        """The topic with this id, or with this name in versions without ids. Raises RequestError."""
        topic = self.image.topics.get(name) if topic_id == ZERO_UUID else self.image.topic_by_id(topic_id)
        if topic is None:
            raise RequestError(
                ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if topic_id == ZERO_UUID else ErrorCode.UNKNOWN_TOPIC_ID
            )
        return topic

    def topic_name(self, name: str, topic_id: Uuid) -> str:
        """The name of a topic that a request gives by name or by id. An unknown id has the empty name."""
        topic = None if topic_id == ZERO_UUID else self.image.topic_by_id(topic_id)
        return name if topic is None else topic.name

    def key(self, name: str, number: int, topic_id: Uuid = ZERO_UUID) -> PartitionKey:
        """The key of a partition that exists. Raises RequestError."""
        if self.topic_failures and (code := self.topic_failures.get(self.topic_name(name, topic_id))):
            raise RequestError(code)
        if self.viewer is not UNRESTRICTED:
            self.authorize(TOPIC, name if topic_id == ZERO_UUID else self.topic(name, topic_id).name)
        topic = self.topic(name, topic_id)
        if not 0 <= number < topic.partitions:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return topic.id, number

    def partition(self, name: str, number: int, *, topic_id: Uuid = ZERO_UUID, leader_epoch: int = -1) -> Partition:
        """A partition that this broker leads. Raises RequestError."""
        self.check_failure()
        partition = self.shared.replicas.partitions[self.key(name, number, topic_id)]
        partition.check_leader(self.broker_id, leader_epoch)
        return partition

    def replica(self, name: str, number: int, *, topic_id: Uuid = ZERO_UUID, leader_epoch: int = -1) -> Partition:
        """A partition of which this broker has a replica. Raises RequestError."""
        self.check_failure()
        partition = self.shared.replicas.partitions[self.key(name, number, topic_id)]
        partition.check_replica(self.broker_id, leader_epoch)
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
        """Id, host, port and rack of these brokers, at the listener that the client has come to.

        Those that are unknown or have no such listener are left out, and by default also those that are fenced.
        """
        found, listener = [], self.client.listener
        is_registered, addresses = listener == self.shared.access.listeners[0], self.shared.addresses[listener]
        for row in map(self.image.brokers.get, sorted(broker_ids)):
            if row is not None and row.end_points and (fenced or not row.fenced):
                address = row.end_points[0] if is_registered else addresses.get(row.id)
                if address is not None:
                    found.append((row.id, address.host, address.port, row.rack))
        return found

    def group(self, group_id: str) -> StoredGroup | None:
        """A group that this broker coordinates, if it exists. Raises RequestError."""
        self.check_failure()
        if code := self.group_failures.get(group_id):
            raise RequestError(code)
        self.authorize(GROUP, group_id)
        return self.shared.coordinators.find(self.broker_id, group_id)

    def group_home(self, group_id: str) -> Partition:
        """The group's partition of `__consumer_offsets`. Raises RequestError if there is no such topic."""
        homes = self.shared.partitions_of(OFFSETS_TOPIC)
        if not homes:
            raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return homes[hash_of(group_id) % len(homes)]

    def check_group_writable(self, group_id: str) -> None:
        """Raise RequestError if Kafka could not store a change of this group now."""
        if not self.group_home(group_id).has_enough_replicas:
            raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

    def transaction(self, transactional_id: str) -> Transaction | None:
        """A transactional id that this broker coordinates, if it exists. Raises RequestError."""
        self.check_failure()
        self.authorize(TRANSACTIONAL_ID, transactional_id)
        return self.shared.transactions.find(self.broker_id, transactional_id)

    def context(self) -> RequestContext:
        """What the handlers of `yakt.kafka` need. To them, this is a node that is not the controller."""
        return RequestContext(
            version=self.version,
            caller=Caller(self.header.client_id or "", self.client.host),
            image=self.image,
            cluster_id=self.shared.cluster_id,
            node_id=NodeId(self.broker_id),
            leader_id=None,
            is_controller=False,
            find_address=lambda _node_id: None,
            statistics=_no_statistics,
            wall_ms=0,
            viewer=self.viewer,
        )


def wall_ms() -> int:
    """The time of day, in milliseconds since 1970."""
    return time.time_ns() // 1_000_000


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
