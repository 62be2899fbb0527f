"""`yakt log PATH …`: prints the records of a log, one per line, or checks the log with `--verify`. It needs no node."""

import argparse
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path

import msgspec

from yakt.console.output import complain
from yakt.errors import CodecError, StorageError
from yakt.line.replies import format_value
from yakt.logfiles.files import LogFileError
from yakt.logfiles.held_files import HeldFiles, hold_logs
from yakt.logfiles.streams import input_path
from yakt.logfiles.stretches import NORMAL, Break, scan
from yakt.metadata.answers import Pairs, Row
from yakt.ops.file_progress import FileProgress
from yakt.ops.log.verify import verify
from yakt.past.log_rows import SAY, WHO, rows_of
from yakt.storage.snapshots import checked_batches
from yakt.wire.no_ops import BatchOrRun, NoOpRun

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
    parser.add_argument(
        "--from", dest="start", type=_offset, metavar="OFFSET", help="the offset of the first record to show"
    )
    parser.add_argument("--to", dest="end", type=_offset, metavar="OFFSET", help="show only records below this offset")
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")
    parser.add_argument(
        "--verify",
        action="store_true",
        help="instead of printing records, check for corruption: verify checksums, offsets and epochs, rebuild the "
        "metadata from the records, and compare it with every snapshot and with every hash that a leader has "
        "stored in the log",
    )


def run(arguments: argparse.Namespace) -> int:
    """Print the records or check the log. The exit status is 5 if an error was found. Raises UnreadableError."""
    if arguments.verify and (arguments.start is not None or arguments.end is not None):
        print("yakt log: --verify checks whole logs: omit --from and --to", file=sys.stderr)
        return USAGE
    if arguments.verify:
        return _verify(arguments.path, arguments.json)
    with ExitStack() as closing:
        end = sys.maxsize if arguments.end is None else arguments.end
        return max(_show(log, arguments.start or 0, end, arguments.json) for log in hold_logs(arguments.path, closing))


def _offset(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not an offset: a whole number from 0")
    return int(text)


def _verify(paths: Sequence[Path], as_json: bool) -> int:
    status = DONE
    with FileProgress() as progress:
        for result in verify(paths, progress.report):
            progress.clear()
            if result.kind == "trouble":
                status = FOUND_TROUBLE
            if as_json:
                _say(msgspec.json.encode({"_": result.kind, **result.pairs}).decode())
            else:
                _say(f"ERROR: {result.text}" if result.kind == "trouble" else result.text)
    if not as_json:
        _say("no errors found" if status == DONE else "errors found")
    return status


def _show(log: HeldFiles, start: int, end: int, as_json: bool) -> int:
    try:
        for text in _texts(_batches(log, start), start, end, as_json):
            _say(text)
    except (LogFileError, StorageError) as trouble:
        complain(f"yakt log: {trouble}")
        return FOUND_TROUBLE
    return DONE


def _texts(batches: Iterable[tuple[str, BatchOrRun]], start: int, end: int, as_json: bool) -> Iterator[str]:
    """The lines of the records in `[start, end)`. Raises LogFileError for one that cannot be decoded."""
    for path, batch in batches:
        if batch.end_offset <= start:
            continue
        if batch.base_offset >= end:
            return
        if isinstance(batch, NoOpRun):
            if start < end:
                yield "\n".join(_lines_of_run(batch.between(start, end), as_json))
            continue
        try:
            rows = list(rows_of(batch))
        except CodecError as exc:
            raise LogFileError(f"{path}: the batch at offset {batch.base_offset}: {exc}") from None
        for offset, row in enumerate(rows, batch.base_offset):
            if start <= offset < end:
                yield _json(row) if as_json else format_record(row)


def _lines_of_run(run: NoOpRun, as_json: bool) -> Iterator[str]:
    """The lines of NoOps differ only in offset and time, so only the first record is decoded."""
    row = next(rows_of(run.batch_at(run.base_offset)))
    for offset, time_ms in enumerate(run.timestamps_ms(), run.base_offset):
        row.pairs["offset"] = offset
        row.pairs["time"] = time_ms
        yield _json(row) if as_json else _start_of_line(row.pairs)


def _batches(log: HeldFiles, start: int) -> Iterator[tuple[str, BatchOrRun]]:
    """The batches up to the first break, with their files. Snapshots are printed only if they were named."""
    for snapshot_id, file in log.snapshots if log.directory is None else ():
        yield from ((file.path, batch) for batch in checked_batches(file, snapshot_id))
    segments = log.segments_from(start)
    end_offset = segments[0][0] if segments else 0
    for found in scan(segments):
        if not isinstance(found, Break):
            end_offset = found[2].end_offset
            yield found[0].path, found[2]
        elif found.is_unfinished:
            complain(f"yakt log: {found.reason}, {NORMAL}")
        else:
            raise LogFileError(found.reason)
    if missing := log.missing_after(end_offset):
        raise LogFileError(missing)
    if segments and start > end_offset:
        complain(f"yakt log: the log ends at offset {end_offset}, before the offset {start} of --from")


def format_record(row: Row) -> str:
    """A record as text: offset, leader epoch, time, kind and fields, and after a bar who requested it and why.

    After the bar, control records are explained in words.
    """
    pairs = row.pairs
    fields = pairs["fields"]
    assert isinstance(fields, dict)
    words = [_start_of_line(pairs), *(f"{key}={format_value(value)}" for key, value in fields.items())]
    who = [f"{key}={format_value(pairs[key])}" for key in WHO if key in pairs]
    who += [str(pairs[SAY])] if SAY in pairs else []
    return " ".join([*words, "|", *who]) if who else " ".join(words)


def _start_of_line(pairs: Pairs) -> str:
    # In Kafka's snapshots, the time may be -1 or 0, which means unknown.
    minute, ms = divmod(max(0, int(pairs["time"])), 60_000)  # type: ignore[arg-type]
    return f"{pairs['offset']:>7} e{pairs['epoch']} {_minute(minute)}:{ms // 1000:02}.{ms % 1000:03}Z {pairs['kind']}"


@lru_cache(maxsize=1)
def _minute(minutes_since_1970: int) -> str:
    return datetime.fromtimestamp(60 * minutes_since_1970, UTC).strftime("%Y-%m-%dT%H:%M")


def _json(row: Row) -> str:
    return msgspec.json.encode({"_": row.kind, **row.pairs}).decode()


def _say(line: str) -> None:
    sys.stdout.write(line + "\n")
