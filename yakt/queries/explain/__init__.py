"""Answers EXPLAIN for a partition or a broker: why it is in its present state, and what to type to change that.

`partitions`, `offline` and `brokers` produce findings and suggestions as values (`advice`), which are formatted last.
Who may lead, and which writes are accepted, is never worked out here: the controller's own rules decide, through
`yakt.queries.what_if` and `yakt.queries.min_isr`, as they do for WHATIF and SUMMARY.

People paste suggestions during an outage. `tests/queries/test_following_advice.py` carries them out on simulated
brokers that hold records, and checks what happens to those.
"""

from yakt.image.image import MetadataImage
from yakt.metadata.entities import Entity, TopicPartition
from yakt.queries.explain.advice import duration, format_advice, type_
from yakt.queries.explain.brokers import explain_broker
from yakt.queries.explain.context import BrokersContext, ExplainContext, OutsideContext, is_simulated
from yakt.queries.explain.partitions import explain_partition

__all__ = [
    "BrokersContext",
    "ExplainContext",
    "OutsideContext",
    "broker",
    "duration",
    "entity",
    "is_simulated",
    "new_cluster_waits",
    "partition",
    "type_",
]


def entity(state: MetadataImage, context: ExplainContext, subject: Entity | TopicPartition) -> list[str]:
    """EXPLAIN of a partition or a broker. Raises RefusedError if there is none."""
    if isinstance(subject, TopicPartition):
        return partition(state, context, subject.topic, subject.partition)
    return broker(state, context, int(subject.name))


def partition(state: MetadataImage, context: ExplainContext, topic: str, number: int) -> list[str]:
    """The lines that explain a partition. Raises RefusedError if it has never existed."""
    advice = explain_partition(state, context, topic, number)
    return format_advice(advice, at=context.at, takes_writes=context.takes_writes)


def broker(state: MetadataImage, context: ExplainContext, broker_id: int) -> list[str]:
    """The lines that explain a broker. Raises RefusedError if it has never registered, or tried to."""
    return format_advice(explain_broker(state, context, broker_id), at=context.at, takes_writes=context.takes_writes)


def new_cluster_waits(missing: str) -> str:
    """Explain why nodes without a log elect no leader. `missing` names the nodes that are unreachable."""
    return (
        f"a new cluster is bootstrapped only when all its nodes have started once, and {missing} cannot be "
        "reached; start the other nodes, or check their addresses if they are running; if this cluster had data "
        "before, first check that the nodes' disks are mounted, and only if the disks are lost, use `yakt recover` "
        "or `yakt snapshot restore`"
    )
