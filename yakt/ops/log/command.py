"""`yakt log PATH …`: prints the records of a log, one a line, or checks the log with `--verify`. It needs no node."""

import argparse
import sys
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path

import msgspec

from yakt.batch import RecordBatch, SnapshotHeader
from yakt.errors import CodecError, StorageError
from yakt.line.replies import format_value
from yakt.logfiles.files import LogFiles, OpenFile, UnreadableError, find_logs, open_file
from yakt.logfiles.log_reader import LogFileError, LogFileReader
from yakt.logfiles.snapshot_file import identify
from yakt.logfiles.streams import copy_stream, input_path, is_stream
from yakt.metadata.answers import Row
from yakt.ops.log.verify import verify
from yakt.past.log_rows import SAY, WHO, rows_of
from yakt.storage.format import segment_name, snapshot_name
from yakt.storage.scan import Damage, walk
from yakt.storage.snapshots import checked_batches

DONE, UNREADABLE, USAGE, FOUND_TROUBLE = 0, 1, 2, 5


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt log`."""
    parser.add_argument(
        "path",
        nargs="+",
        type=input_path,
        help="a data directory, a __cluster_metadata-0 directory, or .log and .checkpoint files, of YAKt or Kafka; "
        "- reads a backup or a .log file from standard input",
    )
    parser.add_argument("--from", dest="start", type=_offset, metavar="OFFSET", help="the first record to show")
    parser.add_argument("--to", dest="end", type=_offset, metavar="OFFSET", help="show the records below this one")
    parser.add_argument("--json", action="store_true", help="one JSON object a line")
    parser.add_argument(
        "--verify",
        action="store_true",
        help="print no records, but check checksums, offsets and epochs, rebuild the metadata from the records, "
        "and compare it with every snapshot and with every hash that a leader has stored in the log",
    )


def run(arguments: argparse.Namespace) -> int:
    """Print the records or check the log. The exit status is 5 if an error was found. Raises UnreadableError."""
    if arguments.verify and (arguments.start is not None or arguments.end is not None):
        print("yakt log: --verify checks whole logs: omit --from and --to", file=sys.stderr)
        return USAGE
    with ExitStack() as copies:
        logs = find_logs([_named_copy(path, copies) if is_stream(path) else path for path in arguments.path])
        if arguments.verify:
            return _verify(logs, arguments.json)
        start = 0 if arguments.start is None else arguments.start
        return _show(logs, start, sys.maxsize if arguments.end is None else arguments.end, arguments.json)


def _named_copy(stream: Path, copies: ExitStack) -> Path:
    """A temporary file with what a stream has, under the name that it would have in a data directory."""
    path = Path(copies.enter_context(tempfile.TemporaryDirectory(prefix="yakt-log-"))) / "copy"
    with path.open("w+b") as copy:
        copy_stream(stream, copy)
        file = OpenFile(str(stream), copy.tell(), copy.fileno())
        try:
            _, first = next(walk(file))
        except (StopIteration, Damage):
            raise UnreadableError(f"{stream}: it ended before the first batch of records was complete") from None
        is_snapshot = bool(first.control) and isinstance(first.control[0], SnapshotHeader)
        name = snapshot_name(identify(file)[0]) if is_snapshot else segment_name(first.base_offset)
    return path.rename(path.with_name(Path(name).name))


def _offset(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not an offset: a whole number from 0")
    return int(text)


def _verify(logs: Sequence[LogFiles], as_json: bool) -> int:
    status = DONE
    for log in logs:
        for finding in verify(log):
            if finding.kind == "trouble":
                status = FOUND_TROUBLE
            if as_json:
                _say(msgspec.json.encode({"_": finding.kind, "log": log.name, **finding.pairs}).decode())
            else:
                _say(f"ERROR: {finding.text}" if finding.kind == "trouble" else finding.text)
    if not as_json:
        _say("no errors found" if status == DONE else "errors found")
    return status


def _show(logs: Sequence[LogFiles], start: int, end: int, as_json: bool) -> int:
    status = DONE
    for log in logs:
        reader = LogFileReader(log)
        batches: Iterable[tuple[str, RecordBatch]] = reader.batches(start)
        if log.directory is None:  # the files were named, so their snapshots are printed too
            batches = chain(_snapshot_batches(log), batches)
        try:
            for row in _rows(batches, start, end):
                _say(_json(row) if as_json else format_record(row))
        except LogFileError as trouble:
            print(f"yakt log: {trouble}", file=sys.stderr)
            status = FOUND_TROUBLE
        if reader.unfinished is not None:
            print(f"yakt log: {reader.unfinished}", file=sys.stderr)
    return status


def _rows(batches: Iterable[tuple[str, RecordBatch]], start: int, end: int) -> Iterator[Row]:
    """The records in `[start, end)`. Raises LogFileError for one that cannot be decoded."""
    for path, batch in batches:
        if batch.end_offset <= start:
            continue
        if batch.base_offset >= end:
            return
        try:
            rows = list(rows_of(batch))
        except CodecError as exc:
            raise LogFileError(f"{path}: the batch at offset {batch.base_offset}: {exc}") from None
        for offset, row in enumerate(rows, batch.base_offset):
            if start <= offset < end:
                yield row


def _snapshot_batches(log: LogFiles) -> Iterator[tuple[str, RecordBatch]]:
    for snapshot_id, path in log.snapshots:
        try:
            with open_file(path) as file:
                for batch in checked_batches(file, snapshot_id):
                    yield file.path, batch
        except StorageError as exc:
            raise LogFileError(str(exc)) from None
        except FileNotFoundError:
            raise LogFileError(f"{path}: the file was removed while it was read") from None


def format_record(row: Row) -> str:
    """A record as text: offset, leader epoch, time, kind and fields, and after a bar who asked for it and why.

    After the bar, control records are explained in words.
    """
    pairs = row.pairs
    fields = pairs["fields"]
    assert isinstance(fields, dict)
    # In Kafka's snapshots, the time may be -1 or 0, which means unknown.
    when = datetime.fromtimestamp(max(0, int(pairs["time"])) / 1000, UTC)  # type: ignore[arg-type]
    words = [
        f"{pairs['offset']:>7}",
        f"e{pairs['epoch']}",
        when.strftime("%Y-%m-%dT%H:%M:%S.") + f"{when.microsecond // 1000:03}Z",
        str(pairs["kind"]),
        *(f"{key}={format_value(value)}" for key, value in fields.items()),
    ]
    who = [f"{key}={format_value(pairs[key])}" for key in WHO if key in pairs]
    who += [str(pairs[SAY])] if SAY in pairs else []
    return " ".join([*words, "|", *who]) if who else " ".join(words)


def _json(row: Row) -> str:
    return msgspec.json.encode({"_": row.kind, **row.pairs}).decode()


def _say(line: str) -> None:
    sys.stdout.write(line + "\n")
