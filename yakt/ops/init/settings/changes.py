"""Derives all files from the layout and the keys, and compares them with those on the disk. Pure."""

import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from yakt.ops.directory import broker_files, merging, pem, secrets_in_git, templates, trusted_cas
from yakt.ops.directory.formats import as_json, decoded
from yakt.ops.directory.layout import Server
from yakt.ops.directory.logins import CA_FILE, CA_KEY_FILE, keys_in
from yakt.ops.directory.manifest import rewrite_manifest
from yakt.ops.directory.paths import ADMIN_DIRECTORY, ALERTS_FILE, BROKER_LOGIN, GITIGNORE, MANIFEST, UNIT_FILE, Files
from yakt.ops.directory.server_files import node_configs, removal_marker
from yakt.ops.directory.templates import in_directory
from yakt.ops.init.keys import key_copies
from yakt.ops.init.outcome import DEFAULT_REPLICATION, Change
from yakt.ops.init.settings import new_brokers, node_inheritance
from yakt.ops.init.settings.node_inheritance import OtherNode, settings_in

_CA_KEY = Path(ADMIN_DIRECTORY, CA_KEY_FILE)


def derive(change: Change, keys: Mapping[str, str], unusable: Collection[str]) -> None:
    """Fill in the files after the task. The logins in `unusable` are not copied."""
    old_keys = in_directory(ADMIN_DIRECTORY, keys_in(change.disk))
    change.files = {path: text for path, text in change.disk.items() if path not in old_keys}
    change.files |= in_directory(ADMIN_DIRECTORY, keys)
    wanted = templates.settings_files(change.after)
    copies, warnings = key_copies.copies(change.after, keys, unusable, change.disk)

    arriving = [*change.added_brokers, *(move.new for move in change.moves)]
    if change.task.option == "--add":
        existing = {*templates.settings_files(change.before), *templates.key_places(change.before)}
        existing -= {broker_files.path_of(broker) for broker in arriving}
        existing -= {Path(broker.host, f"broker{broker.id}.pem") for broker in arriving}
        wanted = {path: text for path, text in wanted.items() if path not in existing}
        places = {path.parent for path in wanted}
        if change.added_brokers:
            wanted |= _with_raised_factor(change)
        copies = {
            path: text
            for path, text in copies.items()
            if path not in existing or (path.name == CA_FILE and path.parent in places)
        }
    else:
        change.warnings += warnings
        _warn_of_other_nodes(change)

    change.files |= copies
    for node in change.added_nodes:
        _note_other_files_of_nodes(change, node)
    _derive_settings(change, wanted, arriving)
    for node in change.removed_nodes:
        change.files[removal_marker(node)] = (
            f"Node {node.id} was removed. Once it has stopped, delete its other files.\n"
        )
    change.files[MANIFEST], warnings = rewrite_manifest(change.after, change.disk.get(MANIFEST))
    change.warnings += warnings
    _ignore_secrets(change)
    if change.task.stage == "trust":
        broker = min(change.after.brokers, key=lambda broker: f"broker{broker.id}" in unusable)
        change.files[BROKER_LOGIN] = templates.broker_login(change.after, broker)
    if change.task.stage == "finish":
        _warn_of_other_authorities(change)
    change.warnings += trusted_cas.warnings(change.after, change.files)
    _warn_of_lost_passphrases(change)
    change.files |= key_copies.only_keys(change.disk, change.files)


def note_advertised_names(change: Change, logins: Collection[str]) -> None:
    """Make the steps install the edited files from which the certificates of `logins` have gained a name."""
    for node in change.after.nodes:
        if f"node{node.id}" in logins:
            change.settings.setdefault(Path(node.host, "node.toml"), set()).add("advertised")
    for broker in change.after.brokers:
        if f"broker{broker.id}" in logins:
            change.settings.setdefault(broker_files.path_of(broker), set()).add("advertised.listeners")


def _with_raised_factor(change: Change) -> dict[Path, str]:
    """The nodes' unedited files, if added brokers raise their replication factor. No other setting changes.

    The other brokers' files wait for a later task, because a restart of a small cluster's broker stops writes.
    """
    latest = templates.settings_files(change.after)
    raised = {}
    for node in change.after.nodes:
        path = Path(node.host, "node.toml")
        if path not in change.disk or path not in change.derived:
            continue
        factor = merging.entries(path, latest[path])[DEFAULT_REPLICATION]
        written = merging.values(path, change.derived[path]).get(DEFAULT_REPLICATION, 1)
        if written < factor.value:
            raised[path] = merging.with_entry(path, change.derived[path], factor)
    return raised


def _derive_settings(change: Change, wanted: Files, arriving: Collection[Server]) -> None:
    """New brokers come last, because they inherit from the others' files as those are after the task."""
    missing = wanted.keys() - change.disk.keys()
    brokers = {broker_files.path_of(broker): broker for broker in change.after.brokers}
    new = {path: broker for path, broker in brokers.items() if broker in arriving or path in missing}
    for path, text in wanted.items():
        if path not in new:
            _derive_file(change, path, text)
    new_brokers.derive(change, list(new.values()))


def _derive_file(change: Change, path: Path, wanted: str) -> None:
    base = change.derived.get(path)
    present = change.disk.get(path)
    change.derived[path] = wanted
    node = next((node for node in change.after.nodes if path == Path(node.host, "node.toml")), None)

    if path.name in (UNIT_FILE, ALERTS_FILE):
        _replace_unless_edited(change, path, base, wanted)
        return
    if node is not None and (present is None or node in change.added_nodes):
        text = _new_node_file(change, node, path, wanted)
        if present is not None:
            change.files[key_copies.retired_path(path, present)] = present
    else:
        text = wanted if present is None else _with_moved_paths(change, path, present)
        base = base and _with_moved_paths(change, path, base)
        text, kept_out = merging.merge(path, base or wanted, wanted, text)
        change.hand_edits += [f"In {path}, set: {entry}" for entry in kept_out]
        if kept_out and base:  # The steps must install the file after the user has corrected it.
            change.settings[path] = merging.changed_keys(path, base, wanted)

    change.files[path] = text
    change.settings.setdefault(path, set()).update(merging.changed_keys(path, present or base or "", text))


def _with_moved_paths(change: Change, path: Path, text: str) -> str:
    """A node's text in which all paths within the directory have moved with it, including those from the user."""
    if path.suffix != ".toml" or not change.after.is_local:
        return text
    origins = (templates.named_directory(file, old) for file, old in change.disk.items() if file.name == "node.toml")
    if (origin := next(filter(None, origins), None)) is None:
        return text
    old, new = (as_json(f"{directory}/").removesuffix('"') for directory in (origin, change.after.directory))
    longest_first = sorted((old, new), key=len, reverse=True)
    return re.sub("|".join(map(re.escape, longest_first)), lambda _: new, text)


def _replace_unless_edited(change: Change, path: Path, base: str | None, wanted: str) -> None:
    """Keys repeat in these files, so an edited one gets the new version beside it."""
    beside = path.with_name(f"{path.name}.new")
    if change.disk.get(path) in (None, base, wanted):
        change.files[path] = wanted
    elif base != wanted or beside in change.disk:
        change.files[beside] = wanted
        change.hand_edits.append(f"Merge {beside} into {path}, and then delete {beside.name}")


def _new_node_file(change: Change, node: Server, path: Path, wanted: str) -> str:
    """Any node can become the active controller, so a new one needs the policies and super users of the others."""
    configs = {
        file: config
        for file, config in node_configs(change.disk).items()
        if config.cluster.id == change.after.cluster_id
    }
    own = [file for file, config in configs.items() if config.node.id == node.id and node not in change.added_nodes]
    hosts = [change.task.template, *(other.host for other in (*change.removed_nodes, *change.before.nodes))]
    others = [file for host in hosts if host and (file := Path(host, "node.toml")) in configs]
    if not own and not others:
        return wanted

    source = (own or others)[0]
    edited = _with_moved_paths(change, source, decoded(change.files[source]))
    other_nodes = [] if own else list(_other_nodes(change, others))
    addresses = node_inheritance.inherit_addresses(node, wanted, other_nodes)
    text = merging.for_other_node(path, edited, wanted, keeps_identity=bool(own), addresses=addresses)
    differing = merging.changed_keys(path, wanted, text)
    if differing & {"node.id", "tls.certificate", "tls.key", merging.VOTERS}:
        change.hand_edits.append(f"Copy your own settings from {source} into {path}")
        return wanted

    if own:
        change.warnings.append(f"{path} takes the place of {source}, which is no longer kept up to date.")
    elif differing:
        change.warnings.append(f"{path} has your settings from {source}: {', '.join(sorted(differing))}.")
    if unsettled := ", ".join(node_inheritance.unsettled_keys(node, wanted, text, other_nodes)):
        change.hand_edits.append(
            f"In {path}, decide on these settings, which you have edited for other nodes: {unsettled}"
        )
    return text


def _other_nodes(change: Change, valid_files: Collection[Path]) -> Iterator[OtherNode]:
    unedited = templates.settings_files(change.before)
    for node in change.before.nodes:
        path = Path(node.host, "node.toml")
        if path in valid_files:
            text = _with_moved_paths(change, path, decoded(change.disk[path]))
            yield OtherNode(node, settings_in(unedited[path]), settings_in(text))


def _note_other_files_of_nodes(change: Change, node: Server) -> None:
    """Name the edits that a new node lacks in its unit and its CAs. Both can depend on the machine."""
    units = [Path(other.host, UNIT_FILE) for other in change.before.nodes]
    unit = Path(node.host, UNIT_FILE)
    unedited = templates.settings_files(change.before)
    edited = [
        path for path in units if change.disk.get(path) not in (None, change.derived.get(path), unedited.get(path))
    ]
    if edited and unit not in change.disk:
        change.hand_edits.append(f"You have edited {edited[0]}: make the edits that this node needs in {unit} too")

    authorities = Path(node.host, CA_FILE)
    trusted = set(pem.certificates(change.files[authorities]))
    for other in change.before.nodes:
        path = Path(other.host, CA_FILE)
        further = set(pem.certificates(change.files.get(path, ""))) - trusted
        if any(map(pem.is_foreign, further)):
            change.hand_edits.append(f"{path} has further CAs: add them to {authorities} if clients need them")
            return


def _ignore_secrets(change: Change) -> None:
    """Each pattern is added once, so a user can take it out again."""
    wanted = secrets_in_git.wanted_patterns(change.after, change.files)
    offered = change.derived.get(GITIGNORE, "")
    change.files[GITIGNORE] = secrets_in_git.with_patterns(change.disk.get(GITIGNORE, ""), wanted, offered)
    change.derived[GITIGNORE] = wanted


def _warn_of_other_nodes(change: Change) -> None:
    known = {node.id for node in change.after.nodes} | change.after.removed_ids
    configs = node_configs(change.disk)
    for path, config in configs.items():
        if config.node.id not in known:
            change.warnings.append(f"{MANIFEST} does not list the node of {path}: update its files yourself.")

    for node in change.before.nodes:
        path = Path(node.host, "node.toml")
        if path in change.disk and path not in configs:
            advice = "Run `yakt check-config` on it before you install it."
            change.warnings.append(f"{path} is not valid on this machine, so no new node gets its settings. {advice}")


def _warn_of_lost_passphrases(change: Change) -> None:
    for path, text in change.disk.items():
        new = change.files.get(path, "")
        if path != _CA_KEY and pem.is_encrypted(text) and pem.keys(new) and not pem.is_encrypted(new):
            change.warnings.append(
                f"{path} had a passphrase, but its new key has none. Before you install it, encrypt the key again, or "
                "remove the passphrase from the settings that use it."
            )


def _warn_of_other_authorities(change: Change) -> None:
    places = [Path(ADMIN_DIRECTORY, CA_FILE), *templates.key_places(change.after)]
    paths = [str(path) for path in places if path.name == CA_FILE and len(pem.certificates(change.files[path])) > 1]
    if paths:
        advice = "Its keys can log in as anybody, so delete each certificate after the first unless you trust it."
        change.warnings.append(f"Another CA remains in {', '.join(paths)}. {advice}")
