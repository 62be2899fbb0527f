"""Queries are answered in every state that records can make: EXPLAIN of an odd partition once ended the node.

The records are of all types, with few different ids and names, so that they concern each other. What replay accepts
need not make sense: Kafka's controllers, and later versions of this one, write states that this one never does.
"""

import contextlib

from hypothesis import given

from tests.controller.cluster import SETTINGS
from tests.queries.images import (
    IMAGES,
    NAMES,
)
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.image.image import MetadataImage
from yakt.image.reported import reported
from yakt.metadata import queries as q
from yakt.metadata.acls import AclFilter
from yakt.metadata.entities import Entity
from yakt.queries import explain
from yakt.queries.answer import answer
from yakt.queries.changes import fetched_row
from yakt.queries.difference import NetChanges
from yakt.queries.explain import ExplainContext
from yakt.queries.in_words import in_words

CONTEXT = ExplainContext(
    settings=SETTINGS, sessions=None, now=Instant(0.0), leader="node 2", describe_offset="at offset {}".format
)
QUERIES: list[q.Query] = [
    q.ShowSummary(),
    q.ListBrokers(),
    q.ListBrokers(fenced=True, full=True, match="*1*", counts=True),
    q.ShowBroker(1, full=True, counts=True),
    q.ListTopics(),
    q.ListTopics(match="*", problems=True, full=True, counts=True),
    q.ShowTopic("t", full=True),
    q.ListPartitions(),
    q.ListPartitions(topic="t", broker=1),
    q.ListPartitions(leaderless=True, full=True),
    q.ListPartitions(under_replicated=True, leader=1),
    *(q.GetConfigs(Entity(kind, "1")) for kind in ("topic", "broker", "group", "client-metrics")),
    q.GetConfigs(Entity("topic", "t")),
    q.ListFeatures(),
    q.ListControllers(),
    q.ListProducers(full=True),
    q.ShowProducer(1),
    q.ListQuotas(),
    q.ListQuotas((("user", None),), full=True),
    q.ListScramCredentials(full=True),
    q.ListAcls(AclFilter(), full=True),
    q.ListTokens(full=True),
    q.FetchChanges(None),
    q.FetchChanges(0),
    q.FetchChanges(5, view=True, limit=1),
]


@given(IMAGES)
def test_every_query_answers_in_every_state_that_replay_accepts(image: MetadataImage) -> None:
    for query in QUERIES:
        with contextlib.suppress(RefusedError):
            answer(image, query)
    for number in range(-1, 4):
        with contextlib.suppress(RefusedError):
            explain.broker(image, CONTEXT, number)
        for topic in NAMES:
            with contextlib.suppress(RefusedError):
                explain.partition(image, CONTEXT, topic, number)
    by_name, by_id = NetChanges(by_topic_id=False), NetChanges(by_topic_id=True)
    for change in reported(image.recent_changes.since(0)):
        in_words(change)
        by_name.add(change)
        by_id.add(change)
    for last in (*by_name.differing(), *by_id.changed(view=False)):
        fetched_row(last.offset, last.change, full=True)
