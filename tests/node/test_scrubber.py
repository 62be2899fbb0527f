"""The scrubber of whole nodes, on simulated files and a virtual clock."""

import errno
from contextlib import nullcontext, suppress
from itertools import count
from random import Random

import pytest
import trio

from tests.logs import capture_logs
from tests.node.cluster import Cluster
from tests.node.scrubbed import ALL_FAULTS, Scrubbed, check_start, with_history, write
from tests.storage.fake_files import PowerCut
from tests.support.failing_disk import FAULTS
from tests.support.seeds import seeds
from yakt.errors import RefusedError, StorageError
from yakt.node.scrubber import FOUND, REPAIRED
from yakt.storage import format as fmt
from yakt.storage.damage import FileDamage
from yakt.storage.disk import Space
from yakt.storage.store import LogLimits

pytestmark = pytest.mark.usefixtures("autojump_clock")


@pytest.mark.slow_variants
@pytest.mark.parametrize("fault", ALL_FAULTS)
async def test_each_fault_in_each_file_is_found_and_repaired(fault):
    for name in (await with_history(3)).names():
        one = await with_history(3)
        one.damage(name, fault)
        assert await one.find() == [name]
        assert [reason.code for reason in one.scrubber.troubles()] == ["log_damaged"]
        await one.scrubber.repair()
        assert (await one.find(), one.scrubber.troubles(), one.scrubber.repairs) == ([], [], 1), name
        assert write(one.node, 1).answer
        check_start(one.node)
        assert one.node.store.recovered.notes == ()


async def test_one_missing_file_leads_to_the_repair_of_all_missing_files():
    one = await with_history()
    names = one.names(".log")
    for name in names:
        one.damage(name, "missing")
    await one.scrubber.check_statuses(names[:1])
    await one.scrubber.repair()
    assert (await one.find(), one.scrubber.repairs) == ([], len(names))
    check_start(one.node)


async def test_only_the_history_before_the_next_snapshot_is_given_up_and_the_log_says_so():
    one = await with_history()
    snapshots, name = one.store.snapshots, one.names(".log")[0]
    one.files.flip(name, 70)
    with capture_logs() as events:
        await one.find_and_repair()
    found, repaired = (event for event in events if event["log_level"] == "warning")
    assert (found["event"], found["file"], found["byte"], found["offset"]) == (FOUND, f"/disk/{name}", 0, 0)
    assert (repaired["event"], repaired["history_starts_at"]) == (REPAIRED, snapshots[0][0].offset)
    assert one.store.snapshots == snapshots


async def test_an_idle_node_rewrites_its_snapshot_and_keeps_its_history():
    one = await with_history(last_writes=0)
    name = one.names(".checkpoint")[-1]
    original = one.files.content(name)
    one.damage(name, "zeros")
    await one.find_and_repair()
    assert (one.files.content(name), one.store.start_offset) == (original, 0)


@pytest.mark.parametrize("suffix", [".log", fmt.HIGH_WATERMARK, fmt.RECOVERY_POINT])
async def test_a_node_stops_writing_to_a_file_that_was_replaced_by_its_copy(suffix):
    one = await with_history()
    for repairs in (1, 2):  # The second time, the active segment is empty.
        name = one.names(suffix)[-1]
        one.files.put(name, one.files.content(name))
        await one.find_and_repair()
        assert one.scrubber.repairs == repairs
    write(one.node, 2)
    assert await one.find() == []
    check_start(one.node)


async def test_an_emptied_active_segment_is_found_without_a_whole_pass_even_after_the_next_write():
    one = Scrubbed(Cluster(size=1).elect())
    one.damage(one.store.files.active_segment, "truncated", 0)
    write(one.node, 1)
    await one.scrubber.repair_before_stopping()
    check_start(one.node)


async def test_the_log_is_never_trimmed_to_a_snapshot_that_was_not_checked():
    one = await with_history()
    older, newer = one.names(".checkpoint")
    one.damage(older, "bit")
    await one.find()
    one.damage(newer, "bit")
    await one.scrubber.repair()
    check_start(one.node)


async def test_a_repair_does_not_wait_for_a_commit_that_needs_the_follower_stuck_at_the_damage():
    cluster = Cluster(limits=LogLimits(tail_bytes=400))
    one = Scrubbed(cluster.elect())
    lagging, other = cluster.others(one.node)
    cluster.kill(lagging)
    write(one.node, 20)
    cluster.kill(other)
    reply = write(one.node, 1)
    one.damage(one.names(".log")[0], "zeros")
    lagging.boot()
    cluster.run(0.1)
    assert reply.results is None
    await one.scrubber.repair()
    assert "needs a leader" in one.scrubber.troubles()[0].text
    cluster.run(0.2)
    assert reply.answer
    await one.scrubber.repair()
    assert one.scrubber.troubles() == []
    check_start(one.node)


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_deposed_leader_truncates_its_damaged_segment_and_then_repairs_it(fault):
    cluster = Cluster()
    one = Scrubbed(cluster.elect())
    write(one.node, 5)
    cluster.cut = {link for node in cluster.nodes for link in ((node, one.node.id), (one.node.id, node))}
    write(one.node, 3)
    one.damage(one.names(".log")[0], fault)
    await one.find_and_repair()
    cluster.run(10)
    cluster.cut = set()
    cluster.run(5)
    await one.find_and_repair()
    assert await one.find() == []
    assert one.node.driver.loader.image.hash == cluster.elect().driver.loader.image.hash
    check_start(one.node)


@pytest.mark.parametrize("advice", ["free some space", "make it writable"])
async def test_a_repair_that_could_not_write_waits_instead_of_ending_the_node(advice):
    one = await with_history()
    one.damage(one.names(".log")[-1], "bit")
    if advice == "free some space":
        one.files.reported_space, one.files.room = Space(1 << 30, 1000), 0
    else:
        one.files.fail = lambda operation, _: OSError(errno.EACCES, "denied") if operation == "create" else None
    await one.find_and_repair()
    assert advice in one.scrubber.troubles()[0].text
    one.files.reported_space, one.files.room, one.files.fail = Space(0, 0), None, lambda *_: None
    await one.scrubber.repair()
    check_start(one.node)


@pytest.mark.parametrize("number", [errno.EMFILE, errno.EACCES, errno.ENOMEM])
async def test_an_error_that_says_nothing_about_the_contents_is_no_damage(number):
    one = await with_history()
    one.files.fail = lambda operation, _: OSError(number, "refused") if operation == "read" else None
    with pytest.raises(StorageError):
        one.store.read(0, 1, 1)
    assert await one.find() == []


@pytest.mark.slow_variants
@pytest.mark.parametrize("change", ["truncation", "retention", "append"])
async def test_what_the_node_itself_changes_during_any_read_is_no_damage(change):
    async def try_before_read(number):
        one, reads = await with_history(), count()

        async def in_thread(work):
            if next(reads) == number:
                if change == "truncation":
                    one.store.truncate(one.store.end_offset - 1)
                elif change == "retention":
                    one.store.clean(now_ms=1 << 60)
                else:
                    write(one.node, 8)
            work()

        assert await Scrubbed(one.node, in_thread).find() == []
        return next(reads) > number

    for number in count():
        if not await try_before_read(number):
            break


async def test_a_node_keeps_serving_while_every_read_fails():
    one = await with_history()
    one.files.fail = lambda operation, _: OSError(errno.EIO, "failed") if operation == "read" else None
    await one.find_and_repair()
    assert "no snapshot can be written" in one.scrubber.troubles()[0].text
    assert write(one.node, 2).answer
    one.files.fail = lambda *_: None
    await one.scrubber.repair()
    check_start(one.node)


@pytest.mark.slow
@pytest.mark.parametrize("is_real", [False, True], ids=["false alarm", "damage"])
@pytest.mark.parametrize("seed", seeds(1, 4, 12))
async def test_a_power_failure_at_any_point_of_a_repair_loses_nothing(seed, is_real):
    """A node may refuse to start only after real damage whose repair has not finished."""
    for operations in count():
        chance = Random(seed)
        one = await with_history(last_writes=chance.choice((0, 3, 8)))
        # A start cannot notice all damage in these: two have no checksum, and the third proves the end of the log.
        unchecked = (fmt.QUORUM_STATE, fmt.META_PROPERTIES, fmt.HIGH_WATERMARK) if is_real else ()
        for name in chance.sample([name for name in one.names() if name not in unchecked], 4):
            if is_real:
                one.damage(name, chance.choice(ALL_FAULTS), chance.random())
            else:
                one.store.damage.report(FileDamage(name, "a false alarm"))
        assert await one.find()
        one.files.cut_after, is_finished = one.files.operations + operations, False
        with suppress(PowerCut):
            await one.scrubber.repair()
            is_finished = True
        loss = Random(operations)
        one.files.crash(lambda most, loss=loss: loss.randint(0, most))
        with suppress(StorageError) if is_real and not is_finished else nullcontext():
            check_start(one.node)
        if is_finished:
            return


@pytest.mark.parametrize("has_damage", [False, True], ids=["healthy", "damaged"])
@pytest.mark.parametrize("seed", seeds(0, 3, 20))
async def test_scrubbing_during_writes_elections_snapshots_and_retention(seed, has_damage):
    """Healthy nodes report nothing. Damaged ones keep running, and then start with every acknowledged write."""
    chance, cluster = Random(seed), Cluster(limits=LogLimits(segment_bytes=700, retention_bytes=6000))
    cluster.elect()

    async def in_slow_thread(work):
        await trio.sleep(chance.random() / 5)
        work()
        await trio.sleep(chance.random() / 5)

    nodes, replies = [Scrubbed(node, in_slow_thread) for node in cluster.up()], {}
    async with trio.open_nursery() as nursery:
        for one in nodes:
            nursery.start_soon(one.scrubber.run)
        for number in range(300):
            one, action = chance.choice(nodes), chance.random()
            if action < 0.05:
                links = {link for node in cluster.nodes for link in ((node, one.node.id), (one.node.id, node))}
                cluster.cut = set() if cluster.cut else links
            elif action < 0.15:
                with suppress(RefusedError):
                    await one.snapshots.take()
                one.snapshots.trim()
            elif action < 0.25 and has_damage:
                one.damage(chance.choice(one.names()), chance.choice(ALL_FAULTS), chance.random())
            else:
                replies[number] = one.node.write(f"CONFIG SET client-metrics/m{number} metrics=a")
                one.store.save_recovery_point()
            cluster.run(0.2)
            await trio.sleep(0.2)
        cluster.cut = set()
        for _ in range(40):
            cluster.run(0.5)
            await trio.sleep(2)
        nursery.cancel_scope.cancel()
    assert [await one.find() for one in nodes] == [[], [], []]
    assert any(one.scrubber.repairs for one in nodes) == has_damage
    for one in nodes:
        cluster.kill(one.node)
    for one in nodes:
        one.node.boot()
    cluster.elect()
    acknowledged = [number for number, reply in replies.items() if reply.text.startswith("OK")]
    assert len(acknowledged) > 50
    for one in nodes:
        for number in acknowledged:
            assert one.node.read(f"CONFIG GET client-metrics/m{number}", confirm=False).answer.rows
