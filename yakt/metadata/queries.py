"""Queries, which are answered from the metadata image, and admin commands, which are about one node.

Both are plain values. `yakt.queries` answers queries, `yakt.node.admin` the others, and `yakt.line` defines how people
type them. Lists have the same fields everywhere: at most `limit` rows that come `after` a key, which is the `next=` of
the page before; `full` adds to each row the offset of its last change.
"""

from typing import TypeAlias

import msgspec

from yakt.metadata.acls import AclFilter
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.moments import Moment

# --- queries ----------------------------------------------------------------------------------------------------------


class ShowSummary(msgspec.Struct, frozen=True, gc=False):
    """SUMMARY: counts of brokers, topics and partitions, and of their problems. `min_isr` as in WhatIfDown."""

    min_isr: int | None = None


class ListBrokers(msgspec.Struct, frozen=True, gc=False):
    """BROKER LIST. The glob `match` is compared with id, host and rack.

    `counts` adds to each row how many partitions the broker leads and holds. `throttled` selects the brokers that have
    a replication throttle, and adds its rates.
    """

    fenced: bool | None = None
    limit: int = 1000
    after: str | None = None
    full: bool = False
    match: str | None = None
    counts: bool = False
    throttled: bool = False


class ShowBroker(msgspec.Struct, frozen=True, gc=False):
    """BROKER SHOW."""

    id: int
    full: bool = False
    counts: bool = False


class ListTopics(msgspec.Struct, frozen=True, gc=False):
    """TOPIC LIST. `match` is a glob (`fnmatch`, case-sensitive).

    `problems` selects topics with partitions that have no leader or have replicas out of sync, and `counts` adds the
    numbers of such partitions to each row.
    """

    match: str | None = None
    limit: int = 1000
    after: str | None = None
    full: bool = False
    problems: bool = False
    counts: bool = False


class ShowTopic(msgspec.Struct, frozen=True, gc=False):
    """TOPIC SHOW: the partitions of a topic, by number."""

    name: str
    limit: int = 1000
    after: str | None = None
    full: bool = False


class ListPartitions(msgspec.Struct, frozen=True, gc=False):
    """PARTITION LIST. The keys of pages are `topic:partition`. `min_isr` as in WhatIfDown."""

    topic: str | None = None
    broker: int | None = None
    leaderless: bool = False
    under_replicated: bool = False
    limit: int = 1000
    after: str | None = None
    full: bool = False
    leader: int | None = None
    below_min_isr: bool = False
    min_isr: int | None = None
    reassigning: bool = False


class GetConfigs(msgspec.Struct, frozen=True, gc=False):
    """CONFIG GET."""

    entity: Entity


class ListFeatures(msgspec.Struct, frozen=True, gc=False):
    """FEATURE LIST."""


class ListControllers(msgspec.Struct, frozen=True, gc=False):
    """CONTROLLER LIST: the registered controllers, which include the nodes of the quorum."""


class ListProducers(msgspec.Struct, frozen=True, gc=False):
    """PRODUCER LIST."""

    limit: int = 1000
    after: str | None = None
    full: bool = False


class ShowProducer(msgspec.Struct, frozen=True, gc=False):
    """PRODUCER SHOW."""

    id: int
    full: bool = False


class ListQuotas(msgspec.Struct, frozen=True, gc=False):
    """QUOTA LIST: the quotas of entities that have all parts of `entity`; the name None is the default of a type."""

    entity: tuple[tuple[str, str | None], ...] = ()
    limit: int = 1000
    after: str | None = None
    full: bool = False


class ListScramCredentials(msgspec.Struct, frozen=True, gc=False):
    """SCRAM LIST: which users have credentials for which mechanisms. The keys are never shown."""

    user: str | None = None
    limit: int = 1000
    after: str | None = None
    full: bool = False


class ListAcls(msgspec.Struct, frozen=True, gc=False):
    """ACL LIST, in the order of the ids."""

    filter: AclFilter = AclFilter()
    limit: int = 1000
    after: str | None = None
    full: bool = False


class ListTokens(msgspec.Struct, frozen=True, gc=False):
    """TOKEN LIST. `owner` is a principal such as `User:alice`."""

    owner: str | None = None
    limit: int = 1000
    after: str | None = None
    full: bool = False


class FetchChanges(msgspec.Struct, frozen=True, gc=False):
    """FETCH, and with `view` VIEW, which only shows brokers, topics and partitions.

    `since` is the moment from which on changes are shown; None asks for the whole state. The node handles `wait_ms`,
    how long to wait for a change, and `broker` with its `epoch`, for which the query counts as a heartbeat.
    `full` adds its topic's id to each partition: a later lookup by name could find another topic, or none.
    """

    since: Moment | None
    limit: int = 1000
    wait_ms: int = 0
    broker: int | None = None
    epoch: int | None = None
    view: bool = False
    full: bool = False


class FindUuids(msgspec.Struct, frozen=True, gc=False):
    """Topics, each given by name or uuid, and brokers, each given by id or uuid. What is unknown has no row.

    A row `topic` has `given`, `name` and `uuid`; a row `broker` has `given`, `id`, `uuid` and `closed`.
    """

    topics: tuple[str, ...] = ()
    brokers: tuple[int | str, ...] = ()


class FindTopicsWith(msgspec.Struct, frozen=True, gc=False):
    """The answer's `topics` are the names of those that have a partition with this number."""

    partition: int


class FindChange(msgspec.Struct, frozen=True, gc=False):
    """The answer's `first` is the offset of the first change from `since` on, or null if there is none. `first` is
    absent if the changes of that time are no longer in memory.
    """

    since: int


class CheckPermissions(msgspec.Struct, frozen=True, gc=False):
    """Does nothing, and is refused if one of these commands would be refused for lack of a permission."""

    commands: tuple[msgspec.Struct, ...]


Query: TypeAlias = (
    ShowSummary
    | GetConfigs
    | ShowTopic
    | ListTopics
    | ListPartitions
    | ListBrokers
    | ShowBroker
    | ListFeatures
    | ListControllers
    | ListProducers
    | ShowProducer
    | ListQuotas
    | ListScramCredentials
    | ListAcls
    | ListTokens
    | FetchChanges
    | FindUuids
    | FindTopicsWith
    | FindChange
    | CheckPermissions
)


# --- admin commands ---------------------------------------------------------------------------------------------------


class ShowStatus(msgspec.Struct, frozen=True, gc=False):
    """STATUS: what the node knows about itself, without asking others."""


class ShowHealth(msgspec.Struct, frozen=True, gc=False):
    """HEALTH: whether a write sent to this node would commit. The leader and a majority confirm it within 1 s.

    With `voter`, the node is only ready if it also votes and has caught up.
    """

    voter: bool = False


class Explain(msgspec.Struct, frozen=True, gc=False):
    """EXPLAIN: the reasons for the state of a partition or broker; for None, whether a write would commit."""

    subject: Entity | TopicPartition | None
    at: Moment | None = None


class ShowQuorum(msgspec.Struct, frozen=True, gc=False):
    """QUORUM SHOW: the voters and observers as the leader sees them."""


class ShowFigures(msgspec.Struct, frozen=True, gc=False):
    """QUORUM FIGURES: what the leader has counted since its process started; `history` adds the last minutes."""

    history: bool = False


class TransferLeadership(msgspec.Struct, frozen=True, gc=False):
    """QUORUM TRANSFER: to a voter, or to the one whose log is the most complete."""

    to: int | None = None


class ReplaceVoter(msgspec.Struct, frozen=True, gc=False):
    """QUORUM REPLACE: the voter's old disk is removed and its new one added. The node that is asked carries out both
    steps.
    """

    id: int


class EnsureVoter(msgspec.Struct, frozen=True, gc=False):
    """QUORUM ENSURE: the node is added, replaced or removed if that is needed. The node that is asked carries
    this out.
    """

    id: int
    votes: bool = True
    address: str | None = None


class ReadLog(msgspec.Struct, frozen=True, gc=False):
    """LOG: at most `limit` committed records from offset `start` on."""

    start: int
    limit: int = 1000


class FindTimes(msgspec.Struct, frozen=True, gc=False):
    """The answer's `times` has the time in ms at which the record at each of these offsets was appended.

    For records that are no longer kept, it is the time of the first one that is. With `with_origins`, the answer also
    has a row for each offset, with what HISTORY says about the operation of that record.
    """

    offsets: tuple[int, ...]
    with_origins: bool = False


class FindOffset(msgspec.Struct, frozen=True, gc=False):
    """Finds the offset of the first record appended at or after `time_ms`, or the end of the log."""

    time_ms: int


class ReadHistory(msgspec.Struct, frozen=True, gc=False):
    """HISTORY: a row for each record of the kept log that changed one thing, the oldest first.

    `say` adds each change in plain English. The keys of pages are offsets.
    """

    subject: Entity | TopicPartition
    say: bool = False
    limit: int = 1000
    after: str | None = None
    newest: bool = False
    """The newest change comes first. For the cluster it always does."""


class Blame(msgspec.Struct, frozen=True, gc=False):
    """BLAME: the last row of HISTORY."""

    subject: Entity | TopicPartition
    say: bool = False


class Compare(msgspec.Struct, frozen=True, gc=False):
    """DIFF: what differs between the states at two moments. The keys of pages are offsets."""

    start: Moment
    end: Moment
    limit: int = 1000
    after: str | None = None


class ShowTimeline(msgspec.Struct, frozen=True, gc=False):
    """TIMELINE: the number of changes in each of `parts` equal time intervals, from `since` on or in the kept log."""

    since: Moment | None = None
    parts: int = 24


class WhatIfDown(msgspec.Struct, frozen=True, gc=False):
    """WHATIF DOWN: the partitions that would be affected if these brokers, and those of the rack, were all down.

    `min_isr` stands in for min.insync.replicas where the log has none; None: the node's setting does. `except_topics`
    do not count, and with `except_unavoidable` neither do partitions with too few replicas to lose one. The keys of
    pages are `topic:partition`.
    """

    brokers: tuple[int, ...] = ()
    rack: str | None = None
    min_isr: int | None = None
    limit: int = 1000
    after: str | None = None
    except_topics: tuple[str, ...] = ()
    except_unavoidable: bool = False


class WhatIfEach(msgspec.Struct, frozen=True, gc=False):
    """WHATIF EACH: the counts of WHATIF DOWN for each `unit`, "broker" or "rack", alone."""

    unit: str
    min_isr: int | None = None
    limit: int = 1000
    after: str | None = None
    except_topics: tuple[str, ...] = ()
    except_unavoidable: bool = False


class CheckCluster(msgspec.Struct, frozen=True, gc=False):
    """CHECK: the risks in the configuration, without the findings whose codes are in `ignore`.

    Each finding names at most `examples` topics. `min_isr` as in WhatIfDown.
    """

    ignore: tuple[str, ...] = ()
    min_isr: int | None = None
    examples: int = 3


class CreateSnapshot(msgspec.Struct, frozen=True, gc=False):
    """SNAPSHOT CREATE. `wait` delays the answer until the snapshot is complete.

    If `read` is "fresh", the snapshot has all that was acknowledged before; if "local", what the node has applied.
    `partial` allows a snapshot although records are missing from the files.
    """

    wait: bool = False
    read: str = "fresh"
    partial: bool = False


class ListSnapshots(msgspec.Struct, frozen=True, gc=False):
    """SNAPSHOT LIST."""


class VerifySnapshot(msgspec.Struct, frozen=True, gc=False):
    """SNAPSHOT VERIFY: read a snapshot completely, and check that its records fit together."""

    id: str


class ReadSnapshot(msgspec.Struct, frozen=True, gc=False):
    """SNAPSHOT READ: a part of the file of a snapshot, from the byte `start` on."""

    id: str
    start: int = 0


AdminCommand: TypeAlias = (
    ShowStatus
    | ShowHealth
    | Explain
    | ShowQuorum
    | ShowFigures
    | TransferLeadership
    | ReplaceVoter
    | EnsureVoter
    | ReadLog
    | FindTimes
    | FindOffset
    | ReadHistory
    | Blame
    | Compare
    | ShowTimeline
    | WhatIfDown
    | WhatIfEach
    | CheckCluster
    | CreateSnapshot
    | ListSnapshots
    | VerifySnapshot
    | ReadSnapshot
)
