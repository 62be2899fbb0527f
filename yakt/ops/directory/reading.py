"""Reads a cluster's directory once, into the value from which `yakt init` and `yakt apply` work."""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import attrs
import msgspec

from yakt.ops.directory import broker_files, broker_moves, disk, ledger, logins
from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout, Server, refusal
from yakt.ops.directory.manifest import named_hosts, parse_manifest
from yakt.ops.directory.own_files import read_own_files
from yakt.ops.directory.paths import (
    ADMIN_DIRECTORY,
    BROKER_LOGIN,
    CLIENTS_DIRECTORY,
    GENERATED_NAMES,
    MANIFEST,
    RECORD,
    Files,
)
from yakt.ops.directory.recovery import adoption, corrections, old_backups, old_records
from yakt.ops.directory.recovery.corrections import Correction
from yakt.ops.directory.server_files import node_configs


@attrs.frozen(kw_only=True)
class ClusterDirectory:
    """What a directory says, whichever release has written it, and with all that `recovery` has corrected."""

    layout: Layout
    """The servers, the applications, and the stage of the CA's rotation."""
    moves: Sequence[Move]
    """The brokers to which the user has given another host since the last run. `layout` has their new hosts."""
    typed_nodes: Sequence[Server]
    """The nodes that the user has appended to `init.toml` since the last run. `layout` has them too."""
    files: Files = attrs.field(repr=False)
    """The texts as they are on the disk."""
    unreadable: Collection[Path]
    """The user's own files and the generated ones that exist, but that `files` lacks. No task may write them."""
    unedited: Files = attrs.field(repr=False)
    """The settings files as they would be without the user's edits."""
    keys: Mapping[str, str] = attrs.field(repr=False)
    """The administrator's certificates, keys and passwords, by their path in that directory."""
    ledger: ledger.Ledger
    corrections: Sequence[Correction]
    """What the user must be told about `recovery`'s work."""

    @property
    def admin(self) -> Path:
        return self.layout.directory / ADMIN_DIRECTORY

    @property
    def login(self) -> Path:
        """The certificate and key that all servers accept in this stage.

        A rotation that has replaced a lost key of the administrator starts with a broker's.
        """
        own = Path(ADMIN_DIRECTORY, f"{logins.ADMIN}.pem")
        if self.layout.rotation == "trust" and logins.OLD_ADMIN not in self.keys:
            store = broker_files.properties_in(self.files.get(BROKER_LOGIN, "")).get("ssl.keystore.location")
            return self.layout.directory.joinpath(*Path(store or own).parts[-2:])
        return self.layout.directory / own

    @property
    def other_logins(self) -> list[Path]:
        """The certificates of applications and other users, which no server's host has."""
        names = {file.removesuffix(".pem") for file in self.keys if file.endswith(".pem") and "/" not in file}
        users = [name for name in sorted(names - {"ca", logins.ADMIN}) if not logins.SERVER_LOGIN.fullmatch(name)]
        places = {name: Path(CLIENTS_DIRECTORY, name) for name in self.layout.clients}
        return [Path(places.get(name, ADMIN_DIRECTORY), f"{name}.pem") for name in users]


class _Record(msgspec.Struct):
    """The rest of the record belongs to `yakt init`."""

    derived: dict[str, str] = {}


def read(path: Path, *, may_rebuild: bool = False, may_have_other_id: bool = False) -> ClusterDirectory:
    """Read the directory at an absolute path, whose lock the caller holds. Raises ConfigError and OSError.

    `may_rebuild`: a lost `init.toml` is rebuilt from the hosts' files.
    `may_have_other_id`: the nodes' files need not have the cluster id of `init.toml`.
    """
    files, unreadable = _read_files(path)
    record = disk.load(path / RECORD, _Record) or _Record()
    recorded = {Path(name): text for name, text in record.derived.items()}

    manifest = files.get(MANIFEST)
    if manifest is None and may_rebuild:
        manifest = adoption.rebuild_manifest(path, files)
    listed, is_current = parse_manifest(path, manifest)
    if not may_have_other_id:
        _check_cluster_id(listed, files)
    if recorded and not is_current:
        raise refusal(f"{path / MANIFEST} is damaged: it has lost the table [current]; restore it from a backup")

    settled = adoption.settle_removed_brokers(listed, files)
    moved = old_records.with_finished_moves(settled, files, recorded)
    unedited = old_records.without_left_hosts(recorded, files)
    moves = broker_moves.find_moves(moved, files, unedited) if is_current else []
    layout = adoption.adopt(moved, files, recorded, is_current=is_current, moving_ids={move.new.id for move in moves})
    layout = attrs.evolve(layout, has_file_min_isr=old_records.has_file_min_isr(files, recorded))
    unedited = old_records.written_by_0_8_0(listed, broker_moves.before_moves(layout, moves), files) | unedited

    lists = corrections.Lists(listed, layout, files, recorded)
    of_lists = corrections.of_edits(lists, named_hosts(manifest or "")) if is_current else corrections.of_0_8_0(lists)

    return ClusterDirectory(
        layout=layout,
        moves=moves,
        files=files,
        unreadable=unreadable.keys(),
        unedited=unedited,
        keys=old_backups.with_later_renewals(layout, files),
        # The hosts may still have the files from before the user's first edit.
        ledger=ledger.load(path).with_texts(recorded.values()),
        typed_nodes=corrections.typed_nodes(lists),
        corrections=[
            *of_lists,
            *corrections.of_racks(layout),
            *old_records.files_left_behind(layout, moves, files, unedited),
            *(_skipped(file, error) for file, error in unreadable.items()),
        ],
    )


def _read_files(path: Path) -> tuple[Files, dict[Path, OSError]]:
    """The texts, and the errors of the files without which the commands can work. Raises any other error.

    A key or a settings file that was skipped would count as lost, and a task would replace it.
    """
    files, errors = disk.read_files(path)
    own_files, own_errors = read_own_files(path, files)
    for file, error in errors.items():
        if file not in own_errors and file.name not in GENERATED_NAMES:
            raise error
    return {**files, **own_files}, errors | own_errors


def _skipped(file: Path, error: OSError) -> Correction:
    effect = "is not kept up to date" if file.name in GENERATED_NAMES else "is neither copied nor installed"
    return Correction(
        f"{file} cannot be read ({error.strerror}), so it {effect}. Make that file readable for your user, and repeat "
        "the command."
    )


def _check_cluster_id(listed: Layout, files: Files) -> None:
    cluster_ids = {config.cluster.id for config in node_configs(files).values()}
    if cluster_ids and listed.cluster_id not in cluster_ids:
        manifest = listed.directory / MANIFEST
        raise refusal(f"{manifest} has another id than the nodes' files, which have {min(cluster_ids)}: correct it")
