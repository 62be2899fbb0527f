"""CONFIG …: set, get and delete configs."""

from yakt.line.arguments import Text
from yakt.line.nouns.common_arguments import ENTITY
from yakt.line.registry import Argument, CommandSpec, Example, FreeOptions
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata.commands import DeleteConfigs, SetConfigs
from yakt.metadata.config_keys import CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS
from yakt.metadata.queries import GetConfigs

CONFIGS = (
    CommandSpec(
        name="CONFIG SET",
        kind="write",
        text="Set dynamic configs, using Kafka's config names.",
        command=SetConfigs,
        arguments=(ENTITY,),
        free=FreeOptions(
            prefix="",
            field="values",
            type=Text(LINE_SIZE_MAX),  # the controller says which values are too long, with Kafka's error
            text="the name of a config, and its value",
            known=frozenset((*TOPIC_KEYS, *GROUP_KEYS, *CLIENT_METRICS_KEYS)),
            required=True,
        ),
        reply=("offset", "warning"),
        examples=(
            Example(line="CONFIG SET topic/orders segment.jitter.ms=60000 preallocate=false", text="two configs"),
            Example(line="CONFIG SET broker/ log.roll.jitter.ms=60000", text="a cluster-wide default for all brokers"),
        ),
    ),
    CommandSpec(
        name="CONFIG GET",
        kind="read",
        text="List the configs that are set for a topic, a broker, a group or client metrics.",
        command=GetConfigs,
        arguments=(ENTITY,),
        rows=("config",),
        reply=("count", "offset"),
        examples=(Example(line="CONFIG GET topic/orders", text="the topic's overrides, without the defaults"),),
    ),
    CommandSpec(
        name="CONFIG DELETE",
        kind="write",
        text="Delete config overrides, so that the defaults apply again.",
        command=DeleteConfigs,
        arguments=(
            ENTITY,
            Argument(name="KEY", type=Text(1024, low=1), text="the name of a config", fields=("keys",), repeated=True),
        ),
        reply=("offset", "warning"),
        examples=(Example(line="CONFIG DELETE topic/orders segment.jitter.ms", text="one config"),),
    ),
)
