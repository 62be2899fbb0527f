"""`yakt.checked` saves time at a start, and changes nothing else."""

import errno
import random
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.repair.disks import Node, epoch_batches
from tests.storage.directories import NOW_MS, data, epoch_of, fill, read_all, replica, snapshot_bytes, take_snapshot
from tests.storage.fake_files import PowerCut
from tests.support.no_ops import idle
from tests.support.seeds import seeds
from yakt.batch import KRaftVersion, RecordBatch
from yakt.errors import DamagedDirectoryError, StorageError
from yakt.storage import format as fmt
from yakt.storage import recovery
from yakt.storage.disk import Space
from yakt.storage.store import open_store
from yakt.wire import batch as wire

LOG = [*epoch_batches(0, 1, [2] * 20), *idle(41, 1, 60), *epoch_batches(101, 2, []), *idle(102, 2, 60)]


@pytest.fixture(autouse=True)
def several_blocks_and_runs_in_a_segment(monkeypatch):
    monkeypatch.setattr("yakt.storage.segments.INDEX_STEP", 300)
    monkeypatch.setattr("yakt.wire.no_ops.COUNT_MIN", 2)
    monkeypatch.setattr("yakt.wire.no_ops.READ_BYTES", 500)


def node_with(contents, node_id=1):
    node = Node(node_id, [])
    for name, content in contents.items():
        node.disk.make_directory(name.rpartition("/")[0])
        node.disk.put(name, content.replace(b"node.id=1", b"node.id=%d" % node_id))
    return node


def start_on(contents, checked):
    """The result of a start on a copy of these files, with this `yakt.checked` or none."""
    contents = {name: content for name, content in contents.items() if name != fmt.CHECKED}
    node = node_with(contents if checked is None else {**contents, fmt.CHECKED: checked})
    try:
        store = node.open()
    except StorageError as error:
        found = type(error), str(error)
    else:
        by_offset = [store.read(offset, offset + 1, 1) for offset in range(store.start_offset, store.end_offset)]
        found = store.recovered, store.statistics(), store.bytes_since_snapshot, by_offset
    return found, {name: content for name, content in node.disk.contents().items() if name != fmt.CHECKED}


def flipped(content, chance):
    damaged = bytearray(content)
    if damaged:
        damaged[chance.randrange(len(damaged))] ^= 1 << chance.randrange(8)
    return bytes(damaged)


class Life:
    """A node with a random past. `files` has each `yakt.checked` that it has had."""

    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.node = Node(1, [])
        self.store = self.node.open()
        self.epoch = 0
        self.files = []
        self.elect()

    def step(self):
        rare = (self.truncate, self.trim, self.download, self.restore, self.repair, self.stop, self.kill, self.cut)
        self.chance.choice((*[self.append] * 4, self.elect, self.snapshot, self.truncate, *rare))()
        with suppress(KeyError):
            self.files.append(self.node.disk.content(fmt.CHECKED))

    def elect(self):
        self.epoch += 1
        fill(self.store, epoch_batches(self.store.end_offset, self.epoch, [], self.chance.randrange(1, 2**31)))

    def append(self):
        if not (log := read_all(self.store)) or log[-1].leader_epoch != self.epoch:
            self.elect()
        for _ in range(self.chance.randint(1, 6)):
            end, records = self.store.end_offset, (KRaftVersion(self.chance.randrange(2)),)
            control = [RecordBatch(end, self.epoch, 1, *wire.seal_control(records, NOW_MS), records)]
            # One record of 85 bytes takes the space of two with 40, so other batches often have the same positions.
            choices = [data(end, self.epoch)], [data(end, self.epoch, 1, 85)], idle(end, self.epoch, 7), control
            fill(self.store, self.chance.choices(choices, (4, 4, 2, 1))[0])

    def after_snapshot(self):
        covered = max((snapshot_id.offset for snapshot_id, _ in self.store.snapshots), default=0)
        return [batch for batch in read_all(self.store) if batch.base_offset >= covered]

    def truncate(self):
        if batches := self.after_snapshot():
            self.store.truncate(self.chance.choice(batches[-8:]).base_offset)
            if kept := self.after_snapshot():  # Batches of the same epoch replace the others.
                self.store.append([data(self.store.end_offset, kept[-1].leader_epoch, 1)])

    def snapshot(self):
        if batches := self.after_snapshot():
            last = self.chance.choice(batches)
            take_snapshot(self.store, last.end_offset, last.leader_epoch)

    def trim(self):
        self.snapshot()
        self.store.clean(NOW_MS)

    def download(self):
        self.epoch += 1
        self.store.save_election(self.epoch, None, None)
        snapshot_id = replica(self.epoch, self.store.end_offset + self.chance.randint(1, 3))
        self.store.write_snapshot_part(snapshot_id, 0, snapshot_bytes(snapshot_id))
        self.store.install_snapshot(snapshot_id)

    def restore(self):
        """As after `yakt snapshot restore`, a new directory has nothing but a snapshot."""
        self.node = Node(1, [])
        self.store = self.node.open()
        self.download()

    def repair(self):
        if not (log := read_all(self.store)):
            return
        self.store.close()
        contents = self.node.disk.contents()
        peer = node_with(contents, 2).start()
        self.epoch += 1
        peer.lead(self.epoch)
        self.node.disk.flip_batch(self.chance.choice(log), at=self.chance.randrange(70))
        assert self.node.start().store is None, "the start has not found the damage"
        assert self.node.attempt(peer)
        self.store = self.node.store
        assert self.store.end_offset >= log[-1].end_offset
        self.store.save_election(self.epoch, None, None)

    def stop(self):
        self.store.close()
        self.store = self.node.open()

    def kill(self):
        self.node.disk.end_process()
        self.store = self.node.open()

    def cut(self):
        self.node.disk.cut_after = self.node.disk.operations + self.chance.randrange(12)
        with suppress(PowerCut):
            self.append()
            self.store.close()
        self.node.disk.crash(lambda count: self.chance.randint(0, count))
        self.store = self.node.open()


@pytest.mark.parametrize("seed", seeds(quick=1, in_ci=8, total=24))
def test_a_start_ends_in_the_same_state_or_error_with_any_file_as_without_one(seed):
    life, stranger = Life(seed), Life(-1 - seed)
    chance = random.Random(seed)
    for step in range(25):
        life.step()
        stranger.step()
        intact = life.node.disk.contents()
        segment = chance.choice([name for name in intact if name.startswith(fmt.LOG_DIRECTORY) and name[-4:] == ".log"])
        shortened = intact[segment][: chance.randint(0, len(intact[segment]))]
        damaged = {**intact, segment: chance.choice([shortened, *[flipped(intact[segment], chance)] * 3])}

        own = life.files[-1]
        others = flipped(own, chance), own[: chance.randrange(len(own))], chance.choice(life.files), stranger.files[-1]
        for contents in (intact, damaged):
            expected = start_on(contents, None)
            for number, checked in enumerate((own, *others)):
                assert start_on(contents, checked) == expected, (step, number)


def decoded_at_start(node, monkeypatch):
    """The offsets of the records whose batches a start checks one by one."""
    offsets, take = [], recovery._Scan.take

    def note(scan, batch, *rest):
        offsets.extend(range(batch.base_offset, batch.end_offset))
        take(scan, batch, *rest)

    monkeypatch.setattr(recovery._Scan, "take", note)
    node.disk.end_process()
    node.open()
    return offsets


@pytest.mark.parametrize("last_event", ["stop", "snapshot", "start without the file"])
def test_a_start_decodes_only_control_batches_and_what_follows_the_last_save(last_event, monkeypatch):
    node = Node(1, [])
    store = node.open()
    fill(store, LOG)
    if last_event == "stop":
        store.close()
    elif last_event == "snapshot":
        take_snapshot(store, 50, 1)
        fill(store, idle(162, 2, 3))
    else:
        node.disk.end_process()
        node.disk.unlink(fmt.CHECKED)
        node.open()
    assert decoded_at_start(node, monkeypatch) == [0, 101, *range(162, store.end_offset)]


def test_a_truncation_costs_the_next_start_only_the_block_that_was_cut(monkeypatch):
    node = Node(1, [])
    store = node.open()
    fill(store, [LOG[0], *idle(1, 1, 4)])
    store.truncate(3)
    fill(store, idle(3, 1, 12))
    store.close()
    assert decoded_at_start(node, monkeypatch) == [0, 1, 2]


def test_a_batch_that_was_damaged_in_memory_before_its_append_is_refused_by_the_next_start():
    node = Node(1, [])
    store = node.open()
    fill(store, [*LOG[:2], replace(LOG[2], body=LOG[2].body.replace(b"...", b".!.")), *LOG[3:]])
    store.close()
    with pytest.raises(DamagedDirectoryError, match="offset 3: the CRC is"):
        node.open()


@pytest.mark.parametrize(
    "batches", [epoch_batches(0, 2, [2, 2]), [LOG[0], data(1, 1, 1, 85), data(2, 1)]], ids=["epoch", "offset"]
)
def test_an_unchanged_block_is_refused_after_batches_that_it_does_not_continue(batches):
    node = Node(1, [])
    store = node.open()
    fill(store, LOG[:5])
    store.save_election(2, None, None)
    store.close()
    contents, name = node.disk.contents(), fmt.segment_name(0)
    start = b"".join(map(wire.encode, batches))
    assert len(start) == sum(batch.size for batch in LOG[:3])
    contents[name] = start + contents[name][len(start) :]

    expected = start_on(contents, None)
    assert expected[0][0] is DamagedDirectoryError
    assert start_on(contents, contents[fmt.CHECKED]) == expected


def test_an_epoch_without_a_leader_change_is_not_hidden_in_a_block():
    node = Node(1, [])
    store = node.open()
    fill(store, LOG[:2])
    take_snapshot(store, 3, 1)
    store.clean(NOW_MS)
    fill(store, [data(3, 2)])  # The store accepts any epoch at the start of its log.
    store.close()
    with pytest.raises(DamagedDirectoryError, match="epoch 2 does not start with a LeaderChange"):
        node.open()


@pytest.mark.parametrize("operation", ["create", "write", "read", "unlink", "no room"])
def test_an_error_with_the_file_does_not_stop_the_node(operation):
    node = Node(1, LOG[:50]).write()
    if operation == "no room":
        node.disk.reported_space = Space(1 << 30, 1 << 20)
    node.disk.fail = lambda *failed: OSError(errno.EIO, "failed") if failed == (operation, fmt.CHECKED) else None
    store = node.open()
    fill(store, LOG[50:])
    take_snapshot(store, 50, 1)
    store.close()
    assert read_all(node.open()) == LOG
    assert (fmt.CHECKED in node.disk.names()) == (operation in ("read", "unlink"))


@pytest.mark.skipif(sys.byteorder != "little", reason="the example is that of a little-endian machine")
def test_the_file_is_as_in_the_specification():
    node = Node(1, [])
    store = node.open()
    fill(store, epoch_of(0, 1, 2))
    store.close()
    page = Path(fmt.__file__).with_name("FORMAT.md").read_text()
    assert node.disk.content(fmt.CHECKED).hex(" ") in " ".join(page.split())


def test_a_link_to_nowhere_in_place_of_the_file_does_not_end_a_start(tmp_path):
    def start():
        open_store(tmp_path / "data", "MkU3OEVBNTcwNTJENDM2Qk", 1, lambda: b"x" * 16, voters=[1]).close()

    start()
    file = tmp_path / "data" / fmt.CHECKED
    file.unlink()
    file.symlink_to(tmp_path / "gone")
    start()
    assert (file.is_symlink(), file.stat().st_mode & 0o777) == (False, 0o600)
