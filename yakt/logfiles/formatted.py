"""Reads the records that `kafka-storage.sh format` leaves in a directory for the first leader of a new cluster."""

import os
from io import BytesIO
from pathlib import Path

from yakt.errors import CodecError, StorageError
from yakt.image.from_log import load_image
from yakt.logfiles.held_files import BOOTSTRAP
from yakt.metadata.codec import decode_batch
from yakt.metadata.records import Record
from yakt.storage import format as fmt
from yakt.wire.batch import read_batches
from yakt.wire.snapshot import check_snapshot

FILE_BYTES_MAX = 512 << 10
"""Room for thousands of SCRAM credentials, but not for more than one batch can hold."""


def read_formatted(directory: Path) -> list[Record]:
    """The bootstrap records; none if Kafka has not formatted the directory. Raises StorageError, naming the file.

    Kafka 4.4 writes them into the snapshot at offset 0. Earlier releases write them into `bootstrap.checkpoint`, and
    use that snapshot only for the voters.
    """
    return _read(directory / fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID)) or _read(directory / BOOTSTRAP)


def _read(path: Path) -> list[Record]:
    # Whoever opens the data directory reports what is wrong with the directory itself.
    if not os.path.isfile(path):
        return []

    try:
        with path.open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as exc:
        raise StorageError(f"{path}: cannot be read: {exc.strerror}") from exc
    if len(data) > FILE_BYTES_MAX:
        raise StorageError(f"{path}: is longer than {FILE_BYTES_MAX} bytes")

    try:
        batches = list(check_snapshot(read_batches(BytesIO(data).read)))
        load_image(fmt.BOOTSTRAP_SNAPSHOT_ID, batches)  # A record that cannot be replayed would end the leader.
    except (CodecError, StorageError) as exc:
        raise StorageError(f"{path}: is corrupt: {exc}") from None
    return [record for batch in batches if not batch.control for record in decode_batch(batch.body)]
