"""Writes the data directories of a cluster of any age, for tests and benchmarks.

While a broker is connected, the leader writes two NoOps a second, each in a batch of its own, and every node writes a
snapshot each hour and then applies its retention. This module does the same with the real controller and the real
store, on a clock of its own that ends at the present. A week takes some seconds.

The topic `old` is created at the start, and its retention is changed once a day. `tests/kafka/real/test_aged.py`
compares the result with the files of a running node and of Kafka's controller.

In a cluster that is not quiet, changes of configs take the place of some NoOps. Unlike in a real log, no hash of the
image follows each of them.
"""

import random
import struct
import time
from collections.abc import Sequence

from msgspec.structs import replace

from tests.storage.directories import clean_fully
from yakt.batch import LeaderChange, RecordBatch
from yakt.config.settings import Config
from yakt.controller.active import IDLE_S, ActiveController
from yakt.errors import RefusedError
from yakt.ids import OffsetAndEpoch, ReplicaKey
from yakt.image import from_log, snapshot
from yakt.image.image import MetadataImage
from yakt.line.grammar import parse
from yakt.metadata.codec import encode
from yakt.metadata.records import NoOpRecord
from yakt.server.settings import controller_settings, log_limits
from yakt.storage.store import Store, open_store
from yakt.wire import batch as wire
from yakt.wire import no_ops
from yakt.wire.batch import seal, seal_control
from yakt.wire.snapshot import SnapshotEncoder

DAY_HOURS = 24
WEEK_HOURS = 7 * DAY_HOURS
BROKERS = (101, 102, 103)
TOPIC_PARTITIONS = 100
_HOUR_MS = 3_600_000
_IDLE_MS = int(IDLE_S * 1000)
_LATENESS_MS = (0, 1, 1, 2)
"""How late the timer of a running leader fires."""
_ELECTION_MS = 1500
"""After a pause this long, the image's clock is behind, and each snapshot stores another reading of it."""
_CHANGED_CONFIGS = 10
_NO_OP = [encode(NoOpRecord())]


def write_aged(
    configs: Sequence[Config],
    hours: float,
    *,
    partitions: int = 100,
    is_last_down: bool = False,
    change_s: float | None = None,
    is_cleaned: bool = True,
) -> MetadataImage:
    """Fill the empty data directories of these voters as if they had run for `hours`. Returns the final state.

    The table `[log]` of the configurations decides on segments, snapshots and retention. A new epoch starts each day.
    With `is_last_down`, the last of the voters has been down since its first snapshot. `change_s` is the time between
    two changes, in a cluster that is not quiet. Without `is_cleaned`, all snapshots and the whole log stay.
    """
    end_ms = int(time.time() * 1000)
    cluster = _Cluster(configs, end_ms - int(hours * _HOUR_MS))
    cluster.elect()
    cluster.create_metadata(partitions)
    changes = cluster.decide_changes() if change_s else []

    interval_ms = configs[0].log.snapshot_interval_ms
    snapshot_at_ms = cluster.start_ms + interval_ms
    day = 1
    while cluster.now_ms < end_ms:
        change_at_ms = cluster.start_ms + int((day - 0.5) * DAY_HOURS * _HOUR_MS)
        until_ms = min(snapshot_at_ms, change_at_ms, end_ms)
        if change_s:
            cluster.change_until(until_ms, changes, round(change_s / IDLE_S))
        else:
            cluster.idle_until(until_ms)
        if cluster.now_ms >= snapshot_at_ms:
            cluster.write_snapshots(is_cleaned=is_cleaned)
            snapshot_at_ms += interval_ms
            if is_last_down and len(cluster.stores) == len(configs):
                cluster.stores.pop().close()
        if cluster.now_ms >= change_at_ms:
            cluster.elect()
            cluster.write(f"CONFIG SET topic/old retention.ms={(7 + day) * DAY_HOURS * _HOUR_MS} by=day-{day}")
            cluster.report_hash()
            day += 1
    for store in cluster.stores:
        store.close()
    return cluster.image


class _Cluster:
    """A leader whose batches reach all stores at once."""

    def __init__(self, configs: Sequence[Config], start_ms: int) -> None:
        self.start_ms = self.now_ms = start_ms
        self.image = MetadataImage()
        self._config = configs[0]
        self._random = random.Random(0)
        self._lineage_id = self._new_uuid()
        self._voters = {voter.id: str(voter.address) for voter in self._config.cluster.voters}
        self.stores = [self._open(config) for config in configs]
        self._keys = [ReplicaKey(c.node.id, s.directory_id) for c, s in zip(configs, self.stores, strict=True)]
        for store in self.stores:
            store.save_voters(list(self._voters))
            store.save_lineage_id(self._lineage_id)
            for key in self._keys:
                if key.directory_id != store.directory_id:
                    store.remember_voter(key)

    def _new_uuid(self) -> bytes:
        return b"\1" + self._random.randbytes(15)

    def _open(self, config: Config) -> Store:
        limits = replace(log_limits(config), tail_bytes=0)
        node = config.node
        return open_store(node.data, config.cluster.id, node.id, self._new_uuid, voters=self._voters, limits=limits)

    def elect(self) -> None:
        self.now_ms += _ELECTION_MS
        epoch = self.image.epoch + 1
        leader = self._keys[epoch % len(self.stores)]
        for store in self.stores:
            store.save_election(epoch, leader.id, leader)
        self._mark = self._random.randrange(1, 2**31)
        voters = tuple(self._voters)
        opening = (LeaderChange(leader.id, voters, voters, lineage_id=self._lineage_id, mark=self._mark),)
        self._append([RecordBatch(self.image.end_offset, epoch, 1, *seal_control(opening, self.now_ms), opening)])
        self.image.skip(self.image.end_offset + 1, epoch)

        settings, end_offset = controller_settings(self._config), self.image.end_offset
        self._active = ActiveController(
            self.image, settings, epoch, end_offset, 0.0, self.now_ms, self._new_uuid, self._random.random
        )
        self._commit()

    def create_metadata(self, partitions: int) -> None:
        for broker in BROKERS:
            self.write(f"BROKER REGISTER {broker} host=localhost port={broker} session={_HOUR_MS}")
            self.write(f"BROKER HEARTBEAT {broker}")
        self.write("TOPIC CREATE old partitions=1 replication=3 by=day-0")
        for number, first in enumerate(range(1, partitions, TOPIC_PARTITIONS)):
            self.write(f"TOPIC CREATE t{number} partitions={min(TOPIC_PARTITIONS, partitions - first)} replication=3")
        self.report_hash()

    def write(self, line: str) -> None:
        request = parse(line.encode()).request
        while (outcome := self._active.submit(request, 0.0, self.now_ms)) is None:
            pass
        if isinstance(outcome.result, RefusedError):
            raise outcome.result
        self._commit()

    def report_hash(self) -> None:
        self._active.on_deadline(1.0, self.now_ms)
        self._commit()

    def _commit(self) -> None:
        for values in self._active.take_batches():
            batch = RecordBatch(self.image.end_offset, self.image.epoch, len(values), *seal(values, self.now_ms))
            self._append([batch])
            self._last_values = values
            self._active.commit(batch.end_offset, batch.leader_epoch, self.now_ms)

    def idle_until(self, until_ms: int) -> None:
        """Write NoOps. They bypass the controller, which is much slower, so only `elect` may write after them."""
        image, batches = self.image, []
        while self.now_ms < until_ms:
            self.now_ms += _IDLE_MS + _LATENESS_MS[self._random.getrandbits(2)]
            batches.append(RecordBatch(image.end_offset + len(batches), image.epoch, 1, *seal(_NO_OP, self.now_ms)))
            image.begin_batch(self.now_ms)
        image.end_batch(image.end_offset + len(batches), image.epoch)
        self._append(batches)

    def decide_changes(self) -> list[bytes]:
        """Records of the controller that can be repeated in a cycle, in which each changes a config."""
        changes = []
        for number in range(2 * _CHANGED_CONFIGS):
            self.write(f"CONFIG SET client-metrics/busy{number % _CHANGED_CONFIGS} interval.ms={1000 + number} by=job")
            [value] = self._last_values
            changes.append(value)
        return changes

    def change_until(self, until_ms: int, changes: Sequence[bytes], period: int) -> None:
        """As `idle_until`, but with a change at each offset that is a multiple of `period`.

        A year has 63 million batches, so their bytes go straight into the segments, and only the last cycle of the
        changes is replayed.
        """
        image = self.image
        while self.now_ms < until_ms:
            run = _no_op_run(
                image.end_offset, image.epoch, range(self.now_ms + _IDLE_MS, until_ms + _IDLE_MS, _IDLE_MS)
            )
            times_ms = run.timestamps_ms()
            parts, batches, position = [], [], 0
            for index in range(-run.base_offset % period, run.count, period):
                offset = run.base_offset + index
                value = changes[offset // period % len(changes)]
                batches.append(RecordBatch(offset, image.epoch, 1, *seal([value], times_ms[index])))
                parts += (run.data[position : index * no_ops.SIZE], wire.encode(batches[-1]))
                position = (index + 1) * no_ops.SIZE
            for store in self.stores:
                _append_bytes(store, b"".join([*parts, run.data[position:]]), run.end_offset)

            clock_ms = image.clock_ms
            for batch in batches[-_CHANGED_CONFIGS:]:
                image.skip(batch.base_offset, image.epoch)
                from_log.replay(image, batch)
            self.now_ms = times_ms[-1]
            image.begin_batch(self.now_ms)
            image.set_clock(clock_ms + run.count * _IDLE_MS)
            image.end_batch(run.end_offset, image.epoch)

    def _append(self, batches: Sequence[RecordBatch]) -> None:
        for store in self.stores:
            store.append(batches)
            store.note_committed(store.end_offset)

    def write_snapshots(self, *, is_cleaned: bool) -> None:
        image = self.image
        encoder = SnapshotEncoder(image.epoch, image.timestamp_ms)
        parts = [encoder.header(mark=self._mark), *map(encoder.data, snapshot.values_of(image)), encoder.footer()]
        for store in self.stores:
            if flush := store.begin_flush():
                flush.run()
                store.finish_flush(flush)
            writer = store.begin_snapshot(OffsetAndEpoch(image.epoch, image.end_offset))
            writer.write(b"".join(parts))
            writer.finish()
            if is_cleaned:
                clean_fully(store, self.now_ms)


def _no_op_run(base_offset: int, epoch: int, times_ms: range) -> no_ops.NoOpRun:
    """NoOps for the first of these times: as many as differ only in the low bytes of their offsets and times."""
    times_ms = range(times_ms.start, min(times_ms.stop, (times_ms.start | 0xFFFFFF) + 1), times_ms.step)
    times_ms = times_ms[: 0x10000 - base_offset % 0x10000]
    first = RecordBatch(base_offset, epoch, 1, *seal(_NO_OP, times_ms[0]))
    draft = bytearray(wire.encode(first)) * len(times_ms)
    packed = struct.pack(f">{len(times_ms)}q", *times_ms)
    for byte in no_ops._LOW_TIME_BYTES:
        draft[no_ops._BASE_TIME_AT + byte :: no_ops.SIZE] = packed[byte::8]
    return no_ops.NoOpRun(base_offset, epoch, bytes(no_ops._expected(draft, base_offset)))


def _append_bytes(store: Store, batches: bytes, end_offset: int) -> None:
    log = store._log
    if log.segments[-1].size + len(batches) > log.segment_bytes:
        log._roll()
    active = log.segments[-1]
    active.begin_block(log.end_offset, active.size)
    log._write(active, [batches])
    log.tail.clear()
    log.end_offset = end_offset
    store.note_committed(end_offset)
