"""What a running node does about each kind of read error, and when its remedies fail."""

import errno
from base64 import b64decode

import pytest
import trio

from tests.node.cluster import Cluster
from tests.node.scrubbed import Scrubbed, check_start, scrubbing, with_history, write
from tests.support.failing_disk import OTHER_DISK_ERRORS
from yakt.errors import ReadError, RefusedError
from yakt.node import failed_fetches, snapshots
from yakt.node.snapshots import parse_snapshot_id, read_part
from yakt.raft.events import TransferRequested
from yakt.repair.identity import may_be_damage
from yakt.storage import format as fmt
from yakt.storage.disk import Space
from yakt.storage.store import LogLimits

pytestmark = pytest.mark.usefixtures("autojump_clock")
FIRST_SEGMENT = fmt.segment_name(0)


@pytest.mark.parametrize("error", ["eio", *OTHER_DISK_ERRORS])
async def test_each_error_of_a_failing_disk_starts_a_repair(error):
    one = await with_history()
    one.fail(getattr(errno, error.upper()), "read", suffix=FIRST_SEGMENT)
    with pytest.raises(ReadError, match="dmesg") as raised:
        one.store.read(0, 1, 1)
    assert may_be_damage(raised.value)
    assert error.upper() in one.scrubber.troubles()[0].text
    await one.scrubber.repair()
    check_start(one.node)


@pytest.mark.parametrize("operation", ["read", "status"])
async def test_another_error_is_reported_only_while_it_lasts_and_costs_no_history(operation):
    one = await with_history()
    async with scrubbing(one) as run:
        for seconds, expected in ((1.5, []), (1.5, []), (3, ["file_unreadable"]), (14, ["file_unreadable"])):
            one.fail(errno.EACCES, operation, suffix=fmt.META_PROPERTIES)
            await one.scrubber.check_quickly()
            await one.scrubber._check_contents(fmt.META_PROPERTIES, is_paced=False)
            await run(seconds)
            assert one.codes() == expected
            one.heal()
            await run(2.25)
            assert one.codes() == []
    assert (one.scrubber.repairs, one.store.start_offset) == (0, 0)


async def test_a_file_that_cannot_be_removed_does_not_end_the_node():
    one = await with_history()
    one.fail(errno.EBADMSG, "status", "read", "unlink", suffix=FIRST_SEGMENT)
    await one.find_and_repair()
    assert "the file system needs a check" in one.scrubber.troubles()[0].text
    assert write(one.node, 1).answer


async def with_lagging_follower(size=3, *, needs_snapshot=False):
    """The leader, node 1, and the other running nodes. Node 2 has just started, and needs their oldest file."""
    cluster = Cluster(size, eager=tuple(range(1, size + 1)), limits=LogLimits(segment_bytes=700, tail_bytes=400))
    assert cluster.elect().id == 1
    cluster.kill(cluster.nodes[2])
    nodes = [Scrubbed(node) for node in cluster.up()]
    write(nodes[0].node, 20)
    if needs_snapshot:
        nodes[0].damage(FIRST_SEGMENT, "missing")
        await nodes[0].find_and_repair()
    cluster.nodes[2].boot()
    return cluster, nodes


async def hang(_work):
    await trio.sleep_forever()


def has_caught_up(cluster):
    return cluster.nodes[2].driver.loader.image.hash == cluster.elect().driver.loader.image.hash


@pytest.mark.parametrize("fault", ["segment", "snapshot", "no room for the repair"])
async def test_a_leader_that_cannot_serve_a_follower_hands_over_to_the_other(fault):
    cluster, (leader, _) = await with_lagging_follower(needs_snapshot=fault == "snapshot")
    if fault == "no room for the repair":
        leader.damage(FIRST_SEGMENT, "eio")
        leader.files.reported_space = Space(1 << 30, (128 << 10) + 100)
    else:
        leader.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT if fault == "segment" else ".checkpoint")
    async with scrubbing(leader) as run:
        await run(2.5)
        assert (cluster.elect().id, has_caught_up(cluster)) == (1, False)
        await run(2)
        assert (cluster.elect().id, has_caught_up(cluster)) == (3, True)


@pytest.mark.slow_variants
@pytest.mark.parametrize("case", ["nobody needs the file", "no successor", "unwritable", "moved", "slow repair"])
async def test_a_leader_stays_if_a_handover_would_not_help(case):
    cluster, (leader, other) = await with_lagging_follower()
    leader.fail(errno.EACCES, "read", suffix=FIRST_SEGMENT)
    if case == "unwritable":
        leader.fail(errno.EACCES, "read", "create")
    elif case == "moved":
        leader.files.unlock()
    elif case == "slow repair":
        leader.fail(errno.EIO, "read", suffix=FIRST_SEGMENT)
        leader.snapshots.in_thread = hang
    else:
        cluster.kill(other.node if case == "no successor" else cluster.nodes[2])
    epoch = leader.node.driver.core.epoch
    async with scrubbing(leader) as run:
        await run(12)
        assert leader.codes()
    assert (cluster.elect().id, leader.node.driver.core.epoch) == (1, epoch)


async def test_the_leadership_reaches_the_only_voter_that_can_read_its_log():
    cluster, nodes = await with_lagging_follower(5)
    for one in nodes[:-1]:
        one.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT)
    async with scrubbing(*nodes) as run:
        await run(13)
    assert (cluster.elect().id, has_caught_up(cluster)) == (5, True)


async def test_the_stuck_follower_is_not_chosen_even_before_it_counts_as_lagging(monkeypatch):
    monkeypatch.setattr(failed_fetches.VoterPlanner, "possible_successors", lambda *_: [2, 3])
    cluster, (leader, _) = await with_lagging_follower()
    leader.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT)
    async with scrubbing(leader) as run:
        await run(4.5)
    assert cluster.elect().id == 3


@pytest.mark.parametrize("fault", ["full", "hanging"])
async def test_a_leader_that_cannot_read_its_log_does_not_resign_for_a_voter_with_a_bad_disk(fault):
    cluster, (leader, other) = await with_lagging_follower()
    other.node.spoil_disk(fault)
    leader.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT)
    epoch = leader.node.driver.core.epoch
    async with scrubbing(leader) as run:
        await run(6)
    assert (cluster.elect().id, leader.node.driver.core.epoch) == (1, epoch)


async def test_another_voter_is_asked_if_a_handover_fails(monkeypatch):
    cluster, (leader, *_) = await with_lagging_follower(4)
    leader.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT)
    take = leader.node.driver.take
    monkeypatch.setattr(leader.node.driver, "take", lambda event: event == TransferRequested(3) or take(event))
    async with scrubbing(leader) as run:
        await run(8)
    assert cluster.elect().id == 4


@pytest.mark.slow
async def test_handovers_end_if_no_voter_can_read_its_log_and_are_tried_again_in_a_later_incident(monkeypatch):
    monkeypatch.setattr(failed_fetches, "FORGET_ROUNDS", 10)
    cluster, (first, other) = await with_lagging_follower()
    driver = first.node.driver
    epoch = driver.core.epoch
    for one in (first, other):
        one.fail(errno.ESTALE, "read", suffix=FIRST_SEGMENT)
    async with scrubbing(first, other) as run:
        await run(40)
        assert (cluster.elect().id, driver.core.epoch) == (1, epoch + 6)
        cluster.kill(cluster.nodes[2])
        other.heal()
        await run(12)
        cluster.nodes[2].boot()
        await run(5)
    assert (cluster.elect().id, has_caught_up(cluster)) == (3, True)


@pytest.mark.parametrize("fault", ["full", "unwritable", "unreadable"])
async def test_a_node_that_cannot_repair_serves_a_backup_from_its_memory(monkeypatch, fault):
    monkeypatch.setattr(snapshots, "PART_SIZE", 300)
    healthy, one = await with_history(), await with_history()
    await healthy.snapshots.take()
    one.damage(one.names(".log")[-2], "bit")
    if fault == "full":
        one.files.reported_space = Space(1 << 30, 0)
        one.snapshots.disk_bytes = lambda: (1 << 30, 0)
    else:
        one.fail(errno.EIO, "create" if fault == "unwritable" else "read")
    await one.find_and_repair()
    assert "before any restart, save its metadata" in one.scrubber.troubles()[0].text
    with pytest.raises((RefusedError, ReadError)):
        await one.snapshots.take()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(one.snapshots.run)
        snapshot_id = parse_snapshot_id(one.snapshots.request().pairs["id"])
        await one.snapshots.wait_written(snapshot_id)
        expected = healthy.files.content(fmt.snapshot_name(snapshot_id))
        holder = one.snapshots.holder_of(snapshot_id)
        parts = [read_part(holder, snapshot_id, start) for start in range(0, len(expected), 300)]
        assert b"".join(b64decode(part.rows[0].pairs["data"]) for part in parts) == expected
        assert one.snapshots.holder_of(one.store.snapshots[0][0]) is one.store

        one.heal()
        one.files.reported_space = Space(0, 0)
        one.snapshots.disk_bytes = lambda: None
        await one.scrubber.repair()
        for _ in range(3):  # A slow backup outlasts the repair.
            await trio.sleep(snapshots.KEPT_IN_MEMORY_S / 2)
            assert one.snapshots.holder_of(snapshot_id) is holder
        await trio.sleep(snapshots.KEPT_IN_MEMORY_S + 2 * snapshots.CHECK_S)
        assert (one.codes(), one.snapshots.holder_of(snapshot_id)) == ([], one.store)
        nursery.cancel_scope.cancel()
