"""Which commands Kafka's brokers can answer, so that they work with `--bootstrap-server` and without a node. Pure."""

from typing import TypeAlias

from yakt.metadata import queries as q
from yakt.metadata.request import Request

Read: TypeAlias = (
    q.WhatIfDown
    | q.WhatIfEach
    | q.Explain
    | q.ShowQuorum
    | q.ShowSummary
    | q.ListPartitions
    | q.ListBrokers
    | q.ShowBroker
    | q.ListTopics
    | q.ShowTopic
)
"""The reads that are answered from one description of the cluster. CHECK needs more requests."""


def can_ask_brokers(command: type) -> bool:
    """Whether brokers can answer at least some forms of a command."""
    return issubclass(command, Read | q.CheckCluster)


def brokers_can_answer(request: object) -> bool:
    """Whether brokers can answer a parsed line. They know neither the past, nor the state of a node."""
    if not isinstance(request, Request) or request.options.at_offset is not None:
        return False
    match request.command:
        case q.Explain() as explain:
            return explain.subject is not None and explain.at is None
        case q.ListBrokers() as listing:
            return not listing.throttled
        case command:
            return can_ask_brokers(type(command))
