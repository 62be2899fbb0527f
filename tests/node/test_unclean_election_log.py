"""Every node counts and logs each unclean election once."""

import pytest

from tests.logs import capture_logs
from tests.node.cluster import Cluster
from yakt.net.log_limiter import REASONS_MAX
from yakt.node.unclean_election_log import UncleanElectionLog

ELECT = "PARTITION LEADER t:{} to=12 unclean=true"


def monitor(node):
    log = UncleanElectionLog(node.driver)
    node.driver.loader.on_applied = log.note_applied
    return log


def do(cluster, *lines):
    for line in lines:
        reply = cluster.elect().write(line)
        cluster.run(0.3)
        assert reply.text.splitlines()[-1].startswith("OK"), reply.text


def with_offline_partitions(count):
    """Broker 11 was last in sync and is down. Broker 12 is alive."""
    cluster = Cluster()
    for broker_id in (11, 12):
        do(cluster, f"BROKER REGISTER {broker_id} host=h port={broker_id} session=3600000")
        do(cluster, f"BROKER HEARTBEAT {broker_id}")
    logs = [monitor(node) for node in cluster.up()]
    do(cluster, f"TOPIC CREATE t partitions={count} replication=2")
    do(cluster, "BROKER FENCE 12", "BROKER FENCE 11", "BROKER HEARTBEAT 12")
    return cluster, logs


def counts(logs):
    return [log.count for log in logs]


def unclean(events):
    return [event for event in events if event["event"].startswith("unclean leader election")]


def test_clean_elections_and_dry_runs_are_not_counted():
    cluster, logs = with_offline_partitions(2)
    do(cluster, f"{ELECT.format(0)} check=true", "BROKER HEARTBEAT 11")
    assert counts(logs) == [0, 0, 0]


def test_every_node_names_the_partition_and_its_leader():
    cluster, logs = with_offline_partitions(2)
    with capture_logs() as events:
        do(cluster, ELECT.format(1))
    assert counts(logs) == [1, 1, 1]
    assert [event["examples"] for event in unclean(events)] == ["t:1 on broker 12"] * 3


@pytest.mark.parametrize(("next_step", "count"), [("BROKER HEARTBEAT 12", 1), ("PARTITION LEADER t:0 unclean=true", 2)])
def test_an_election_before_the_leader_has_recovered_counts_only_if_it_is_unclean_too(next_step, count):
    cluster, logs = with_offline_partitions(1)
    do(cluster, ELECT.format(0), "BROKER FENCE 12", "BROKER HEARTBEAT 11", next_step)
    assert counts(logs) == [count] * 3


@pytest.mark.slow
def test_many_automatic_elections_are_all_counted_in_a_few_short_messages():
    cluster, logs = with_offline_partitions(3000)
    do(cluster, "BROKER FENCE 12", "CONFIG SET topic/t unclean.leader.election.enable=true")
    with capture_logs() as events:
        do(cluster, "BROKER HEARTBEAT 12")
    assert counts(logs) == [3000] * 3
    assert 3 <= len(unclean(events)) <= 3 * REASONS_MAX
    assert all(len(event["examples"]) < 200 for event in unclean(events))


def test_a_stream_of_elections_does_not_flood_the_log():
    cluster, logs = with_offline_partitions(12)
    with capture_logs() as events:
        do(cluster, *map(ELECT.format, range(12)))
    assert counts(logs) == [12] * 3
    assert len(unclean(events)) == 3 * REASONS_MAX


def test_a_node_that_restarts_counts_only_new_elections():
    cluster, _ = with_offline_partitions(3)
    do(cluster, ELECT.format(0))
    follower = cluster.others(cluster.elect())[0]
    cluster.kill(follower)
    do(cluster, ELECT.format(1))
    follower.boot()
    log = monitor(follower)
    cluster.run(2)
    do(cluster, ELECT.format(2))
    assert log.count == 1
