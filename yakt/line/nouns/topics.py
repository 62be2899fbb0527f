"""TOPIC …: create, delete, list and show topics."""

from collections.abc import Mapping

from yakt.errors import RefusedError
from yakt.line.arguments import INT32_MAX, REPLICAS_MAX, Boolean, Integer, KeysError, ReplicaAssignment, Text
from yakt.line.common_options import FULL
from yakt.line.nouns.common_arguments import TOPIC_NAME
from yakt.line.registry import CommandSpec, Example, FreeOptions, Option
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata import errors
from yakt.metadata.commands import CreateTopic, DeleteTopic
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.queries import ListTopics, ShowTopic


def _refuse_counts_with_assignment(fields: Mapping[str, object]) -> None:
    for key in ("partitions", "replication"):
        if fields.get("assignment") is not None and fields.get(key) is not None:
            raise KeysError("assignment", f" and {key}= cannot be used together: the assignment determines both counts")


def refuse_empty_topic(command: CreateTopic) -> RefusedError | None:
    """Refuse a partition count or replication factor of 0 or -1 from a client, because it is most likely a mistake.

    Lines that nodes forward may have them: the HTTP API can create a topic without partitions.
    """
    if command.partitions is not None and command.partitions < 1:
        return errors.invalid_partitions("a topic needs at least one partition", asked=command.partitions)
    if command.replication is not None and command.replication < 1:
        return errors.invalid_replication_factor(command.replication)
    return None


TOPICS = (
    CommandSpec(
        name="TOPIC CREATE",
        kind="write",
        text="Create a topic and place its replicas.",
        command=CreateTopic,
        arguments=(TOPIC_NAME,),
        options=(
            Option(
                key="partitions",
                type=Integer(-1, INT32_MAX),
                text="the number of partitions (default: from the configuration)",
            ),
            Option(
                key="replication",
                type=Integer(-1, REPLICAS_MAX),
                text="the replication factor (default: the setting default_replication, or 3; 1 without Kafka brokers)",
            ),
            Option(
                key="assignment",
                type=ReplicaAssignment(),
                text="a manual replica assignment: the brokers of each partition, with the preferred leader first",
            ),
        ),
        free=FreeOptions(
            prefix="config.",
            field="configs",
            type=Text(LINE_SIZE_MAX),  # the controller says which values are too long, with Kafka's error
            text="a topic config, using Kafka's config name",
            known=frozenset(f"config.{key}" for key in TOPIC_KEYS),
        ),
        refuse=_refuse_counts_with_assignment,
        reply=("offset", "id", "partitions", "replication"),
        examples=(
            Example(line="TOPIC CREATE orders partitions=6 replication=3", text="6 partitions with 3 replicas each"),
            Example(
                line="TOPIC CREATE log assignment=[[1,2],[2,1]] config.retention.ms=604800000",
                text="2 partitions on brokers 1 and 2",
            ),
        ),
    ),
    CommandSpec(
        name="TOPIC DELETE",
        kind="write",
        text="Delete a topic with its partitions and configs.",
        command=DeleteTopic,
        arguments=(TOPIC_NAME,),
        reply=("offset", "id"),
    ),
    CommandSpec(
        name="TOPIC LIST",
        kind="read",
        text="List the topics.",
        command=ListTopics,
        options=(
            Option(key="match", type=Text(1024), text="only names that match this pattern, such as orders-*"),
            Option(
                key="problems",
                type=Boolean(),
                text="true: only topics with offline, under-replicated, under min ISR or deleted partitions",
            ),
            Option(
                key="counts",
                type=Boolean(),
                text=(
                    "true: include each topic's partition counts as leaderless= (offline), under_replicated=, "
                    "below_min_isr= and, if there are any, deleted_partitions="
                ),
            ),
            FULL,
        ),
        paged=True,
        rows=("topic",),
        reply=("count", "offset"),
    ),
    CommandSpec(
        name="TOPIC SHOW",
        kind="read",
        text="List the partitions of a topic.",
        command=ShowTopic,
        arguments=(TOPIC_NAME,),
        options=(FULL,),
        paged=True,
        rows=("partition",),
        reply=("count", "offset"),
    ),
)
