"""Finds every sign of a degraded broker and every demotion in a node's log, including those that have ended since."""

from contextlib import ExitStack
from pathlib import Path

import attrs

from yakt.batch import RecordBatch
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.stretches import Break, scan
from yakt.metadata.codec import decode_batch
from yakt.metadata.demotion import DEMOTED, Sign
from yakt.metadata.records import ConfigRecord, NoOpRecord
from yakt.metadata.tags import state_tag_of

ALL_SIGNS = tuple(sign.value for sign in Sign)


@attrs.frozen
class Suspicions:
    signs: list[tuple[int, str]] = attrs.Factory(list)
    """The broker and the name of each sign, in the order of the log."""
    demoted: list[int] = attrs.Factory(list)


def read_suspicions(data: Path) -> Suspicions:
    """Read the log in a node's data directory. The node may be running."""
    found = Suspicions()
    with ExitStack() as closing:
        segments = hold_files(data, closing).segments
        assert segments[0][0] == 0, f"the start of the log in {data} has been deleted"
        batches = (one[-1] for one in scan(segments) if not isinstance(one, Break) and isinstance(one[-1], RecordBatch))
        records = (record for batch in batches if not batch.control for record in decode_batch(batch.body))
        for record in records:
            if isinstance(record, NoOpRecord) and (tag := state_tag_of(record)):
                found.signs.extend((signs.id, sign.value) for signs in tag.signs for sign in signs.names)
            elif isinstance(record, ConfigRecord) and (record.name, record.value) == (DEMOTED, "auto"):
                found.demoted.append(int(record.resource_name))
    return found
