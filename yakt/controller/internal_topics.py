"""Refuses to delete or resize the topics in which Kafka's brokers keep their own state. Pure.

A pattern such as `kafka-topics.sh --delete --topic '.*offsets'` matches them, and Kafka's tools cannot show a warning.
Their configs and replicas can still be changed, because repairs need that. A topic policy can protect those too.
"""

from yakt.controller.decision import DecisionContext
from yakt.controller.policies import is_protected
from yakt.metadata import errors
from yakt.metadata.recommended import INTERNAL_TOPIC_CONTENTS
from yakt.metadata.rows import TopicRow


def check_deletion(topic: TopicRow, context: DecisionContext) -> None:
    """Raise RefusedError (POLICY_VIOLATION) unless this topic, or a partition of it, may be deleted."""
    _refuse(topic, context, "a deletion loses")


def check_enlargement(topic: TopicRow, context: DecisionContext) -> None:
    """Raise RefusedError (POLICY_VIOLATION) unless this topic may get more partitions.

    Brokers choose the partition of a group or a transaction by a hash, modulo the number of partitions.
    """
    if topic.partitions:
        _refuse(topic, context, "with more partitions, which cannot be undone, the brokers no longer find")


def _refuse(topic: TopicRow, context: DecisionContext, harm: str) -> None:
    contents = INTERNAL_TOPIC_CONTENTS.get(topic.name)
    if contents is None or not context.settings.protects_internal_topics or context.origin.override_policy:
        return
    if is_protected(context.settings.topic_policies, topic.name):
        return  # The policy refuses this with its own message, and the setting would not help.
    raise errors.policy_violation(
        f"{topic.name} is an internal topic of Kafka: {harm} {contents}. If you mean that, give YAKt's command the "
        "option override-policy, or set protect_internal_topics = false in [controller] of every node.",
        topic=topic.name,
    )
