"""Snapshot files (KIP-630): a header batch, data batches and a footer batch, with offsets of their own from 0."""

from collections.abc import Iterable, Iterator, Sequence

from yakt.batch import ControlRecord, KRaftVersion, RecordBatch, SnapshotFooter, SnapshotHeader, UnknownControl, Voters
from yakt.errors import CodecError
from yakt.ids import Epoch, Offset
from yakt.wire.batch import encode, seal, seal_control


class SnapshotEncoder:
    """Encodes a snapshot: call `header` once, `data` any number of times, and `footer` once.

    `epoch` is that of the snapshot's id. `timestamp_ms` is when the last record that the snapshot covers was appended:
    so the same state gives the same bytes on every node.
    """

    def __init__(self, epoch: Epoch, timestamp_ms: int) -> None:
        self._epoch = epoch
        self._timestamp_ms = timestamp_ms
        self._end_offset = 0

    @property
    def records(self) -> int:
        """How many records were encoded, control records included."""
        return self._end_offset

    def header(self, *quorum: KRaftVersion | Voters, mark: int = 0) -> bytes:
        """The first batch. At kraft.version 1, it also has the KRaftVersion and Voters records in force."""
        header: tuple[ControlRecord, ...] = (SnapshotHeader(self._timestamp_ms, mark=mark), *quorum)
        return self._encode(len(header), *seal_control(header, self._timestamp_ms))

    def data(self, values: Sequence[bytes]) -> bytes:
        """A data batch with these record values: at least one, and at most 8 MiB."""
        return self._encode(len(values), *seal(values, self._timestamp_ms))

    def footer(self) -> bytes:
        """The last batch. A file without it is incomplete."""
        return self._encode(1, *seal_control((SnapshotFooter(),), self._timestamp_ms))

    def _encode(self, count: int, crc: int, body: bytes) -> bytes:
        batch = RecordBatch(Offset(self._end_offset), self._epoch, count, crc, body)
        self._end_offset += count
        return encode(batch)


def check_snapshot(batches: Iterable[tuple[int, RecordBatch]], epoch: Epoch | None = None) -> Iterator[RecordBatch]:
    """Check the batches of a snapshot file and return them, with its header and footer.

    `batches` is the result of `yakt.wire.batch.read_batches`. Raises CodecError, with the position, if the file does
    not start with a header and end with a footer, if offsets are missing, or if a batch has another leader epoch than
    `epoch` (None: than the first batch).
    """
    expected = 0
    ended = False
    for position, batch in batches:
        at = f"snapshot batch at offset {batch.base_offset}"
        if ended:
            raise CodecError(f"{at}: it follows the footer", position)
        if batch.base_offset != expected:
            raise CodecError(f"{at}: its offset should be {expected}", position)
        epoch = batch.leader_epoch if epoch is None else epoch
        if batch.leader_epoch != epoch:
            raise CodecError(f"{at}: leader epoch {batch.leader_epoch} in a snapshot of epoch {epoch}", position)
        match batch.control:
            case (SnapshotHeader(), *quorum) if not expected and all(
                isinstance(one, (KRaftVersion, Voters, UnknownControl)) for one in quorum
            ):
                pass
            case (SnapshotFooter(),) if expected:
                ended = True
            case others if expected and all(isinstance(one, UnknownControl) for one in others):  # none in a data batch
                pass
            case () | (SnapshotFooter(),):
                raise CodecError(f"{at}: a snapshot must start with a header", position)
            case _:
                raise CodecError(f"{at}: unexpected control records", position)
        expected = batch.end_offset
        yield batch
    if not ended:
        raise CodecError("the snapshot is incomplete: it has no footer")
