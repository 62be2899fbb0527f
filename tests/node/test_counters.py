"""Nodes in memory whose clocks and counters start just before a limit. `yakt/COUNTERS.md` lists them."""

from random import Random

import pytest

from tests.node.trimming import take_snapshot
from tests.server.faulty_peers import FaultyCluster
from yakt.lab.sim.node import UPTIME_S
from yakt.raft.quorum import EPOCH_MAX


def encoding_cluster(**fields):
    """Its messages pass through the peer protocol's codec unchanged, so each value must fit its field."""
    return FaultyCluster(random=Random(0), **fields)


def answer(cluster, reply):
    cluster.run(1, until=lambda: reply.results is not None)
    return reply.answer


@pytest.mark.parametrize("wall_s", [2**31, 2**32])
async def test_sessions_and_snapshots_work_after_years_of_uptime_in_2038_and_2106(wall_s):
    cluster = encoding_cluster(time=UPTIME_S - 2)
    for node in cluster.up():
        node.clock_ahead_ms = (wall_s - 2) * 1000 - node.wall_ms()
    leader = cluster.elect()
    answer(cluster, leader.write("BROKER REGISTER 11 host=b port=9092 session=3000"))
    answer(cluster, leader.write("BROKER HEARTBEAT 11"))
    assert leader.driver.loader.image.timestamp_ms < wall_s * 1000

    cluster.run(2.9)
    assert not leader.driver.loader.image.brokers.get(11).fenced
    cluster.run(1)
    take_snapshot(leader)
    cluster.kill(leader)
    leader.boot()
    cluster.elect()
    assert leader.driver.loader.image.brokers.get(11).fenced
    assert leader.driver.loader.image.timestamp_ms > wall_s * 1000


async def test_a_quorum_goes_on_after_a_pause_whose_milliseconds_do_not_fit_32_bits():
    cluster = encoding_cluster()
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    cluster.time += 2**32 / 1000
    for node in cluster.others(leader):
        for peer in cluster.others(node) * 10:
            node.handler.round_trip_measured(peer.id, 2**32 / 1000)
    cluster.kill(leader)
    cluster.run(120, until=cluster.leaders)
    answer(cluster, follower.write("CONFIG SET client-metrics/m metrics=1", timeout=2**32))


@pytest.mark.parametrize("limit", [2**31, 2**32])
async def test_read_rounds_outgrow_32_bits(limit):
    cluster = encoding_cluster()
    leader = cluster.elect()
    role = leader.driver.core.quorum.role
    role.read_round = limit - 2
    for node in cluster.up():
        answer(cluster, node.read("TOPIC LIST"))
    assert role.read_round > limit


async def test_the_last_epoch_has_a_leader_and_nodes_stay_readable_after_it():
    cluster = encoding_cluster()
    cluster.elect()
    for node in cluster.up():
        cluster.kill(node)
    for node in cluster.nodes.values():
        store = node._open()
        store.save_election(EPOCH_MAX - 1, None, None)
        store.close()
        node.boot()
    leader = cluster.elect()
    assert leader.driver.core.epoch == EPOCH_MAX
    answer(cluster, leader.write("CONFIG SET client-metrics/m metrics=last"))
    cluster.run(0.1)

    cluster.kill(leader)
    leader.boot()
    cluster.run(5)
    assert {node.driver.core.epoch for node in cluster.up()} == {EPOCH_MAX}
    assert not cluster.leaders()
    assert "value=last" in cluster.others(leader)[0].read("CONFIG GET client-metrics/m", confirm=False).text
