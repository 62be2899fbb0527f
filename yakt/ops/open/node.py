"""The `LogView` of opened files. Their log never grows: all of it is treated as committed, and reads need no
confirmation.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from math import inf

import attrs
import trio

from yakt import __version__
from yakt.config.settings import Config
from yakt.ids import Epoch, NodeId, Uuid, format_uuid
from yakt.logfiles.files import as_text
from yakt.logfiles.findings import FileFinding
from yakt.logfiles.state import StateOfFiles
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.errors import bad_argument
from yakt.metadata.request import Options
from yakt.metadata.settings import ControllerSettings
from yakt.net.address import Address
from yakt.node.log_view import READER_ID, LogView
from yakt.node.reads import ReadService
from yakt.node.replica.request_groups import ReadGroup
from yakt.node.snapshots import SnapshotsOnRequest
from yakt.ops.file_progress import FileProgress
from yakt.past.between_snapshots import HeldHistory
from yakt.raft.statistics import LogProgress, ReplicaStatistics
from yakt.server import reading
from yakt.server.listeners import OpenListener

_NO_DOWNLOAD = (
    "a snapshot has SCRAM keys and the brokers' passwords, and this server has no logins. Save it from the files "
    "instead: yakt open PATH snapshot save FILE"
)


@attrs.define(eq=False, kw_only=True)
class FilesView(LogView):
    """Answers reads from the opened files."""

    opened: StateOfFiles
    shows_progress: bool = False
    """Whether the only client is the user of this process's terminal."""

    @contextmanager
    def time_limit(self, options: Options) -> Iterator[trio.CancelScope]:
        """The default timeout does not apply. Reading files always ends, and no retry would be faster."""
        limit_s = inf if options.has_default_timeout else options.timeout_ms / 1000
        with FileProgress() as progress, trio.move_on_after(limit_s) as scope:
            if self.shows_progress:
                self.opened.store.on_read = progress.report
            yield scope

    @property
    def lacks_leader(self) -> bool:
        return False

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

    def lineage_id(self) -> Uuid:
        return self.opened.lineage_id()

    def next_record(self, offset: int) -> int:
        return self.opened.store.next_record(offset)

    def progress(self) -> LogProgress:
        return LogProgress(
            now=self.now(),
            role="unattached",
            epoch=Epoch(self.present.image.epoch),
            high_watermark=self.present.end_offset,
            log_start_offset=self.store.start_offset,
            log_end_offset=self.present.end_offset,
            voters=tuple(ReplicaStatistics(NodeId(one), None, None, None, None) for one in self.voter_ids() or ()),
        )

    def findings(self) -> list[FileFinding]:
        return [*self.opened.findings, *super().findings()]

    async def show_quorum(self) -> Answer:
        """What the log says of the quorum. There is no current leader; `last_leader` is the leader at the end of the
        log.
        """
        change, image = self.opened.store.leader_change, self.opened.image
        directories = {voter.id: voter.directory_id for voter in image.voters.voters} if image.voters else {}
        listeners = {one.id: one.endpoints[0] for one in (image.voters.voters if image.voters else ()) if one.endpoints}
        addresses = {voter: str(Address(at.host, at.port)) for voter, at in listeners.items()}
        unknown: Pairs = dict.fromkeys(("role", "end", "lag", "last_fetch_ms"))
        rows = [
            Row(
                "voter",
                {
                    "id": one,
                    **unknown,
                    "address": addresses.get(one),
                    "directory": format_uuid(directories[one]) if directories else None,
                },
            )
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


def build_reader(opened: StateOfFiles, nursery: trio.Nursery, *, shows_progress: bool = False) -> ReadService:
    """Create the service that answers reads from the opened files."""
    store = opened.store
    view = FilesView(
        name=as_text(opened.files.name),
        role="reader",
        version=__version__,
        settings=ControllerSettings(node_id=READER_ID, cluster_id=opened.files.cluster_id),
        store=store,
        present=opened,
        history=HeldHistory(store, opened),
        snapshots=SnapshotsOnRequest(store, opened),
        opened=opened,
        shows_progress=shows_progress,
    )
    nursery.start_soon(view.snapshots.run)
    return ReadService(view, nursery)


async def serve(
    opened: StateOfFiles, config: Config, listeners: Mapping[str, OpenListener], stop: trio.Event, *, announce: bool
) -> None:
    """Serve clients until `stop`."""
    async with trio.open_nursery() as nursery:
        service = build_reader(opened, nursery, shows_progress=not announce)
        if not listeners["line"].is_private:  # Its clients may have no permission to read the files.
            service.view.why_no_download = _NO_DOWNLOAD
        await reading.serve(config, service, listeners, nursery, stop, announce=announce)
        nursery.cancel_scope.cancel()
