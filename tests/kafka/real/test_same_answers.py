"""A controller of Kafka's newest release gets the same requests, drawn at random, and gives the same answers.

Left out is what differs on purpose (docs/kafka.md, "Differences from Kafka's controllers"), and requests with several
faults, of which either controller may name another first.
"""

from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any
from unittest import mock

import msgspec
import pytest

from tests.kafka.lab.random_operations import moves_as_in_kafka, unclean_elections_as_in_kafka
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tools import Tools
from tests.kafka.lab.twins import BROKERS, CONTROLLER_ID, Twins, running_twins
from tests.support.polling import until
from yakt.controller import restart_safety
from yakt.ids import ZERO_UUID, Uuid
from yakt.image.effective_configs import ConfigSource
from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers as broker_wire
from yakt.kafka.messages import configs as config_wire
from yakt.kafka.messages import topics as wire
from yakt.logfiles.state import load_image
from yakt.metadata.broker_configs import why_unusable
from yakt.metadata.config_keys import KNOWN_KEYS, TOPIC_KEYS
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import (
    BROKER_CONFIG,
    CLIENT_METRICS_CONFIG,
    ENTITY_KINDS,
    GROUP_CONFIG,
    TOPIC_CONFIG,
    PartitionRow,
)

pytestmark = [pytest.mark.processes, pytest.mark.slow]
CONFIG_REQUESTS, QUOTA_REQUESTS, PARTITION_REQUESTS = 300, 60, 250


async def test_kafkas_controller_gives_the_same_answers(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    async with running_twins(kafka_tools(NEWEST), tmp_path, has_tiered_storage=True) as twins:
        await _set_mutation_quotas(twins)  # Kafka's controller enforces them a moment later
        with mock.patch.object(restart_safety, "check_change"):  # Kafka's controller stores any size and any class.
            await _compare_configs(twins, Random(1))
        await _compare_chosen_changes(twins)
        with unclean_elections_as_in_kafka(), moves_as_in_kafka():
            await _compare_partitions(twins, Random(2))
        await _compare_mutation_quotas(twins, Random(3))
        theirs, ours = load_image(twins.data), twins.server.service.image
        assert _configs(ours) == _configs(theirs)
        assert _partitions(ours) == _partitions(theirs)


@pytest.mark.before_release
async def test_kafkas_controller_reports_the_same_defaults(kafka_tools, tmp_path):
    of_brokers = {"log.retention.hours": "720", "log.retention.bytes": "5000000", "log.cleanup.policy": "compact"}
    properties = of_brokers | {
        "min.insync.replicas": "2",
        "unclean.leader.election.enable": "true",
        "num.partitions": "6",
    }
    settings = {"min_insync_replicas": 2, "unclean_leader_election": True, "default_partitions": 6}
    dynamic = {"log.retention.bytes": "7000000", "message.max.bytes": "5000"}

    def values(result):
        return {config.name: (config.value, config.config_source) for config in result.configs}

    async def describe(client, resource_type, name):
        request = config_wire.DescribeConfigsRequest((config_wire.DescribeConfigsResource(resource_type, str(name)),))
        return values((await client.ask(apis.DESCRIBE_CONFIGS, 4, request)).results[0])

    async with running_twins(
        kafka_tools(NEWEST), tmp_path, properties=properties, broker_properties=of_brokers, **settings
    ) as twins:
        changes = tuple(config_wire.AlterConfig(*pair) for pair in dynamic.items())
        resource = config_wire.AlterConfigsResource(BROKER_CONFIG, "", changes)
        await twins.ask(apis.ALTER_CONFIGS, 2, config_wire.AlterConfigsRequest((resource,)))
        await until(lambda: describe(twins.kafka, BROKER_CONFIG, ""))

        theirs, ours = await twins.ask(
            apis.CREATE_TOPICS, 7, wire.CreateTopicsRequest((wire.CreatableTopic("t", 1, 3),))
        )
        assert values(ours.topics[0]) == values(theirs.topics[0])

        of_topic = await until(lambda: describe(twins.kafka, TOPIC_CONFIG, "t"))
        theirs = await describe(twins.kafka, BROKER_CONFIG, CONTROLLER_ID)
        ours = await describe(twins.yakt, BROKER_CONFIG, twins.server.node.id)
        assert ours == {name: theirs[name] for name in (*properties, *dynamic, "broker.session.timeout.ms")}

        # Only in DescribeConfigs, Kafka calls a retention from its file a default if that is given in hours.
        assert of_topic["retention.ms"] == ("2592000000", ConfigSource.DEFAULT)
        of_topic["retention.ms"] = ("2592000000", ConfigSource.STATIC)
        assert await describe(twins.yakt, TOPIC_CONFIG, "t") == of_topic


def _configs(image: MetadataImage) -> dict[str, dict[str, str]]:
    """The configs of each topic and of everything else that the test configures."""
    resources = [(TOPIC_CONFIG, topic.name) for topic in image.topics.rows()]
    resources += [(kind, name) for kind, names in NAMES.items() for name in names]
    return {f"{ENTITY_KINDS[kind]}/{name}": dict(image.configs_set(kind, name)) for kind, name in resources}


def _partitions(image: MetadataImage) -> dict[str, Any]:
    """The partitions that were given replicas by hand, without the ids of their topics."""
    return {
        row.name: msgspec.structs.replace(row, topic_id=ZERO_UUID, offset=0)
        for row in image.partitions.rows()
        if row.topic.startswith(MOVED)
    }


# --- configs ----------------------------------------------------------------------------------------------------------

# No number here has spaces around it, because YAKt stores it without them, unlike Kafka.
VALUES = (
    "-3", "-2", "-1", "0", "1", "2", "5", "9", "10", "14", "100", "1000", "5000", "15000", "30000", "45000", "60000",
    "3600000", "604800000", "1048576", "2147483647", "2147483648", "9223372036854775807", "9223372036854775808",
    "true", "false", "TRUE", "compact", "delete", "compact,delete", "delete,delete", "gzip", "zstd", "none",
    "producer", "CreateTime", "LogAppendTime", "0.5", "1.5", "*", "0:1", "0:1,1:2", "x", "earliest", "latest",
    "by_duration:PT1H", "by_duration:1", "read_committed", "client_id=a.*", "a,b", "a,,b", "", "+5",
    "0:1,", ",0:1", "*,", "compact,", " gzip", "sticky", "__dlq", "a,a",
)  # fmt: skip
NAMES = {BROKER_CONFIG: ("", "1"), GROUP_CONFIG: ("g", "h"), CLIENT_METRICS_CONFIG: ("m", "n")}
BROKER_KEYS = (
    "log.retention.ms",
    "log.cleanup.policy",
    "num.io.threads",
    "log.segment.bytes",
    "metric.reporters",
    "other",
)
TIERED_STORAGE = [key for key in TOPIC_KEYS if key.startswith(("remote.", "retention.", "local."))] + ["cleanup.policy"]
OF_KAFKA_3 = {"message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms"}
SET, DELETE, APPEND, SUBTRACT = range(4)


def _setting(random: Random, resource_type: int) -> tuple[str, str]:
    """A config and a value, which fits in most cases."""
    keys = KNOWN_KEYS.get(ENTITY_KINDS[resource_type])
    if keys is None:
        # Unlike Kafka's controllers, YAKt refuses values that brokers cannot use.
        name = random.choice(BROKER_KEYS)
        return name, random.choice([value for value in VALUES if value and why_unusable(name, value) is None])
    is_tiered = resource_type == TOPIC_CONFIG and random.random() < 0.4
    name = random.choice(TIERED_STORAGE if is_tiered else sorted(keys.keys() - OF_KAFKA_3))
    fitting = [value for value in VALUES if keys[name].check(value) is None]
    return name, random.choice(fitting if random.random() < 0.8 else VALUES)


def _operation(random: Random, resource_type: int) -> int:
    # Kafka's controller knows no lists among the configs of client metrics.
    operations = (SET, SET, SET, SET, SET, DELETE, APPEND, SUBTRACT)
    return random.choice(operations[:-2] if resource_type == CLIENT_METRICS_CONFIG else operations)


def _change_configs(
    random: Random, resource_type: int, name: str, settings: dict[str, str], *, is_check: bool
) -> tuple[Api, int, Any]:
    """A request that changes these configs of a resource."""
    if random.random() < 0.3:
        replaced = tuple(config_wire.AlterConfig(*setting) for setting in settings.items())
        resource = config_wire.AlterConfigsResource(resource_type, name, replaced)
        return apis.ALTER_CONFIGS, 2, config_wire.AlterConfigsRequest((resource,), is_check)
    changes = tuple(
        config_wire.IncrementalAlterConfig(key, _operation(random, resource_type), value or "x")
        for key, value in settings.items()
    )
    changed = config_wire.IncrementalAlterConfigsResource(resource_type, name, changes)
    return apis.INCREMENTAL_ALTER_CONFIGS, 1, config_wire.IncrementalAlterConfigsRequest((changed,), is_check)


async def _compare_configs(twins: Twins, random: Random) -> None:
    topics: list[str] = []
    for number in range(CONFIG_REQUESTS):
        resource_type = random.choice((TOPIC_CONFIG, TOPIC_CONFIG, TOPIC_CONFIG, *NAMES))
        # The errors of client metrics have different codes, so there is only one.
        count = 1 if resource_type == CLIENT_METRICS_CONFIG else random.choice((1, 1, 2, 3))
        settings = dict(_setting(random, resource_type) for _ in range(count))
        is_check = random.random() < 0.1
        if resource_type == TOPIC_CONFIG and (not topics or random.random() < 0.2):
            configs = tuple(wire.CreatableTopicConfig(*setting) for setting in settings.items())
            topic = wire.CreatableTopic(f"configured{number}", 1, 1, (), configs)
            asked: Any = wire.CreateTopicsRequest((topic,), validate_only=is_check)
            theirs, ours = [answer.topics[0] for answer in await twins.ask(apis.CREATE_TOPICS, 7, asked)]
            if not ours.error_code and not is_check:
                topics.append(topic.name)
        else:
            name = random.choice(topics if resource_type == TOPIC_CONFIG else NAMES[resource_type])
            api, version, asked = _change_configs(random, resource_type, name, settings, is_check=is_check)
            theirs, ours = [answer.responses[0] for answer in await twins.ask(api, version, asked)]
        assert ours.error_code == theirs.error_code, (number, asked, ours, theirs)


THROTTLED = "leader.replication.throttled.replicas"
CHOSEN_CHANGES = (
    *([(THROTTLED, SET, value)] for value in ("0:1,", ",", "*,", "*,*", "0:1,*", ",0:1,,1:2")),
    [(THROTTLED, APPEND, "2:3,2:3,")],
    [(THROTTLED, SUBTRACT, "0:1,")],
    [("cleanup.policy", SET, "delete,")],
    [("cleanup.policy", APPEND, "compact,")],
    [("cleanup.policy", SUBTRACT, "compact,")],
    [("remote.copy.lag.ms", SET, "2000"), ("retention.ms", SET, "1000")],
    [("remote.storage.enable", SET, "true")],
    [("remote.storage.enable", SET, "true"), ("remote.copy.lag.ms", SET, "1000")],
    [("local.retention.ms", SET, "999")],
    [("remote.copy.lag.ms", SET, "-1"), ("local.retention.ms", SET, "0")],
    [("remote.copy.lag.bytes", SET, "5")],
    [("retention.bytes", SET, "4")],
    [("retention.bytes", SET, "9"), ("local.retention.bytes", SET, "5")],
)
"""Changes of one topic, in this order, that random requests would seldom reach."""


async def _compare_chosen_changes(twins: Twins) -> None:
    await twins.ask(apis.CREATE_TOPICS, 7, wire.CreateTopicsRequest((wire.CreatableTopic("chosen", 1, 1),)))
    for changes in CHOSEN_CHANGES:
        configs = tuple(config_wire.IncrementalAlterConfig(*change) for change in changes)
        resource = config_wire.IncrementalAlterConfigsResource(TOPIC_CONFIG, "chosen", configs)
        asked = config_wire.IncrementalAlterConfigsRequest((resource,))
        theirs, ours = [answer.responses[0] for answer in await twins.ask(apis.INCREMENTAL_ALTER_CONFIGS, 1, asked)]
        assert ours.error_code == theirs.error_code, (changes, ours, theirs)


# --- the quota controller_mutation_rate -------------------------------------------------------------------------------

QUOTAS: dict[str, tuple[tuple[tuple[str, str | None], ...], float]] = {
    "ann": ((("user", "ann"),), 0.1),
    "bob": ((("user", "bob"), ("client-id", "tool")), 0.5),
    "cid": ((("user", "cid"), ("client-id", None)), 0.02),
}
"""The entity and the rate of each user's quota."""


async def _set_mutation_quotas(twins: Twins) -> None:
    for entity, rate in QUOTAS.values():
        change = config_wire.AlterClientQuotasOp("controller_mutation_rate", rate)
        parts = tuple(config_wire.AlterClientQuotasEntity(*part) for part in entity)
        entry = config_wire.AlterClientQuotasEntry(parts, (change,))
        answers = await twins.ask(apis.ALTER_CLIENT_QUOTAS, 1, config_wire.AlterClientQuotasRequest((entry,)))
        assert [answer.entries[0].error_code for answer in answers] == [0, 0]


async def _compare_mutation_quotas(twins: Twins, random: Random) -> None:
    for number in range(QUOTA_REQUESTS):
        topic = wire.CreatableTopic(f"limited{number}", random.choice((1, 1, 2, 5)), 1)
        body = wire.CreateTopicsRequest((topic,), validate_only=random.random() < 0.2)
        user, version = random.choice(("dan", *QUOTAS)), random.choice((5, 6, 7))
        theirs, ours = [
            await client.forward(user, apis.CREATE_TOPICS, version, body) for client in (twins.kafka, twins.yakt)
        ]
        assert ours.topics[0].error_code == theirs.topics[0].error_code, (number, user, body, ours, theirs)
        # Time passes between the two answers.
        assert ours.throttle_time_ms == pytest.approx(theirs.throttle_time_ms, rel=0.05, abs=2000)


# --- partitions -------------------------------------------------------------------------------------------------------

MOVED = "moved"
ASSIGNMENTS = ((1,), (2, 3), (1, 2, 3), (3, 4, 5), (5, 1, 2), (4, 1))


async def _compare_partitions(twins: Twins, random: Random) -> None:
    """Brokers fail and return, leaders change ISRs, and partitions are reassigned."""
    ids: dict[str, tuple[Uuid, Uuid]] = {}
    for number, replicas in enumerate(ASSIGNMENTS):
        configs = (wire.CreatableTopicConfig("unclean.leader.election.enable", "true"),) if number % 3 == 1 else ()
        assignment = (wire.CreatableReplicaAssignment(0, replicas),)
        topic = wire.CreatableTopic(f"{MOVED}{number}", -1, -1, assignment, configs)
        theirs, ours = await twins.ask(apis.CREATE_TOPICS, 7, wire.CreateTopicsRequest((topic,)))
        ids[topic.name] = theirs.topics[0].topic_id, ours.topics[0].topic_id
    fenced: set[int] = set()
    for number in range(PARTITION_REQUESTS):
        image = twins.server.service.image
        name = random.choice(list(ids))
        row = image.partitions.get((ids[name][1], 0))
        assert row is not None
        chance = random.random()
        if chance < 0.15:
            broker_id = random.choice(BROKERS)
            wants_fence = broker_id not in fenced and len(fenced) < 3
            (fenced.add if wants_fence else fenced.discard)(broker_id)
            theirs, ours = await twins.beat(broker_id, want_fence=wants_fence)
        elif chance < 0.6 and row.leader != NO_LEADER:
            isr = tuple(
                replica
                for replica in row.replicas
                if replica == row.leader or (replica not in fenced and random.random() < 0.7)
            )
            theirs, ours = await _alter_isr(twins, row, ids[name], isr)
        elif chance < 0.65:
            one = (wire.ElectLeadersTopicPartitions(name, (0,)),)
            theirs, ours = await twins.ask(apis.ELECT_LEADERS, 2, wire.ElectLeadersRequest(random.choice((0, 1)), one))
        else:
            theirs, ours = await _reassign(twins, random, row)
        assert _codes(ours) == _codes(theirs), (number, row, ours, theirs)


async def _alter_isr(twins: Twins, row: PartitionRow, ids: tuple[Uuid, Uuid], isr: tuple[int, ...]) -> list[Any]:
    """The state of the partition in both answers to its leader."""
    change = broker_wire.AlterPartitionPartition(0, row.leader_epoch, isr, partition_epoch=row.partition_epoch)
    answers = []
    for client, epoch, topic_id in zip((twins.kafka, twins.yakt), twins.epochs[row.leader], ids, strict=True):
        topic = broker_wire.AlterPartitionTopic(topic_id, (change,))
        request = broker_wire.AlterPartitionRequest(row.leader, epoch, (topic,))
        answer = await client.ask(apis.ALTER_PARTITION, 2, request)
        answers.append(answer.topics[0].partitions[0])
    return answers


async def _reassign(twins: Twins, random: Random, row: PartitionRow) -> tuple[Any, Any]:
    """Start a reassignment, or cancel the one that is under way."""
    is_moving = row.adding or row.removing
    target = tuple(random.sample(BROKERS, random.choice((1, 2, 3, 4))))
    if random.random() < 0.1:
        target = random.choice(((), (1, 1), (1, 99)))
    replicas = None if is_moving or random.random() < 0.1 else target
    one = wire.ReassignableTopic(row.topic, (wire.ReassignablePartition(0, replicas),))
    request = wire.AlterPartitionReassignmentsRequest(
        allow_replication_factor_change=random.random() < 0.7, topics=(one,)
    )
    return await twins.ask(apis.ALTER_PARTITION_REASSIGNMENTS, 1, request)


def _codes(answer: Any) -> Any:
    """What must be equal of an answer: all of it, except for the texts of errors."""
    if isinstance(answer, msgspec.Struct):
        values = {name: getattr(answer, name) for name in answer.__struct_fields__ if name != "error_message"}
        return {name: _codes(value) for name, value in values.items()}
    return tuple(map(_codes, answer)) if isinstance(answer, tuple) else answer
