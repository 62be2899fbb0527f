"""Cordoned log directories (KIP-1066): brokers name them in heartbeats, and get no new replicas if all are cordoned."""

import pytest

from tests.controller.cluster import Cluster
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.entities import Entity
from yakt.metadata.features import METADATA_VERSION
from yakt.queries.answer import answer
from yakt.queries.in_words import in_words

D1, D2 = Uuid(b"\1" * 16), Uuid(b"\2" * 16)
CONFIG = "cordoned.log.dirs"


@pytest.fixture
def cluster() -> Cluster:
    """At level 30, with broker 11, which has two directories, and broker 12."""
    made = Cluster()
    made.write(r.FeatureLevelRecord(METADATA_VERSION, 30))
    register(made, incarnation=1)
    made.do(c.HeartbeatBroker(11))
    made.broker(12)
    return made


def register(cluster: Cluster, incarnation: int) -> None:
    features = (r.BrokerFeature(METADATA_VERSION, 7, 30),)
    cluster.do(
        c.RegisterKafkaBroker(
            11, cluster.settings.cluster_id, Uuid(bytes([incarnation]) * 16), (), features, None, (D1, D2)
        )
    )


def cordoned(cluster: Cluster) -> tuple[Uuid, ...]:
    row = cluster.image.brokers.get(11)
    assert row is not None
    return row.cordoned


def test_a_heartbeat_cordons_and_uncordons(cluster: Cluster) -> None:
    assert cluster.records_of(c.HeartbeatBroker(11, cordoned=())) == []
    [written] = cluster.records_of(c.HeartbeatBroker(11, cordoned=(D1,)))
    assert isinstance(written, r.BrokerRegistrationChangeRecord)
    assert (written.fenced, written.cordoned_log_dirs) == (0, (D1,))
    assert cluster.records_of(c.HeartbeatBroker(11, cordoned=(D1,))) == []
    assert cluster.records_of(c.HeartbeatBroker(11)) == []  # null: a broker that is starting does not know yet
    assert cordoned(cluster) == (D1,)
    cluster.do(c.HeartbeatBroker(11, cordoned=()))
    assert cordoned(cluster) == ()


@pytest.mark.parametrize("query", [q.ListBrokers(match="11"), q.ShowBroker(11, counts=True)])
def test_the_row_of_a_broker_shows_its_cordons(cluster: Cluster, query) -> None:
    def shown(*directories):
        cluster.do(c.HeartbeatBroker(11, cordoned=directories))
        [row] = answer(cluster.image, query).rows
        return {key: value for key, value in row.pairs.items() if "cordon" in key}

    assert shown(D1) == {"cordoned": False, "cordoned_dirs": 1}
    assert shown(D1, D2) == {"cordoned": True, "cordoned_dirs": 2}
    assert shown() == {}


def test_brokers_without_a_free_directory_get_no_new_replicas(cluster: Cluster) -> None:
    cluster.do(c.HeartbeatBroker(11, cordoned=(D1,)))
    cluster.do(c.CreateTopic("both", 4, 2))
    cluster.do(c.HeartbeatBroker(11, cordoned=(D1, D2)))
    cluster.do(c.CreateTopic("one", 4, 1))
    assert {row.replicas for row in cluster.image.partitions.of_broker(12) if row.topic == "one"} == {(12,)}
    with pytest.raises(RefusedError, match="all log directories of broker 11 are cordoned") as refused:
        cluster.do(c.CreateTopic("two", 1, 2))
    assert refused.value.kafka == 38
    cluster.do(c.CreateTopic("named", assignment=((11,),)))  # an explicit assignment is the user's own choice


def test_a_broker_that_registers_again_is_still_cordoned_until_it_restarts(cluster: Cluster) -> None:
    cluster.do(c.HeartbeatBroker(11, cordoned=(D1, D2)))
    register(cluster, incarnation=1)
    assert cordoned(cluster) == (D1, D2)
    cluster.wait(10)
    register(cluster, incarnation=2)
    assert cordoned(cluster) == ()


def test_below_level_30_heartbeats_cordon_nothing() -> None:
    """Brokers of 4.3 name their directories at any level."""
    cluster = Cluster()
    register(cluster, incarnation=1)
    cluster.do(c.HeartbeatBroker(11))
    assert cluster.records_of(c.HeartbeatBroker(11, cordoned=(D1,))) == []


def set_config(value: str | None, *, is_forwarded: bool) -> c.AlterConfigs:
    change = c.ConfigChange(CONFIG, "delete") if value is None else c.ConfigChange(CONFIG, "set", value)
    return c.AlterConfigs(Entity("broker", "11"), (change,), is_forwarded=is_forwarded)


def test_only_a_broker_can_check_the_paths_of_the_config(cluster: Cluster) -> None:
    with pytest.raises(RefusedError, match="must be a subset of the current") as refused:
        cluster.do(set_config("/d1", is_forwarded=False))
    assert refused.value.kafka == 40
    cluster.do(set_config("/d1,/d2", is_forwarded=True))
    cluster.do(c.SetConfigs(Entity("broker", "11"), ((CONFIG, "/d2"),)))
    with pytest.raises(RefusedError, match="must be a subset of the current"):
        cluster.do(c.SetConfigs(Entity("broker", "11"), ((CONFIG, "/d1"),)))
    cluster.do(set_config(None, is_forwarded=False))


def test_the_config_needs_level_30() -> None:
    cluster = Cluster()
    cluster.broker(11)
    for value in ("/d1", None):
        with pytest.raises(RefusedError, match=r"requires metadata\.version >= 4\.3-IV0"):
            cluster.do(set_config(value, is_forwarded=True))


ASSIGNMENTS = [
    c.ReassignPartition("t", 0, (12, 11)),
    c.CreateTopic("new", assignment=((11, 12),)),
    c.AddPartitions("t", 2, assignment=((11, 12),)),
    c.CreatePartition("t", replicas=(11, 12)),
]


@pytest.mark.parametrize("command", ASSIGNMENTS, ids=lambda command: type(command).__name__)
def test_an_assignment_to_a_cordoned_broker_warns_at_level_30_and_is_refused_from_31_on(cluster, command) -> None:
    cluster.topic("t", (11, 12))
    cluster.do(c.HeartbeatBroker(11, cordoned=(D1,)))
    assert "warning" not in cluster.do(command, check=True)
    cluster.do(c.HeartbeatBroker(11, cordoned=(D1, D2)))
    assert "All log directories of broker 11 are cordoned" in cluster.do(command, check=True)["warning"]
    cluster.write(r.FeatureLevelRecord(METADATA_VERSION, 31))
    with pytest.raises(RefusedError, match="broker 11, but all its log directories are cordoned") as refused:
        cluster.do(command)
    assert refused.value.kafka == 39
    cluster.do(c.ReassignPartition("t", 0, (12,)))  # Draining the broker still works.


def test_the_history_says_what_was_cordoned(cluster: Cluster) -> None:
    cluster.told.clear()
    for directories in ((D1,), (D1, D2), ()):
        cluster.do(c.HeartbeatBroker(11, cordoned=directories))
    assert [in_words(change) for change in cluster.told] == [
        "broker 11 now has 1 cordoned log directory",
        "broker 11 is cordoned, and gets no new replicas",
        "broker 11 now has no cordoned log directories",
    ]
