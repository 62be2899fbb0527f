"""What topic policies refuse, and what they must allow."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.node.cluster import parse
from tests.support.policies import WITH_RETENTION, policies_of
from yakt.controller import policies
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.request import Request
from yakt.queries import explain

DAY = 86_400_000
NAMING = '[[controller.topic_policies]]\ntopics = ["x*", "_?y"]\nexcept = ["x.*"]\nallow_creation = false\n'


def started(**settings):
    own = {"default_replication": 3, "tiered_storage": True, "topic_policies": policies_of(WITH_RETENTION + NAMING)}
    cluster = Cluster(attrs.evolve(SETTINGS, **own, **settings))
    for broker_id in (1, 2, 3, 4):
        cluster.broker(broker_id)
    return cluster


def submit(cluster, request):
    """The result, and how often the decision paused."""
    pauses = 0
    while (outcome := cluster.active.submit(request, cluster.now, cluster.now_ms)) is None:
        pauses += 1
    cluster.commit()
    return outcome.result, pauses


def verdict(cluster, line):
    """The rule that refuses the line, or "ok". A line that starts with ! overrides the policies."""
    result, _ = submit(cluster, parse(f"{line[1:]} override-policy=true" if line.startswith("!") else line))
    return result.details.get("rule", result.message) if isinstance(result, RefusedError) else "ok"


PAY = f"TOPIC CREATE payments.a config.retention.ms={7 * DAY}; "
HEIR = f"CONFIG SET broker/ log.retention.ms={7 * DAY}; TOPIC CREATE payments.a; "
OLD = f"!TOPIC CREATE old assignment=[[1,2]] config.retention.ms={60 * DAY}; "
OFFSETS = "TOPIC CREATE __consumer_offsets replication=1 config.cleanup.policy=compact; "
PLACED = "TOPIC CREATE payments.a assignment=[[1,2,3]]; "
WEEK = f"CONFIG SET broker/ log.retention.ms={7 * DAY}; "
SHORT_ON_4 = f"CONFIG SET broker/4 log.retention.ms={DAY}; "
TO_4 = "PARTITION REASSIGN payments.a:0 replicas=[4,2,3]"
COMPACT = "TOPIC CREATE payments.a assignment=[[1,2,3]] config.cleanup.policy=compact; "
BOTH = "TOPIC CREATE payments.a config.cleanup.policy=compact,delete; "
SET = "CONFIG SET topic/payments.a "
CASES = {
    "protected": [
        COMPACT + SET + "delete.retention.ms=0",
        PAY + SET + f"delete.retention.ms={DAY - 1}",
        BOTH + SET + "min.compaction.lag.ms=2; " + SET + "min.compaction.lag.ms=1",
        COMPACT + SET + f"delete.retention.ms={2 * DAY}; CONFIG DELETE topic/payments.a delete.retention.ms",
        COMPACT + "CONFIG SET broker/ log.cleanup.policy=delete; CONFIG SET broker/2 log.cleaner.delete.retention.ms=0",
        COMPACT + "CONFIG SET broker/ log.cleaner.min.compaction.lag.ms=1; "
        "CONFIG DELETE broker/ log.cleaner.min.compaction.lag.ms",
        "CONFIG SET broker/4 log.cleaner.delete.retention.ms=0; " + COMPACT + TO_4,
        BOTH + SET + "cleanup.policy=compact retention.ms=1; " + SET + "cleanup.policy=compact,delete",
        COMPACT + SET + "cleanup.policy=delete",
        PAY + "TOPIC DELETE payments.a",
        PAY + "PARTITION DELETE payments.a:0",
        PAY + "PARTITION ADD payments.a count=2",
        PAY + "PARTITION CREATE payments.a",
        PAY + f"CONFIG SET topic/payments.a retention.ms={7 * DAY - 1}",
        PAY + "CONFIG SET topic/payments.a retention.bytes=1000000000000",
        PAY + "CONFIG DELETE topic/payments.a retention.ms",
        PAY + "CONFIG SET topic/payments.a cleanup.policy=compact",
        PAY + "CONFIG SET broker/ log.cleanup.policy=compact",
        PAY + f"CONFIG SET broker/ log.retention.ms={8 * DAY}; CONFIG SET broker/4 log.retention.ms=1; "
        "CONFIG DELETE topic/payments.a retention.ms",
        PAY + "CONFIG SET topic/payments.a remote.storage.enable=true; "
        "CONFIG SET topic/payments.a remote.storage.enable=false remote.log.delete.on.disable=true",
        HEIR + f"CONFIG SET broker/ log.retention.ms={DAY}",
        HEIR + f"CONFIG SET broker/4 log.retention.ms={DAY}",
        HEIR + "CONFIG DELETE broker/ log.retention.ms",
        f"TOPIC CREATE payments.a; CONFIG SET broker/ log.retention.ms={30 * DAY}",
        "CONFIG SET broker/ log.cleanup.policy=compact; TOPIC CREATE payments.a config.cleanup.policy=compact,delete; "
        "CONFIG SET broker/ log.retention.ms=1",
        "CONFIG SET broker/ log.cleanup.policy=compact; CONFIG SET broker/2 log.cleanup.policy=delete; "
        "TOPIC CREATE payments.a; CONFIG SET broker/ log.retention.ms=1",
        OFFSETS + "TOPIC DELETE __consumer_offsets",
        WEEK + SHORT_ON_4 + PLACED + TO_4,
        SHORT_ON_4 + PLACED + TO_4,
        SHORT_ON_4 + "!TOPIC CREATE payments.a assignment=[[1,2]]; PARTITION REASSIGN payments.a:0 replicas=[1,3,4]",
        "CONFIG SET broker/4 log.retention.bytes=1000; " + PLACED + TO_4,
        "CONFIG SET broker/4 log.cleanup.policy=compact; " + PLACED + TO_4,
    ],
    "min_replication": [
        "TOPIC CREATE a; TOPIC CREATE b replication=2",
        "TOPIC CREATE a partitions=0; PARTITION CREATE a replicas=[1]",
        "TOPIC CREATE a; PARTITION DELETE a:0; PARTITION CREATE a partition=0 replicas=[1]",
        "TOPIC CREATE a assignment=[[1,2,3]]; PARTITION REASSIGN a:0 replicas=[1,4]",
        "TOPIC CREATE a assignment=[[1,2,3]]; BROKER FENCE 1; PARTITION REASSIGN a:0 replicas=[1,2]",
        OLD + "PARTITION REASSIGN old:0 replicas=[1]",
    ],
    "max_partitions": ["TOPIC CREATE a; TOPIC CREATE b partitions=201", "TOPIC CREATE a; PARTITION ADD a count=201"],
    "configs": [
        "TOPIC CREATE a; TOPIC CREATE b config.retention.ms=-1",
        "TOPIC CREATE a; CONFIG SET topic/a unclean.leader.election.enable=TRUE",
        "TOPIC CREATE a; CONFIG SET broker/91 unclean.leader.election.enable=true",
        "TOPIC CREATE a config.min.insync.replicas=2; CONFIG DELETE topic/a min.insync.replicas",
        "TOPIC CREATE a; TOPIC DELETE a; CONFIG SET broker/2 min.insync.replicas=1; TOPIC CREATE a",
        "TOPIC CREATE a; !CONFIG SET broker/ log.retention.ms=-1; TOPIC CREATE b",
        OLD + f"CONFIG SET topic/old retention.ms={61 * DAY}",
    ],
    "allow_creation": ["TOPIC CREATE x.a; TOPIC CREATE xa", "TOPIC CREATE __y; TOPIC CREATE _ay"],
    "ok": [
        BOTH + SET + "cleanup.policy=compact",
        BOTH + SET + "cleanup.policy=delete delete.retention.ms=0",
        COMPACT + SET + f"delete.retention.ms={DAY} min.compaction.lag.ms=0; "
        "CONFIG DELETE topic/payments.a delete.retention.ms min.compaction.lag.ms",
        PLACED + TO_4,
        WEEK + PLACED + f"CONFIG SET broker/4 log.retention.ms={8 * DAY}; " + TO_4,
        WEEK + SHORT_ON_4 + PLACED + f"CONFIG SET broker/4 log.retention.ms={7 * DAY}; " + TO_4,
        WEEK + SHORT_ON_4 + PLACED + f"CONFIG SET topic/payments.a retention.ms={7 * DAY}; " + TO_4,
        WEEK + SHORT_ON_4 + f"CONFIG SET broker/1 log.retention.ms={DAY}; " + PLACED + TO_4,
        WEEK + SHORT_ON_4 + f"CONFIG SET broker/3 log.retention.ms={DAY}; " + PLACED + TO_4,
        WEEK + PLACED + "BROKER FENCE 1; BROKER UNREGISTER 1; " + TO_4,
        SHORT_ON_4 + PLACED + "!CONFIG DELETE broker/4 log.retention.ms; " + TO_4,
        SHORT_ON_4 + "CONFIG SET broker/ log.cleanup.policy=compact; " + PLACED + TO_4,
        SHORT_ON_4 + "TOPIC CREATE a assignment=[[1,2,3]]; PARTITION REASSIGN a:0 replicas=[4,2,3]",
        PAY + f"CONFIG SET topic/payments.a retention.ms={30 * DAY} retention.bytes=-1 segment.ms=1000",
        PAY + "CONFIG SET broker/ log.retention.ms=1",
        PAY + "!TOPIC DELETE payments.a",
        PAY + "!PARTITION DELETE payments.a:0; PARTITION CREATE payments.a partition=0",
        PAY + "CONFIG SET topic/payments.a leader.replication.throttled.replicas=*",
        HEIR + f"CONFIG SET topic/payments.a retention.ms={7 * DAY}; CONFIG DELETE topic/payments.a retention.ms",
        "TOPIC CREATE _schemas config.cleanup.policy=compact,delete; "
        "CONFIG SET topic/_schemas cleanup.policy=delete,compact",
        OFFSETS + "CONFIG SET broker/ log.retention.ms=1 log.retention.bytes=1",
        "TOPIC CREATE tmp-a replication=1 config.retention.ms=-1; TOPIC CREATE a partitions=200",
        OLD + f"CONFIG SET topic/old retention.ms={59 * DAY}; PARTITION ADD old count=2",
        OLD + "PARTITION ADD old count=2; PARTITION REASSIGN old:1 replicas=[1,2,3]; PARTITION ADD old count=3",
        OLD + "PARTITION REASSIGN old:0 replicas=[3,4]",
        OLD + "PARTITION REASSIGN old:0 replicas=[1,2,3]; PARTITION REASSIGN old:0 replicas=[1,2]",
        OLD + "PARTITION REASSIGN old:0 replicas=[1,2,3]; PARTITION CANCEL old:0",
    ],
}


@pytest.mark.parametrize(("rule", "lines"), [(rule, lines) for rule, cases in CASES.items() for lines in cases])
def test_the_last_line_gets_this_verdict_also_in_a_dry_run(rule, lines):
    cluster = started()
    *before, last = lines.split("; ")
    assert [verdict(cluster, line) for line in before] == ["ok"] * len(before)
    offset = cluster.image.end_offset
    assert verdict(cluster, f"{last} check=true") == verdict(cluster, last) == rule
    assert (cluster.image.end_offset > offset) == (rule == "ok")


def test_an_old_style_request_cannot_drop_the_compaction_lag():
    cluster = started()
    verdict(cluster, f"{COMPACT[:-2]} config.min.compaction.lag.ms={30 * DAY}")
    kept = c.ConfigChange(key="cleanup.policy", operation="set", value="compact")
    refusal, _ = submit(cluster, Request(c.AlterConfigs(Entity("topic", "payments.a"), (kept,), replace=True)))
    assert f"min.compaction.lag.ms cannot change from {30 * DAY}" in refusal.message


def test_broker_properties_make_the_retention_in_the_files_known():
    cluster = started(broker_properties={"log.retention.hours": "48"})
    verdict(cluster, "TOPIC CREATE payments.a")
    assert verdict(cluster, f"CONFIG SET broker/ log.retention.ms={DAY}") == "protected"
    assert verdict(cluster, f"CONFIG SET broker/ log.retention.ms={3 * DAY}") == "ok"


def test_a_default_is_compared_with_all_topics_in_pieces_and_only_its_part_of_a_request_is_refused(monkeypatch):
    monkeypatch.setattr(policies, "PIECE_TOPICS", 2)
    cluster = started()
    for name in (*(f"tmp-{number}" for number in range(9)), "zebra"):
        verdict(cluster, f"TOPIC CREATE {name}")
    default = c.SetConfigs(Entity("broker", ""), (("log.retention.ms", "-1"),))
    answer, pauses = submit(cluster, Request(c.Batch((c.DeleteTopic("tmp-0"), default, c.DeleteTopic("tmp-1")))))
    assert pauses >= 5
    assert answer.items[1].kafka == 44
    assert answer.items[1].message == (
        "Topic policy 2 (configs) refuses this for topic zebra, which inherits this default: retention.ms must be at "
        "most 2592000000, not -1 (unlimited). Ask the platform team for an exception."
    )
    assert (len(cluster.image.topics), len(cluster.image.configs)) == (8, 0)


def test_explain_says_which_rules_a_topic_has_and_breaks():
    cluster = started()
    verdict(cluster, OLD[:-2])
    context = explain.ExplainContext(settings=cluster.settings, sessions=None, now=0, leader="", describe_offset=str)
    has, replication, retention = (
        line for line in explain.partition(cluster.image, context, "old", 0) if "policy" in line
    )
    assert has.startswith("Topic policy 2 applies to old: the replication factor must be at least 3; it may have")
    assert "at least 3, not 2" in replication
    assert f"not {60 * DAY}" in retention
