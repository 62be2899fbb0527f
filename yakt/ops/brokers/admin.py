"""The requests that YAKt's commands send to Kafka's brokers, with plain values in place of Kafka's messages.

A request that any broker can answer is repeated, at other brokers too, until it is answered or `ContactLost` is raised.
All of them are safe to repeat. What Kafka refuses for one partition or resource is returned as a `Failure`; what it
refuses as a whole raises RefusedError. A request for one particular broker is not waited for if that broker is down:
its result is a `Failure` whose `is_transient` is true.

Brokers answer reads from their own copy of the metadata, so a read may not yet show a change that was just made.
Only `list_reassignments` is answered by the controller.
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from typing import Any, NamedTuple, TypeVar

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, format_uuid
from yakt.image.effective_configs import ConfigSource
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.client import KafkaError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, configs, list_offsets, replicas, topics
from yakt.metadata.printable import printable
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.metadata.topic_names import METADATA_TOPIC
from yakt.ops.brokers.broker_links import DESCRIBE_CLUSTER, LIST_END_OFFSETS, METADATA, BrokerLinks
from yakt.ops.brokers.broker_links import ContactLost as ContactLost
from yakt.ops.brokers.broker_links import Unreachable as Unreachable
from yakt.ops.brokers.model import Broker, Replicas
from yakt.ops.brokers.model import LogDir as LogDir
from yakt.ops.brokers.model import PartitionName as PartitionName

TIMEOUT_MS = 10_000
"""The timeout that is sent to the controller. This is less than `SILENCE_S`, so that its own answer comes first."""
PARTITIONS_MAX, RESOURCES_MAX, TOPICS_MAX = 1000, 200, 10_000
"""The maximum numbers of items in one request. A controller refuses a request that would write more than 10,000
records.
"""
BROKERS_AT_ONCE = 32
PREFERRED_ELECTION = 0
CONSUMER_ID = -1
"""With this replica id in ListOffsets, the latest offset is the high watermark."""
FENCED_BROKERS_SINCE = 2
"""The first version of DescribeCluster that can list fenced brokers (KIP-1073)."""
QUORUM_REQUEST = cluster.DescribeQuorumRequest(
    (cluster.DescribeQuorumTopic(METADATA_TOPIC, (cluster.DescribeQuorumPartition(0),)),)
)
_TRANSIENT = (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_CONTROLLER, ErrorCode.BROKER_NOT_AVAILABLE)
_NO_SUCH_TOPIC = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION)

_T = TypeVar("_T")


class Failure(NamedTuple):
    """Why a part of a request was not carried out. `code` is one of Kafka's `ErrorCode`."""

    code: int
    message: str = ""

    @property
    def name(self) -> str:
        """Kafka's name of the error."""
        return next((known.name for known in ErrorCode if known == self.code), f"ERROR_{self.code}")

    @property
    def is_transient(self) -> bool:
        """Whether the same request may succeed later. A change that failed in this way may have been made anyway."""
        return self.code in _TRANSIENT

    def __str__(self) -> str:
        return f"{self.name} ({self.message})" if self.message else self.name


class PartitionState(msgspec.Struct, frozen=True, gc=False):
    """`leader` is -1 if there is none. During a reassignment, `replicas` has both the old and the new brokers."""

    leader: int
    replicas: Replicas
    isr: Replicas


class TopicState(NamedTuple):
    """A topic's id in Kafka's base64 form, and its partitions by number."""

    id: str | None
    partitions: Mapping[int, PartitionState]


class Metadata(NamedTuple):
    """`brokers` has only the live ones. A topic that does not exist is missing from `topics`."""

    cluster_id: str | None
    brokers: Mapping[int, Broker]
    topics: Mapping[str, TopicState]


class Reassignment(NamedTuple):
    """A reassignment in progress. `replicas` includes those that are being added and removed."""

    replicas: Replicas
    adding: Replicas
    removing: Replicas

    @property
    def target(self) -> Replicas:
        """The replicas once the reassignment is complete."""
        return tuple(one for one in self.replicas if one not in self.removing)


class Resource(NamedTuple):
    """A topic or a broker, as the owner of configs."""

    kind: int
    name: str

    @classmethod
    def topic(cls, name: str) -> "Resource":
        return cls(TOPIC_CONFIG, name)

    @classmethod
    def broker(cls, broker_id: int) -> "Resource":
        return cls(BROKER_CONFIG, str(broker_id))


class Config(NamedTuple):
    """A config's effective value. `is_own` means that it is set on this very topic or broker, and is not a default of
    any kind.
    """

    value: str | None
    is_own: bool


class Operation(IntEnum):
    """How a config is changed. APPEND and SUBTRACT take list entries separated by commas."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


class ConfigChange(NamedTuple):
    """One change of a config. Kafka allows one change for each key of a resource in a request."""

    key: str
    operation: Operation
    value: str | None = None


class Admin:
    """The administrative requests for one cluster. `cluster_arguments.open_admin` creates one."""

    def __init__(self, links: BrokerLinks) -> None:
        self._links = links
        self.has_listed_fenced = False
        """Whether the last result of `registered_brokers` came from a broker that lists fenced brokers."""

    @property
    def cluster_id(self) -> str | None:
        """The id of the cluster. Brokers of any other cluster are never asked."""
        return self._links.cluster_id

    async def metadata(self, names: Collection[str] | None = None) -> Metadata:
        """The live brokers, and these topics, or all that the user may describe. No topic is ever created."""
        requests: list[tuple[replicas.MetadataRequestTopic, ...] | None] = [None]
        if names is not None:
            named = [replicas.MetadataRequestTopic(name=name) for name in names]
            requests = [*chunks(named, TOPICS_MAX)] or [()]
        found: dict[str, TopicState] = {}
        brokers: dict[int, Broker] = {}
        for asked in requests:
            request = replicas.MetadataRequest(asked, allow_auto_topic_creation=False)
            response: replicas.MetadataResponse = await self._links.ask_any(METADATA, request, _trouble_of_metadata)
            for topic in response.topics:
                if topic.error_code in _NO_SUCH_TOPIC:
                    continue
                if topic.error_code:
                    raise _refusal(f"Metadata for topic {topic.name}", Failure(topic.error_code))
                found[topic.name or ""] = _topic_state(topic)
            brokers = {one.node_id: Broker(one.node_id, one.rack or None) for one in response.brokers}
        return Metadata(self.cluster_id, brokers, found)

    async def registered_brokers(self) -> dict[int, Broker]:
        """The brokers, without their cordons. Only Kafka 4.0 and later list the fenced ones too."""
        request = cluster.DescribeClusterRequest(include_fenced_brokers=True)
        response: cluster.DescribeClusterResponse = await self._ask(DESCRIBE_CLUSTER, request)
        self.has_listed_fenced = self._links.last_version_of(DESCRIBE_CLUSTER) >= FENCED_BROKERS_SINCE
        return {one.broker_id: Broker(one.broker_id, one.rack or None, one.is_fenced) for one in response.brokers}

    async def list_reassignments(self) -> dict[PartitionName, Reassignment]:
        """All reassignments in progress."""
        request = topics.ListPartitionReassignmentsRequest(TIMEOUT_MS)
        response: topics.ListPartitionReassignmentsResponse = await self._ask(
            apis.LIST_PARTITION_REASSIGNMENTS, request
        )
        return {
            (topic.name, one.partition_index): Reassignment(one.replicas, one.adding_replicas, one.removing_replicas)
            for topic in response.topics
            for one in topic.partitions
        }

    async def alter_reassignments(
        self, targets: Mapping[PartitionName, Replicas | None], *, allow_replication_factor_change: bool = False
    ) -> dict[PartitionName, Failure]:
        """Start reassignments, or cancel those whose target is None. Returns the partitions that were refused.

        Brokers before Kafka 4.1 do not know `allow_replication_factor_change`, and always allow it.
        """
        failures = {}
        for chunk in chunks(list(targets), PARTITIONS_MAX):
            asked = tuple(
                topics.ReassignableTopic(name, tuple(topics.ReassignablePartition(n, targets[name, n]) for n in ns))
                for name, ns in by_topic(chunk)
            )
            request = topics.AlterPartitionReassignmentsRequest(TIMEOUT_MS, allow_replication_factor_change, asked)
            response: topics.AlterPartitionReassignmentsResponse = await self._ask(
                apis.ALTER_PARTITION_REASSIGNMENTS, request
            )
            for topic in response.responses:
                for one in topic.partitions:
                    if one.error_code:
                        failures[topic.name, one.partition_index] = _failure(one)
        return failures

    async def elect_preferred(self, partitions: Iterable[PartitionName]) -> dict[PartitionName, Failure]:
        """Make the first replica the leader. Returns the partitions for which no leader was elected.

        ELECTION_NOT_NEEDED means that there is nothing to wait for: either that replica leads already, or its broker is
        demoted, and YAKt's controller keeps leaderships away from it.
        """
        failures = {}
        for chunk in chunks(list(partitions), PARTITIONS_MAX):
            asked = tuple(topics.ElectLeadersTopicPartitions(*one) for one in by_topic(chunk))
            request = topics.ElectLeadersRequest(PREFERRED_ELECTION, asked, TIMEOUT_MS)
            response: topics.ElectLeadersResponse = await self._ask(apis.ELECT_LEADERS, request)
            for topic in response.replica_election_results:
                for one in topic.partition_result:
                    if one.error_code:
                        failures[topic.topic, one.partition_id] = _failure(one)
        return failures

    async def describe_configs(
        self, resources: Iterable[Resource], keys: Sequence[str]
    ) -> dict[Resource, dict[str, Config] | Failure]:
        """The values of `keys` for each resource. A key that has neither a value nor a default may be missing."""

        def request_for(chunk: Sequence[Resource]) -> configs.DescribeConfigsRequest:
            return configs.DescribeConfigsRequest(
                tuple(configs.DescribeConfigsResource(*resource, tuple(keys)) for resource in chunk)
            )

        results = await self._ask_owners(apis.DESCRIBE_CONFIGS, resources, request_for, lambda got: got.results)
        return {
            resource: result if isinstance(result, Failure) else _configs_of(result)
            for resource, result in results.items()
        }

    async def alter_configs(self, changes: Mapping[Resource, Sequence[ConfigChange]]) -> dict[Resource, Failure]:
        """Change configs, and leave all others as they are. Returns the resources that were refused."""

        def resource_for(resource: Resource) -> configs.IncrementalAlterConfigsResource:
            own = (configs.IncrementalAlterConfig(key, int(how), value) for key, how, value in changes[resource])
            return configs.IncrementalAlterConfigsResource(*resource, tuple(own))

        def request_for(chunk: Sequence[Resource]) -> configs.IncrementalAlterConfigsRequest:
            return configs.IncrementalAlterConfigsRequest(tuple(map(resource_for, chunk)))

        results = await self._ask_owners(
            apis.INCREMENTAL_ALTER_CONFIGS, changes, request_for, lambda got: got.responses
        )
        return {resource: result for resource, result in results.items() if isinstance(result, Failure)}

    async def describe_log_dirs(
        self, wanted: Mapping[int, Iterable[PartitionName] | None], *, with_failed: bool = False
    ) -> dict[int, list[LogDir] | Failure]:
        """The online log directories of each broker, with the sizes of these partitions, or of all
        partitions for None. `with_failed` adds the directories that are offline.
        """

        async def describe(broker_id: int) -> list[LogDir] | Failure:
            names = wanted[broker_id]
            asked = None if names is None else tuple(replicas.DescribableLogDirTopic(*one) for one in by_topic(names))
            if asked is not None and len(asked) > TOPICS_MAX:
                asked = None
            response = await self._ask_broker(broker_id, apis.DESCRIBE_LOG_DIRS, replicas.DescribeLogDirsRequest(asked))
            if isinstance(response, Failure):
                return response
            if response.error_code:
                return Failure(response.error_code)
            return [log_dir_of(result) for result in response.results if with_failed or not result.error_code]

        return await for_each_broker(wanted, describe)

    async def choose_log_dirs(
        self, paths: Mapping[int, Mapping[PartitionName, str]]
    ) -> dict[int, dict[PartitionName, Failure]]:
        """Tell each broker in which directory to create replicas that it does not have yet. Returns the refusals.

        A broker answers REPLICA_NOT_AVAILABLE, but remembers the choice until it restarts (KIP-113). If it already has
        the replica in another directory, it moves it.
        """

        async def choose(broker_id: int) -> dict[PartitionName, Failure]:
            own, dirs = paths[broker_id], []
            for path in dict.fromkeys(own.values()):
                named = by_topic(name for name in own if own[name] == path)
                asked = tuple(replicas.AlterReplicaLogDirTopic(*one) for one in named)
                dirs.append(replicas.AlterReplicaLogDir(path, asked))
            request = replicas.AlterReplicaLogDirsRequest(tuple(dirs))
            response = await self._ask_broker(broker_id, apis.ALTER_REPLICA_LOG_DIRS, request)
            if isinstance(response, Failure):
                return dict.fromkeys(own, response)
            return {
                (topic.topic_name, one.partition_index): _failure(one)
                for topic in response.results
                for one in topic.partitions
                if one.error_code not in (ErrorCode.NONE, ErrorCode.REPLICA_NOT_AVAILABLE)
            }

        return await for_each_broker(paths, choose)

    async def end_offsets(
        self, wanted: Mapping[int, Collection[PartitionName]], *, only_committed: bool = False
    ) -> dict[int, dict[PartitionName, int | Failure]]:
        """Where each broker's logs of these partitions end. `only_committed` asks a leader for its high watermarks."""
        replica_id = CONSUMER_ID if only_committed else list_offsets.DEBUGGING_REPLICA_ID

        async def ask(broker_id: int) -> dict[PartitionName, int | Failure]:
            names = wanted[broker_id]
            unmentioned = Failure(ErrorCode.UNKNOWN_SERVER_ERROR, f"broker {broker_id} has not mentioned the partition")
            found: dict[PartitionName, int | Failure] = dict.fromkeys(names, unmentioned)
            for request in list_offsets_requests(names, list_offsets.LATEST, replica_id):
                response = await self._ask_broker(broker_id, LIST_END_OFFSETS, request)
                if isinstance(response, Failure):
                    return dict.fromkeys(names, response)
                for topic in response.topics:
                    for result in topic.partitions:
                        name = (topic.name, result.partition_index)
                        code = result.error_code
                        found[name] = Failure(code, f"at broker {broker_id}") if code else result.offset
            return found

        return await for_each_broker(wanted, ask)

    async def describe_quorum(self) -> cluster.DescribeQuorumPartitionResult | Failure | None:
        """The leader, voters and observers of the metadata quorum. None if there is none, as in ZooKeeper mode."""
        if not await self._links.offers(apis.DESCRIBE_QUORUM):
            return None
        response: cluster.DescribeQuorumResponse = await self._links.ask_any(
            apis.DESCRIBE_QUORUM, QUORUM_REQUEST, lambda got: _trouble_of((got,))
        )
        found = [partition for one in response.topics for partition in one.partitions]
        if response.error_code or not found:
            return _failure(response)
        return _failure(found[0]) if found[0].error_code else found[0]

    async def _ask(self, api: Api, request: Any) -> Any:
        """The response of any broker, for an API whose responses have an error code for the whole request."""
        response = await self._links.ask_any(api, request, lambda got: _trouble_of((got,)))
        if response.error_code:
            raise _refusal(api.name, _failure(response))
        return response

    async def _ask_broker(self, broker_id: int, api: Api, request: Any) -> Any:
        try:
            return await self._links.ask_broker(broker_id, api, request)
        except KafkaError as exc:
            return Failure(ErrorCode.BROKER_NOT_AVAILABLE, str(exc))

    async def _ask_owners(
        self,
        api: Api,
        resources: Iterable[Resource],
        request_for: Callable[[Sequence[Resource]], Any],
        results_of: Callable[[Any], Sequence[Any]],
    ) -> dict[Resource, Any]:
        """Kafka's result for each resource, or a Failure. Only a broker itself answers for its own configs."""
        found: dict[Resource, Any] = dict.fromkeys(
            resources, Failure(ErrorCode.UNKNOWN_SERVER_ERROR, "the response does not mention it")
        )

        def take(response: Any) -> None:
            for result in results_of(response):
                found[Resource(result.resource_type, result.resource_name)] = (
                    _failure(result) if result.error_code else result
                )

        async def ask_itself(broker_id: int) -> None:
            resource = Resource.broker(broker_id)
            response = await self._ask_broker(broker_id, api, request_for((resource,)))
            if isinstance(response, Failure):
                found[resource] = response
            else:
                take(response)

        for chunk in chunks([one for one in found if one.kind != BROKER_CONFIG], RESOURCES_MAX):
            take(await self._links.ask_any(api, request_for(chunk), lambda got: _trouble_of(results_of(got))))
        await for_each_broker([int(one.name) for one in found if one.kind == BROKER_CONFIG], ask_itself)
        return found


def not_needed(failures: Mapping[PartitionName, Failure]) -> set[PartitionName]:
    """The partitions for which `Admin.elect_preferred` has returned ELECTION_NOT_NEEDED."""
    return {name for name, failure in failures.items() if failure.code == ErrorCode.ELECTION_NOT_NEEDED}


async def for_each_broker(ids: Iterable[int], work: Callable[[int], Awaitable[_T]]) -> dict[int, _T]:
    """Do `work` for all brokers concurrently, so that several unresponsive brokers cost only one timeout."""
    results: dict[int, _T] = {}
    limiter = trio.CapacityLimiter(BROKERS_AT_ONCE)

    async def one(broker_id: int) -> None:
        async with limiter:
            results[broker_id] = await work(broker_id)

    try:
        async with trio.open_nursery() as nursery:
            for broker_id in ids:
                nursery.start_soon(one, broker_id)
    except* KeyboardInterrupt:
        raise KeyboardInterrupt from None  # The command line expects a bare exception, not an exception group.
    return results


def chunks(items: Sequence[_T], size: int) -> Iterator[tuple[_T, ...]]:
    """The items in pieces that each fit into one request."""
    return (tuple(items[start : start + size]) for start in range(0, len(items), size))


def by_topic(partitions: Iterable[PartitionName]) -> list[tuple[str, tuple[int, ...]]]:
    """Each topic with its partition numbers, as requests list them."""
    numbers = defaultdict(list)
    for name, number in partitions:
        numbers[name].append(number)
    return [(name, tuple(own)) for name, own in numbers.items()]


def list_offsets_requests(
    names: Iterable[PartitionName], timestamp: int, replica_id: int
) -> Iterator[list_offsets.ListOffsetsRequest]:
    """The requests that ask one broker for an offset in each of these partitions."""
    for chunk in chunks(list(names), PARTITIONS_MAX):
        asked = []
        for topic, numbers in by_topic(chunk):
            partitions = tuple(list_offsets.ListOffsetsPartition(number, timestamp=timestamp) for number in numbers)
            asked.append(list_offsets.ListOffsetsTopic(topic, partitions))
        yield list_offsets.ListOffsetsRequest(replica_id, topics=tuple(asked))


def _failure(result: Any) -> Failure:
    return Failure(result.error_code, printable((getattr(result, "error_message", None) or "")[:500]))


def _trouble_of(results: Iterable[Any]) -> str | None:
    return next((str(_failure(result)) for result in results if result.error_code in _TRANSIENT), None)


def _trouble_of_metadata(response: replicas.MetadataResponse) -> str | None:
    """Why a Metadata response is not usable yet. A broker that has just started knows no brokers and no topics yet.
    That must not look like an empty cluster.
    """
    if response.error_code:
        return str(Failure(response.error_code))
    return None if response.brokers else "that no broker is alive"


def _refusal(what: str, failure: Failure) -> RefusedError:
    advice = ""
    if failure.name.endswith("AUTHORIZATION_FAILED"):
        advice = "; give --command-config a user whose ACLs allow it"
    return RefusedError(failure.name, f"Kafka has refused {what}: {failure}{advice}", kafka=failure.code)


def _topic_state(topic: replicas.MetadataResponseTopic) -> TopicState:
    return TopicState(
        None if topic.topic_id == ZERO_UUID else format_uuid(topic.topic_id),
        {
            one.partition_index: PartitionState(one.leader_id, one.replica_nodes, one.isr_nodes)
            for one in topic.partitions
        },
    )


def _configs_of(result: configs.DescribeConfigsResult) -> dict[str, Config]:
    own = ConfigSource.BROKER if result.resource_type == BROKER_CONFIG else ConfigSource.TOPIC
    return {one.name: Config(one.value, one.config_source == own) for one in result.configs}


def log_dir_of(result: replicas.DescribeLogDirsResult) -> LogDir:
    """Convert Kafka's result. A future replica is a second copy that is on its way to another disk of the same broker,
    and is left out.
    """
    sizes = {
        (topic.name, one.partition_index): one.partition_size
        for topic in result.topics
        for one in topic.partitions
        if not one.is_future_key
    }
    usable = result.usable_bytes if result.usable_bytes >= 0 else None
    total = result.total_bytes if result.total_bytes > 0 else None
    return LogDir(result.log_dir, sizes, usable, result.is_cordoned, total, is_failed=bool(result.error_code))
