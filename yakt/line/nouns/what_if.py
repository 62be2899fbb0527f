"""WHATIF …: what the loss of brokers would do to partitions and to the quorum."""

from collections.abc import Mapping

from yakt.line.arguments import REPLICAS_MAX, Boolean, BrokerIds, Choice, Integer, KeysError, Text, TopicNames
from yakt.line.registry import Argument, CommandSpec, Example, Option
from yakt.metadata.limits import WHAT_IF_MS
from yakt.metadata.queries import WhatIfDown, WhatIfEach

MIN_ISR = Option(
    key="min-isr",
    type=Integer(1, REPLICAS_MAX),
    text=(
        "the min.insync.replicas in the brokers' server.properties, used if the metadata log has no value "
        "(default: the node's setting, or 1)"
    ),
)
_OPTIONS = (
    MIN_ISR,
    Option(key="except", type=TopicNames(), text="topics to ignore", fields=("except_topics",)),
    Option(
        key="except-unavoidable",
        type=Boolean(),
        text="true: ignore partitions that are fully in sync, but have too few replicas to lose one",
    ),
)
_NOTES = (
    "reasons= lists why the outage is unsafe apart from the partitions: quorum loss, or missing information.",
    "at_risk= counts the partitions whose min ISR is unknown; if there are any, the answer is unsafe until "
    "you give min-isr=.",
    "already_down= lists the brokers that are fenced already, and already_offline= counts the partitions that have "
    "a replica on one of the brokers and are offline already. safe= judges only the further harm.",
    "left_out= counts the affected partitions that the two except options exclude, and left_out_topics= their topics.",
    "With safe=false, `yakt whatif` exits with status 5. Without timeout=, the command may run for up to two minutes.",
)


def _refuse_no_selection(fields: Mapping[str, object]) -> None:
    if not fields.get("brokers") and fields.get("rack") is None:
        raise KeysError("brokers", " or rack= must say which brokers are down, such as brokers=[11,12] or rack=r1")


WHAT_IF = (
    CommandSpec(
        name="WHATIF DOWN",
        kind="read",
        text="List the partitions that would be affected if the given brokers were all down. Changes nothing.",
        command=WhatIfDown,
        options=(
            Option(key="brokers", type=BrokerIds(), text="the brokers that are assumed to be down"),
            Option(key="rack", type=Text(low=1), text="assume that all brokers of this rack are down"),
            *_OPTIONS,
        ),
        paged=True,
        works_ms=WHAT_IF_MS,
        refuse=_refuse_no_selection,
        rows=("partition",),
        reply=(
            "safe",
            "brokers",
            "offline",
            "unclean",
            "below_min_isr",
            "moved",
            "quorum",
            "assumed_min_isr",
            "count",
            "offset",
        ),
        notes=(
            "effect= is offline (no leader), unclean (the new leader may lack records) or below_min_isr "
            "(under min ISR: writes with acks=all are refused).",
            "leader= and isr= show the state afterwards. moved= counts all partitions whose leader would change.",
            "quorum=kept means that a majority of all voters is known to keep running, even if the given brokers are "
            "combined servers. The other values are lost and unknown.",
            "The metadata log does not include the brokers' server.properties. If the answer depends on the "
            "min ISR in those files, assumed_min_isr= is the value that was used for it, and otherwise null.",
            *_NOTES,
        ),
        examples=(
            Example(line="WHATIF DOWN brokers=[11]", text="is it safe to restart broker 11 now?"),
            Example(
                line="WHATIF DOWN rack=r1 min-isr=2",
                text="if the brokers' server.properties have min.insync.replicas=2",
            ),
            Example(line="WHATIF DOWN brokers=[11] except=scratch", text="if the topic scratch may be offline"),
        ),
    ),
    CommandSpec(
        name="WHATIF EACH",
        kind="read",
        text="For each broker or rack, count the partitions affected if it alone were down, as in a rolling restart.",
        command=WhatIfEach,
        arguments=(
            Argument(
                name="unit", type=Choice(("broker", "rack")), text="whether one broker or one rack is down at a time"
            ),
        ),
        options=_OPTIONS,
        paged=True,
        works_ms=WHAT_IF_MS,
        rows=("broker", "rack"),
        reply=("safe", "assumed_min_isr", "count", "offset"),
        notes=("Each row has the same counts as WHATIF DOWN. safe= in the OK line covers all pages.", *_NOTES),
        examples=(Example(line="WHATIF EACH broker", text="would a rolling restart harm any partition?"),),
    ),
)
