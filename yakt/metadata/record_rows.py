"""The rows of a dry run, which are made only when somebody reads them. Pure.

Fencing a broker can change 100,000 partitions, and describing that many records takes over a second. The adapters
already send long replies in pieces, so the work is done there, while the controller decides other commands.
"""

from collections.abc import Iterator, Sequence
from typing import cast, overload

from yakt.metadata import codec
from yakt.metadata.answers import Pairs, Row
from yakt.metadata.records import Record


class RecordRows(Sequence[Row]):
    """One row of the kind `record` for each of the `records`."""

    def __init__(self, records: Sequence[Record]) -> None:
        self.records = records

    def __len__(self) -> int:
        return len(self.records)

    def __iter__(self) -> Iterator[Row]:
        return map(_row_of, self.records)

    @overload
    def __getitem__(self, index: int) -> Row: ...
    @overload
    def __getitem__(self, index: slice) -> "RecordRows": ...
    def __getitem__(self, index: int | slice) -> "Row | RecordRows":
        return RecordRows(self.records[index]) if isinstance(index, slice) else _row_of(self.records[index])


def _row_of(record: Record) -> Row:
    return Row("record", {"kind": codec.kind_of(record), "fields": cast(Pairs, codec.shown_record(record))})
