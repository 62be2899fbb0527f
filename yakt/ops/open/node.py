"""Makes a node of held files. Its core is never started, so time stands still: no election, session or retention.

The whole log counts as committed, and reads need no confirmation.
"""

import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Literal, NoReturn, cast

import attrs
import trio

from yakt import __version__
from yakt.batch import RecordBatch
from yakt.config.settings import Config, LogConfig
from yakt.ids import ZERO_UUID, Epoch, Instant, NodeId, Offset, format_uuid
from yakt.image.from_log import load_image, replay
from yakt.image.image import MetadataImage
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.store import HeldStore
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.settings import ControllerSettings
from yakt.node.assembly import build_driver, build_service
from yakt.node.observers import Observers
from yakt.node.replica.environment import Disk, Environment
from yakt.node.replica.loader import READ_BYTES
from yakt.node.service import NodeService
from yakt.node.source import READER_ID
from yakt.past.between_snapshots import HeldHistory
from yakt.raft.core import RaftConfig
from yakt.server import reading
from yakt.server.listeners import OpenListener
from yakt.storage.store import Recovered

Report = Callable[[str, float], None]
"""Is told what is being done, and which share of that is done."""
_NEVER_DUE = LogConfig(snapshot_bytes=2**63 - 1, snapshot_interval_ms=2**63 - 1)


@attrs.frozen
class OpenedPath:
    """What a path holds. Implements `yakt.node.source.Source`."""

    name: str
    cluster_id: str
    store: HeldStore
    image: MetadataImage
    _backup_voter_ids: tuple[int, ...]
    role: Literal["reader"] = "reader"
    confirms_reads: bool = False

    def voter_ids(self) -> tuple[int, ...] | None:
        """At kraft.version 0, a snapshot does not name the voters, but each leader's first record does."""
        if self.image.voters is not None:
            return tuple(sorted(voter.id for voter in self.image.voters.voters))
        change = self.store.leader_change
        return tuple(sorted(self._backup_voter_ids if change is None else change.voters)) or None

    def seconds_since_fetch(self) -> None:
        return None

    def troubles(self) -> list[str]:
        """See `Source.troubles`."""
        found = [_as_text(warning) for warning in self.store.warnings]
        if self.image.transaction is not None:
            found.append(
                "the log ends inside a transaction of Kafka's controllers, whose records have no effect here: "
                "open a later copy to see what became of it"
            )
        return found

    async def show_quorum(self) -> Answer:
        """What the log says of the quorum. Nobody leads here; `last_leader` led when the log ended."""
        change, image = self.store.leader_change, self.image
        directories = {voter.id: voter.directory_id for voter in image.voters.voters} if image.voters else {}
        unknown: Pairs = dict.fromkeys(("role", "end", "lag", "last_fetch_ms", "address"))
        rows = [
            Row("voter", {"id": one, **unknown, "directory": format_uuid(directories[one]) if directories else None})
            for one in map(NodeId, self.voter_ids() or ())
        ]
        pairs: Pairs = {
            "leader": None,
            "epoch": image.epoch,
            "high_watermark": image.end_offset,
            "time": image.timestamp_ms,
            "tolerates": None,
            "kraft_version": image.kraft_version,
            "last_leader": None if change is None else change.leader_id,
        }
        return Answer(pairs, rows)


def open_path(path: Path, closing: ExitStack, report: Report = lambda _what, _share: None) -> OpenedPath:
    """Check all files, and make the image of their latest state. They stay open until `closing` ends.

    Raises UnreadableError.
    """
    files = hold_files(path, closing)
    size = sum(file.size for file in files.segments) + sum(file.size for _, file in files.snapshots)
    store = HeldStore(files, closing, _counter(report, "checking the files", size))
    image = MetadataImage(lenient=True)
    if store.snapshots:
        snapshot_id, size = store.snapshots[-1]
        count_bytes = _counter(report, "loading the snapshot", size)
        image = load_image(snapshot_id, _counted(store.snapshot_batches(snapshot_id), count_bytes), lenient=True)
    count_records = _counter(report, "replaying the log", store.end_offset - image.end_offset)
    while (start := Offset(image.end_offset)) < store.end_offset:
        for batch in store.read(start, store.end_offset, READ_BYTES):
            replay(image, batch)
        count_records(image.end_offset - start)
    return OpenedPath(_as_text(str(path)), files.cluster_id, store, image, files.voter_ids)


def _counter(report: Report, what: str, total: int) -> Callable[[int], None]:
    done = 0

    def count(more: int) -> None:
        nonlocal done
        done += more
        report(what, min(1.0, done / max(1, total)))

    return count


def _counted(batches: Iterator[RecordBatch], count_bytes: Callable[[int], None]) -> Iterator[RecordBatch]:
    for batch in batches:
        count_bytes(batch.size)
        yield batch


def _as_text(text: str) -> str:
    """A text with a path, in which bytes that are no UTF-8 are escaped."""
    return os.fsencode(text).decode(errors="backslashreplace")


class _Alone:
    """The part of an `Environment` that a driver uses whose core is never started."""

    def now(self) -> Instant:
        return Instant(trio.current_time())

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000


def _no_uuid() -> NoReturn:
    raise AssertionError("a node that only reads decides nothing")


def build_reader(opened: OpenedPath, nursery: trio.Nursery) -> NodeService:
    """The service that answers from what was opened."""
    store, settings = opened.store, ControllerSettings(node_id=READER_ID, cluster_id=opened.cluster_id)
    recovered = Recovered(
        directory_id=ZERO_UUID,
        epoch=Epoch(opened.image.epoch),
        start_offset=store.start_offset,
        end_offset=store.end_offset,
        committed_offset=store.end_offset,
    )
    driver = build_driver(
        cast(Environment, _Alone()),
        cast(Disk, store),  # the core has no effects, so nothing is written
        recovered,
        settings,
        voters=[NodeId(voter) for voter in opened.voter_ids() or ()],
        raft=RaftConfig(),
        new_uuid=_no_uuid,
        random=lambda: 0.0,
        lenient=True,
        image=opened.image,
    )
    service = build_service(
        driver,
        store,
        settings,
        nursery,
        version=__version__,
        snapshots=_NEVER_DUE,
        observers=Observers(),
        link_trouble=lambda _node: None,
        random=lambda: 0.0,
        source=opened,
        history=HeldHistory(store, driver.loader),
    )
    nursery.start_soon(service.node.snapshots.run)
    return service


async def serve(
    opened: OpenedPath, config: Config, listeners: Mapping[str, OpenListener], stop: trio.Event, *, announce: bool
) -> None:
    """Serve clients until `stop`."""
    async with trio.open_nursery() as nursery:
        await reading.serve(config, build_reader(opened, nursery), listeners, nursery, stop, announce=announce)
        nursery.cancel_scope.cancel()
