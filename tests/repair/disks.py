"""Three simulated data directories with a random past, the ways to damage them, and starts that repair them."""

import errno
from contextlib import suppress
from itertools import takewhile

import attrs
from msgspec.structs import replace

from tests.storage.directories import CLUSTER, NOW_MS, data, fill, read_all, take_snapshot
from tests.storage.fake_files import FakeFiles
from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import StorageError
from yakt.ids import ReplicaKey
from yakt.node.assembly import log_state
from yakt.raft.core import ElectionState, RaftConfig, RaftCore
from yakt.repair import exchange
from yakt.repair.attempt import Repair, Repaired
from yakt.repair.own_outline import own_offer
from yakt.repair.sources import RemainsSource, StoreSource, offer_of
from yakt.repair.start import lock_for_repair
from yakt.storage.store import LogLimits, open_store
from yakt.wire import batch as wire

SEGMENT_BYTES = 1200
BLOCK_BYTES = 256
"""The size of a zeroed block. It is as small as the segments are."""
FAULTS = ("flip", "zero", "truncate", "remove", "eio")


class Disk(FakeFiles):
    """Adds unreadable bytes, and renames between directories, of which a power failure may keep either half."""

    def __init__(self):
        super().__init__()
        self._unreadable = []

    def rename(self, old, new):
        (source, old_name), (target, new_name) = self._at(old), self._at(new)
        if source is target:
            return super().rename(old, new)
        self._count("rename", old)
        file = source.names[old_name]
        target.change(lambda names: names.__setitem__(new_name, file))
        return source.change(lambda names: names.pop(old_name, None))

    def read(self, handle, position, count):
        if any(file is self._handles[handle] and position <= at < position + count for file, at in self._unreadable):
            raise OSError(errno.EIO, "Input/output error")
        return super().read(handle, position, count)

    def damage(self, name, fault, at=0, bit=0):
        content = bytearray(self.content(name))
        directory, last = self._at(name)
        if fault == "eio":
            self._unreadable.append((directory.names[last], at))
        elif fault == "remove":
            self.unlink(name)
            directory.sync()
        else:
            if fault == "flip":
                content[at] ^= 1 << bit
            elif fault == "zero":
                content[at : at + BLOCK_BYTES] = bytes(len(content[at : at + BLOCK_BYTES]))
            else:
                del content[at:]
            self.put(name, bytes(content))

    def contents(self):
        return {name: self.content(name) for name in self.names()}

    def place_of(self, batch):
        """The segment that has a batch, and the batch's position in it."""
        found = ((name, self.content(name).find(wire.encode(batch))) for name in self.names() if name.endswith(".log"))
        return next(place for place in found if place[1] >= 0)

    def flip_batch(self, batch, at=70, bit=0):
        name, position = self.place_of(batch)
        self.damage(name, "flip", position + at, bit)


def epoch_batches(offset, epoch, counts, mark=None):
    """A LeaderChange with a mark, and a batch for each of the record counts."""
    records = (LeaderChange(1, (1, 2, 3), (1, 2), mark=mark or 1000 + epoch),)
    batches = [RecordBatch(offset, epoch, 1, *wire.seal_control(records, NOW_MS), records)]
    for count in counts:
        batches.append(data(batches[-1].end_offset, epoch, count))
    return batches


def open_or_begin_repair(open_files, files, cluster_id, node_id, segment_bytes):
    """The store and None, or None and the repair that must succeed first. Raises StorageError where a node exits."""
    try:
        return open_files(), None
    except StorageError as refusal:
        with lock_for_repair(files, refusal, cluster_id, node_id) as directory:
            if not directory.complete_interrupted_repair():
                return None, directory.begin_repair({}, segment_bytes)
    return open_files(), None


def supply_of_waiting(repair):
    return own_offer(repair.remains), RemainsSource(repair.files, repair.remains)


@attrs.define(eq=False)
class Node:
    """A directory and its process. `log` is what it had before any damage, including what retention has deleted."""

    id: int
    log: list
    voters: tuple = (1, 2, 3)
    disk: Disk = attrs.Factory(Disk)
    epoch: int = 0
    store: object = None
    repair: Repair | None = None
    outcome: object = None
    leader_epoch: int | None = None

    def open(self):
        limits = LogLimits(segment_bytes=SEGMENT_BYTES, tail_bytes=0, retention_bytes=1)
        return open_store(self.disk, CLUSTER, self.id, lambda: bytes([self.id]) * 16, voters=self.voters, limits=limits)

    def write(self, *, snapshots=(), trim=False, known=None, committed=None, epoch=0):
        """Write the log. The arguments count batches: the recovery point is after `known` of them."""
        store, known = self.open(), known or len(self.log)
        fill(store, self.log[:known])
        for count in snapshots:
            take_snapshot(store, self.log[count - 1].end_offset, self.log[count - 1].leader_epoch)
            if trim and count == snapshots[0]:
                store.clean(NOW_MS)
        store.note_committed(self.log[(committed or known) - 1].end_offset)
        store.save_recovery_point()
        if self.log[known:]:
            fill(store, self.log[known:])
        self.epoch = max(epoch, self.log[-1].leader_epoch)
        store.save_election(self.epoch, None, ReplicaKey(2, bytes([2]) * 16))
        self.disk.crash(lambda count: count)
        return self

    def start(self):
        """Do what `yakt serve` does before it asks its peers. Raises StorageError where that exits."""
        self.store = self.repair = None
        self.store, self.repair = open_or_begin_repair(self.open, self.disk, CLUSTER, self.id, SEGMENT_BYTES)
        return self

    def supply(self):
        if self.store is None:
            return supply_of_waiting(self.repair)
        found = self.store.recovered
        core = RaftCore(
            me=ReplicaKey(self.id, found.directory_id),
            voters=self.voters,
            config=RaftConfig(),
            election=ElectionState(found.epoch, None, None),
            log=log_state(found),
            directories={},
            random=lambda: 0.0,
            seal_control=None,
            cluster_id=CLUSTER,
        )
        # These nodes hold no elections. `test_running_peers.py` has real leaders.
        return replace(offer_of(core, self.store), leader_epoch=self.leader_epoch), StoreSource(self.store)

    def attempt(self, *peers, may_lose_history=True):
        """Try a repair if the node needs one. Returns whether the node runs."""
        if self.store is None:
            before = _without_staged(self.disk.contents())
            supplies = {peer.id: peer.supply() for peer in peers if peer is not self}
            self.outcome = self.repair.attempt(supplies, may_lose_history=may_lose_history)
            if isinstance(self.outcome, Repaired):
                self.store = self.open()
            else:
                assert _without_staged(self.disk.contents()) == before, "a node that waits has changed its files"
        return self.store is not None

    def lead(self, epoch):
        """Win the election of `epoch`."""
        first = epoch_batches(self.store.end_offset, epoch, [1])
        fill(self.store, first)
        self.store.close()
        self.store, self.leader_epoch = self.open(), epoch
        return first

    @property
    def batches(self):
        return read_all(self.store)


def _without_staged(contents):
    return {name: content for name, content in contents.items() if not name.endswith(exchange.STAGED)}


def shared_prefix(one, other):
    return [pair[0] for pair in takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=False))]


def random_cluster(random):
    """Three stopped nodes, and the committed log. Nodes 1 and 2 have all of it; node 3 may lag or have diverged."""
    log = []
    for epoch in sorted(random.sample(range(1, 14, 2), random.randint(1, 4))):
        counts = [random.randint(1, 2) for _ in range(random.choice([0, 1, 4, 9]) + (not log))]
        log += epoch_batches(log[-1].end_offset if log else 0, epoch, counts)
    last = log[-1]
    ahead = [*log, data(last.end_offset, last.leader_epoch)] if random.random() < 0.3 else log
    behind = log[: random.choice([len(log), random.randint(1, len(log))])]
    with suppress(IndexError):
        if random.random() < 0.5:  # The leader of an earlier epoch has written records that nobody else has.
            behind = log[: random.choice([index for index, batch in enumerate(log) if index and batch.control])]
            end, epoch = behind[-1].end_offset, behind[-1].leader_epoch
            same_epoch = [data(end + number, epoch, 1) for number in range(5)]
            behind += random.choice([same_epoch, epoch_batches(end, log[len(behind)].leader_epoch - 1, [1] * 5)])
    nodes = [Node(1, ahead), Node(2, log), Node(3, behind)]
    for node in nodes:
        known = max(1, len(node.log) - random.choice([0, 0, 1, 3]))
        committed = max(1, min(known, len(shared_prefix(node.log, log))) - random.choice([0, 0, 2]))
        snapshots = sorted(random.sample(range(1, committed + 1), min(committed, random.randint(0, 3))))
        epoch = random.choice([0, last.leader_epoch + 1])
        node.write(snapshots=snapshots, trim=random.random() < 0.4, known=known, committed=committed, epoch=epoch)
    return nodes, log
