"""Runs a task on an existing directory. Nothing is written before all new texts and the steps are known."""

import os
import shlex
from collections.abc import Callable, Iterable
from pathlib import Path

from yakt.client.invocation import find_program
from yakt.client.output import complain
from yakt.metadata.printable import printable
from yakt.ops.directory import broker_moves, ledger
from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout, refusal
from yakt.ops.directory.manifest import MANIFEST, parse_manifest
from yakt.ops.directory.recovery import adoption
from yakt.ops.directory.templates import Files
from yakt.ops.init import journal
from yakt.ops.init.journal import AUTHORITIES, JOURNAL, LEDGER, RECORD, Journal, Record
from yakt.ops.init.keys.advertised import advertised_by_new_servers
from yakt.ops.init.keys.keyring import apply_to_keys
from yakt.ops.init.outcome import Change
from yakt.ops.init.settings import changes
from yakt.ops.init.steps.first_steps import Guide, quorum_warnings, wrapped
from yakt.ops.init.steps.later_steps import Rollout
from yakt.ops.init.tasks import Task, apply_task, overlap_warnings


def run_task(typed: Path, task: Task, *, is_lenient: bool = False) -> Journal:
    """Change the files of the directory, and print the steps. Raises ConfigError.

    With `is_lenient`, a login with a missing or wrong key is left out with a warning.
    """
    directory = Path(os.path.realpath(typed))
    if not directory.is_dir():
        raise refusal(f"{directory} does not exist: name the directory that `yakt init` wrote for the cluster")
    return run_plan(directory, task, lambda: _plan(directory, typed, task, is_lenient=is_lenient))


def run_plan(directory: Path, task: Task, plan: Callable[[], Journal]) -> Journal:
    """Write and print what `plan` returns, unless an interrupted run has planned this task. Raises ConfigError."""
    try:
        with journal.locked(directory):
            if interrupted := journal.load(directory / JOURNAL, Journal):
                _finish(directory, interrupted)
                if task == interrupted.task:
                    return interrupted
                if task.option != "--update":
                    raise refusal("an interrupted run was finished first: follow its steps, and repeat this command")
                print("\nThose were the steps of an interrupted run. The update follows.\n")

            planned = plan()
            journal.commit(directory, planned)
            _finish(directory, planned)
            return planned
    except BrokenPipeError:
        raise
    except OSError as exc:
        state = "the run is unfinished" if os.path.exists(directory / JOURNAL) else "no file is half changed"
        raise refusal(
            f"{exc.filename or directory}: {exc.strerror}; {state}: fix that, and repeat the command"
        ) from None


def warn(warnings: Iterable[str]) -> None:
    """Print each warning as a paragraph."""
    for warning in warnings:
        complain("\n" + wrapped(f"warning: {printable(warning)}"))


def _finish(directory: Path, committed: Journal) -> None:
    journal.apply(directory, committed)
    print(committed.steps, flush=True)
    warn(committed.warnings)
    journal.remove(directory / JOURNAL)


def _plan(directory: Path, typed: Path, task: Task, *, is_lenient: bool) -> Journal:
    disk = journal.read_files(directory)
    record = journal.load(directory / RECORD, Record) or Record()
    recorded = {Path(name): text for name, text in record.derived.items()}
    listed, before, moves = read_layout(directory, disk, task, recorded)
    if task.changes_nodes and task == record.task:
        return Journal(task, record.steps, ["The last run has made this change already. These were its steps."], {})

    after = apply_task(task, before, disk)
    keyring = apply_to_keys(task, before, after, disk, is_lenient=is_lenient, moves=moves)
    ledger.check_authorities(disk)
    ledger.check_unrecorded_rotation(before.rotation, disk)
    applied = ledger.load(directory)
    ledger.check_task(applied, before, after, disk, has_expired=keyring.access == "expired")

    bases = changes.assumed_bases(listed, broker_moves.before_moves(before, moves), disk)
    bases |= broker_moves.without_left_hosts(recorded, disk)
    change = Change(task, before, after, disk, dict(bases), moves=moves)
    changes.derive(change, keyring.files, keyring.unusable)

    # A new server can inherit a name, such as localhost, which is known only now. Its certificate must have that too.
    if keyring.cover_new(advertised_by_new_servers(change)):
        change = Change(task, before, after, disk, dict(bases), moves=moves)
        changes.derive(change, keyring.files, keyring.unusable)
    changes.note_advertised_names(change, keyring.with_new_names)

    guide = Guide(after, shlex.join(find_program()), typed)
    rollout = Rollout(guide, change, keyring.access, applied.is_applied, _new_edits(before, disk, recorded, applied))
    steps = "\n\n".join(map(str, rollout.steps()))
    warnings = [*keyring.warnings, *change.warnings, *overlap_warnings(after, disk)]
    if task.changes_nodes:
        warnings += quorum_warnings(after)
    if after.rotation in ("trust", "issue") and task.stage == "none":
        warnings.append(
            f"The old CA is still trusted, because its rotation has only reached --rotate-ca {after.rotation}."
        )

    derived = {str(path): text for path, text in change.derived.items()}
    if change.changed or derived != record.derived:
        change.files[RECORD] = journal.encode(Record(derived, task, steps))
        _record_for_apply(change, applied.with_texts(recorded.values()))
    writes = {str(path): (disk.get(path), change.files.get(path)) for path in change.changed}
    return Journal(task, steps, warnings, writes)


def _new_edits(layout: Layout, disk: Files, recorded: Files, applied: ledger.Ledger) -> list[Path]:
    """The servers' files that the user has edited since a command has last changed the directory."""
    files = {} if layout.is_local else ledger.server_files(layout, disk)
    return [path for path, text in files.items() if recorded.get(path, text) != text and not applied.knows(text)]


def _record_for_apply(change: Change, applied: ledger.Ledger) -> None:
    """The hosts may have the old files, or get the new ones by the printed steps. `yakt apply` may replace both."""
    if change.after.rotation != "none":
        change.files[AUTHORITIES] = ledger.format_authorities(change.files)
    if not change.after.is_local:
        old = ledger.server_files(broker_moves.before_moves(change.before, change.moves), change.disk)
        new = ledger.server_files(change.after, change.files)
        change.files[LEDGER] = journal.encode(applied.with_texts([*old.values(), *new.values()]))


def read_layout(directory: Path, disk: Files, task: Task, recorded: Files) -> tuple[Layout, Layout, list[Move]]:
    """The cluster as `init.toml` lists it and as all files show it, and the brokers that the user has moved there."""
    text = disk.get(MANIFEST)
    if text is None and task.stage == "trust":
        text = adoption.rebuild_manifest(directory, disk)
    listed, is_current = parse_manifest(directory, text)

    cluster_ids = {config.cluster.id for config in adoption.node_configs(disk).values()}
    if cluster_ids and listed.cluster_id not in cluster_ids and task.option != "--add":
        raise refusal(
            f"{directory / MANIFEST} has another id than the nodes' files, which have {min(cluster_ids)}: correct it"
        )
    if recorded and not is_current:
        raise refusal(f"{directory / MANIFEST} is damaged: it has lost the table [current]; restore it from a backup")

    listed = broker_moves.with_finished_moves(listed, disk, recorded)
    moves = broker_moves.find_moves(listed, disk, recorded) if is_current else []
    adopted = adoption.adopt(listed, disk, is_current=is_current, moving_ids={move.new.id for move in moves})
    return listed, adopted, moves
