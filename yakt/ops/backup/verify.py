"""`yakt snapshot verify`: checks the sources of a restore, and names the most recent of several."""

import json
from collections.abc import Sequence
from pathlib import Path

from yakt.console.exit_status import DONE, TROUBLE
from yakt.console.output import complain
from yakt.logfiles.files import LogFileError
from yakt.metadata.printable import printable
from yakt.ops.backup import for_kafka
from yakt.ops.backup.backup_file import Backup, describe, read_backup
from yakt.ops.backup.most_recent import Candidate, Choice, choose


def verify_one(path: Path, *, as_json: bool) -> int:
    """Report on one source, and return the exit status. Raises UnreadableError."""
    try:
        backup = read_backup(path)
    except LogFileError as exc:
        complain(f"yakt: {exc}")
        return TROUBLE
    if as_json:
        print(json.dumps(_as_object(backup)))
    else:
        _print_contents(backup)
    _warn(backup)
    return DONE if _is_usable(backup) else TROUBLE


def verify_several(paths: Sequence[Path], *, as_json: bool) -> int:
    """Report on each source, name the most recent, and return the exit status.

    A damaged source is left out. A path that cannot be opened raises UnreadableError instead: it may be mistyped or
    need sudo, and may well have the most recent log.
    """
    objects: list[dict[str, object]] = []
    candidates: list[Candidate] = []
    left_out: list[str] = []
    for path in paths:
        try:
            backup = read_backup(path)
        except LogFileError as exc:
            complain(f"yakt: {exc}")
            objects.append({"file": str(path), "complete": False, "problems": [str(exc)]})
            left_out.append(str(path))
            continue

        if as_json:
            objects.append(_as_object(backup))
        else:
            _print_contents(backup)
        _warn(backup)
        if _is_usable(backup):
            candidates.append(_as_candidate(backup))
        else:
            left_out.append(str(path))

    choice = choose(candidates)
    if as_json:
        verdict = {"most_recent": choice.most_recent, "equally_recent": choice.equally_recent, "left_out": left_out}
        print(json.dumps({"sources": objects, **verdict}))
    else:
        _print_choice(choice, left_out)
    if choice.obstacle is not None:
        complain(f"yakt: the most recent source cannot be named, because {choice.obstacle}")
    return TROUBLE if left_out or choice.most_recent is None else DONE


def _is_usable(backup: Backup) -> bool:
    return not backup.is_part and not backup.unknown_levels


def _as_candidate(backup: Backup) -> Candidate:
    return Candidate(str(backup.path), backup.snapshot_id, backup.has_log, backup.cluster or None, backup.lineage_id)


def _as_object(backup: Backup) -> dict[str, object]:
    return {"file": str(backup.path), **describe(backup), "complete": not backup.is_part, "problems": backup.problems}


def _print_contents(backup: Backup) -> None:
    if backup.is_part:
        print(f"{backup.path}: NOT complete: it has only a part of the metadata, which can be loaded")
    else:
        state = "read up to its last intact record" if backup.notes else "complete, all checksums are correct"
        print(f"{backup.path}: {state}, and the metadata can be loaded")
    for name, value in describe(backup).items():
        shown = ", ".join(map(str, value)) if isinstance(value, list) else "not known" if value is None else value
        print(f"  {name:13} {shown}", flush=True)  # so that the warnings follow the source that they concern


def _warn(backup: Backup) -> None:
    for note in (*backup.notes, *backup.leftovers):
        complain(f"warning: {printable(note)}")
    for_kafka.warn_of_lost_marks(backup.image)
    for problem in backup.unknown_levels:
        complain(f"{backup.path}: {problem}")
    for obstacle in backup.obstacles:
        complain(f"{backup.path}: no error, but its cluster cannot migrate to YAKt: {obstacle}")


def _print_choice(choice: Choice, left_out: Sequence[str]) -> None:
    if left_out:
        print(f"left out as damaged or incomplete, although possibly more recent: {', '.join(left_out)}")
    if choice.most_recent is not None:
        print(f"most recent: {choice.most_recent}")
    if choice.equally_recent:
        print(f"equally recent: {', '.join(choice.equally_recent)}")
