"""The first records of a new cluster."""

from itertools import count

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.features import kafka_broker
from tests.node.cluster import Cluster as Nodes
from tests.node.cluster import parse
from tests.storage.fake_files import PowerCut
from yakt.controller.bootstrap import plan_bootstrap
from yakt.errors import RefusedError
from yakt.metadata.features import KRAFT_VERSION, METADATA_VERSION
from yakt.metadata.kafka_releases import parse_release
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
    [(None, 2, None), ("3.9", 1, None), ("3.9", 2, "2"), ("4.4", 1, "1"), ("4.4", 2, "2")],
)
def test_the_min_isr_is_written_if_it_was_chosen_or_elr_needs_it(release, setting, stored):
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
        (None, FeatureLevelRecord(METADATA_VERSION, 99), 21, "formatted with metadata.version=99"),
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
