"""The rows of the metadata image: immutable values, each with the offset of the record that last changed it.

That offset is exact for changes that the log still holds. Rows loaded from a snapshot count as changed by the last
record that the snapshot covers.
"""

from collections.abc import Iterable
from typing import Generic, TypeAlias, TypeVar
from urllib.parse import quote, unquote

import msgspec

from yakt.ids import Uuid
from yakt.metadata.answers import Pairs
from yakt.metadata.demotion import Sign
from yakt.metadata.directories import LOST, MIGRATING, UNASSIGNED
from yakt.metadata.records import (
    AccessControlEntryRecord,
    BrokerEndpoint,
    BrokerFeature,
    ClientQuotaRecord,
    DelegationTokenRecord,
    RegisterControllerRecord,
    UserScramCredentialRecord,
)

PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
"""Kafka's security protocols, by number."""

RECOVERED = 0
RECOVERING = 1

TOPIC_CONFIG = 2
BROKER_CONFIG = 4
CLIENT_METRICS_CONFIG = 16
GROUP_CONFIG = 32


class BrokerRow(msgspec.Struct, frozen=True, gc=False):
    """A broker's registration.

    `registered_offset` is the offset of its last RegisterBrokerRecord: a broker that has applied it is caught up.
    `changes` counts how often the registration has changed. `session_ms` is None where the configured session timeout
    applies, `protocol` is None where Kafka knows the security protocol. These three are kept in tag 10001.
    `cordoned` are those of `directories` that take no new partitions.
    """

    id: int
    epoch: int
    incarnation: Uuid
    end_points: tuple[BrokerEndpoint, ...]
    features: tuple[BrokerFeature, ...]
    rack: str | None
    fenced: bool
    shutting_down: bool
    directories: tuple[Uuid, ...]
    offset: int
    registered_offset: int
    changes: int = 0
    session_ms: int | None = None
    protocol: str | None = None
    cordoned: tuple[Uuid, ...] = ()

    @property
    def active(self) -> bool:
        """Whether the broker may lead partitions and join ISRs: registered, not fenced, not in controlled shutdown."""
        return not (self.fenced or self.shutting_down)

    @property
    def protocol_name(self) -> str:
        """The security protocol as it was given, which may be a name that Kafka does not know."""
        if self.protocol is not None:
            return self.protocol
        number = self.end_points[0].security_protocol if self.end_points else 0
        return PROTOCOLS[number] if 0 <= number < len(PROTOCOLS) else str(number)

    @property
    def status(self) -> str:
        return "FENCED" if self.fenced else "SHUTTING_DOWN" if self.shutting_down else "ALIVE"

    @property
    def is_cordoned(self) -> bool:
        """Whether all its directories are cordoned, so that no new replicas are placed on it (KIP-1066)."""
        return bool(self.cordoned) and set(self.directories) <= set(self.cordoned)

    def is_online(self, directory: Uuid) -> bool:
        """Whether a replica in this directory is available. One that is not assigned to a directory yet counts."""
        if directory in (UNASSIGNED, MIGRATING) or not self.directories:
            return directory != LOST
        return directory in self.directories


class Handovers(msgspec.Struct, frozen=True, gc=False):
    """The voters that no broker reached while they led; see `yakt.controller.handovers`.

    `silent` are those since the last contact with a broker, in the order in which they led. `unreachable` are earlier
    ones, after which running brokers reached another leader. `reached` are those in `silent` that had been in contact
    with a broker earlier in the same leadership.
    """

    silent: tuple[int, ...] = ()
    unreachable: tuple[int, ...] = ()
    reached: tuple[int, ...] = ()


class BrokerSigns(msgspec.Struct, frozen=True, gc=False):
    """The signs that one registration of a broker is degraded; see `yakt.controller.signs`."""

    id: int
    epoch: int
    is_stalled: bool = False
    unreachable_ports: tuple[int, ...] = ()
    dropped_by: tuple[int, ...] = ()
    """Two of the leaders that have dropped the broker from an ISR."""

    @property
    def names(self) -> list[Sign]:
        """The signs that the broker shows; empty in the row that ends them."""
        evidence = (self.is_stalled, self.unreachable_ports, self.dropped_by)
        return [sign for sign, found in zip(Sign, evidence, strict=True) if found]


class BrokerEvidence(msgspec.Struct, frozen=True, gc=False):
    """What a controller could not observe again once a broker has a fault; see `yakt.controller.signs`."""

    id: int
    reached: tuple[str, ...] = ()
    """The names of the broker's listeners that have ever accepted a probe."""
    reporters: tuple[int, ...] = ()
    """Up to two leaders that have dropped the broker from an ISR since it last joined one."""
    has_stopped_copying: bool = False
    """Whether, since the broker's last fetch of metadata, a leader has dropped it from a partition that it knew."""


class ClosedBroker(msgspec.Struct, gc=False):
    """What is remembered of an unregistered broker.

    `time_ms` is the timestamp of the batch that unregistered it, filled in when that batch is committed.
    """

    id: int
    epoch: int
    incarnation: Uuid
    host: str
    port: int
    protocol: str
    rack: str | None
    changes: int
    offset: int
    time_ms: int = 0


class TopicRow(msgspec.Struct, frozen=True, gc=False):
    """A topic. `partitions` is how many it has, numbered from 0; `replication` is the number of replicas of the first,
    without those that are being removed. Neither number is stored or hashed: replay derives both.

    `created_offset` is the offset of its TopicRecord. Partitions that are created with a topic do not count as changes
    of the topic.
    """

    name: str
    id: Uuid
    partitions: int
    replication: int
    offset: int
    created_offset: int


PartitionKey: TypeAlias = tuple[Uuid, int]
"""Topic id and partition number."""


class PartitionRow(msgspec.Struct, frozen=True, gc=False):
    """A partition. `directories` holds one directory for each of `replicas`, in the same order; `leader` -1 is none.

    `elr` are its eligible leader replicas, which are not in the ISR but have all committed records (KIP-966).
    `last_known_elr` are those that may have lost some since.
    """

    topic: str
    topic_id: Uuid
    partition: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    removing: tuple[int, ...]
    adding: tuple[int, ...]
    leader: int
    recovery: int
    leader_epoch: int
    partition_epoch: int
    directories: tuple[Uuid, ...]
    offset: int
    elr: tuple[int, ...] = ()
    last_known_elr: tuple[int, ...] = ()

    @property
    def key(self) -> PartitionKey:
        return self.topic_id, self.partition

    @property
    def name(self) -> str:
        """`topic:partition`, as commands name it."""
        return f"{self.topic}:{self.partition}"

    @property
    def is_deleted(self) -> bool:
        """Whether the partition was deleted. Kafka has no record for this, so a deleted partition is one without
        replicas.
        """
        return not self.replicas

    @property
    def target_replication(self) -> int:
        """The number of its replicas once a reassignment is complete."""
        return len(self.replicas) - len(self.removing)

    @property
    def is_under_replicated(self) -> bool:
        """Kafka's rule (KIP-352): the ISR is smaller than the number of replicas without those that are being added."""
        return len(self.isr) < len(self.replicas) - len(self.adding)

    def directory_on(self, broker_id: int) -> Uuid:
        """The log directory of the replica on this broker, which must be one of `replicas`."""
        return self.directories[self.replicas.index(broker_id)]


ConfigKey: TypeAlias = tuple[int, str]
"""Kafka's resource type, and the resource's name."""


ENTITY_KINDS = {
    TOPIC_CONFIG: "topic",
    BROKER_CONFIG: "broker",
    CLIENT_METRICS_CONFIG: "client-metrics",
    GROUP_CONFIG: "group",
}
"""What CONFIG commands call each resource type."""


def entity_name(key: ConfigKey) -> str:
    """The resource as CONFIG commands name it: `topic/orders`. An unknown resource type is shown as its number."""
    resource_type, name = key
    return f"{ENTITY_KINDS.get(resource_type, resource_type)}/{name}"


class ConfigValue(msgspec.Struct, frozen=True, gc=False):
    """One config of a resource."""

    key: str
    value: str
    offset: int


ConfigsRow: TypeAlias = tuple[ConfigValue, ...]
"""All configs that are set for one resource, ordered by key."""


class FeatureRow(msgspec.Struct, frozen=True, gc=False):
    """The level at which a feature is finalized."""

    name: str
    level: int
    offset: int


class NextProducerIdRow(msgspec.Struct, frozen=True, gc=False):
    """`next` is the first producer id of the next block."""

    next: int
    offset: int


class ProducerRow(msgspec.Struct, frozen=True, gc=False):
    """A producer registered with PRODUCER REGISTER; kept in tag 10003."""

    id: int
    broker: int
    broker_epoch: int
    offset: int


class RememberedRequest(msgspec.Struct, gc=False):
    """A request id with the answer that its command was given; `offset` is that of the operation's last record.

    `time_ms` is filled in when the operation is committed. After that the row never changes. `principal` is whose id
    it is; it is None in the snapshot of a release in which all users shared their ids.
    """

    client: str
    id: str
    crc: int
    offset: int
    answer: Pairs
    time_ms: int = 0
    principal: str | None = None

    @property
    def key(self) -> "RequestKey":
        """The key of this request in the table of requests."""
        return self.principal, self.client, self.id


RequestKey: TypeAlias = tuple[str | None, str, str]
"""Principal, client name and request id."""


R = TypeVar("R")


class RecordRow(msgspec.Struct, Generic[R], frozen=True, gc=False):
    """A row that is simply the last record of one thing, kept for Kafka's brokers to read."""

    record: R
    offset: int


ControllerRow: TypeAlias = RecordRow[RegisterControllerRecord]
QuotaRow: TypeAlias = RecordRow[ClientQuotaRecord]
AclRow: TypeAlias = RecordRow[AccessControlEntryRecord]
ScramRow: TypeAlias = RecordRow[UserScramCredentialRecord]
TokenRow: TypeAlias = RecordRow[DelegationTokenRecord]


DEFAULT_ENTITY = "\0"
"""Stands for the name of the default entity in a quota's key."""
QuotaEntity: TypeAlias = tuple[tuple[str, str], ...]
"""The entity that a quota applies to: (type, name) pairs, sorted."""
QuotaKey: TypeAlias = tuple[QuotaEntity, str]
"""An entity, and the name of one of its quotas."""


def quota_entity(parts: Iterable[tuple[str, str | None]]) -> QuotaEntity:
    """Convert a command's entity, in which None names the default, to its form in a quota key."""
    return tuple(sorted([(kind, DEFAULT_ENTITY if name is None else name) for kind, name in parts]))


def quota_name(key: QuotaKey) -> str:
    """`user/alice,client-id/app:producer_byte_rate`, or `user/:…` for the default; names are escaped as in a URL."""
    entity, quota = key
    parts = [f"{kind}/{'' if name == DEFAULT_ENTITY else quote(name, safe='@*')}" for kind, name in reversed(entity)]
    return f"{','.join(parts)}:{quota}"


def parse_quota_name(text: str) -> QuotaKey:
    """The reverse of `quota_name`. Raises ValueError for text that does not have its form."""
    entity, colon, quota = text.rpartition(":")
    parts = [part.partition("/") for part in entity.split(",")]
    if not colon or not all(slash for _, slash, _ in parts):
        raise ValueError("the form is KIND/NAME,…:KEY")
    return tuple(sorted((kind, unquote(name) or DEFAULT_ENTITY) for kind, _, name in parts)), quota
