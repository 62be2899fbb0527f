"""Single repairs on simulated disks: what is repaired without a leader, and what must wait."""

import errno
import itertools
import tracemalloc
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.repair.disks import FAULTS, Node, epoch_batches
from tests.storage.directories import CLUSTER, data, fill, leader_change, take_snapshot
from tests.storage.fake_files import PowerCut
from yakt.errors import StorageError
from yakt.repair import exchange
from yakt.repair.attempt import Repair, Repaired
from yakt.repair.identity import identity_for_repair
from yakt.repair.outline import Offer, SourceLostError, Span
from yakt.repair.own_outline import lacks_only_recovery_point
from yakt.repair.sources import StoreSource
from yakt.repair.survey import survey
from yakt.storage import format as fmt
from yakt.storage.disk import Space
from yakt.storage.files import OsFiles
from yakt.storage.store import LogLimits, open_store

LOG = [*epoch_batches(0, 1, [2] * 9), *epoch_batches(19, 3, []), *epoch_batches(20, 5, [2] * 15)]
SNAPSHOTS = (9, 18)
SMALL_FILES = (fmt.EPOCH_CHECKPOINT, fmt.HIGH_WATERMARK, fmt.RECOVERY_POINT, fmt.PARTITION_METADATA)


def stopped(node_id, log=LOG, voters=(1, 2, 3), snapshots=SNAPSHOTS, **options):
    return Node(node_id, log, voters).write(snapshots=snapshots, **options)


def files(node, suffix):
    return [name for name in node.disk.names() if name.endswith(suffix)]


def without_last_segment(node):
    node.disk.damage(files(node, ".log")[-1], "remove")
    return node.start()


def flipped(node, *indexes):
    for index in indexes:
        node.disk.flip_batch(LOG[index])
    return node.start()


def leader(log=LOG, epoch=6, **options):
    node = stopped(2, log, **options).start()
    node.lead(epoch)
    return node


@pytest.mark.slow_variants
@pytest.mark.parametrize("fault", FAULTS)
def test_only_a_lost_end_needs_a_leader(fault):
    follower, leading = stopped(2).start(), leader()
    segments = files(follower, ".log")
    for name in (*segments, *files(follower, ".checkpoint"), *SMALL_FILES):
        size = len(follower.disk.content(name))
        for at in (0, size // 2, size - 2):
            node = stopped(1)
            node.disk.damage(name, fault, at)
            if not node.start().attempt(follower):
                assert name == fmt.RECOVERY_POINT or (name == segments[-1] and fault in ("truncate", "remove"))
                assert node.attempt(leading)
            assert node.batches[: len(LOG)] == LOG, (name, at)


@pytest.mark.slow_variants
@pytest.mark.parametrize("index", [0, 10, 11, -2, -1])
def test_any_field_of_a_header_is_repaired_to_the_same_bytes_without_a_leader(index):
    peer = stopped(2).start()
    for at, bit in itertools.product((0, 7, 10, 11, 12, 15, 16, 17, 26, 45, 60), (0, 1)):
        node = stopped(1)
        node.disk.flip_batch(LOG[index], at, bit)
        assert node.start().attempt(peer), (at, bit, node.outcome)
        assert all(node.disk.content(name) == peer.disk.content(name) for name in files(peer, ".log"))
        assert len(node.disk.list(exchange.DAMAGED_DIRECTORY)) == 2, "intact segments are not written again"


def test_two_damaged_nodes_repair_each_other_even_if_their_damaged_batches_are_neighbours():
    for index in range(len(LOG) - 1):
        one, other = flipped(stopped(1), index), flipped(stopped(2), index + 1)
        assert other.attempt(one, may_lose_history=False), index
        assert one.attempt(other, may_lose_history=False), index
        assert one.batches == other.batches == LOG


def test_a_single_node_starts_after_any_flipped_digit_of_its_epoch_checkpoint():
    for at, bit in itertools.product(range(len(stopped(1).disk.content(fmt.EPOCH_CHECKPOINT))), range(3)):
        node = stopped(1, voters=(1,))
        node.disk.damage(fmt.EPOCH_CHECKPOINT, "flip", at, bit)
        assert node.start().attempt(), (at, bit)
        assert node.batches == [batch for batch in LOG if batch.end_offset > node.store.start_offset]


@pytest.mark.parametrize("fault", FAULTS)
def test_a_single_node_starts_if_its_snapshot_covers_the_damage(fault):
    for name in (*files(stopped(1), ".log"), *SMALL_FILES):
        node = stopped(1, voters=(1,), snapshots=(len(LOG),))
        node.disk.damage(name, fault, len(node.disk.content(name)) - 9)
        assert node.start().attempt(), name
        assert node.store.end_offset == LOG[-1].end_offset


def test_a_single_node_keeps_its_only_write_after_the_snapshot_if_all_before_it_is_destroyed():
    node = stopped(1, voters=(1,), snapshots=(len(LOG) - 1,))
    name, position = node.disk.place_of(LOG[-1])
    assert position
    node.disk.put(name, bytes(position) + node.disk.content(name)[position:])
    assert node.start().attempt()
    assert node.batches == LOG[-1:]


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("is_snapshot_first", [False, True])
def test_a_single_node_never_takes_its_snapshot_for_the_end_of_a_longer_log(fault, is_snapshot_first):
    node = stopped(1, LOG[:-1], voters=(1,)).start()
    steps = [lambda: fill(node.store, LOG[-1:]), lambda: take_snapshot(node.store, LOG[-2].end_offset, 5)]
    for step in reversed(steps) if is_snapshot_first else steps:
        step()
    node.store.note_committed(LOG[-1].end_offset)
    node.disk.crash(lambda count: 0)
    name, position = node.disk.place_of(LOG[-2])
    node.disk.damage(name, fault, position + 7)
    assert not node.start().attempt() or node.batches[-1:] == LOG[-1:]


@pytest.mark.parametrize("fault", [None, *FAULTS])
@pytest.mark.parametrize("segment", [1, -1])
def test_deleting_the_recovery_point_is_advised_only_if_the_log_looks_complete(fault, segment):
    node = stopped(1)
    node.disk.put(fmt.RECOVERY_POINT, bytes(1024))
    if fault:
        node.disk.damage(files(node, ".log")[segment], fault)
    assert lacks_only_recovery_point(node.start().repair.remains) == (fault is None)


def test_history_is_given_up_only_when_that_is_allowed_and_no_further_than_needed():
    node = flipped(stopped(1), 2)
    assert not node.attempt(may_lose_history=False)
    assert node.outcome.reason == "the node lacks the offsets 3-4"
    assert node.attempt(flipped(stopped(2, snapshots=(5,)), 2))
    assert node.batches == LOG[5:]


def test_a_damaged_last_batch_that_a_snapshot_covers_needs_no_peer():
    assert flipped(stopped(1, snapshots=(len(LOG),)), -1).attempt()


@pytest.mark.parametrize("peers_snapshot", [3, 9, 20, len(LOG) + 2])
def test_a_lost_snapshot_is_replaced_by_an_older_or_a_newer_one_of_a_follower(peers_snapshot):
    node = stopped(1, snapshots=(9,), trim=True)
    node.disk.damage(files(node, ".checkpoint")[0], "remove")
    longer = LOG + epoch_batches(LOG[-1].end_offset, 7, [1])
    assert node.start().attempt(stopped(2, longer, snapshots=(peers_snapshot,), trim=True).start())
    assert node.batches == LOG[peers_snapshot:]
    assert node.store.recovered.epoch == (7 if peers_snapshot > len(LOG) else 5)


def test_an_intact_last_batch_is_not_removed_because_the_epoch_before_it_is_damaged():
    log = epoch_batches(0, 2, [1])
    node = stopped(1, log, snapshots=(), known=1, epoch=3)
    node.disk.flip_batch(log[0], 15)
    assert node.start().attempt(stopped(2, log, snapshots=()).start())
    assert node.batches == log


def test_an_interrupted_write_does_not_prevent_the_repair_of_an_earlier_batch():
    node = stopped(1)
    last = files(node, ".log")[-1]
    node.disk.put(last, node.disk.content(last) + bytes(30))
    assert flipped(node, 20).attempt(stopped(2).start())
    assert node.batches == LOG


def test_a_leader_is_not_copied_if_it_may_lack_what_the_node_has_promised():
    node = without_last_segment(stopped(1, epoch=7))
    assert not node.attempt(leader(epoch=6)), "of an earlier epoch"
    assert not node.attempt(leader(LOG[:-1], epoch=8)), "without the high watermark"
    assert not node.attempt(leader(LOG[:11] + epoch_batches(20, 5, [2] * 15, mark=9), epoch=8)), "with another mark"
    assert node.attempt(leader(epoch=8))
    assert (node.store.recovered.epoch, node.store.recovered.voted) == (8, None)


def test_the_vote_in_the_leaders_epoch_is_kept():
    node = without_last_segment(stopped(1, epoch=6))
    assert node.attempt(leader(epoch=6))
    assert node.store.recovered.voted.id == 2


def test_no_batch_is_taken_from_an_epoch_with_another_mark():
    peer = stopped(2, LOG[:11] + epoch_batches(20, 5, [2] * 15, mark=9)).start()
    assert not flipped(stopped(1), 20).attempt(peer)


@pytest.mark.parametrize("is_batch_lost", [False, True])
def test_a_damaged_checkpoint_does_not_let_in_the_batch_of_a_deposed_leader(is_batch_lost):
    node = stopped(1, snapshots=())
    node.disk.put(fmt.EPOCH_CHECKPOINT, node.disk.content(fmt.EPOCH_CHECKPOINT).replace(b"3 19", b"2 19"))
    flipped(node, *[10] * is_batch_lost)
    assert not node.attempt(stopped(3, LOG[:10] + epoch_batches(19, 2, []), snapshots=()).start())
    assert node.attempt(stopped(2).start())
    assert node.batches == LOG


def test_a_quorum_state_that_is_older_than_the_log_is_not_repaired():
    node = stopped(1)
    node.disk.put(fmt.QUORUM_STATE, node.disk.content(fmt.QUORUM_STATE).replace(b'Epoch":5', b'Epoch":4'))
    with pytest.raises(StorageError, match="the epoch in quorum-state is 4"):
        node.start()


def test_a_running_peer_may_be_damaged_without_knowing_it():
    node, peer = flipped(stopped(1), 2, 20), stopped(2, snapshots=(4, 6)).start()
    for name, position in (peer.disk.place_of(LOG[2]), peer.disk.place_of(LOG[21]), (files(peer, ".checkpoint")[0], 0)):
        peer.disk.flip(name, position + 70)
    assert node.attempt(peer)
    assert node.batches == LOG[6:]


def test_a_lost_connection_costs_no_history(monkeypatch):
    def lost(*_):
        raise SourceLostError("closed")

    monkeypatch.setattr(StoreSource, "batches", lost)
    node = flipped(stopped(1), 2)
    assert not node.attempt(stopped(2).start())
    assert not files(node, exchange.STAGED)


@pytest.mark.parametrize(
    ("space", "room"), [(Space(10**9, 1000), None), (Space(0, 0, 100, 1), None), (Space(0, 0), 100)]
)
def test_without_free_space_nothing_changes_until_there_is_some(space, room):
    node, peer = flipped(stopped(1), 20), stopped(2).start()
    before, node.disk.reported_space, node.disk.room = node.disk.contents(), space, room
    assert not node.attempt(peer)
    assert "not enough free space" in node.outcome.reason
    assert node.disk.contents() == before
    node.disk.reported_space, node.disk.room = Space(10**9, 10**6), None
    assert node.attempt(peer)


def test_a_log_on_a_file_system_of_its_own_is_repaired():
    node = flipped(stopped(1), 20)
    rename = node.disk.rename

    def within_one_directory(old, new):
        if new.startswith(exchange.DAMAGED_DIRECTORY):
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        rename(old, new)

    node.disk.rename = within_one_directory
    assert node.attempt(stopped(2).start())
    assert files(node, ".log.damaged")


@pytest.mark.slow_variants
@pytest.mark.parametrize("kept", [lambda count: 0, lambda count: count // 2, lambda count: count])
def test_the_power_may_fail_before_any_operation(kept):
    peer = leader(snapshots=(14,), trim=True)
    for operations in itertools.count():
        node = without_last_segment(stopped(1))
        node.disk.cut_after = node.disk.operations + operations
        try:
            node.attempt(peer)
            break
        except PowerCut:
            node.disk.crash(kept)
        is_announced = exchange.announced_exchange(node.disk) is not None
        assert node.start().attempt(*[peer] * (not is_announced))
        assert (node.batches, node.store.recovered.epoch) == (peer.batches, 6)
    assert operations > 30


@pytest.mark.slow
@pytest.mark.parametrize("durable", ["", fmt.LOG_DIRECTORY, exchange.DAMAGED_DIRECTORY])
def test_one_directory_may_reach_the_disk_before_the_others_even_after_a_second_crash(durable):
    peer = stopped(2).start()
    for operations, further in itertools.product(range(30), (0, 3)):
        node = flipped(stopped(1), 20)
        damaged = {node.disk.content(name) for name in files(node, ".log")}
        for count in (operations, further):
            node.disk.cut_after = node.disk.operations + count
            with suppress(PowerCut):
                node.start().attempt(peer)
            node.disk.end_process()
        if node.disk.list(durable):
            node.disk.sync_directory(durable)
        node.disk.crash(lambda _: 0)
        is_exchanged = exchange.announced_exchange(node.disk) or not files(node, exchange.STAGED)
        assert is_exchanged or damaged == {node.disk.content(name) for name in files(node, ".log")}
        assert node.start().attempt(peer)
        assert node.batches == LOG


def test_a_finished_repair_is_durable_before_the_store_is_opened():
    node = flipped(stopped(1), 20)
    node.repair.attempt({2: stopped(2).start().supply()}, may_lose_history=False)
    repaired = node.disk.contents()
    node.disk.crash(lambda _: 0)
    assert node.disk.contents() == repaired


def test_only_the_old_files_of_the_last_repair_are_kept_and_they_are_durable():
    node, peer = stopped(1), stopped(2).start()
    for index in (2, 20):
        name, _ = node.disk.place_of(LOG[index])
        assert flipped(node, index).attempt(peer)
        node.disk.crash(lambda _: 0)
        assert sorted(node.disk.list(exchange.DAMAGED_DIRECTORY)) == [Path(name).name, Path(fmt.EPOCH_CHECKPOINT).name]


def test_nothing_is_taken_from_a_peer_whose_log_has_changed_since_its_offer():
    offer, _ = stopped(2).start().supply()
    _, source = stopped(2, LOG[:11] + epoch_batches(20, 7, [2] * 15)).start().supply()
    outcome = flipped(stopped(1), 20).repair.attempt({2: (offer, source)}, may_lose_history=True)
    assert not isinstance(outcome, Repaired)


def test_a_snapshot_that_arrives_damaged_is_fetched_from_the_next_peer():
    node = flipped(stopped(1, snapshots=()), 2)
    first, second = (flipped(stopped(node_id, snapshots=(9,)), 2) for node_id in (2, 3))
    first.disk.flip(files(first, ".checkpoint")[0], 70)
    assert node.attempt(first, second)
    assert (node.outcome.plan.download.node, node.batches) == (3, LOG[9:])


def test_only_the_nodes_own_directory_is_repaired_and_a_configured_voter_means_that_it_is_not_alone():
    repair = flipped(stopped(1, voters=(1,)), 2).repair
    assert identity_for_repair(repair.files, CLUSTER, 2) is identity_for_repair(repair.files, "other", 1) is None
    assert (repair.is_alone, repair.identity.is_alone(repair.remains, {2: "host:1"})) == (True, False)


def test_a_damaged_announcement_is_not_carried_out():
    disk = stopped(1).disk
    disk.put(fmt.RECOVERY_POINT, exchange.format_exchange(exchange.Exchange(140, (), ())).replace(b"140", b"141"))
    assert exchange.announced_exchange(disk) is None


def test_the_announcement_is_as_specified():
    names = (fmt.segment_name(0),)
    line = exchange.format_exchange(exchange.Exchange(140, names, names))
    assert line in Path(fmt.__file__).with_name("FORMAT.md").read_bytes()
    assert fmt.parse_recovery_point(line) is None


@pytest.mark.slow
def test_a_repair_does_not_hold_the_log_in_memory(tmp_path):
    batch, limits = data(1, 1, 1, 100_000), LogLimits(tail_bytes=0)
    own, peer = (open_store(tmp_path / str(one), CLUSTER, one, lambda: b"d" * 16, limits=limits) for one in (1, 2))
    for store in (own, peer):
        fill(store, [leader_change(0, 1), *(replace(batch, base_offset=offset) for offset in range(1, 600))])
    own.close()
    with (tmp_path / "1" / fmt.segment_name(0)).open("r+b") as segment:
        segment.write(bytes(30_000_000))
    disk = OsFiles(tmp_path / "1")
    tracemalloc.start()
    try:
        identity = identity_for_repair(disk, CLUSTER, 1)
        repair = Repair(files=disk, identity=identity, remains=survey(disk, 1), segment_bytes=1 << 30)
        outcome = repair.attempt({2: (Offer(spans=(Span(0, 600, 1),)), StoreSource(peer))}, may_lose_history=False)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
        peer.close()
    assert isinstance(outcome, Repaired)
    assert peak < 12_000_000
