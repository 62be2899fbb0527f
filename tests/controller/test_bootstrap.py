"""The first records of a new cluster."""

import re
from itertools import count

import attrs
import pytest

from tests.controller.cluster import DEFAULTS, SETTINGS, Cluster
from tests.controller.features import OURS, controller, kafka_broker
from tests.controller.typed_lines import run
from tests.lab.swarm.fake import SimulatedSwarm
from tests.node.cluster import Cluster as Nodes
from tests.node.cluster import parse
from tests.storage.fake_files import PowerCut
from yakt.controller.bootstrap import plan_bootstrap
from yakt.errors import RefusedError
from yakt.lab.bench.workloads import Brokers, TopicCreate
from yakt.lab.swarm.machine import LeaveOrdered, Stage
from yakt.metadata import commands as c
from yakt.metadata.features import ELR_VERSION, KRAFT_VERSION, METADATA_VERSION
from yakt.metadata.kafka_releases import NEWEST_RELEASE, parse_release
from yakt.metadata.records import FeatureLevelRecord, NoOpRecord, UserScramCredentialRecord
from yakt.metadata.rows import BROKER_CONFIG

ANN = UserScramCredentialRecord("ann", 1, b"salt", bytes(32), bytes(32), 4096)


def settings(release, min_isr=2):
    return attrs.evolve(SETTINGS, release=release and parse_release(release), min_insync_replicas=min_isr)


def state_of(image):
    return {row.name: row.level for row in image.features.rows()}, image.config(
        BROKER_CONFIG, "", "min.insync.replicas"
    )


@pytest.mark.parametrize(
    ("release", "setting", "stored"),
    [
        (None, 2, "2"), ("3.9", 1, None), ("3.9", 2, "2"), ("4.4", 1, "1"), ("4.4", 2, "2"), ("4.4", 3, "3"),
        (None, 1, None), (None, None, "2"), ("3.9", None, "2"), ("4.4", None, "2"),
    ],
)  # fmt: skip
def test_the_first_records_store_min_isr_unless_it_is_1_and_elr_is_off(release, setting, stored):
    assert state_of(Cluster(settings(release, setting)).follower) == (parse_release(release or "3.9").levels, stored)
    assert bool(plan_bootstrap(settings(release, setting)).warnings) == (stored == "1")


@pytest.mark.parametrize(("first", "later"), [(None, "4.4"), ("4.4", "3.9"), ("4.1", None)])
def test_a_later_leader_changes_nothing(first, later):
    cluster = Cluster(settings(first))
    before = state_of(cluster.image)
    cluster.settings = settings(later, 3)
    cluster.lead()
    assert state_of(cluster.image) == before


def test_a_broker_that_is_too_old_is_told_which_release_it_needs():
    with pytest.raises(RefusedError, match=r"metadata.version is at level 27, .*: upgrade the broker to Kafka 4.1 or"):
        kafka_broker(Cluster(settings("4.1")), 11, {METADATA_VERSION: (1, 21)})


@pytest.mark.parametrize(
    ("release", "record", "level", "warning"),
    [
        (None, FeatureLevelRecord(KRAFT_VERSION, 1), 20, ""),
        (None, FeatureLevelRecord("future.version", 0), 20, ""),
        (None, FeatureLevelRecord("future.version", 1), 21, "formatted with future.version=1"),
        (None, FeatureLevelRecord(METADATA_VERSION, 7), 21, "formatted with metadata.version=7"),
        (None, NoOpRecord(), 20, "ignores: NoOpRecord"),
        ("3.8", FeatureLevelRecord(KRAFT_VERSION, 1), 20, ""),
        ("3.7", FeatureLevelRecord(METADATA_VERSION, 99), 19, "release_version overrides"),
    ],
)
def test_nothing_of_a_formatted_directory_is_dropped_silently(release, record, level, warning):
    bootstrap = plan_bootstrap(settings(release, 1), [FeatureLevelRecord(METADATA_VERSION, 20), record, ANN])
    assert bootstrap.records == [FeatureLevelRecord(METADATA_VERSION, level), ANN]
    assert [warning in one for one in bootstrap.warnings] == ([True] if warning else [])


@pytest.mark.parametrize("release", ["3.9", "4.4"])
def test_a_formatted_cluster_gets_min_isr_2(release):
    formatted = [FeatureLevelRecord(*level) for level in parse_release(release).levels.items()]
    bootstrap = plan_bootstrap(settings(None, None), formatted)
    assert (bootstrap.levels, bootstrap.min_isr, bootstrap.warnings) == (parse_release(release).levels, 2, [])


def test_a_directory_that_a_newer_kafka_has_formatted_gives_the_newest_supported_levels():
    bootstrap = plan_bootstrap(settings(None, None), [FeatureLevelRecord(METADATA_VERSION, 99), ANN])
    assert (bootstrap.levels, bootstrap.credentials) == (parse_release(NEWEST_RELEASE).levels, [ANN])
    assert ["formatted with metadata.version=99" in one for one in bootstrap.warnings] == [True]


def restart(node, release, min_isr):
    node.cluster.kill(node)
    node.cluster.settings = {"release": parse_release(release), "min_insync_replicas": min_isr}
    node.boot()


@pytest.mark.slow
@pytest.mark.parametrize("kraft_version", [0, 1])
@pytest.mark.parametrize("all_crash", [False, True], ids=["failover", "power failure"])
def test_an_interrupted_bootstrap_leaves_all_records_of_one_leader(kraft_version, all_crash):
    """The first leader, whose settings differ from the others', loses power before each of its disk operations."""
    of_first, of_others = (parse_release("4.4").levels, "2"), (parse_release("4.0").levels, "3")
    outcomes = []
    for operations in count():
        cluster = Nodes(eager=(1, 2, 3), kraft_version=kraft_version)
        first, *others = cluster.up()
        restart(first, "4.4", 2)
        for node in others:
            restart(node, "4.0", 3)

        first.files.cut_after = first.files.operations + operations
        try:
            cluster.elect()
            break
        except PowerCut:
            first.is_up = False
            cluster.settle()  # What the leader has sent before its own flush still arrives.
            first.files.crash(lambda most: cluster.random.randint(0, most))  # noqa: B023
        for node in cluster.nodes.values() if all_crash else [first]:
            cluster.kill(node)
        cluster.run(3)
        for node in cluster.nodes.values():
            if not node.is_up:
                node.boot()
        cluster.elect()
        cluster.run(1)

        states = [state_of(node.driver.loader.image) for node in cluster.up()]
        assert states in ([of_first] * 3, [of_others] * 3), operations
        outcomes += states
    assert of_first in outcomes
    assert of_others in outcomes


def test_the_monitoring_user_may_describe_a_new_cluster_until_that_is_revoked():
    assert list(Cluster().image.acls.rows()) == []
    cluster = Cluster(attrs.evolve(SETTINGS, first_monitoring_user="CN=prometheus"))
    acl = "cluster/ principal=User:CN=prometheus operation=DESCRIBE permission=ALLOW"
    assert cluster.do(parse(f"ACL ADD {acl}").command)["skipped"] == 1
    cluster.do(parse(f"ACL DELETE {acl}").command)
    cluster.lead()
    cluster.commit()
    assert list(cluster.image.acls.rows()) == []


# --- the first broker


def levels_of(release):
    return parse_release(release).levels


def start_broker(cluster, broker_id, release):
    """The broker supports what `kafka-storage.sh format` of its release would choose."""
    ranges = {name: (0, level) for name, level in levels_of(release).items()}
    kafka_broker(cluster, broker_id, ranges | {KRAFT_VERSION: (0, 1)})


@pytest.mark.parametrize("release", ["3.9", "4.0", "4.1", "4.2", "4.3", "4.4"])
@pytest.mark.parametrize("has_failover", [False, True])
def test_a_new_cluster_takes_the_levels_of_its_first_broker_and_min_isr_2(release, has_failover):
    cluster = Cluster(DEFAULTS)
    run(cluster, "SCRAM SET ann password=secret", "BROKER REGISTER 11 host=b port=1", "BROKER UNREGISTER 11")
    if has_failover:
        cluster.lead()
    start_broker(cluster, 11, release)
    start_broker(cluster, 12, "4.4")
    assert state_of(cluster.follower) == state_of(cluster.reload()) == (levels_of(release), "2")


@pytest.mark.parametrize("release", ["3.9", "4.4"])
def test_the_first_broker_brings_the_chosen_min_isr(release):
    cluster = Cluster(attrs.evolve(DEFAULTS, min_insync_replicas=3))
    start_broker(cluster, 11, release)
    assert state_of(cluster.image) == (levels_of(release), "3")


def test_a_min_isr_of_1_from_an_example_file_does_not_override_the_files_of_the_first_brokers():
    cluster = Cluster(attrs.evolve(DEFAULTS, min_insync_replicas=1))
    start_broker(cluster, 11, "4.4")
    without_elr = {name: level for name, level in levels_of("4.4").items() if name != ELR_VERSION}
    assert state_of(cluster.image) == (without_elr, None)


def test_a_first_broker_of_a_newer_kafka_brings_only_levels_that_all_nodes_support():
    cluster = Cluster(DEFAULTS)
    controller(cluster, 92, OURS | {METADATA_VERSION: (19, 30)})
    kafka_broker(cluster, 11, dict.fromkeys((*OURS, "future.version"), (0, 99)))
    assert state_of(cluster.image) == (levels_of("4.3"), "2")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("CONFIG SET broker/ min.insync.replicas=3", (levels_of("4.4"), "3")),
        ("FEATURE SET metadata.version=22", ({METADATA_VERSION: 22}, "2")),
    ],
)
def test_the_first_broker_leaves_what_the_operator_has_set(line, expected):
    cluster = Cluster(attrs.evolve(DEFAULTS, controller_ids=frozenset()))
    run(cluster, line)
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image) == expected


def with_broker(cluster):
    start_broker(cluster, 12, "4.4")


def with_topic_of_unregistered_broker(cluster):
    with_broker(cluster)
    cluster.do(c.HeartbeatBroker(12))
    cluster.topic("t", [12])
    run(cluster, "BROKER UNREGISTER 12")


def with_topic(cluster):
    cluster.broker(12)
    cluster.topic("t", [12])


@pytest.mark.parametrize("use", [with_broker, with_topic_of_unregistered_broker, with_topic])
def test_a_cluster_that_was_in_use_keeps_its_levels_and_its_min_isr(use):
    """It may have been upgraded, migrated or restored, and levels cannot be lowered again."""
    cluster = Cluster(SETTINGS)
    use(cluster)
    cluster.settings = DEFAULTS
    cluster.image = cluster.reload()
    cluster.follower = cluster.reload()
    cluster.lead()
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image) == (levels_of("3.9"), None)


def after_swarm(cluster):
    swarm = SimulatedSwarm(cluster=cluster)
    swarm.until(Stage.READY)
    swarm.step(LeaveOrdered())
    swarm.until(Stage.GONE)


def after_benchmark(cluster):
    def ask(line):
        return " ".join(["OK", *(f"{key}={value}" for key, value in cluster.do(parse(line).command).items())])

    brokers = Brokers(1001)
    brokers.register(ask)
    topics = TopicCreate("bench")
    for line in (*topics.lines(2).splitlines(), *topics.cleanup(), *brokers.cleanup()):
        ask(line.decode().strip())


def after_broker_has_left(cluster):
    kafka_broker(cluster, 12, {METADATA_VERSION: (1, 21), KRAFT_VERSION: (0, 1)})
    run(cluster, "BROKER UNREGISTER 12")


@pytest.mark.parametrize("trial", [after_swarm, after_benchmark, after_broker_has_left])
@pytest.mark.parametrize("first_settings", [DEFAULTS, SETTINGS], ids=["with min ISR", "without, as 0.16.0 started"])
def test_a_finished_trial_does_not_cancel_the_defaults_of_a_new_cluster(trial, first_settings):
    cluster = Cluster(first_settings)
    trial(cluster)
    cluster.settings = DEFAULTS
    cluster.lead()
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image) == (levels_of("4.4"), "2")


def test_a_topic_on_a_made_up_broker_cancels_the_levels_but_not_the_min_isr():
    cluster = Cluster(DEFAULTS)
    with_topic(cluster)
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image) == (levels_of("3.9"), "2")


def test_settings_keep_the_levels_and_the_brokers_min_isr_of_a_migrated_cluster_that_is_empty():
    """Without topics and registered brokers, such a cluster counts as new."""
    cluster = Cluster(SETTINGS)
    after_broker_has_left(cluster)
    cluster.settings = attrs.evolve(DEFAULTS, release=parse_release("3.9"), min_insync_replicas=1)
    cluster.lead()
    start_broker(cluster, 11, "4.4")
    start_broker(cluster, 12, "3.9")
    assert state_of(cluster.image) == (levels_of("3.9"), None)


@pytest.mark.parametrize("choice", [{"is_formatted": True}, {"release": parse_release("3.9")}])
def test_chosen_levels_do_not_follow_the_first_broker(choice):
    cluster = Cluster(attrs.evolve(DEFAULTS, **choice))
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image)[0] == levels_of("3.9")


@pytest.mark.parametrize(
    ("choice", "release"), [({"release": parse_release("4.1")}, "4.1"), ({"is_formatted": True}, "3.9")]
)
def test_levels_that_are_chosen_after_the_first_start_do_not_cost_the_min_isr(choice, release):
    cluster = Cluster(DEFAULTS)
    cluster.settings = attrs.evolve(DEFAULTS, **choice)
    cluster.lead()
    start_broker(cluster, 11, "4.4")
    assert state_of(cluster.image) == (levels_of(release), "2")


def test_no_broker_keeps_its_own_min_isr_when_the_first_broker_brings_elr():
    cluster = Cluster(DEFAULTS)
    cluster.broker(12)
    run(cluster, "CONFIG SET broker/12 min.insync.replicas=1")
    start_broker(cluster, 11, "4.4")
    assert cluster.image.config(BROKER_CONFIG, "12", "min.insync.replicas") is None


def test_a_broker_before_kafka_3_9_is_not_advised_to_start_afresh():
    with pytest.raises(RefusedError, match=r"upgrade the broker to Kafka 3.9 or later$"):
        kafka_broker(Cluster(DEFAULTS), 11, {METADATA_VERSION: (1, 14)})


def test_an_older_broker_is_told_why_the_cluster_has_its_level_and_joins_by_that_advice():
    cluster = Cluster(DEFAULTS)
    start_broker(cluster, 11, "4.4")
    with pytest.raises(RefusedError, match="takes the levels of its first broker") as refusal:
        start_broker(cluster, 12, "3.9")
    [advised] = re.findall(r'release_version = "(.*)"', refusal.value.message)

    cluster = Cluster(attrs.evolve(DEFAULTS, release=parse_release(advised)))
    start_broker(cluster, 11, "4.4")
    start_broker(cluster, 12, "3.9")
    assert cluster.image.broker_ids() == [11, 12]
