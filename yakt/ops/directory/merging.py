"""Carries a change into a file that the user has edited, setting by setting. Pure.

A merge has three texts: `base` was derived last time, `wanted` is derived now, and `edited` is on the disk. Only
settings that differ between the first two are touched, so all other lines and comments stay as they are.

If the user has edited such a setting, the edit wins, and `merge` reports the wanted value. The lists of nodes are the
exception. Each task that adds or removes a node changes them, so they are merged member by member (`_merge_members`).
"""

import json
import re
import shlex
import string
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import tomli

from yakt.metadata.recommended import Setting
from yakt.ops.directory.formats import as_json, java_properties
from yakt.storage import properties

VOTERS = "cluster.voters"
NODE_LISTS = (VOTERS, "controller.quorum.bootstrap.servers", "YAKT_SERVER", "targets")
_KEY_FILES = re.compile(r"tls\.(certificate|key|authorities)|ssl\.\w+\.location|YAKT_(CA|CERT|KEY)|\w+_file")
_OF_ONE_NODE = re.compile(r"node\.(id|data)|\w+\.(listen|advertised)")
_HEADER = re.compile(r"\s*\[+\s*([\w.]+)\s*\]")
_ASSIGNMENT = re.compile(r"[ \t]*(?:export +|- +)?([\w.-]+)[ \t]*[=:][ \t]*")
_JAVA_ASSIGNMENT = re.compile(r"[ \t\f]*([\w.-]+)(?:[ \t\f]*[=:][ \t\f]*|[ \t\f]+)")
_VALUE_LINES_MAX = 1000


class Entry(NamedTuple):
    """A setting in a text. `lead` is its line up to the value, and `written` is the rest, without the line break."""

    key: str
    start: int
    lead: str
    written: str
    value: Any

    @property
    def end(self) -> int:
        return self.start + len(self.lead) + len(self.written)

    def __str__(self) -> str:
        return re.sub(r"\s*\n\s*", " ", self.lead + self.written).strip()


def entries(path: Path, text: str) -> dict[str, Entry]:
    """The settings by key, which in TOML starts with the table. As in Java and the shell, the last one counts."""
    return {entry.key: entry for entry in _scan(path, text)}


def values(path: Path, text: str) -> dict[str, Any]:
    """The values by key."""
    return {entry.key: entry.value for entry in _scan(path, text)}


def changed_keys(path: Path, before: str, after: str) -> set[str]:
    """The keys whose values differ."""
    old = values(path, before)
    new = values(path, after)
    return {key for key in old.keys() | new.keys() if old.get(key) != new.get(key)}


def merge(path: Path, base: str, wanted: str, edited: str) -> tuple[str, list[Entry]]:
    """The merged text, and the wanted settings that an edit has kept out of it."""
    if edited in (base, wanted):
        return wanted, []
    old = values(path, base)
    kept_out = []
    for key, entry in entries(path, wanted).items():
        has_changed = old.get(key) != entry.value
        if has_changed:
            edited = _carry_over(path, edited, old.get(key), entry)

        # Every task relies on the lists of nodes and on the paths of keys, so each run reports those again.
        matters = has_changed or key in NODE_LISTS or _KEY_FILES.fullmatch(key)
        if matters and not _has(path, edited, entry):
            kept_out.append(entry)
    return edited, kept_out


def is_of_one_node(key: str) -> bool:
    """Whether each node has its own value: its id, data directory, addresses and key files."""
    return bool(_OF_ONE_NODE.fullmatch(key) or _KEY_FILES.fullmatch(key))


def for_other_node(
    path: Path, edited: str, wanted: str, *, keeps_identity: bool, addresses: Mapping[str, str] | None = None
) -> str:
    """A node's edited file with the voters and key files of `wanted`, and perhaps its id, data and addresses.

    `addresses` take the place of those in `wanted`.
    """
    written = {key: entry.written for key, entry in entries(path, wanted).items()}
    written |= {key: as_json(address) for key, address in (addresses or {}).items()}
    for entry in reversed(list(_scan(path, edited))):
        is_identity = _OF_ONE_NODE.fullmatch(entry.key) and not keeps_identity
        if is_identity or entry.key == VOTERS or _KEY_FILES.fullmatch(entry.key):
            line = entry.lead + written[entry.key] if entry.key in written else ""
            edited = edited[: entry.start] + line + edited[entry.end :]
    return edited


def with_property(text: str, key: str, value: str | None) -> str:
    """Java properties in which the key has this value, or is deleted with its comment."""
    found = entries(Path("server.properties"), text).get(key)
    line = "" if value is None else java_properties([Setting(key, value)])
    if found is None:
        return _with_last_line(text, line)
    before = text[: found.start]
    after = text[found.end :]
    if value is None:
        return re.sub(r"(?m)^#.*\n\Z", "", before) + after.removeprefix("\n")
    return before + line.removesuffix("\n") + after


def with_entry(path: Path, text: str, entry: Entry) -> str:
    """The text in which this setting of another text has been replaced or added."""
    return _carry_over(path, text, values(path, text).get(entry.key), entry)


def _with_last_line(text: str, line: str) -> str:
    """After a backslash at the end of the text, an empty line keeps the new line from continuing the last value."""
    ended = text.removesuffix("\n") + "\n"
    return ended + ("\n" if ended.endswith(("\\\n", "\\\r\n")) else "") + line


def _carry_over(path: Path, text: str, old: Any, wanted: Entry) -> str:
    found = _find(path, text, wanted.key, old)
    if found is None:
        return _insert(path, text, wanted) if old is None else text
    if found.value == old:
        written = wanted.written
    elif wanted.key in NODE_LISTS and (members := _merge_members(old, wanted.value, found.value)):
        written = _format_members(wanted.key, members)
    else:
        return text

    # A comment within or after the value moves above the setting.
    unquoted = re.sub(r"""(#.*)|"(?:[^"\\]|\\.)*"|'[^']*'""", r"\1", found.written)
    comments = [] if path.suffix == ".properties" else re.findall(r"#.*", unquoted)
    return text[: found.start] + "\n".join([*comments, found.lead + written]) + text[found.end :]


def _find(path: Path, text: str, key: str, like: Any) -> Entry | None:
    found = [entry for entry in _scan(path, text) if entry.key == key]
    if path.suffix == ".yml":  # Other jobs of Prometheus have the same keys.
        found.sort(key=lambda entry: any(member in _members(like) for member in _members(entry.value)))
    return found[-1] if found else None


def _has(path: Path, text: str, wanted: Entry) -> bool:
    found = _find(path, text, wanted.key, wanted.value)
    return found is not None and all(member in _members(found.value) for member in _members(wanted.value))


def _insert(path: Path, text: str, wanted: Entry) -> str:
    line = f"{wanted.lead}{wanted.written}\n"
    if path.suffix != ".toml":
        return _with_last_line(text, line)
    header = f"[{wanted.key.rpartition('.')[0]}]\n"
    before, found, after = text.partition(f"\n{header}")
    if found:
        return before + found + line + after
    return text if header.strip() in text else f"{text}\n{header}{line}"


def _members(value: Any) -> list[Any]:
    if isinstance(value, str):
        return [member.strip() for member in value.split(",")]
    return value if isinstance(value, list) else [value]


def _merge_members(base: Any, wanted: Any, edited: Any) -> list[Any]:
    """The user's list of nodes, with the task's additions and removals. Empty if that list must stay as it is.

    Each member is decided by the lists that have it:

        base  wanted  edited
        yes   no      yes     The task has removed the node. It goes, even if the user has changed its address.
        no    yes     no      The task has added the node. It is appended.
        yes   yes     yes     The node stays. It gets the wanted address, unless the user has changed the old one.
        no    any     yes     The user has added the member. It stays as the user wrote it.
        yes   any     no      The user has deleted the member. It does not come back.
    """
    base_members = _members_by_identity(base)
    wanted_members = _members_by_identity(wanted)
    edited_members = _members_by_identity(edited)

    # A member of an unknown form would lose some of its text when the list is written again.
    if None in edited_members:
        return []

    # Without any derived member, the list names the nodes in the user's own way, such as by one name for all of them.
    # A removed node could not be found in it, and an added one would not fit.
    if edited_members.keys().isdisjoint(base_members):
        return []

    # The members that stay keep the user's order.
    merged = {}
    for identity, member in edited_members.items():
        is_removed = identity in base_members and identity not in wanted_members
        if is_removed:
            continue
        is_unedited = member == base_members.get(identity)
        merged[identity] = wanted_members[identity] if is_unedited else member

    for identity, member in wanted_members.items():
        is_added = identity not in base_members
        if is_added and identity not in merged:
            merged[identity] = member

    # If the user has made the change already, writing the list again would only undo its layout.
    if merged == edited_members:
        return []
    return list(merged.values())


def _members_by_identity(value: Any) -> dict[str | None, Any]:
    return {_identity(member): member for member in _members(value)}


def _identity(member: Any) -> str | None:
    """A voter is known by its id, and any other member by its address. None for a member of an unknown form."""
    if isinstance(member, dict) and member.keys() == {"id", "address"}:
        return str(member["id"])
    return member if isinstance(member, str) else None


def _format_members(key: str, members: list[Any]) -> str:
    if key == VOTERS:
        rows = (f"    {{ id = {voter['id']}, address = {as_json(voter['address'])} }},\n" for voter in members)
        return f"[\n{''.join(rows)}]"
    if key == "targets":
        return as_json(tuple(members))
    return shlex.quote(",".join(members)) if key == "YAKT_SERVER" else ",".join(members)


def _scan(path: Path, text: str) -> Iterator[Entry]:
    table = ""
    scanned_to = 0
    syntax = _JAVA_ASSIGNMENT if path.suffix == ".properties" else _ASSIGNMENT
    for line in re.finditer(r"[^\r\n]+", text):
        if line.start() < scanned_to:
            continue
        if path.suffix == ".toml" and (header := _HEADER.match(line[0])):
            table = f"{header[1]}."
        elif assignment := syntax.match(line[0]):
            written, value = _read_value(path, text[line.start() + assignment.end() :])
            entry = Entry(table + assignment[1], line.start(), assignment[0], written, value)
            scanned_to = entry.end
            yield entry


def _read_value(path: Path, rest: str) -> tuple[str, Any]:
    """The fewest lines that are a whole value, and that value; None if there is none."""
    line_ends = islice(re.finditer(r"\r\n?|\n|\Z", rest), _VALUE_LINES_MAX)
    for line_end in line_ends:
        written = rest[: line_end.start()]
        with suppress(ValueError, RecursionError):
            return written, _parse_value(path, written, is_at_end=written == rest)
    return "", None


def _parse_value(path: Path, written: str, *, is_at_end: bool) -> Any:
    if path.suffix == ".toml":
        return tomli.loads(f"value = {written}")["value"]
    if path.suffix == ".yml":
        return json.JSONDecoder().raw_decode(written)[0] if written.startswith(('"', "[")) else written
    if path.name == "env":
        return " ".join(shlex.split(written, comments=True))
    if path.name == "librdkafka.properties":
        return written
    # Java drops a backslash at the very end of a file.
    if (len(written) - len(written.rstrip("\\"))) % 2 and not is_at_end:
        raise ValueError("the value continues in the next line")

    # Kafka reads its files as Latin-1, whatever an editor has saved, and trims only ASCII.
    as_kafka_reads_it = written.encode(errors="surrogateescape").decode("latin-1")
    return properties.parse(f"value={as_kafka_reads_it}")["value"].strip(string.whitespace)
