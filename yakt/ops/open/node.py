"""The view of held files. Their log never grows: all of it counts as committed, and reads need no confirmation."""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path

import attrs
import trio

from yakt import __version__
from yakt.batch import RecordBatch
from yakt.config.settings import Config
from yakt.ids import Epoch, NodeId, Offset, format_uuid
from yakt.image.from_log import load_image, replay
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.logfiles.findings import Finding
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.store import HeldStore
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.errors import bad_argument
from yakt.metadata.request import Options
from yakt.metadata.settings import ControllerSettings
from yakt.node.log_view import READER_ID, LogView
from yakt.node.reads import ReadService
from yakt.node.replica.loader import READ_BYTES
from yakt.node.replica.request_groups import ReadGroup
from yakt.node.snapshots import SnapshotsOnRequest
from yakt.past.between_snapshots import HeldHistory
from yakt.raft.statistics import Progress, ReplicaStatistics
from yakt.server import reading
from yakt.server.listeners import OpenListener

Report = Callable[[str, float], None]
"""Is told what is being done, and which share of that is done."""


@attrs.frozen
class OpenedPath:
    """What a path holds. Implements `yakt.past.history.Present`."""

    name: str
    cluster_id: str
    store: HeldStore
    image: MetadataImage
    _backup_voter_ids: tuple[int, ...]
    old_images: OldImages = attrs.Factory(OldImages)

    @property
    def end_offset(self) -> Offset:
        return self.store.end_offset

    def voter_ids(self) -> tuple[int, ...] | None:
        """At kraft.version 0, a snapshot does not name the voters, but each leader's first record does."""
        if self.image.voters is not None:
            return tuple(sorted(voter.id for voter in self.image.voters.voters))
        change = self.store.leader_change
        return tuple(sorted(self._backup_voter_ids if change is None else change.voters)) or None

    def findings(self) -> list[Finding]:
        """What is damaged or missing."""
        found = [Finding(_as_text(one.text), one.harm) for one in self.store.findings]
        if self.image.transaction is not None:
            text = (
                "the log ends inside a transaction of Kafka's controllers, whose records have no effect here: "
                "open a later copy to see what became of it"
            )
            found.append(Finding(text, "unsure"))
        return found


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


@attrs.define(eq=False, kw_only=True)
class FilesView(LogView):
    """Answers from what was opened."""

    opened: OpenedPath

    def submit_reads(self, group: ReadGroup, options: Options) -> None:
        end = self.present.end_offset
        if options.min_offset is None or options.min_offset < end:
            group.serve(group)
        else:
            refusal = bad_argument("min", f"the log ends before offset {end}, and does not grow")
            group.finish([refusal] * len(group.requests))

    def end_turn(self) -> None:
        """Everything is answered when it is submitted."""

    def voter_ids(self) -> tuple[int, ...] | None:
        return self.opened.voter_ids()

    def progress(self) -> Progress:
        return Progress(
            now=self.now(),
            role="unattached",
            epoch=Epoch(self.present.image.epoch),
            high_watermark=self.present.end_offset,
            log_start_offset=self.store.start_offset,
            log_end_offset=self.present.end_offset,
            voters=tuple(ReplicaStatistics(NodeId(one), None, None, None, None) for one in self.voter_ids() or ()),
        )

    def findings(self) -> list[Finding]:
        return [*self.opened.findings(), *super().findings()]

    async def show_quorum(self) -> Answer:
        """What the log says of the quorum. Nobody leads here; `last_leader` led when the log ended."""
        change, image = self.opened.store.leader_change, self.opened.image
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


def build_reader(opened: OpenedPath, nursery: trio.Nursery) -> ReadService:
    """The service that answers from what was opened."""
    store = opened.store
    view = FilesView(
        name=opened.name,
        role="reader",
        version=__version__,
        settings=ControllerSettings(node_id=READER_ID, cluster_id=opened.cluster_id),
        store=store,
        present=opened,
        history=HeldHistory(store, opened),
        snapshots=SnapshotsOnRequest(store, opened),
        opened=opened,
    )
    nursery.start_soon(view.snapshots.run)
    return ReadService(view, nursery)


async def serve(
    opened: OpenedPath, config: Config, listeners: Mapping[str, OpenListener], stop: trio.Event, *, announce: bool
) -> None:
    """Serve clients until `stop`."""
    async with trio.open_nursery() as nursery:
        await reading.serve(config, build_reader(opened, nursery), listeners, nursery, stop, announce=announce)
        nursery.cancel_scope.cancel()
