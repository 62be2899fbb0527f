"""Levels of features: how they change, and which brokers and controllers prevent it."""

from itertools import groupby
from pathlib import Path

import attrs
import msgspec
import pytest

from tests.controller.cluster import DEFAULTS, SETTINGS, Cluster, code_of
from tests.controller.features import OURS, Ranges, controller, kafka_broker
from tests.controller.typed_lines import command_of, run
from yakt.batch import KRaftVersion
from yakt.controller.decision import QuorumRecords
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.kafka.error_messages import kafka_message
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.features import ELR_VERSION, KRAFT_VERSION, METADATA_VERSION, SUPPORTED, Levels
from yakt.metadata.rows import BROKER_CONFIG

THREE_VOTERS = attrs.evolve(SETTINGS, controller_ids=frozenset((1, 2, 3)))


@pytest.fixture
def cluster() -> Cluster:
    """All three controllers have registered."""
    made = Cluster(THREE_VOTERS)
    for number in (1, 2, 3):
        controller(made, number)
    return made


def change(name: str, level: int, downgrade: str = "") -> c.SetFeatures:
    return c.SetFeatures((c.FeatureChange(name, level, downgrade),))


def why_not(cluster: Cluster, command: c.SetFeatures) -> str:
    with pytest.raises(RefusedError) as caught:
        cluster.do(command)
    assert (caught.value.code, caught.value.kafka) == ("INVALID_UPDATE_VERSION", 95)
    return kafka_message(caught.value)


def level(cluster: Cluster, name: str) -> int:
    row = cluster.image.features.get(name)
    return 0 if row is None else row.level


KAFKA_3_9: Ranges = {METADATA_VERSION: (1, 21), KRAFT_VERSION: (0, 1)}
ANSWERS = Path(__file__).parents[1] / "golden" / "kafka" / "feature-answers-4.3.1.jsonl"


def test_kafkas_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    """The same requests were put to the FeatureControlManager of 4.3.1. Node `old` is of 3.9, or has not registered."""
    monkeypatch.setitem(SUPPORTED, METADATA_VERSION, Levels(19, 30))
    monkeypatch.setitem(SUPPORTED, ELR_VERSION, Levels(0, 1))
    cases = [msgspec.json.decode(line) for line in ANSWERS.read_text().splitlines()]
    assert len(cases) == 143
    for (levels, old), some in groupby(cases, key=lambda case: (case["levels"], case["old"])):
        cluster = cluster_at(levels, old)
        cluster.write(r.ConfigRecord(BROKER_CONFIG, "", "min.insync.replicas", "1"))  # Only Kafka would guess that.
        for case in some:
            changes = tuple(c.FeatureChange(*asked, case["downgrade"]) for asked in case["asked"].items())
            result = cluster.submit(c.SetFeatures(changes), check=True).result
            answered = (result.kafka, kafka_message(result)) if isinstance(result, RefusedError) else (0, None)
            assert answered == (case["error"], case["message"]), case


def cluster_at(levels: dict[str, int], old: int) -> Cluster:
    ours = {name: (one.least, one.most) for name, one in SUPPORTED.items()}
    cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset((1, 2, 3) if old == 3 else (1, 2))))
    controller(cluster, 2, KAFKA_3_9 if old == 2 else ours)
    kafka_broker(cluster, 11, KAFKA_3_9 if old == 11 else ours)
    for image in (cluster.image, cluster.follower):
        image.skip(image.end_offset + 1, cluster.epoch, (KRaftVersion(levels.get(KRAFT_VERSION, 0)),))
    cluster.lead()
    cluster.write(*(r.FeatureLevelRecord(*one) for one in levels.items() if one[0] != KRAFT_VERSION))
    return cluster


def test_one_down_and_up_again(cluster: Cluster) -> None:
    [written] = cluster.records_of(change(METADATA_VERSION, 20, "safe"))
    assert isinstance(written, r.FeatureLevelRecord)
    assert level(cluster, METADATA_VERSION) == 20
    cluster.do(change(METADATA_VERSION, 21))
    assert level(cluster, METADATA_VERSION) == 21


def test_the_present_level_writes_nothing_whatever_is_said_of_it(cluster: Cluster) -> None:
    for downgrade in ("", "safe", "unsafe"):
        assert cluster.records_of(change(METADATA_VERSION, 21, downgrade)) == []


def test_a_level_of_0_switches_a_feature_off(cluster: Cluster) -> None:
    cluster.do(change("transaction.version", 2))
    cluster.do(change("transaction.version", 0, "unsafe"))
    assert cluster.image.features.get("transaction.version") is None


def test_kafkas_tool_asks_for_all_features_of_a_release_at_once(cluster: Cluster) -> None:
    """`kafka-features upgrade --release-version 4.0`, which sets what that release did not have yet to 0."""
    asked = {
        METADATA_VERSION: 25,
        KRAFT_VERSION: 1,
        "group.version": 1,
        "transaction.version": 2,
        ELR_VERSION: 0,
        "share.version": 0,
        "streams.version": 0,
    }
    outcome = cluster.submit(c.SetFeatures(tuple(c.FeatureChange(*one) for one in asked.items())))
    assert code_of(outcome) == "OK"
    assert cluster.active.delta.kraft_version == 1
    assert {row.name: row.level for row in cluster.active.delta.features.rows()} == {
        METADATA_VERSION: 25,
        "group.version": 1,
        "transaction.version": 2,
    }


def test_records_follow_the_level(cluster: Cluster) -> None:
    """From the record after the change on: followers and brokers read them in order."""
    cluster.broker(11)
    cluster.do(change(METADATA_VERSION, 23))
    outcome = cluster.submit(c.CreateTopic("t", 2))
    assert code_of(outcome) == "OK"
    [values] = cluster.active.take_batches()
    assert isinstance(values, list)
    assert [tuple(value[1:3]) for value in values] == [(2, 0), (3, 2), (3, 2)]


def test_brokers_registered_by_an_earlier_release_of_yakt_prevent_nothing(cluster: Cluster) -> None:
    """BROKER REGISTER writes down what YAKt supports. Nobody registers such a broker again after an upgrade."""
    cluster.broker(11)
    registered = next(record for _, record in cluster.committed if isinstance(record, r.RegisterBrokerRecord))
    cluster.write(msgspec.structs.replace(registered, features=(r.BrokerFeature(METADATA_VERSION, 19, 21),), tags=()))
    cluster.do(change(METADATA_VERSION, 25))


def test_a_node_that_was_removed_prevents_nothing(cluster: Cluster) -> None:
    """It stays registered, because no record of these levels takes a controller away."""
    controller(cluster, 4, KAFKA_3_9)
    assert why_not(cluster, change(METADATA_VERSION, 22)).endswith("Controller 4 only supports versions 1-21")
    cluster.lead()
    cluster.do(change(METADATA_VERSION, 22))


def test_every_broker_must_be_able_to(cluster: Cluster) -> None:
    kafka_broker(cluster, 11, {METADATA_VERSION: (7, 21), KRAFT_VERSION: (0, 1)})
    assert why_not(cluster, change("group.version", 1)).endswith("Broker 11 does not support this feature.")
    cluster.do(change(METADATA_VERSION, 19, "safe"))
    kafka_broker(cluster, 12, {METADATA_VERSION: (7, 20), "group.version": (0, 1)})
    assert why_not(cluster, change(METADATA_VERSION, 21)).endswith("Broker 12 only supports versions 7-20")
    cluster.do(change(METADATA_VERSION, 20))


def test_every_controller_must_be_able_to_and_have_said_so() -> None:
    cluster = Cluster(THREE_VOTERS)
    controller(cluster, 2)
    assert "controller 3 has not registered" in why_not(cluster, change("group.version", 1))
    controller(cluster, 3, {METADATA_VERSION: (21, 21)})
    assert why_not(cluster, change("group.version", 1)).endswith("Controller 3 does not support this feature.")
    assert why_not(cluster, change(METADATA_VERSION, 20, "safe")).endswith("Controller 3 only supports versions 21-21")
    controller(cluster, 3)
    cluster.do(change("group.version", 1))


def test_all_or_none(cluster: Cluster) -> None:
    both = c.SetFeatures((c.FeatureChange("group.version", 1), c.FeatureChange("nosuch", 1)))
    assert "nosuch" in why_not(cluster, both)
    assert level(cluster, "group.version") == 0
    again = c.SetFeatures((c.FeatureChange("group.version", 1), c.FeatureChange("group.version", 0)))
    with pytest.raises(RefusedError, match="twice"):
        cluster.do(again)


def test_a_check_writes_nothing(cluster: Cluster) -> None:
    end = cluster.active.end_offset
    assert code_of(cluster.submit(change("group.version", 1), check=True)) == "OK"
    assert cluster.active.end_offset == end


def test_if_offset_is_held_against_the_features_named(cluster: Cluster) -> None:
    cluster.do(change("group.version", 1))
    end = cluster.image.end_offset
    assert code_of(cluster.submit(change("group.version", 0, "safe"), if_offset=end - 1)) == "CONFLICT"
    assert code_of(cluster.submit(change("group.version", 0, "safe"), if_offset=end)) == "OK"


# --- kraft.version, which the quorum writes


def test_kraft_version_stands_between_what_was_decided_before_and_after(cluster: Cluster) -> None:
    before = cluster.submit(change("group.version", 1))
    decided = cluster.submit(change(KRAFT_VERSION, 1))
    after = cluster.submit(change("transaction.version", 1))
    assert (decided.wrote, decided.end_offset, after.end_offset) == (
        True,
        before.end_offset + 2,
        before.end_offset + 3,
    )
    first, due, last = cluster.active.take_batches()
    assert (len(first), due, len(last)) == (1, QuorumRecords(1), 1)  # type: ignore[arg-type]
    assert cluster.active.delta.kraft_version == 1
    assert cluster.image.kraft_version == 0


class WithoutVoter3:
    """A quorum that has not met one of its voters."""

    def missing_voters(self, kraft_version: int) -> tuple[int, ...]:
        return (3,) if kraft_version else ()

    def plan(self, command: object, now: Instant) -> QuorumRecords:
        raise AssertionError("no change of the voters was asked for")

    def find_change(self, offset: int) -> int | None:
        raise AssertionError("no change of the voters was asked for")


def test_kraft_version_waits_for_voters() -> None:
    cluster = Cluster(THREE_VOTERS)
    for number in (1, 2, 3):
        controller(cluster, number)
    cluster.active._context.quorum = WithoutVoter3()
    assert "whether voter 3 can read this level" in why_not(cluster, change(KRAFT_VERSION, 1))
    assert cluster.records_of(change(KRAFT_VERSION, 0)) == []


def test_there_is_no_way_back_from_kraft_version_1(cluster: Cluster) -> None:
    for image in (cluster.image, cluster.follower):
        image.skip(image.end_offset + 1, cluster.epoch, (KRaftVersion(1),))
    cluster.lead()
    assert "Can't downgrade the version of this feature." in why_not(cluster, change(KRAFT_VERSION, 0, "unsafe"))
    assert cluster.records_of(change(KRAFT_VERSION, 1)) == []


def test_a_broker_must_be_able_to_read_the_kraft_version_in_force(cluster: Cluster) -> None:
    for image in (cluster.image, cluster.follower):
        image.skip(image.end_offset + 1, cluster.epoch, (KRaftVersion(1),))
    cluster.lead()
    with pytest.raises(RefusedError, match=r"kraft.version is at level 1, but the broker supports levels 0 to 0"):
        kafka_broker(cluster, 11, {METADATA_VERSION: (7, 21)})
    kafka_broker(cluster, 12, {METADATA_VERSION: (7, 21), KRAFT_VERSION: (0, 1)})


# --- who has registered


def test_a_controller_is_written_when_what_it_says_changes() -> None:
    cluster = Cluster(THREE_VOTERS)
    [written] = controller(cluster, 2)
    assert isinstance(written, r.RegisterControllerRecord)
    assert controller(cluster, 2) == []
    assert len(controller(cluster, 2, incarnation=9)) == 1
    assert len(controller(cluster, 2, {METADATA_VERSION: (21, 22)}, incarnation=9)) == 1
    cluster.lead()
    assert controller(cluster, 2, {METADATA_VERSION: (21, 22)}, incarnation=9) == []


def test_levels_hold_both_ends() -> None:
    assert 19 in Levels(19, 21)
    assert 21 in Levels(19, 21)
    assert 22 not in Levels(19, 21)
    assert "19" not in Levels(19, 21)


def test_kraft_version_is_upgraded_together_with_other_features(cluster: Cluster) -> None:
    """`kafka-features upgrade --release-version` names both in one request. The quorum's records come last."""
    both = (c.FeatureChange(METADATA_VERSION, 20, "safe"), c.FeatureChange(KRAFT_VERSION, 1))
    cluster.submit(c.SetFeatures(both))
    assert cluster.active.delta.kraft_version == 1
    level = cluster.active.delta.features.get(METADATA_VERSION)
    assert level is not None
    assert level.level == 20
    data, control = cluster.active.take_batches()
    assert isinstance(data, list)
    assert control == QuorumRecords(1)


# --- eligible leader replicas and min ISR

ENABLE_ELR = f"FEATURE SET {METADATA_VERSION}=27 {ELR_VERSION}=1"


def with_kafka_brokers(setting, *lines):
    """A cluster without a stored min ISR, whose node has this setting by now."""
    cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset()))
    kafka_broker(cluster, 11, OURS)
    cluster.settings = attrs.evolve(cluster.settings, min_insync_replicas=setting)
    cluster.lead()
    for line in lines:
        run(cluster, line)
    return cluster


@pytest.mark.parametrize(
    ("setting", "lines"),
    [
        (None, []),
        (1, []),
        (2, ["CONFIG SET broker/11 min.insync.replicas=3"]),
        (3, ["CONFIG SET broker/ min.insync.replicas=1", "CONFIG SET broker/11 min.insync.replicas=2"]),
    ],
)
def test_elr_is_not_enabled_while_it_could_lower_the_min_isr_of_a_kafka_broker(setting, lines):
    cluster = with_kafka_brokers(setting, *lines)
    message = why_not(cluster, command_of(cluster, ENABLE_ELR))
    assert (level(cluster, METADATA_VERSION), level(cluster, ELR_VERSION)) == (21, 0)

    advised = message.rpartition(": yakt ")[2].replace("=N", "=3")
    run(cluster, advised, ENABLE_ELR)
    assert cluster.image.config(BROKER_CONFIG, "", "min.insync.replicas") == "3"
    assert level(cluster, ELR_VERSION) == 1


@pytest.mark.parametrize(
    ("setting", "lines", "stored"), [(2, [], "2"), (None, ["CONFIG SET broker/ min.insync.replicas=1"], "1")]
)
def test_elr_takes_the_min_isr_that_the_operator_has_given_and_can_be_asked_for_again(setting, lines, stored):
    cluster = with_kafka_brokers(setting, *lines, ENABLE_ELR, ENABLE_ELR)
    assert cluster.image.config(BROKER_CONFIG, "", "min.insync.replicas") == stored


def test_elr_that_is_enabled_before_the_first_kafka_broker_brings_min_isr_2():
    cluster = Cluster(attrs.evolve(DEFAULTS, controller_ids=frozenset()))
    run(cluster, ENABLE_ELR)
    assert cluster.image.config(BROKER_CONFIG, "", "min.insync.replicas") == "2"
