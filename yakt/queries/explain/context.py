"""The inputs of EXPLAIN besides the image: sessions, refused registrations, and the past of a partition."""

from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar, Protocol

import msgspec

from yakt.controller.crashes import CrashDetector
from yakt.controller.downloads import Response
from yakt.ids import Instant
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.metadata.directories import is_directory_of_broker
from yakt.metadata.permissions import DESCRIBE_CLUSTER, on_cluster, on_topic
from yakt.metadata.rows import BrokerRow
from yakt.metadata.settings import ControllerSettings
from yakt.queries.isr_history import IsrHistory
from yakt.queries.joining import RefusedBroker, SilentBroker
from yakt.queries.replica_logs import ReplicaLogs
from yakt.queries.shared_addresses import SharedAddress


class KnownSession(Protocol):
    """What the leader knows of a broker from its heartbeats."""

    @property
    def applied_offset(self) -> int:
        """The last offset that the broker has applied; -1 if it has not said so."""
        ...


class Sessions(Protocol):
    """The sessions of all brokers, which only the leader has."""

    @property
    def lost_epochs(self) -> Mapping[int, int]:
        """By broker, the epoch of a heartbeat that was later than its registration."""
        ...

    def get(self, broker_id: int, epoch: int) -> KnownSession | None: ...

    def left_s(self, broker_id: int, epoch: int, now: Instant) -> float:
        """Seconds until the broker's session ends; 0 if it has none."""
        ...

    def has_crashed(self, broker_id: int, epoch: int, now: Instant) -> bool:
        """Whether the broker's process has ended within the last session timeout."""
        ...


class ExplainContext(msgspec.Struct, frozen=True, kw_only=True):
    """The context of a node of the quorum."""

    takes_writes: ClassVar[bool] = True
    has_log: ClassVar[bool] = True

    settings: ControllerSettings
    sessions: Sessions | None
    """None at nodes that do not lead."""
    now: Instant
    leader: str
    """The active controller as text, such as `node 2 (10.0.0.2:7102)`, or a phrase saying that none is known."""
    describe_offset: Callable[[int], str]
    """When, by whom and why the record at an offset was written."""
    viewer: Viewer = UNRESTRICTED
    """Partitions of hidden topics are only counted. No sentence depends on a config that is hidden."""
    at: int | None = None
    """The end offset of the state, if it is a past one."""
    wall_ms: int = 0
    voters: tuple[int, ...] = ()
    """The voters of the quorum. The rule for completing a reassignment depends on their releases."""
    isr_history: IsrHistory | None = None
    """The past of the partition that is explained; None if it was not read."""
    replica_logs: ReplicaLogs | None = None
    """What the replicas of that partition have reported. None except with `--bootstrap-server`."""
    refused: Mapping[int, RefusedBroker] = {}
    silent: Mapping[int, SilentBroker] = {}
    """The brokers that fetch, but send no registration or heartbeat. Only the leader knows them."""
    is_fenced_repeatedly: Callable[[int], bool] = lambda _broker_id: False
    """Whether several sessions of a broker's process have ended lately. Only the leader knows that."""
    stuck: Mapping[int, Response] = {}
    """The brokers that cannot fetch a batch in time. Only the leader knows them."""
    with_voter_ids: Sequence[int] = ()
    """The brokers whose id is also that of a voter. Only the leader knows them."""
    shared_addresses: Sequence[SharedAddress] = ()
    """The addresses that several running brokers advertise. Only the leader knows them."""
    crashes: CrashDetector | None = None
    """None unless this node leads, and detects the crashes of brokers."""

    @property
    def sees_brokers(self) -> bool:
        """Whether the viewer may describe brokers. Otherwise it learns of a broker only whether it is available, as
        Kafka's clients do.
        """
        return self.viewer.may(DESCRIBE_CLUSTER)

    @property
    def sees_broker_configs(self) -> bool:
        """Whether the viewer may know the configs of brokers."""
        return self.viewer.may(on_cluster("DESCRIBE_CONFIGS"))

    def sees_configs(self, topic: str) -> bool:
        """Whether the viewer may know the configs of a topic."""
        return self.viewer.may(on_topic("DESCRIBE_CONFIGS", topic))


class OutsideContext(ExplainContext, frozen=True, kw_only=True):
    """The context of `yakt open` and `yakt follow`, which know no sessions and take no writes."""

    takes_writes: ClassVar[bool] = False


class BrokersContext(OutsideContext, frozen=True, kw_only=True):
    """The context of `--bootstrap-server`. Brokers report the present state, but not when or why it has changed."""

    has_log: ClassVar[bool] = False


def is_simulated(broker: BrokerRow, settings: ControllerSettings) -> bool:
    """Whether the broker was registered with BROKER REGISTER, by hand or by a program, and so is no Kafka process."""
    return is_directory_of_broker(settings.cluster_id, broker.id, broker.directories)
