"""EXPLAIN of the topic policies that apply to a partition's topic, and of the rules that the topic breaks."""

from collections.abc import Iterator

from yakt.controller.policies import PolicyJudge
from yakt.image.image import MetadataImage
from yakt.image.lookups import find_topic
from yakt.metadata.policies import TopicPolicy
from yakt.queries.explain.advice import Finding
from yakt.queries.explain.context import ExplainContext


def explain_policies(state: MetadataImage, context: ExplainContext, topic: str) -> Iterator[Finding]:
    """The policies are in this node's file, so nothing is known about those of the past."""
    if not context.settings.topic_policies or context.at is not None:
        return
    judge = PolicyJudge(context.settings)
    for number, policy in judge.policies_of(topic):
        yield Finding(f"Topic policy {number} applies to {topic}: {'; '.join(_rules(policy))}.")
    for number, rule, what in judge.violations_of(state, find_topic(state, topic)):
        if rule != "configs" or context.sees_configs(topic):
            yield Finding(f"The topic breaks policy {number}: {what}. Only a change for the worse is refused.")


def _rules(policy: TopicPolicy) -> Iterator[str]:
    if policy.protected:
        yield "it is protected"
    if not policy.allow_creation:
        yield "it could not be created again"
    if policy.min_replication is not None:
        yield f"the replication factor must be at least {policy.min_replication}"
    if policy.max_partitions is not None:
        yield f"it may have at most {policy.max_partitions} partitions"
    yield from map(str, policy.configs)
