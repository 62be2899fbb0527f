"""Derives the files of brokers that are added or moved, or whose file is lost. Pure."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from yakt.ops.directory import broker_files, merging, pem, templates
from yakt.ops.directory.broker_files import ADDRESS_KEYS, FILE, id_in, path_of, properties_in
from yakt.ops.directory.broker_moves import Move, move_marker
from yakt.ops.directory.layout import Server
from yakt.ops.directory.logins import CA_FILE, OLD_CA
from yakt.ops.directory.paths import ADMIN_DIRECTORY, RESERVE_SCRIPT
from yakt.ops.init.keys import key_copies
from yakt.ops.init.outcome import Change
from yakt.ops.init.settings import store_copies
from yakt.ops.init.settings.inheritance import PREFIXED_STORE, Inheritance, OtherBroker, inherit


def derive(change: Change, brokers: Sequence[Server]) -> None:
    """Add the settings of these brokers to the change, which already has all other files."""
    for move in change.moves:
        _derive_moved_file(change, move)
        _add_authorities(change, move.new, [move.old])
        _leave_old_host(change, move)

    with_own_file = [move.new for move in change.moves if move.edited is not None]
    heirs = [broker for broker in brokers if broker not in with_own_file]
    if not heirs:
        return
    others = list(_other_brokers(change, heirs))
    for broker in heirs:
        _derive_inherited_file(change, broker, others)
        _add_authorities(change, broker, [other.server for other in others])
        store_copies.copy_from_others(change, broker, [other.server for other in others])


def _derive_moved_file(change: Change, move: Move) -> None:
    if move.edited is None:
        return
    path = path_of(move.new)
    wanted = templates.server_properties(change.after, move.new)
    base = change.derived.get(path_of(move.old)) or templates.server_properties(change.before, move.old)
    text, kept_out = merging.merge(path, base, wanted, move.edited)
    change.files[path] = _with_new_stores(_with_new_host(move, text), base, wanted)
    change.derived[path] = wanted
    store_copies.take_along(change, move)

    # The user's own addresses and directories move with the broker.
    needed = [entry for entry in kept_out if entry.key not in (*ADDRESS_KEYS, "log.dirs")]
    change.hand_edits += [f"In {path}, set: {entry}" for entry in needed]
    if "broker.rack" in properties_in(move.edited) and not move.new.rack:
        change.hand_edits.append(f"In {path}, set broker.rack to the rack of {move.new.host}")


def _leave_old_host(change: Change, move: Move) -> None:
    """Two directories with the same id and key would invite the user to start both."""
    old_path = path_of(move.old)
    for path in (old_path, path_of(move.new)):
        if path in change.disk:
            change.files[key_copies.retired_path(path, change.disk[path])] = change.disk[path]
    change.files.pop(old_path, None)
    change.derived.pop(old_path, None)

    # A certificate from another CA cannot be issued again, so the user decides what becomes of it.
    key_store = Path(move.old.host, f"broker{move.old.id}.pem")
    if pem.is_foreign(change.disk.get(key_store, "")):
        change.hand_edits.append(f"{key_store} is from another CA: put one for the new host into {move.new.host}")
    else:
        change.files.pop(key_store, None)
    if all(
        server.host != move.old.host for server in (*change.before.nodes, *change.after.nodes, *change.after.brokers)
    ):
        change.files.pop(Path(move.old.host, CA_FILE), None)
        change.files.pop(Path(move.old.host, RESERVE_SCRIPT), None)

    change.files[move_marker(move.old)] = f"{move.new}\n"
    change.files.pop(move_marker(move.new), None)


def _other_brokers(change: Change, heirs: Sequence[Server]) -> Iterator[OtherBroker]:
    for broker in change.after.brokers:
        if broker in heirs:
            continue
        path = path_of(broker)
        text = change.files.get(path, "")
        if id_in(text) is None:
            change.hand_edits.append(f"{path} is missing or unreadable: compare with that broker's file on its host")
        else:
            change.warnings.extend(_hidden_first_line(path, text))
            yield OtherBroker(broker, properties_in(change.derived[path]), properties_in(text))


def _hidden_first_line(path: Path, text: str) -> Iterator[str]:
    """The line is not inherited, because a retention that the other brokers ignore could delete their records."""
    first_line = text.partition("\n")[0]
    if first_line.startswith("\ufeff"):
        for key in properties_in(first_line[1:]):
            yield (
                f"{path} starts with a byte order mark, so Kafka ignores its line for {key}, and no new broker gets "
                "that line. If you want it, save the file without the mark, and copy the line to the new files."
            )


def _derive_inherited_file(change: Change, broker: Server, others: Sequence[OtherBroker]) -> None:
    path = path_of(broker)
    wanted = templates.server_properties(change.after, broker)
    inheritance = inherit(broker, wanted, others)
    change.settings[path] = merging.changed_keys(FILE, change.derived.get(path, ""), wanted)
    change.files[path] = inheritance.text
    change.derived[path] = wanted

    if broker not in change.added_brokers:
        change.hand_edits.append(f"{path} was missing, and is written anew: compare it with the broker's present file")
    _report(change, path, inheritance)


def _report(change: Change, path: Path, inheritance: Inheritance) -> None:
    """Values can be passwords, so only keys are named."""
    if inheritance.shared:
        change.warnings.append(f"{path} has your settings from the other brokers: {', '.join(inheritance.shared)}.")
    if inheritance.keeping_most:
        change.warnings.append(
            f"The other brokers' files differ in {', '.join(inheritance.differing_retention)}. A leader deletes "
            f"records from all replicas, so {path} has the {', '.join(inheritance.keeping_most)} that keeps the most. "
            "Give all brokers the same."
        )
    if inheritance.unsettled:
        keys = ", ".join(inheritance.unsettled)
        change.hand_edits.append(f"In {path}, decide on these settings, which are not the same for all brokers: {keys}")


def _add_authorities(change: Change, broker: Server, others: Sequence[Server]) -> None:
    """Trust the user's own CAs that all of `others` trust. Otherwise the broker would refuse their clients."""
    path = Path(broker.host, CA_FILE)
    ours = pem.certificates(change.files[path] + change.files.get(Path(ADMIN_DIRECTORY, OLD_CA), ""))
    paths = [Path(other.host, CA_FILE) for other in others]
    trusted = [pem.certificates(change.files.get(other, "")) for other in paths]
    further = dict.fromkeys(authority for some in trusted for authority in some if authority not in ours)

    # A node on that host shares the file. And a CA of YAKt's may be one that a rotation by hand has replaced.
    has_node = any(node.host == broker.host for node in change.after.nodes)
    shared = [authority for authority in further if all(authority in some for some in trusted)]
    inherited = [] if has_node else list(filter(pem.is_foreign, shared))
    if inherited:
        change.files[path] += "".join(inherited)
        change.warnings.append(f"{path} also has the CAs that you have added to {paths[0]}.")
    if len(inherited) < len(further):
        change.hand_edits.append(f"Other brokers' hosts trust further CAs: add them to {path} if clients need them")


def _with_new_host(move: Move, text: str) -> str:
    """The file with the new host in all listeners that name the old one."""
    properties = broker_files.properties_in(text)
    for key in ADDRESS_KEYS:
        if move.old.host in broker_files.hosts_in(properties.get(key, "")):
            listeners = broker_files.with_hosts(
                properties[key], lambda host: move.new.host if host == move.old.host else host
            )
            text = merging.with_property(text, key, listeners)
    return text


def _with_new_stores(text: str, old_unedited: str, new_unedited: str) -> str:
    """The file in which each prefixed store that was the broker's own has moved with it, as it does on loopback."""
    old = properties_in(old_unedited)
    new = properties_in(new_unedited)
    for key, value in properties_in(text).items():
        store = PREFIXED_STORE.fullmatch(key)
        if store and value == old.get(store["default"]) != new[store["default"]]:
            text = merging.with_property(text, key, new[store["default"]])
    return text
