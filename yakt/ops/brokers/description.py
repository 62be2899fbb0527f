"""What the admin API tells about a cluster, and its conversion into a metadata image. Pure.

With the image, `yakt.queries` can answer questions about any Kafka cluster by the same rules as for a node. Records
have some fields that the admin API does not provide, such as broker epochs. They get placeholders here, and
`reads` replaces those with null in its answers.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from typing import NamedTuple, TypeAlias

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, ConfigSource, EffectiveConfig
from yakt.image.image import MetadataImage
from yakt.kafka.messages.cluster import DescribeClusterBroker, DescribeQuorumResponse
from yakt.kafka.messages.replicas import MetadataResponseTopic
from yakt.kafka.messages.topics import OngoingPartitionReassignment
from yakt.metadata import records as r
from yakt.metadata.certificates import Validity
from yakt.metadata.directories import LOST, MIGRATING, directory_of_broker
from yakt.metadata.features import KRAFT_VERSION, METADATA_VERSION
from yakt.metadata.findings import Risk
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey
from yakt.metadata.settings import ControllerSettings
from yakt.net.address import Address
from yakt.ops.brokers.model import LogDir
from yakt.ops.follow.quorum_rows import quorum_answer, voter_reports
from yakt.queries import what_if
from yakt.queries.quorum_outlook import Outlook, Reports, survey

Eligible: TypeAlias = dict[tuple[str, int], tuple[tuple[int, ...], tuple[int, ...]]]
"""The ELR and the last known ELR of the partitions that have either."""
AUTHORIZER = "authorizer.class.name"
REPLICA_LAG = "replica.lag.time.max.ms"
TIERED_STORAGE = "remote.log.storage.system.enable"
DEFAULT_REPLICATION = "default.replication.factor"
VOTERS = "controller.quorum.voters"
BOOTSTRAP_SERVERS = "controller.quorum.bootstrap.servers"
PERMISSIONS = "the user in --command-config needs Describe and DescribeConfigs on the cluster and on all topics"
CONFLUENT_METADATA_VERSION = "confluent.metadata.version"
"""Confluent Server reports this feature instead of metadata.version, with levels of its own. A verdict uses the level
only to rule out older ways to complete a reassignment. Without one, `what_if.completions_of` assumes the worst way.
"""
BATCH_RECORDS = 1000
OFFLINE_DIRECTORY = Uuid(b"offline log dir.")
"""The id for a failed log directory. No broker registers it, which is how the log represents that failure. The
reserved id LOST is for a replica with a new directory id, which counts as offline until it has caught up.
"""


class Doubt(NamedTuple):
    """A reason why a description may be incomplete or out of date.

    `is_lasting` means that somebody must change a setting or a permission. `broker` is set if the doubt is only that
    this broker does not answer.
    """

    text: str
    is_lasting: bool = False
    broker: int | None = None

    @property
    def is_denial(self) -> bool:
        """Whether the user lacks a permission."""
        return self.text.endswith(PERMISSIONS)


class Quorum:
    """The active controller's description of the quorum. The response must have one partition, without an error."""

    def __init__(self, response: DescribeQuorumResponse) -> None:
        self.response = response
        state = response.topics[0].partitions[0]
        self.leader, self.epoch, self.high_watermark = state.leader_id, state.leader_epoch, state.high_watermark
        self.fetched_ms = {voter.replica_id: voter.last_fetch_timestamp for voter in state.current_voters}
        """When each voter last fetched, by the leader's clock, or -1. The leader's own entry is the present time."""
        self.addresses = {
            node.node_id: Address(at.host, at.port) for node in response.nodes for at in node.listeners[:1]
        }
        self.listeners = {node.node_id: {Address(at.host, at.port) for at in node.listeners} for node in response.nodes}
        """All addresses of each voter, of which `addresses` has the first."""
        self.observer_fetched_ms: dict[int, int] = {}
        """Like `fetched_ms`, for the observers that have an id. A broker with a new disk is listed twice."""
        for observer in sorted(state.observers, key=lambda one: one.last_fetch_timestamp):
            if observer.replica_id >= 0:
                self.observer_fetched_ms[observer.replica_id] = observer.last_fetch_timestamp
        self.reports: Reports = voter_reports(quorum_answer(response, 0, 0).rows)

    def fetched_within(self, age_ms: int) -> set[int]:
        """The ids of the servers whose last fetch is at most this old. A combined server fetches as a voter."""
        since_ms = self.fetched_ms.get(self.leader, inf) - age_ms
        servers = self.fetched_ms | self.observer_fetched_ms
        return {server for server, fetched_ms in servers.items() if fetched_ms >= since_ms}


class Description(msgspec.Struct, frozen=True, kw_only=True):
    """The responses of one reading. They show at least everything below `offset`."""

    cluster_id: str = ""
    offset: int = 0
    quorum: Quorum | None = None
    features: Mapping[str, int] = {}
    brokers: Mapping[int, DescribeClusterBroker] = {}
    """The registered brokers. The host is empty for a fenced broker that is known only from replica lists."""
    topics: Sequence[MetadataResponseTopic] = ()
    reassignments: Mapping[tuple[str, int], OngoingPartitionReassignment] = {}
    eligible: Eligible = {}
    topic_configs: Mapping[str, Mapping[str, str]] = {}
    """The configs that are set on each topic itself."""
    withheld_configs: frozenset[str] = frozenset()
    """The topics whose configs the brokers did not describe."""
    broker_configs: Mapping[int, Mapping[str, EffectiveConfig]] = {}
    replication_configs: Mapping[int, Mapping[str, str]] = {}
    """The values of `reader.REPLICATION_KEYS` that each broker reports, such as its replica.lag.time.max.ms."""
    refilling: frozenset[int] = frozenset()
    """The live brokers that have offline replicas although none of their log directories has failed."""
    may_alter: bool = True
    """Whether the user has the permission Alter on the cluster, which leader elections need."""
    doubts: Sequence[Doubt] = ()

    @property
    def caveats(self) -> list[str]:
        """Warnings that, unlike doubts, change no verdict."""
        text = "YAKt is untested with Confluent Server, and assumes that it follows the rules of Apache Kafka"
        return [text] if CONFLUENT_METADATA_VERSION in self.features else []

    @property
    def has_kraft(self) -> bool:
        """False in ZooKeeper mode."""
        has_level = METADATA_VERSION in self.features or CONFLUENT_METADATA_VERSION in self.features
        return has_level or self.quorum is not None

    @property
    def has_topic_ids(self) -> bool:
        """False for older clusters in ZooKeeper mode, whose topics get placeholders in the image."""
        return all(topic.topic_id != ZERO_UUID for topic in self.topics)


CONTROLLER = -1
"""Stands for the active controller among broker ids. Its own id will not do, because a combined server has both."""
MISSING = "missing"
"""The key of a `Difference` in whether a topic exists. The servers that lack the topic have a value for it."""


class Difference(NamedTuple):
    """A stored config on which servers disagree, with its value at each of them, or None where it is not set."""

    resource: ConfigKey
    key: str
    values: Mapping[int, str | None]


class Misaddressed(NamedTuple):
    """Why a running broker cannot be reached at the address that it advertises. `trouble` follows that address."""

    risk: Risk
    address: Address
    trouble: str


class Inspection(msgspec.Struct, kw_only=True):
    """What brokers have told about themselves, by their ids. A broker that has not told something is missing there."""

    configs: dict[int, dict[str, EffectiveConfig]] = {}
    overridden: dict[int, dict[str, str]] = {}
    """The properties of a broker's file that stored configs override."""
    has_apis_of_3_9: dict[int, bool] = {}
    """Whether a broker runs Kafka 3.9 or later. Unlike feature levels, its APIs also show that in ZooKeeper mode."""
    node_copies: dict[int, dict[str, str]] = {}
    """The retentions in `broker_properties`, by the ids of the nodes that have told them."""
    log_dirs: dict[int, list[LogDir]] = {}
    """The directories, without the sizes of their replicas."""
    topic_sizes: dict[tuple[int, str], Mapping[str, int]] = {}
    """The bytes of each topic, by broker and directory."""
    certificates: dict[int, Validity] = {}
    misaddressed: dict[int, Misaddressed] = {}
    accepts: dict[Address, bool] = {}
    """Whether addresses of controllers accept connections from this machine. One that has timed out is missing."""
    differences: list[Difference] = []
    doubts: list[Doubt] = []


class DescribedCluster:
    """The image of a description, with the other inputs that `yakt.queries` needs."""

    def __init__(self, description: Description) -> None:
        self.description = description
        self.image = image_of(description)
        quorum = description.quorum
        self.outlook: Outlook = survey(self.image, None, None if quorum is None else quorum.reports, is_present=True)
        minimums = (int(configs[MIN_INSYNC_REPLICAS].value) for configs in description.broker_configs.values())
        self.settings = ControllerSettings(
            node_id=-1 if quorum is None else quorum.leader,
            cluster_id=description.cluster_id,
            # This value applies to partitions without a leader, which any broker may lead next.
            min_insync_replicas=max(minimums, default=1),
            preferred_election_interval_s=inf,
        )

    @property
    def circumstances(self) -> what_if.Circumstances:
        """The quorum and the doubts, for the verdicts of WHATIF."""
        doubts = [doubt.text for doubt in self.description.doubts]
        return what_if.Circumstances(self.description.offset, self.outlook, doubts=doubts)

    def forecast(self, question: what_if.Question) -> what_if.Forecast:
        """Compute a complete forecast. Raises RefusedError for an unknown broker or rack."""
        image = self.image
        forecast = what_if.Forecast(image, question)
        completions = what_if.completions_of(image, self.outlook.voters)
        for _ in forecast.work_out(image, image.topics.sorted_keys(), self.settings, completions):
            pass
        return forecast


def image_of(description: Description) -> MetadataImage:
    """The described state."""
    image, records = MetadataImage(), records_of(description)
    while batch := list(islice(records, BATCH_RECORDS)):
        image.stop_reporting()
        image.replay(image.end_offset, 0, 0, batch)
    image.kraft_version = description.features.get(KRAFT_VERSION, 0)
    image.skip(description.offset, 0 if description.quorum is None else description.quorum.epoch)
    return image


def records_of(description: Description) -> Iterator[r.Record]:
    """The records whose replay gives the described state."""
    for name, level in description.features.items():
        if name != KRAFT_VERSION:
            yield r.FeatureLevelRecord(name, level)
    for broker_id, broker in description.brokers.items():
        points = (r.BrokerEndpoint("", broker.host, broker.port, 0),) if broker.host else ()
        directories = (directory_of_broker("", broker_id),)
        yield r.RegisterBrokerRecord(
            broker_id, ZERO_UUID, 0, points, (), broker.rack or None, broker.is_fenced, log_dirs=directories
        )
    yield from _broker_configs(description)
    live = {broker_id for broker_id, broker in description.brokers.items() if not broker.is_fenced}
    for number, topic in enumerate(description.topics):
        name = topic.name or ""
        if topic.topic_id == ZERO_UUID:
            topic = msgspec.structs.replace(topic, topic_id=Uuid(b"no id %010d" % number))
        yield r.TopicRecord(name, topic.topic_id)
        for key, value in description.topic_configs.get(name, {}).items():
            yield r.ConfigRecord(TOPIC_CONFIG, name, key, value)
        yield from _partitions(description, topic, live)


def _broker_configs(description: Description) -> Iterator[r.Record]:
    """A value from a broker's properties file becomes that broker's own config, because brokers can differ.

    Brokers also disagree about a cluster default for a moment after it has changed. Each then keeps its own value.
    """
    defaults: dict[str, str] = {}
    for broker_id, configs in description.broker_configs.items():
        for key, (value, source) in configs.items():
            if source != ConfigSource.CLUSTER or defaults.setdefault(key, value) != value:
                yield r.ConfigRecord(BROKER_CONFIG, str(broker_id), key, value)
    for key, value in defaults.items():
        yield r.ConfigRecord(BROKER_CONFIG, "", key, value)


def _partitions(description: Description, topic: MetadataResponseTopic, live: set[int]) -> Iterator[r.Record]:
    for one in topic.partitions:
        key, replicas = (topic.name or "", one.partition_index), one.replica_nodes
        moving = description.reassignments.get(key)
        if moving is not None and set(moving.replicas) != set(replicas):
            moving = None  # The reassignment has started since the Metadata response.
        directories: tuple[Uuid, ...] = ()
        if failed := live.intersection(one.offline_replicas):
            caught_up = () if one.leader_id == r.NO_LEADER else one.isr_nodes
            emptied = description.refilling.difference(caught_up)
            offline = {member: LOST if member in emptied else OFFLINE_DIRECTORY for member in failed}
            directories = tuple(offline.get(member, MIGRATING) for member in replicas)
        elr, last_known_elr = description.eligible.get(key, (None, None))
        yield r.PartitionRecord(
            partition_id=one.partition_index,
            topic_id=topic.topic_id,
            replicas=replicas,
            isr=one.isr_nodes,
            removing_replicas=() if moving is None else moving.removing_replicas,
            adding_replicas=() if moving is None else moving.adding_replicas,
            leader=one.leader_id,
            leader_epoch=one.leader_epoch,
            partition_epoch=0,
            directories=directories,
            eligible_leader_replicas=elr,
            last_known_elr=last_known_elr,
        )
