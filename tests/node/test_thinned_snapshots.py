"""Everything that chooses a snapshot works after snapshots between others were deleted."""

import pytest
import trio

from tests.node.cluster import Cluster
from tests.node.scrubbed import Scrubbed, check_start, write
from tests.node.trimming import take_snapshot
from tests.past.pauses import pause_after_each_piece
from tests.repair.disks import Disk
from yakt.storage import format as fmt
from yakt.storage.retention import RETAINED_SNAPSHOTS
from yakt.storage.snapshots import DELETE_DELAY_MS
from yakt.storage.store import LogLimits

pytestmark = pytest.mark.usefixtures("autojump_clock")


def with_snapshots(count, size=3):
    leader = Cluster(size=size, limits=LogLimits(segment_bytes=700, tail_bytes=400)).elect()
    leader.write(f"CONFIG SET client-metrics/large metrics={'m' * 30_000}")
    add_snapshots(leader, count, leader.cluster.up())
    return leader


def add_snapshots(leader, count, nodes):
    for _ in range(count):
        write(leader, 1)
        for node in nodes:
            take_snapshot(node)


def clean(node, minutes):
    node.store.clean(node.wall_ms() + minutes * DELETE_DELAY_MS)
    assert (len(node.store.snapshots), node.store.start_offset) == (RETAINED_SNAPSHOTS, 0)


def thinned(size):
    leader = with_snapshots(28, size)
    for node in leader.cluster.up():
        clean(node, 0)
        clean(node, 1)
    return leader


@pytest.mark.parametrize(("fault", "place"), [("zeros", 0), ("missing", 5), ("eio", -2), ("zeros", -1)])
async def test_a_damaged_snapshot_after_the_start_of_the_log_costs_no_history(fault, place):
    one = Scrubbed(with_snapshots(8, 1))
    write(one.node, 1)
    before = list(dict(one.store.snapshots))
    one.damage(fmt.snapshot_name(before[place]), fault)
    await one.find_and_repair()
    assert (one.store.start_offset, one.scrubber.repairs) == (0, 1)
    assert set(before) - set(dict(one.store.snapshots)) == {before[place]}
    with pytest.raises(LookupError):  # A follower that is downloading it must turn to another.
        one.store.snapshot_size(before[place])
    assert await one.find() == []
    check_start(one.node)


async def test_a_trim_that_an_earlier_release_left_unfinished_is_finished_at_the_start(nursery):
    node = with_snapshots(3, 1)
    first, second, _ = dict(node.store.snapshots)
    node.store.files.trim(first, 0)
    Scrubbed(node).damage(fmt.snapshot_name(first), "missing")
    check_start(node)
    nursery.start_soon(Scrubbed(node).snapshots.run)
    await trio.sleep(0.01)
    assert node.store.start_offset == node.driver.core.quorum.log.start_offset == second.offset


async def test_the_scrubber_keeps_the_history_from_the_next_remaining_snapshot():
    one = Scrubbed(thinned(1))
    assert await one.find() == []
    offsets = [snapshot_id.offset for snapshot_id, _ in one.store.snapshots]
    damaged, following = one.names(".log")[3:5]
    one.damage(damaged, "zeros")
    await one.find_and_repair()
    intact_from = int(following.rpartition("/")[2][:20])
    assert one.store.start_offset == min(offset for offset in offsets if offset >= intact_from)
    assert await one.find() == []
    check_start(one.node)


async def test_a_snapshot_that_is_thinned_while_it_is_scrubbed_is_no_damage():
    async def thin_first(work):
        if not names.isdisjoint(opened):
            clean(one.node, 0)
        work()

    one = Scrubbed(with_snapshots(28, 1), thin_first)
    names, opened = set(one.names(".checkpoint")), []
    one.files.fail = lambda _operation, name: opened.append(name)
    await one.scrubber.scrub()
    assert (len(one.store.snapshots), list(one.store.damage.unrepaired)) == (RETAINED_SNAPSHOTS, [])


@pytest.mark.parametrize(("suffix", "place"), [(".log", 3), (".checkpoint", -1)])
async def test_a_node_that_starts_with_damage_keeps_its_whole_history(suffix, place):
    leader = thinned(3)
    one = Scrubbed(leader.cluster.others(leader)[0])
    leader.cluster.kill(one.node)
    one.damage(one.names(suffix)[place], "zeros")
    one.node.boot(may_repair=True)
    leader.cluster.run(2)
    assert (one.node.store.start_offset, one.node.store.damage.repairs) == (0, 1)
    assert one.node.driver.loader.image.hash == leader.driver.loader.image.hash


@pytest.mark.parametrize("pause_minutes", [0, 3])
async def test_a_download_of_a_thinned_snapshot_is_finished_or_started_again(pause_minutes, monkeypatch):
    leader = with_snapshots(2)
    cluster, wanted = leader.cluster, leader.store.newest_snapshot.id
    new = cluster.others(leader)[0]
    cluster.kill(new)
    read = leader.store.read_snapshot
    monkeypatch.setattr(leader.store, "read_snapshot", lambda snapshot_id, at, _size: read(snapshot_id, at, 5000))
    new.files = Disk()
    new.boot()
    while not any(name.endswith(fmt.PART) for name in new.files.names()):
        if not cluster.deliver():
            cluster.time = max(cluster.time, new.driver.deadline)
            new.driver.on_time()

    delayed = list(cluster.mail)
    cluster.mail.clear()
    add_snapshots(leader, 26, [leader])
    for minute in range(pause_minutes + 1):
        clean(leader, minute)
    assert wanted not in dict(leader.store.snapshots)

    cluster.mail.extend(delayed)
    cluster.run(3)
    assert new.store.start_offset == (leader.store.newest_snapshot.id if pause_minutes else wanted).offset
    assert new.driver.loader.image.hash == leader.driver.loader.image.hash
    assert leader.driver.failed_fetches == 0


async def test_a_list_of_snapshots_leaves_out_those_that_are_thinned_meanwhile(nursery, monkeypatch):
    pause_after_each_piece(monkeypatch)
    one = Scrubbed(with_snapshots(28, 1))

    async def thin():
        clean(one.node, 0)

    nursery.start_soon(thin)
    assert len(await one.snapshots.rows()) == RETAINED_SNAPSHOTS


async def test_a_node_with_many_snapshots_thins_all_within_seconds_of_its_first_cleaning(nursery):
    one = Scrubbed(with_snapshots(60, 1))
    nursery.start_soon(one.snapshots.run)
    await trio.sleep(61.5)
    assert len(one.store.snapshots) == RETAINED_SNAPSHOTS
