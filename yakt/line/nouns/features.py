"""FEATURE …: set and list feature levels; and CONTROLLER LIST."""

from collections.abc import Mapping, Sequence

from yakt.line.arguments import Choice, Integer
from yakt.line.registry import CommandSpec, Example, FreeOptions, JointField, Option
from yakt.metadata.commands import FeatureChange, SetFeatures
from yakt.metadata.features import RECORD_CHANGES
from yakt.metadata.queries import ListControllers, ListFeatures


def _join_changes(levels: Sequence[tuple[str, int]], downgrade: str = "") -> tuple[FeatureChange, ...]:
    return tuple(FeatureChange(name, level, downgrade) for name, level in levels)


def _split_changes(changes: Sequence[FeatureChange]) -> Mapping[str, object]:
    levels = tuple((change.name, change.level) for change in changes)
    return {"levels": levels, "downgrade": changes[0].downgrade} if changes[0].downgrade else {"levels": levels}


FEATURES = (
    CommandSpec(
        name="FEATURE SET",
        kind="write",
        text="Upgrade or downgrade feature levels. If any change is refused, none is applied.",
        command=SetFeatures,
        joint=(JointField(field="changes", parts=("levels", "downgrade"), join=_join_changes, split=_split_changes),),
        options=(
            Option(
                key="downgrade",
                type=Choice(("safe", "unsafe")),
                text=(
                    "required to lower a level; safe and unsafe are equivalent, because neither allows a "
                    "downgrade that loses metadata"
                ),
            ),
        ),
        free=FreeOptions(
            prefix="",
            field="levels",
            type=Integer(0, 32767),
            text="the name of a feature, and its new level",
            required=True,
        ),
        reply=("offset",),
        notes=(
            "Every registered broker and controller must support the new level. kraft.version can only be "
            "raised. metadata.version cannot be downgraded below any of these levels once it has reached it: "
            f"{', '.join(map(str, RECORD_CHANGES))}.",
        ),
        examples=(
            Example(
                line="FEATURE SET kraft.version=1",
                text="store the voters in the log, for brokers with controller.quorum.bootstrap.servers",
            ),
            Example(
                line="FEATURE SET metadata.version=25 group.version=1 transaction.version=2",
                text="the features of Kafka 4.0, if no broker is older",
            ),
            Example(line="FEATURE SET metadata.version=20 downgrade=safe", text="downgrade metadata.version"),
        ),
    ),
    CommandSpec(
        name="FEATURE LIST",
        kind="read",
        text="List the features with their levels, and the levels that YAKt supports.",
        command=ListFeatures,
        rows=("feature",),
        reply=("count", "offset", "warning", "hint"),
        notes=(
            "With `read=local`, a node that has not received the cluster's first records yet lists no features.",
            "If all brokers and nodes support higher levels, `hint` is the command that sets them. After "
            "that, brokers of earlier releases cannot join.",
            "If enabling eligible leader replicas could lower a broker's min.insync.replicas, the hint leaves that "
            "feature out. `warning` then says what to set first.",
        ),
    ),
    CommandSpec(
        name="CONTROLLER LIST",
        kind="read",
        text="List the registered controllers, each with its incarnation id and its address for Kafka brokers.",
        command=ListControllers,
        rows=("controller",),
        reply=("count", "offset"),
    ),
)
