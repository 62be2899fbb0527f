"""State: the tables of one version of the metadata. The image, the leader's delta and pinned versions all have them."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from math import inf

from yakt.batch import KRaftVersion, Voters
from yakt.ids import Uuid
from yakt.image.leftovers import Leftovers
from yakt.image.partition_table import Partitions
from yakt.image.row_records import OPTIONAL_SHIFT
from yakt.image.shared_values import SharedValues
from yakt.image.tables import Rows
from yakt.metadata.acls import Acl
from yakt.metadata.certificates import BrokerCertificate
from yakt.metadata.features import METADATA_LEVEL, METADATA_VERSION
from yakt.metadata.records import Record, ZkMigrationStateRecord
from yakt.metadata.rows import (
    AclRow,
    BrokerEvidence,
    BrokerRow,
    BrokerSigns,
    ClosedBroker,
    ConfigKey,
    ConfigsRow,
    ControllerRow,
    FeatureRow,
    Handovers,
    NextProducerIdRow,
    PartitionRow,
    ProducerRow,
    QuotaKey,
    QuotaRow,
    RecordRow,
    RememberedRequest,
    RequestKey,
    ScramRow,
    TokenRow,
    TopicRow,
)


class State(ABC):
    """One version of the metadata. The state holds the effects of all records below `end_offset`."""

    brokers: Rows[int, BrokerRow]
    closed: Rows[int, ClosedBroker]
    """Unregistered brokers."""
    controllers: Rows[int, ControllerRow]
    topics: Rows[str, TopicRow]
    topic_names: Rows[Uuid, str]
    """Names of the topics by id."""
    topics_by_metric_name: Rows[str, tuple[str, ...]]
    """Names of the topics by the name that their metrics have, in which `.` is written `_`. Names with neither
    character cannot collide, and are not here."""
    partitions: Partitions
    directories: Rows[Uuid, int]
    """For each log directory, the broker that registered it."""
    configs: Rows[ConfigKey, ConfigsRow]
    features: Rows[str, FeatureRow]
    next_producer_id: Rows[int, NextProducerIdRow]
    """One row with key 0, or none before the first block of producer ids."""
    producers: Rows[int, ProducerRow]
    quotas: Rows[QuotaKey, QuotaRow]
    acls: Rows[Uuid, AclRow]
    acl_ids: Rows[Acl, Uuid]
    """The id of each ACL. YAKt writes no ACL twice, but a log written by Kafka may hold duplicates."""
    scram: Rows[tuple[str, int], ScramRow]
    """Credentials by user and mechanism."""
    tokens: Rows[str, TokenRow]
    requests: Rows[RequestKey, RememberedRequest]
    zk_migration: Rows[int, RecordRow[ZkMigrationStateRecord]]
    """One row with key 0 in a cluster that came from ZooKeeper. Only Kafka's controllers need it, if it moves back."""
    handovers: Rows[int, Handovers]
    """One row with key 0, or none if brokers have reached every leader."""
    stuck_brokers: frozenset[int] = frozenset()
    """The brokers that elections avoid because they get no metadata. Only the active controller's delta has any."""
    signs: Rows[int, BrokerSigns]
    """By broker. `yakt.image.demotion.signs_of` leaves out the rows that are out of date."""
    evidence: Rows[int, BrokerEvidence]
    """By broker. A row outlasts restarts, and ends when the broker is unregistered."""
    certificates: Rows[int, BrokerCertificate]
    """By broker. A row ends when the broker is unregistered."""
    end_offset: int
    kraft_version: int
    """The level of kraft.version. It is written in control records (KIP-853), so it has no row in `features`."""
    voters: Voters | None
    """The voters according to the log; None if the configuration names them."""
    suggestions_left: float = inf
    """How many more unknown names may be compared with all existing ones to suggest the right name."""
    operation_offset: int = 0
    """Where the operation that is being replayed starts: at a record with an origin, or else with its batch."""
    leftovers: Leftovers | None = None
    """None in the active controller's delta, which never has a config before its topic."""
    shared: SharedValues
    transaction: list[tuple[int, Record]] | None
    """The records of an open transaction with their offsets, which have no effect yet; None if none is open."""

    @property
    @abstractmethod
    def hash_sums(self) -> int:
        """Both `hash` and `optional_hash` in one integer; see `yakt.image.row_records`."""

    @property
    def hash(self) -> int:
        """The hash of all rows that Kafka has records for."""
        return self.hash_sums % (1 << OPTIONAL_SHIFT)

    @property
    def optional_hash(self) -> int:
        """The part of `hash` that a snapshot of Kafka's need not preserve. It can be negative."""
        return int.from_bytes((self.hash_sums >> OPTIONAL_SHIFT).to_bytes(8), signed=True)

    @property
    def metadata_version(self) -> int:
        """The level of metadata.version, which decides about the versions of records that are written."""
        row = self.features.get(METADATA_VERSION)
        return METADATA_LEVEL if row is None else row.level

    @property
    def quorum_records(self) -> tuple[KRaftVersion | Voters, ...]:
        """The control records that a snapshot repeats in its first batch."""
        level = (KRaftVersion(self.kraft_version),) if self.kraft_version else ()
        return level if self.voters is None else (*level, self.voters)

    def topic_by_id(self, topic_id: Uuid) -> TopicRow | None:
        name = self.topic_names.get(topic_id)
        return None if name is None else self.topics.get(name)

    def partitions_of(self, topic: TopicRow) -> Iterator[PartitionRow]:
        """The topic's partitions in the order of their numbers, deleted ones included."""
        for number in range(topic.partitions):
            row = self.partitions.get((topic.id, number))
            if row is not None:
                yield row

    def config(self, resource_type: int, name: str, key: str) -> str | None:
        """The value set for one config of a resource, or None."""
        for value in self.configs.get((resource_type, name)) or ():
            if value.key == key:
                return value.value
        return None

    def configs_set(self, resource_type: int, name: str) -> dict[str, str]:
        """All values that are set for a resource."""
        row = self.configs.get((resource_type, name))
        return {} if row is None else {value.key: value.value for value in row}

    def topic_changed_offset(self, name: str) -> int | None:
        """The offset of the last change of a topic or of any of its partitions; None if no change is known."""
        offsets = [self.topics.changed_offset(name)]
        topic = self.topics.get(name)
        if topic is not None:
            offsets += [row.offset for row in self.partitions_of(topic)]
        return max((offset for offset in offsets if offset is not None), default=None)

    def broker_ids(self) -> list[int]:
        return self.brokers.sorted_keys()
