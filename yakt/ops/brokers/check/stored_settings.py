"""Finds the stored settings for deleting records on which the servers of a cluster disagree. Only CHECK needs this.

All servers replay the same log, so they must have the same stored configs, whatever their files say. Some bugs of Kafka
break that rule (docs/leftovers.md). But healthy servers differ too, while a change is under way. So a first reading
only yields suspects, which are then read `ROUNDS` times. Before each round, every server must have applied all that any
of them had applied. A difference counts only if every server gives the same answer in every round.
A broker that differs and does not catch up gives `state_unknown` instead.

Each broker is asked for the stored configs of the topics that it hosts: `retention.ms`, `retention.bytes` and
`cleanup.policy`, and where they have an effect, `min.compaction.lag.ms`, `delete.retention.ms` and
`remote.storage.enable`. It is also asked for the stored defaults of all brokers. The answers are compared with one
another, and with the active controller's. If the controller cannot be asked, one broker without a replica takes its
place. Asking the controller needs Kafka 3.9 or later, and a login without SASL that the controller accepts.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import TypeAlias

import trio

from yakt.image.effective_configs import ConfigSource
from yakt.kafka import apis
from yakt.kafka.client import KafkaError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, configs
from yakt.metadata import retention
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey
from yakt.net.address import Address
from yakt.ops.brokers.admin import QUORUM_REQUEST, chunks
from yakt.ops.brokers.broker_links import DESCRIBE_CLUSTER, BrokerLinks
from yakt.ops.brokers.check.node_copies import ANSWER_S
from yakt.ops.brokers.description import CONTROLLER, MISSING, TIERED_STORAGE, Description, Difference, Doubt
from yakt.ops.brokers.liveness import CATCH_UP_POLL_S, CATCH_UP_S, applied_end_offset, ask_each, check_error

ROUNDS = 12
PAUSE_STEP_S = 0.02
"""Each pause is this much longer than the last, so that the rounds do not keep pace with a periodic change."""
SUSPECTS_MAX = 1000
RESOURCES_MAX = apis.DESCRIBE_CONFIGS.elements_max // (1 + len(retention.TOPIC_KEYS))
"""A node limits the elements of a request, and each key counts as one."""
_CONTROLLERS_ENDPOINT = 2
_DEFAULTS = (BROKER_CONFIG, "")
_DEFAULT_KEYS = tuple(names[0] for key, names in retention.PROPERTIES_OF.items() if key in retention.TOPIC_KEYS)
_DELETION_KEYS = (retention.TOPIC_POLICY, *(key for key, rule in retention.RULES.items() if rule.policy == "delete"))
_COMPACTION_KEYS = tuple(key for key, rule in retention.RULES.items() if rule.policy == "compact")

_Take: TypeAlias = Callable[[int, ConfigKey, configs.DescribeConfigsResult], None]
_Answers: TypeAlias = dict[tuple[ConfigKey, str], dict[int, str | None]]


async def compare_servers(
    links: BrokerLinks, description: Description, brokers: Mapping[int, Address]
) -> tuple[list[Difference], list[Doubt]]:
    """The lasting differences among these brokers and the active controller, and why some may have been missed."""
    if not description.has_kraft or not brokers:
        return [], []  # In ZooKeeper mode, all brokers answer from the same place.
    comparison = _Comparison(links, description, brokers)
    await comparison.add_controller()
    differences = await comparison.confirm(await comparison.find_suspects())
    return differences, list(dict.fromkeys(comparison.doubts))


class _Comparison:
    """A server that fails, or does not catch up, leaves a doubt, and takes no further part."""

    def __init__(self, links: BrokerLinks, description: Description, brokers: Mapping[int, Address]) -> None:
        self._links = links
        self._description = description
        self._servers = dict(brokers)
        self.doubts: list[Doubt] = []

    async def add_controller(self) -> None:
        """As in `node_copies`, a controller that does not accept this user leaves no doubt."""
        quorum = self._description.quorum
        if quorum is None or quorum.leader not in quorum.addresses:
            return
        address = quorum.addresses[quorum.leader]
        with trio.move_on_after(ANSWER_S), suppress(KafkaError):
            # From here, an address such as localhost:9093 can lead to another cluster.
            request = cluster.DescribeClusterRequest(endpoint_type=_CONTROLLERS_ENDPOINT)
            response = await self._links.ask_controller(address, DESCRIBE_CLUSTER, request)
            if not response.error_code and response.cluster_id == self._description.cluster_id:
                await self._end_offset(CONTROLLER, address)
                self._servers[CONTROLLER] = address

    # --- the first reading

    async def find_suspects(self) -> list[ConfigKey]:
        """Each key costs time for every topic on every broker, so only the keys that can have an effect are read."""
        if len(self._servers) < 2:
            return []
        asked = self._resources_by_server()
        of_brokers = self._description.replication_configs.values()
        has_tiering = any(own.get(TIERED_STORAGE, "").lower() == "true" for own in of_brokers)
        keys = (*_DELETION_KEYS, retention.TIERED) if has_tiering else _DELETION_KEYS
        suspects, compacted = await self._survey(asked, keys)

        asked = {server: list(compacted.intersection(own)) for server, own in asked.items()}
        further, _ = await self._survey(asked, _COMPACTION_KEYS)
        return sorted(suspects | further)

    def _resources_by_server(self) -> dict[int, list[ConfigKey]]:
        """A topic's brokers may all have the same leftover, so one server without a replica is asked too."""
        asked: dict[int, list[ConfigKey]] = {server: [_DEFAULTS] for server in self._servers}
        for topic in self._description.topics:
            if topic.name in self._description.withheld_configs:
                continue
            hosts = set[int]().union(*{partition.replica_nodes for partition in topic.partitions})
            witnesses = sorted(asked.keys() - hosts)[:1]  # The controller sorts first.
            resource = (TOPIC_CONFIG, topic.name or "")
            for server in (*hosts.intersection(asked), *witnesses):
                asked[server].append(resource)
        return asked

    async def _survey(
        self, asked: Mapping[int, Sequence[ConfigKey]], keys: tuple[str, ...]
    ) -> tuple[set[ConfigKey], set[ConfigKey]]:
        """The resources for which the answers differ, and the topics that some server compacts."""
        first_answers: dict[ConfigKey, dict[str, str]] = {}
        suspects = set()
        compacted = set()

        def take(_server: int, resource: ConfigKey, result: configs.DescribeConfigsResult) -> None:
            values = _stored_values(result)
            if first_answers.setdefault(resource, values) != values:
                suspects.add(resource)
            for config in result.configs:
                if config.name == retention.TOPIC_POLICY and "compact" in (config.value or ""):
                    compacted.add(resource)

        await self._read(asked, keys, take)
        return suspects, compacted

    # --- asking again

    async def confirm(self, suspects: Sequence[ConfigKey]) -> list[Difference]:
        """The differences that last. All servers are asked, because any of them can get a replica later."""
        if len(suspects) > SUSPECTS_MAX:
            text = f"the brokers disagree on {len(suspects):,} topics, and only {SUSPECTS_MAX:,} were read again"
            self.doubts.append(Doubt(f"{text}: repeat the check", is_lasting=True))
        lasting = await self._read_again(suspects[:SUSPECTS_MAX]) if suspects else {}
        for number in range(1, ROUNDS):
            if not lasting:
                break
            await trio.sleep(number * PAUSE_STEP_S)
            latest = await self._read_again({resource for resource, _ in lasting})
            lasting = {
                setting: values
                for setting, values in latest.items()
                if setting in lasting and values.items() <= lasting[setting].items()
            }
        return [Difference(resource, key, values) for (resource, key), values in sorted(lasting.items())]

    async def _read_again(self, resources: Collection[ConfigKey]) -> _Answers:
        answers: defaultdict[ConfigKey, dict[int, dict[str, str]]] = defaultdict(dict)

        def take(server: int, resource: ConfigKey, result: configs.DescribeConfigsResult) -> None:
            answers[resource][server] = _stored_values(result)

        await self._catch_up()
        await self._read(dict.fromkeys(self._servers, tuple(resources)), retention.TOPIC_KEYS, take)
        return {(resource, key): values for resource, own in answers.items() for key, values in _disputed(own)}

    async def _catch_up(self) -> None:
        """Wait until all servers have applied what the most advanced one has applied now."""
        end_offsets: dict[int, int] = {}

        async def read(server: int, address: Address) -> None:
            end_offsets[server] = await self._end_offset(server, address)

        self._give_up(await ask_each(self._servers, read))
        wanted = max(end_offsets.values(), default=0)
        deadline = trio.current_time() + CATCH_UP_S
        while behind := {server: at for server, at in self._servers.items() if end_offsets[server] < wanted}:
            if trio.current_time() >= deadline:
                text = "is behind in the metadata log, so its configs were not compared: repeat the check"
                self._give_up({server: Doubt(f"broker {server} {text}") for server in behind})
                return
            await trio.sleep(CATCH_UP_POLL_S)
            self._give_up(await ask_each(behind, read))

    # --- requests

    async def _end_offset(self, server: int, address: Address) -> int:
        if server != CONTROLLER:
            return await applied_end_offset(self._links, address)
        response = await self._links.ask_controller(address, apis.DESCRIBE_QUORUM, QUORUM_REQUEST)
        states = [state for topic in response.topics for state in topic.partitions if not state.error_code]
        if not states:
            raise KafkaError(f"{address} does not describe the quorum")
        return int(states[0].high_watermark)

    async def _read(self, asked: Mapping[int, Sequence[ConfigKey]], topic_keys: tuple[str, ...], take: _Take) -> None:
        """Call `take` for each answer. No response is kept, because together they can be very large."""
        keys = {TOPIC_CONFIG: topic_keys, BROKER_CONFIG: _DEFAULT_KEYS}

        async def read(server: int, address: Address) -> None:
            for chunk in chunks(asked[server], RESOURCES_MAX):
                await read_chunk(server, address, chunk)

        async def read_chunk(server: int, address: Address, chunk: Sequence[ConfigKey]) -> None:
            resources = tuple(configs.DescribeConfigsResource(kind, name, keys[kind]) for kind, name in chunk)
            ask = self._links.ask_controller if server == CONTROLLER else self._links.ask_at
            response = await ask(address, apis.DESCRIBE_CONFIGS, configs.DescribeConfigsRequest(resources))
            if len(response.results) != len(chunk):
                raise KafkaError("DescribeConfigs has left out some topics")
            refusals = set()
            for result in response.results:
                if not result.error_code or result.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    take(server, (result.resource_type, result.resource_name), result)
                elif server != CONTROLLER:
                    refusals.add(result.error_code)
            self._note_refusals(refusals)

        self._give_up(await ask_each(self._servers, read))

    def _note_refusals(self, codes: Collection[int]) -> None:
        """The refusal of one resource does not prevent the comparison of the others."""
        for code in codes:
            try:
                check_error(apis.DESCRIBE_CONFIGS, code)
            except KafkaError as exc:
                self.doubts.append(Doubt(str(exc), is_lasting=True))

    def _give_up(self, failures: Mapping[int, Doubt]) -> None:
        of_controller = Doubt("the active controller has stopped answering, or has changed: repeat the check")
        for server, doubt in failures.items():
            del self._servers[server]
            self.doubts.append(of_controller if server == CONTROLLER else doubt)


def _stored_values(result: configs.DescribeConfigsResult) -> dict[str, str]:
    """The configs that are set on the resource itself. Whatever it inherits may differ for good reasons."""
    if result.error_code:
        return {MISSING: "true"}
    source = ConfigSource.TOPIC if result.resource_type == TOPIC_CONFIG else ConfigSource.CLUSTER
    return {config.name: _canonical(config.value or "") for config in result.configs if config.config_source == source}


@lru_cache(maxsize=1024)
def _canonical(text: str) -> str:
    """A node reports a value as it was typed, and Kafka as it has parsed it."""
    number = retention.parse_limit(text)
    return ",".join(sorted(retention.parse_policy(text.lower()))) if number is None else str(number)


def _disputed(answers: Mapping[int, Mapping[str, str]]) -> Iterator[tuple[str, dict[int, str | None]]]:
    """Each key of one resource that differs, with the value at each server."""
    for key in set[str]().union(*answers.values()):
        values = {server: own.get(key) for server, own in answers.items() if key == MISSING or MISSING not in own}
        if len(set(values.values())) > 1:
            yield key, values
