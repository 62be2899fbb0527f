"""An operator types what EXPLAIN suggests, under real brokers."""

import pytest
import trio

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.real.advice import explain, type_the_only_write, wait_for_isr
from tests.support.bad_days import logged

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


@pytest.fixture(scope="module")
def cluster(kafka_tools, tmp_path_factory):
    """Brokers 11 to 13 run. Broker 14 is of a release that does not support the cluster's metadata.version."""
    releases, directory = [NEWEST] * 3 + [OLDEST], tmp_path_factory.mktemp("advice")
    with running_cluster(releases, directory, kafka_tools, has_brokers_up=False) as cluster:
        cluster.ask("FEATURE SET metadata.version=27")
        cluster.start(11, 12, 13)
        yield cluster


def test_a_broker_that_is_too_old_is_explained(cluster):
    leader = cluster.processes.node(cluster.leader())
    trio.from_thread.run_sync(cluster.processes.start, 14, trio_token=cluster._token)
    cluster.call(logged, leader, "broker registration refused")
    cluster.kill(14)
    del cluster.processes.brokers[14]  # Its log is full of errors, and those of the others must have none.
    told = " ".join(explain(cluster, "broker/14"))
    assert "UNSUPPORTED_VERSION: feature metadata.version is at level 27" in told


def test_the_suggested_unclean_election_and_reassignment_keep_all_records(cluster):
    records = Records(cluster)
    cluster.ask("TOPIC CREATE unclean assignment=[[11,12,13]] config.min.insync.replicas=2")
    cluster.ask("TOPIC CREATE replaced assignment=[[13,11]] config.min.insync.replicas=1")
    records.produce("unclean", "replaced")
    cluster.terminate(12)
    wait_for_isr(cluster, "unclean", 11, 13)
    records.produce("unclean")
    cluster.terminate(13)
    wait_for_isr(cluster, "unclean", 11)
    cluster.kill(11)
    cluster.wait("TOPIC SHOW unclean", lambda rows: rows[0]["leader"] in (None, -1))
    cluster.start(12, 13)
    assert type_the_only_write(cluster, "unclean:0") == "Type: PARTITION LEADER unclean:0 to=13 unclean=true"
    read_back(cluster, records, "unclean")

    # Broker 11 is gone for good.
    assert "replicas" in cluster.ask("BROKER UNREGISTER 11").pairs["warning"]
    assert "REGISTER" not in " ".join(explain(cluster, "broker/11"))
    assert "to=13" in type_the_only_write(cluster, "replaced:0")
    assert type_the_only_write(cluster, "replaced:0") == "Type: PARTITION REASSIGN replaced:0 replicas=[13,12]"
    wait_for_isr(cluster, "replaced", 12, 13)
    read_back(cluster, records, "replaced")


def read_back(cluster, records, topic):
    records.wait_for_leader(topic, 13)
    wait_for_isr(cluster, "unclean", 12, 13)
    assert records.read(topic) == records.acknowledged[topic]
