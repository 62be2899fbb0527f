"""WHATIF …: what the loss of brokers would do to partitions and to the quorum."""

from collections.abc import Mapping

from yakt.line.arguments import REPLICAS_MAX, Boolean, BrokerIds, Choice, Integer, KeysError, Text, TopicNames
from yakt.line.registry import Argument, CommandSpec, Example, Option
from yakt.metadata.limits import WHAT_IF_MS
from yakt.metadata.queries import WhatIfDown, WhatIfEach

MIN_ISR = Option(
    key="min-isr",
    type=Integer(1, REPLICAS_MAX),
    text="min.insync.replicas of the brokers' files, where the log has none (default: the node's setting, or 1)",
)
_OPTIONS = (
    MIN_ISR,
    Option(key="except", type=TopicNames(), text="these topics do not count", fields=("except_topics",)),
    Option(
        key="except-unavoidable",
        type=Boolean(),
        text="true: partitions do not count that are fully in sync, but have too few replicas to spare one",
    ),
)
_NOTES = (
    "reasons= says why it is not safe, apart from partitions: the quorum, or something that is not known.",
    "at_risk= counts partitions whose minimum is not known; it is not safe without min-isr=.",
    "left_out= counts the partitions that would suffer but do not count, and left_out_topics= their topics.",
    "With safe=false, `yakt whatif` exits with status 5. Without timeout=, it may work for two minutes.",
)


def _refuse_no_selection(fields: Mapping[str, object]) -> None:
    if not fields.get("brokers") and fields.get("rack") is None:
        raise KeysError("brokers", " or rack= must say which brokers are away, such as brokers=[11,12] or rack=r1")


WHAT_IF = (
    CommandSpec(
        name="WHATIF DOWN",
        kind="read",
        text="List the partitions that would suffer if some brokers were all away. It changes nothing.",
        command=WhatIfDown,
        options=(
            Option(key="brokers", type=BrokerIds(), text="the brokers that are away"),
            Option(key="rack", type=Text(low=1), text="all brokers of this rack are away"),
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
            "effect= is offline (no leader), unclean (a leader that may lack records) or below_min_isr (no acks=all).",
            "leader= and isr= are the state afterwards. moved= counts all partitions that get another leader.",
            "quorum= is kept if a majority of the voters is known to work without these ids, else lost or unknown.",
            "The log lacks the brokers' files: assumed_min_isr= is min-isr= if that was needed, otherwise null.",
            *_NOTES,
        ),
        examples=(
            Example(line="WHATIF DOWN brokers=[11]", text="may broker 11 be restarted now?"),
            Example(line="WHATIF DOWN rack=r1 min-isr=2", text="if the brokers' files have min.insync.replicas=2"),
            Example(line="WHATIF DOWN brokers=[11] except=scratch", text="if the topic scratch may be offline"),
        ),
    ),
    CommandSpec(
        name="WHATIF EACH",
        kind="read",
        text="Count the partitions that would suffer if each broker or rack alone were away, as in a rolling restart.",
        command=WhatIfEach,
        arguments=(Argument(name="unit", type=Choice(("broker", "rack")), text="what is away at a time"),),
        options=_OPTIONS,
        paged=True,
        works_ms=WHAT_IF_MS,
        rows=("broker", "rack"),
        reply=("safe", "assumed_min_isr", "count", "offset"),
        notes=("Each line has the counts of WHATIF DOWN. safe= in the OK is about all pages.", *_NOTES),
        examples=(Example(line="WHATIF EACH broker", text="would a rolling restart harm any partition?"),),
    ),
)
