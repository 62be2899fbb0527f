"""Repairs at a start, beside nodes that elect leaders, write and scrub."""

from contextlib import suppress
from random import Random

import pytest

from tests.node.cluster import Cluster
from tests.node.scrubbed import Scrubbed, write
from tests.support.failing_disk import FAULTS
from tests.support.seeds import seeds
from yakt.errors import RefusedError
from yakt.repair.sources import offer_of
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits

LIMITS = LogLimits(segment_bytes=700, retention_bytes=6000)


def stop(node):
    """Kill the process, after it has noted how far its log is durable. Returns the node, ready to be damaged."""
    node.store.save_recovery_point()
    node.files.crash(lambda count: count)
    node.cluster.kill(node)
    node.held, node.holds_flushes = [], False
    return Scrubbed(node)


def release_flushes(node):
    node.holds_flushes = False
    while node.held:
        flush = node.held.pop()
        flush.run()
        node.driver.flushed(flush)


def log_end(node):
    """The epoch and the offset by which elections compare logs."""
    log = node.driver.core.quorum.log
    return log.last_epoch, log.end_offset


def test_a_repaired_node_keeps_what_it_has_acknowledged_before_the_leaders_own_flush():
    cluster = Cluster(limits=LIMITS)
    leader = cluster.elect()
    damaged, other = cluster.others(leader)
    write(leader, 3)
    cluster.kill(other)
    leader.holds_flushes = True
    reply = write(leader, 1)
    cluster.kill(damaged)
    Scrubbed(damaged).damage(fmt.RECOVERY_POINT, "zeros")
    damaged.boot(may_repair=True)
    release_flushes(leader)  # This commits the write, with the acknowledgement from before the damage.
    assert reply.answer
    cluster.kill(leader)
    other.boot()
    assert cluster.elect().driver.loader.image.hash == leader.driver.loader.image.hash


def test_a_lost_end_is_taken_neither_from_a_follower_nor_from_a_deposed_leader():
    cluster = Cluster(5, limits=LIMITS)
    deposed = cluster.elect()
    deposed.is_up = False  # Its process is paused, so it still takes itself for the leader.
    leader = cluster.elect()
    write(leader, 3)
    damaged = cluster.others(leader)[0]
    promised = log_end(damaged)
    stop(damaged).damage(damaged.store.files.active_segment, "missing")
    deposed.is_up, cluster.cut = True, {(damaged.id, leader.id)}
    damaged.boot(may_repair=True)
    assert not damaged.is_up
    cluster.cut = set()
    damaged.retry_repair()
    assert (damaged.is_up, log_end(damaged)) == (True, promised)


def test_a_leader_offers_its_log_as_complete_only_after_its_first_commit():
    cluster = Cluster()
    for node in cluster.up():
        node.holds_flushes = True
    cluster.run(5, until=lambda: any(node.driver.core.is_leader for node in cluster.up()))
    [leader] = [node for node in cluster.up() if node.driver.core.is_leader]
    assert offer_of(leader.driver.core, leader.store).leader_epoch is None


@pytest.mark.parametrize("seed", seeds(0, 5, 30))
@pytest.mark.usefixtures("autojump_clock")
async def test_nodes_that_are_damaged_and_restarted_during_writes_keep_every_promise(seed):
    """One node is damaged at a time, so every record has an intact copy. The others crash, stall and are cut off."""
    chance = Random(seed)
    cluster = Cluster(limits=LIMITS, random=Random(seed))
    write(cluster.elect(), 3)
    nodes, replies, promised, repairs = list(cluster.nodes.values()), {}, {}, 0

    def start(node):
        nonlocal repairs
        node.retry_repair() if node.repair and chance.random() < 0.8 else node.boot(may_repair=node in promised)
        if node.is_up and node in promised:
            repairs += node.store.damage.repairs
            assert log_end(node) >= promised.pop(node)

    def damage(one):
        names = [*one.names(".log"), *one.names(".checkpoint"), fmt.EPOCH_CHECKPOINT]
        for name in chance.sample(names, chance.randint(1, 2)):
            one.damage(name, chance.choice(FAULTS), chance.random())

    for number in range(250):
        node, action = chance.choice(nodes), chance.random()
        if not node.is_up:
            start(node)
        elif action < 0.12 and not promised:
            release_flushes(node)
            promised[node] = log_end(node)
            damage(stop(node))
        elif action < 0.15:
            stop(node)
        elif action < 0.25 or node.holds_flushes:
            release_flushes(node)
            node.holds_flushes = action < 0.25
        elif action < 0.28:
            cluster.cut = {link for other in nodes for link in ((node.id, other.id), (other.id, node.id))}
        elif action < 0.40:
            cluster.cut = set()
            one = Scrubbed(node)
            await one.find_and_repair()  # A start does not read the older snapshots.
            with suppress(RefusedError):
                await one.snapshots.take()
            one.snapshots.trim()
        else:
            replies[number] = node.write(f"CONFIG SET client-metrics/m{number} metrics=a")
        cluster.run(chance.choice((0.01, 0.3)))

    cluster.cut = set()
    for node in nodes * 3:
        if node.is_up:
            release_flushes(node)
            await Scrubbed(node).find_and_repair()
        else:
            start(node)
        cluster.run(2)
    acknowledged = [number for number, reply in replies.items() if reply.text.startswith("OK")]
    assert (len(cluster.up()), len(acknowledged) > 10, repairs > 3) == (3, True, True)
    for node in nodes:
        for number in acknowledged:
            assert node.read(f"CONFIG GET client-metrics/m{number}", confirm=False).answer.rows
