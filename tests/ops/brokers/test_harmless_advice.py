"""What CHECK withholds from clusters of Kafka. tests/kafka/real/test_pasted_advice.py pastes the rest."""

import random
import re

import pytest
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from tests.ops.brokers.inspections import HOURS, MS, POLICY
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS as MIN_ISR
from yakt.image.effective_configs import UNCLEAN_ELECTION, ConfigSource, EffectiveConfig
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION, SUPPORTED
from yakt.metadata.queries import CheckCluster
from yakt.metadata.records import BrokerFeature
from yakt.ops.brokers.check.verdict import check_cluster
from yakt.ops.brokers.description import PERMISSIONS, Doubt, Inspection
from yakt.queries.check.advice import ALL_BROKERS, set_config
from yakt.queries.check.facts import BrokerFacts, Facts

BROKERS = (11, 12, 13)
HOUR_MS = 3_600_000
MONTH = {HOURS: 720}
RESET = "retention_can_reset"
ZOOKEEPER = {"features": {}, "quorum": None}
OLD_KRAFT = {"features": {METADATA_VERSION: 7}}
WITH_ELR = {"features": {METADATA_VERSION: 29, ELR_VERSION: 1}}


def cluster(mode, assignment=(BROKERS,), fenced=(), count=3, **more):
    minimums = dict.fromkeys(range(11, 11 + count), 1)
    return replace(described(assignment, count=count, fenced=fenced, minimums=minimums), **mode, **more)


def in_file(properties):
    return {key: EffectiveConfig(str(value), ConfigSource.STATIC) for key, value in properties.items()}


def check(description, files=(MONTH,) * 3, new=(), supported=None, now=1, **told):
    """`files` are those of the brokers that answer. `new` are the brokers of Kafka 3.9 or later."""
    configs = dict(enumerate(map(in_file, files), 11))
    releases = {broker: broker in new for broker in configs}
    inspection = Inspection(configs=configs, has_apis_of_3_9=releases, **told)
    answer = check_cluster(description, supported or {}, inspection, CheckCluster(), now)
    return {row.pairs["code"]: row.pairs for row in answer.rows}


def commands(findings):
    return [command for finding in findings.values() for command in finding["commands"]]


def stored(findings):
    """The broker, or "" for all, the key and the value of each default that the commands store."""
    return re.findall(r"brokers --entity-(?:default|name (\d+)) --add-config (.+)=(.+)", "\n".join(commands(findings)))


@pytest.mark.parametrize("mode", [ZOOKEEPER, OLD_KRAFT])
@pytest.mark.parametrize("new", [(), (11, 12)])
def test_one_old_broker_limits_the_advice_to_topics_and_the_retention(mode, new):
    findings = check(cluster(mode), new=new)
    assert stored(findings) == [("", MS, str(720 * HOUR_MS))]
    assert next(iter(findings)) == RESET
    assert findings[RESET]["examples"] == [broker for broker in BROKERS if broker not in new]
    assert "3.7.2 and 3.8.1 have the fix" in findings[RESET]["consequence"]
    assert "topics --entity-name orders" in findings["min_isr_one"]["commands"][0]
    assert "Create future topics" in findings["min_isr_one"]["advice"]


@pytest.mark.parametrize("mode", [ZOOKEEPER, OLD_KRAFT])
def test_new_brokers_get_a_default_at_any_level(mode):
    assert stored(check(cluster(mode), new=BROKERS)) == [("", MIN_ISR, "2")]


@pytest.mark.parametrize(
    "unknown", [{"count": 4, "fenced": [14]}, {"doubts": [Doubt(PERMISSIONS, is_lasting=True)]}], ids=["down", "hidden"]
)
@pytest.mark.parametrize(("level", "is_stored"), [(20, False), (21, True)])
def test_an_unknown_broker_counts_as_old_unless_the_level_excludes_that(unknown, level, is_stored):
    files = [{"log.retention.bytes": size} for size in BROKERS]
    description = cluster({"features": {METADATA_VERSION: level}}, **unknown)
    assert bool(stored(check(description, files, new=BROKERS))) is is_stored


@pytest.mark.parametrize("file", [{HOURS: 168}, {"log.retention.minutes": 10080, HOURS: 1}, {MS: 5, HOURS: 720}])
def test_a_retention_that_cannot_change_is_no_risk(file):
    assert RESET not in check(cluster(OLD_KRAFT), [file] * 3)


def test_the_cure_keeps_an_unlimited_retention():
    assert stored(check(cluster(OLD_KRAFT), [{HOURS: -1}] * 3)) == [("", MS, "-1")]


def test_no_command_deletes_the_backlog_of_a_forgotten_short_retention():
    findings = check(cluster(OLD_KRAFT), [{HOURS: 24}, {HOURS: 48}, {HOURS: 48}])
    assert stored(findings) == []
    assert "nobody needs those records" in findings[RESET]["advice"]


def test_the_cure_leaves_the_file_of_a_broker_that_is_down_in_force():
    findings = check(cluster(OLD_KRAFT, fenced=[13]), [MONTH] * 2)
    assert [broker for broker, _, _ in stored(findings)] == ["11", "12"]


def test_the_cure_leaves_the_files_of_brokers_that_the_user_may_not_see_in_force():
    findings = check(cluster(OLD_KRAFT, doubts=[Doubt(PERMISSIONS, is_lasting=True)]))
    assert [broker for broker, _, _ in stored(findings)] == ["11", "12", "13"]


def test_brokers_that_differ_are_cured_singly_and_then_get_the_longest_retention():
    findings = check(cluster(OLD_KRAFT), [{HOURS: 240}, MONTH, {HOURS: 168}])
    hours = [(broker, int(value) // HOUR_MS) for broker, _, value in stored(findings)]
    assert hours == [("11", 240), ("12", 720), ("", 720), ("11", 720)]


@pytest.mark.slow
def test_no_mix_of_settings_gets_a_command_that_shortens_the_retention_of_an_old_broker():
    choices = {
        HOURS: (-1, 24, 168, 240, 720),
        POLICY: ("delete", "compact", "compact,delete"),
        "log.retention.bytes": (-1, 5),
        "message.max.bytes": (5, 6),
        MIN_ISR: (1, 2),
        UNCLEAN_ELECTION: ("true", "false"),
    }
    rng = random.Random(1)
    seen = set()
    for _ in range(60):
        fenced = rng.choice([(), (13,)])
        files = [{key: rng.choice(values) for key, values in choices.items()} for _ in BROKERS[len(fenced) :]]
        configs = dict(enumerate(map(in_file, files), 11))
        description = cluster(rng.choice([ZOOKEEPER, OLD_KRAFT]), fenced=fenced, broker_configs=configs)
        findings = check(description, files, overridden={11: {"log.retention.bytes": "9"}})
        seen.update(findings)
        for owner, key, value in stored(findings):
            assert key == MS
            assert owner or not fenced
            for file in [files[int(owner) - 11]] if owner else files:
                assert value == "-1" or (file[HOURS] != -1 and int(value) >= max(168, file[HOURS]) * HOUR_MS)
    assert seen >= {RESET, "unclean_elections", "min_isr_one", "broker_defaults_differ", "file_retention_overridden"}


@pytest.mark.parametrize("brokers", [{}, {11: BrokerFacts()}])
def test_a_finding_cannot_build_a_harmful_command(brokers):
    with pytest.raises(ValueError, match="can delete records"):
        set_config(Facts(offset=0, brokers=brokers), ALL_BROKERS, MIN_ISR, 2)


def with_offline_topic(description):
    [topic] = described([[14]], fenced=[14]).topics
    return replace(description, topics=[*description.topics, replace(topic, name="t", topic_id=b"t" * 16)])


@pytest.mark.parametrize(
    "description",
    [
        with_offline_topic(cluster(WITH_ELR, count=4, fenced=[14])),
        cluster(WITH_ELR, fenced=[13], eligible={("orders", 0): ((13,), ())}),
        cluster(WITH_ELR, doubts=[Doubt("broker 13 does not answer", broker=13)]),
    ],
    ids=["offline", "under min ISR", "not yet fenced"],
)
def test_no_min_isr_is_changed_during_an_outage_unless_elr_is_off(description):
    findings = check(description)
    assert commands(findings) == []
    assert "clear the eligible leader replicas" in findings["min_isr_one"]["advice"]
    assert check(replace(description, features={METADATA_VERSION: 29}))["min_isr_one"]["commands"]


@pytest.mark.parametrize("harmless", [{"fenced": [13]}, {"doubts": [Doubt("no sizes", is_lasting=True)]}])
def test_a_stopped_follower_or_a_lasting_doubt_is_no_outage(harmless):
    finding = check(cluster(WITH_ELR, **harmless))["min_isr_one"]
    assert finding["commands"]
    assert finding["advice"].endswith("while a partition is offline.")


def test_elr_is_not_enabled_during_an_outage():
    supported = dict.fromkeys(BROKERS, tuple(BrokerFeature(name, *levels) for name, levels in SUPPORTED.items()))
    assert check(cluster({}), supported=supported)["elr_off"]["commands"]
    assert not check(with_offline_topic(cluster({})), supported=supported)["elr_off"]["commands"]


@pytest.mark.parametrize(("level", "elr", "is_stored"), [(27, 1, False), (27, 0, True), (28, 1, True)])
def test_no_record_clears_the_elr_of_all_topics_before_kafka_4_2(level, elr, is_stored):
    findings = check(cluster({"features": {METADATA_VERSION: level, ELR_VERSION: elr}}))
    assert bool(stored(findings)) is is_stored
    assert findings["min_isr_one"]["commands"]


def test_no_reassignment_is_advised_to_brokers_that_are_down():
    finding = check(cluster({}, [[11]], fenced=[13]))["single_replica"]
    assert (finding["commands"], "needs 3 running brokers" in finding["advice"]) == ([], True)
    assert check(cluster({}, [[11]], count=4, fenced=[14]))["single_replica"]["commands"]


@pytest.mark.parametrize(
    ("key", "values", "new", "is_advised"),
    [
        ("log.retention.bytes", (-1, 5, 5), (), False),
        ("log.retention.bytes", (-1, 5, 5), BROKERS, True),
        (POLICY, ("compact", "delete", "delete"), BROKERS, False),
        (HOURS, (720, 168, 168), (), True),
        ("message.max.bytes", (6, 5, 5), (), True),
    ],
)
def test_no_replica_is_moved_to_a_broker_that_would_still_delete_more(key, values, new, is_advised):
    findings = check(cluster(OLD_KRAFT, [[11]]), [{key: value} for value in values], new=new)
    assert bool(findings["single_replica"]["commands"]) is is_advised


def test_each_check_in_zookeeper_mode_names_another_plan():
    first, second = (check(cluster(ZOOKEEPER, [[11]]), now=now)["single_replica"]["commands"] for now in (5, 6))
    assert set(first).isdisjoint(second)


def test_nobody_is_told_to_unregister_a_broker_that_answers_or_runs_with_zookeeper():
    assert "brokers_unknown" not in check(cluster(ZOOKEEPER))
    down = check(cluster(ZOOKEEPER, fenced=[13]), [MONTH] * 2)["brokers_unknown"]
    assert (down["examples"], "unregister" in down["advice"]) == ([13], False)

    confluent = {"features": {"confluent.metadata.version": 120}}
    assert "unregister" not in check(cluster(confluent))["brokers_unknown"]["advice"]
    down = check(cluster(confluent, fenced=[13]), [MONTH] * 2)["brokers_unknown"]
    assert (down["examples"], "unregister" in down["advice"]) == ([13], True)
