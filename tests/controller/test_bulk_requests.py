"""A bulk request of Kafka's protocol gives the same records and answers as its partitions one at a time.

Two equal clusters get the same drawn requests, one whole and the other item by item. The limits of a piece, a run and
an operation are a few items here. `YAKT_TEST_SEEDS=5-500` tries other seeds.
"""

import os
import re
from random import Random

import attrs
import pytest
from msgspec import Struct
from msgspec.structs import astuple, replace

from tests.controller.cluster import SETTINGS, Cluster
from tests.kafka.harness import CALLER, context
from yakt.controller import active, batches, partitions, record_writer
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.kafka import apis
from yakt.kafka import partitions as kafka_partitions
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.handlers import HANDLERS
from yakt.kafka.messages import brokers, configs, topics
from yakt.metadata import commands as c
from yakt.metadata.codec import decode_batch
from yakt.metadata.directories import LOST
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.policies import TopicPolicy
from yakt.metadata.rows import TOPIC_CONFIG

FIRST, LAST = map(int, os.environ.get("YAKT_TEST_SEEDS", "1-12").split("-"))
BROKERS = (11, 12, 13, 14, 15)
TOPICS = ("a", "b", "guarded")
PARTITIONS = 8
POLICIES = (TopicPolicy(topics=("guarded",), min_replication=3),)
REQUESTS = 30


@attrs.frozen
class Bulk:
    """`request` makes a request of any of the items."""

    api: apis.Api
    items: list
    request: object
    key: object = None
    """If set, an item is refused with INVALID_REQUEST if an earlier one has its key."""


def draw_partitions(image, random, selects=lambda row: True):
    """Rows in any order, some of them twice, and some that do not exist."""
    rows = [row for topic in image.topics.rows() for row in image.partitions_of(topic) if selects(row)]
    drawn = random.sample(rows, random.randint(len(rows) // 2, len(rows)))
    for row in drawn[: random.choice((0, 0, 3))]:
        strange = (row, row, replace(row, partition=99), replace(row, topic="unknown", topic_id=b"u" * 16))
        place = random.choice((drawn.index(row), random.randint(0, len(drawn))))
        drawn.insert(place, random.choice(strange))
    return drawn


def elections(image, random):
    election_type = random.choice((0, 0, 1))

    def request(rows):
        named = tuple(topics.ElectLeadersTopicPartitions(row.topic, (row.partition,)) for row in rows)
        return topics.ElectLeadersRequest(election_type, named)

    # A response has each topic once, so it keeps the order only of a request in which each topic's items are together.
    return Bulk(apis.ELECT_LEADERS, sorted(draw_partitions(image, random), key=lambda row: row.topic), request)


def reassignments(image, random):
    def replicas(row):
        others = tuple(random.sample(BROKERS, random.randint(2, 4)))
        return random.choice((None, None, row.replicas[::-1], others, others, (11, 11), (11, 12, 77)))

    def request(items):
        return topics.AlterPartitionReassignmentsRequest(topics=tuple(items))

    items = [
        topics.ReassignableTopic(row.topic, (topics.ReassignablePartition(row.partition, replicas(row)),))
        for row in draw_partitions(image, random)
    ]
    return Bulk(apis.ALTER_PARTITION_REASSIGNMENTS, items, request)


def isr_changes(image, random):
    leader = image.brokers.get(random.choice(BROKERS))

    def item(row):
        isr = [one for one in row.replicas if one == row.leader or random.random() < 0.7]
        epochs = [image.brokers.get(one).epoch - (random.random() < 0.05) for one in isr]
        change = brokers.AlterPartitionPartition(
            row.partition,
            row.leader_epoch,
            new_isr_with_epochs=tuple(map(brokers.AlterPartitionBrokerState, isr, epochs)),
            partition_epoch=row.partition_epoch - (random.random() < 0.1),
        )
        return brokers.AlterPartitionTopic(row.topic_id, (change,))

    rows = draw_partitions(image, random, lambda row: row.leader == leader.id or random.random() < 0.1)
    return Bulk(
        apis.ALTER_PARTITION,
        list(map(item, rows)),
        lambda items: brokers.AlterPartitionRequest(leader.id, leader.epoch, tuple(items)),
        key=lambda item: (item.topic_id, item.partitions[0].partition_index),
    )


def directories(image, random):
    broker = image.brokers.get(random.choice(BROKERS))

    def item(row):
        topic = brokers.AssignReplicasToDirsTopic(row.topic_id, (brokers.AssignReplicasToDirsPartition(row.partition),))
        return brokers.AssignReplicasToDirsDirectory(random.choice((LOST, *broker.directories * 3)), (topic,))

    def key(item):
        partition = (item.topics[0].topic_id, item.topics[0].partitions[0].partition_index)
        row = image.partitions.get(partition)
        return partition if row is not None and broker.id in row.replicas else object()

    return Bulk(
        apis.ASSIGN_REPLICAS_TO_DIRS,
        list(map(item, draw_partitions(image, random))),
        lambda items: brokers.AssignReplicasToDirsRequest(broker.id, broker.epoch, tuple(items)),
        key,
    )


def quotas(image, random):
    def item(user):
        change = configs.AlterClientQuotasOp("producer_byte_rate", random.choice((-1, 1, 2)), random.random() < 0.3)
        return configs.AlterClientQuotasEntry((configs.AlterClientQuotasEntity("user", user),), (change,))

    items = list(map(item, random.sample("abcdefghijkl", 9)))
    return Bulk(apis.ALTER_CLIENT_QUOTAS, items, lambda items: configs.AlterClientQuotasRequest(tuple(items)))


def topic_configs(image, random):
    def item(topic):
        key = random.choice(("retention.ms", "retention.ms", "unknown.key", "min.insync.replicas"))
        change = configs.IncrementalAlterConfig(key, random.choice((0, 0, 1)), random.choice(("1", "2", "x")))
        return configs.IncrementalAlterConfigsResource(TOPIC_CONFIG, topic, (change,))

    items = list(map(item, random.sample((*TOPICS, "unknown"), 4)))
    return Bulk(
        apis.INCREMENTAL_ALTER_CONFIGS, items, lambda items: configs.IncrementalAlterConfigsRequest(tuple(items))
    )


def results_in(message):
    """The innermost results of a response, without the offsets that their messages name."""
    nested = [part for field in astuple(message) if isinstance(field, tuple) for part in field]
    found = [result for part in nested if isinstance(part, Struct) for result in results_in(part)]
    if found or not hasattr(message, "error_code"):
        return found
    return [(message.error_code, re.sub(r"offset \d+", "", repr(message)))]


def decide(cluster, bulk, items, pieces=None):
    """The results of one request, which is not committed. With `pieces`, the leader gets no further than that."""
    plan = HANDLERS[bulk.api.key](bulk.request(items), context(cluster.image))
    results = []
    for request in plan.requests(CALLER):
        while (outcome := cluster.active.submit(request, Instant(cluster.now), cluster.now_ms)) is None:
            if pieces is not None and (pieces := pieces - 1) <= 0:
                return None
        results.append(outcome.result)
    return results_in(plan.response(results))


def decide_one_at_a_time(cluster, bulk):
    """The results; None for an item that Kafka's protocol refuses as a duplicate."""
    results, keys = [], set()
    for item in bulk.items:
        key = object() if bulk.key is None else bulk.key(item)
        results += [None] if key in keys else decide(cluster, bulk, [item])
        keys.add(key)
    return results


def pending_records(cluster):
    cluster.seal()
    return [replace(record, tags=()) for *_, body in cluster.uncommitted for record in decode_batch(body)]


def assert_same_outcome(whole, single, bulk):
    given, expected = decide(whole, bulk, bulk.items), decide_one_at_a_time(single, bulk)
    assert pending_records(whole) == pending_records(single)
    for result, alone in zip(given, expected, strict=True):
        assert result == alone or (alone is None and result[0] == ErrorCode.INVALID_REQUEST)
    whole.commit()
    single.commit()
    return {code for code, _ in given}


def fail_over_in_the_middle(whole, single, bulk, random):
    """What survives must be a first part of the records of the items one at a time."""
    decide(whole, bulk, bulk.items, pieces=random.randint(1, 5))
    decide_one_at_a_time(single, bulk)
    whole.seal()
    start = len(whole.committed)
    whole.commit(random.randint(0, len(whole.uncommitted)))
    surviving = [replace(record, tags=()) for _, record in whole.committed[start:]]
    assert surviving == pending_records(single)[: len(surviving)]
    whole.lead()
    single.write(*surviving)


def disturbance(random):
    broker = random.choice(BROKERS)
    topic = Entity("topic", random.choice(TOPICS))
    return random.choice(
        (
            c.FenceBroker(broker),
            *[c.HeartbeatBroker(broker)] * 3,
            random.choice((c.DemoteBroker, c.PromoteBroker))(broker),
            c.SetConfigs(topic, (("min.insync.replicas", random.choice("123")),)),
            c.SetConfigs(topic, (("unclean.leader.election.enable", random.choice(("true", "false"))),)),
        )
    )


def new_cluster(seed):
    random = Random(seed)
    cluster = Cluster(attrs.evolve(SETTINGS, topic_policies=POLICIES, controller_ids=frozenset()), seed)
    if seed % 2:
        cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, 30), c.FeatureChange(ELR_VERSION, 1))))
    for broker in BROKERS:
        cluster.broker(broker)
    for name in TOPICS:
        cluster.topic(name, *(random.sample(BROKERS, 3) for _ in range(PARTITIONS)))
    return cluster


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    for module, name in ((batches, "RUN_MAX"), (active, "RUN_MAX"), (partitions, "DECIDED_TOGETHER")):
        monkeypatch.setattr(module, name, 3)
    monkeypatch.setattr(kafka_partitions, "ELECTIONS_TOGETHER", 7)
    monkeypatch.setattr(record_writer, "PIECE_CHANGES", 5)
    monkeypatch.setattr(record_writer, "PART_RECORDS", 4)


def run(seed):
    """Returns the error codes that have occurred."""
    random = Random(seed)
    whole, single = new_cluster(seed), new_cluster(seed)
    codes = set()
    for _ in range(REQUESTS):
        command = disturbance(random)
        for cluster in (whole, single):
            outcome = cluster.submit(command)
            cluster.commit()
            assert not isinstance(outcome.result, RefusedError) or outcome.result.code != record_writer.FAULT

        draw = random.choice((*(elections, isr_changes) * 2, reassignments, directories, quotas, topic_configs))
        bulk = draw(whole.image, random)
        if not bulk.items:
            continue
        if random.random() < 0.2:
            fail_over_in_the_middle(whole, single, bulk, random)
        codes |= assert_same_outcome(whole, single, bulk)
        assert whole.image.hash == single.image.hash
    return codes


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_a_bulk_request_equals_its_items_one_at_a_time(seed):
    assert ErrorCode.NONE in run(seed)


def test_the_drawn_requests_meet_refusals_of_each_origin():
    expected = ("POLICY_VIOLATION", "INVALID_REQUEST", "ELECTION_NOT_NEEDED", "INELIGIBLE_REPLICA", "UNKNOWN_TOPIC_ID")
    assert {ErrorCode[name] for name in expected} <= set().union(*map(run, range(1, 5)))


def test_a_run_that_ignored_duplicates_would_be_noticed(monkeypatch):
    monkeypatch.setattr(batches, "SUBJECTS", dict.fromkeys(batches.SUBJECTS, id))
    with pytest.raises(AssertionError):
        list(map(run, range(1, 13)))


def test_the_quotas_of_one_entity_are_decided_in_turn_in_any_order_of_its_parts():
    """Kafka's port refuses such a duplicate, but the controller must not rely on that."""
    cluster = new_cluster(1)
    parts = (("user", "ann"), ("client-id", "shop"))
    commands = (
        c.AlterQuota(parts, (c.QuotaChange("producer_byte_rate", 1.0),)),
        c.AlterQuota(parts[::-1], (c.QuotaChange("producer_byte_rate", None),)),
    )
    assert len(cluster.records_of(c.Batch(commands))) == 2
    assert not len(cluster.image.quotas)
