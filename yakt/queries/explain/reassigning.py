"""Advice to run `yakt reassign`, which moves many replicas at once.

`yakt reassign` is a program and not a line, so it is named in a finding: what follows `Type: ` can always be sent
to a node.
"""

from collections.abc import Iterator, Sequence

from yakt.queries.explain.advice import Advice, Finding
from yakt.queries.explain.context import ExplainContext


def draining(context: ExplainContext, broker_ids: Sequence[int], purpose: str) -> Iterator[Advice]:
    """How to move all replicas away from these brokers. `purpose` starts the sentence."""
    return _plan_and_apply(context, purpose, "drain.json", f"--drain {','.join(map(str, broker_ids))}")


def balancing(context: ExplainContext, purpose: str) -> Iterator[Advice]:
    """How to spread the replicas evenly over all brokers. `purpose` starts the sentence."""
    return _plan_and_apply(context, purpose, "balance.json", "--balance")


def _plan_and_apply(context: ExplainContext, purpose: str, file: str, goal: str) -> Iterator[Advice]:
    if context.at is not None or not context.sees_brokers:
        return
    # A read-only node may have old files of the cluster, so the brokers themselves are asked.
    cluster = "" if context.takes_writes else " --bootstrap-server BROKER"
    yield Finding(
        f"{purpose}, run `yakt reassign plan {file} {goal}{cluster}`, and then "
        f"`yakt reassign apply {file} --throttle 50MiB{cluster}`."
    )
