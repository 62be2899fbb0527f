"""What one copy of a cluster's directory knows about the hosts, and about the other copies.

Git carries the settings of a directory, but not its keys, so a second copy can have new settings and old keys. Two
files tell: git ignores the ledger, which is therefore as old as the keys, and it carries the CAs' digests.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from yakt.ops.directory import disk, pem
from yakt.ops.directory.formats import digest
from yakt.ops.directory.layout import Layout, Rotation
from yakt.ops.directory.logins import CA_FILE
from yakt.ops.directory.own_files import own_files, servers_with_roles
from yakt.ops.directory.paths import ADMIN_DIRECTORY, GITIGNORE, LEDGER, Files
from yakt.ops.directory.secrets_in_git import with_patterns

DIGESTS_MAX = 100_000
_IGNORED = f"{LEDGER.name}\n*.roll\n"


class OwnFile(NamedTuple):
    """One version of a file of the user's, for one path on one host."""

    host: str
    path: Path
    text: str

    @property
    def entry(self) -> str:
        """The text whose digest the ledger has for this file."""
        return f"{self.host}\0{self.path}\0{self.text}"


class UnverifiedStart(msgspec.Struct, frozen=True):
    """A start after which no run has seen the broker keep enough. The keys are those of `yakt.metadata.retention`."""

    least: dict[str, str]
    """What the run that made the start expected the broker to keep."""
    findings: dict[str, str] = {}
    """The losses that a run has seen, in words."""
    inputs: str = ""
    """A digest of all that the broker was known to read when a run stopped it."""


class _OldStart(msgspec.Struct, frozen=True):
    """An `UnverifiedStart` as YAKt 0.12.0 has stored it."""

    effective: dict[str, str]
    is_binding: bool
    announced: dict[str, str] = {}
    findings: dict[str, str] = {}
    inputs: str = ""


class _OldAnswer(msgspec.Struct, frozen=True):
    """A broker's defaults after its last start by YAKt 0.12.0, and what its files said at that time."""

    effective: dict[str, str]
    configured: dict[str, str]


class _OldLedger(msgspec.Struct, frozen=True):
    expectations: dict[str, _OldStart] = {}
    last_answers: dict[str, _OldAnswer] = {}


class Ledger(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of `admin/.applied`. A directory without that file has the defaults."""

    digests: tuple[str, ...] = ()
    """The files that this copy has had, the oldest first. Only these may be replaced on a host."""
    with_data: frozenset[int] = frozenset()
    """The servers that have had data."""
    joining: frozenset[int] = frozenset()
    """The servers that a run has begun to set up, and that no run has seen in the cluster yet."""
    retired: frozenset[str] = frozenset()
    """The removed nodes and moved brokers whose old hosts need no further visit."""
    stage: str | None = None
    """The stage of the rotation that the last complete run has found on all hosts."""
    unverified: dict[str, UnverifiedStart] = {}
    """By the brokers' ids. YAKt 0.12.0 and earlier ignore this field and the next."""
    tolerated: dict[str, dict[str, str]] = {}
    """The retentions with which a broker has passed although its files ask for more. Most clusters have none."""

    @property
    def is_applied(self) -> bool:
        """Whether `yakt apply` has seen the cluster."""
        return bool(self.with_data)

    def knows(self, text: str) -> bool:
        """Whether this copy has had a file with this text."""
        return digest(text) in self.digests

    def with_texts(self, texts: Iterable[str]) -> "Ledger":
        """The ledger of a copy that has also had these files."""
        digests = tuple(dict.fromkeys([*self.digests, *map(digest, texts)]))
        return replace(self, digests=digests[-DIGESTS_MAX:])

    def knows_own_file(self, file: OwnFile) -> bool:
        """Whether this copy has had this text for this very host and path.

        Many hosts can have the same text. That the directory has it for one says nothing about its copies for others.
        """
        return self.knows(file.entry)

    def with_own_files(self, files: Iterable[OwnFile]) -> "Ledger":
        """The ledger of a copy that has also had these files of the user's."""
        return self.with_texts(file.entry for file in files)


def load(directory: Path) -> Ledger:
    """Raises ConfigError."""
    ledger = disk.load(directory / LEDGER, Ledger) or Ledger()
    old = disk.load(directory / LEDGER, _OldLedger) or _OldLedger()
    unverified = dict(ledger.unverified)
    for broker_id, start in old.expectations.items():
        if start.is_binding:
            unverified[broker_id] = UnverifiedStart(start.effective | start.announced, start.findings, start.inputs)

    tolerated = dict(ledger.tolerated)
    for broker_id, answer in old.last_answers.items():
        if overrides := dict(answer.effective.items() - answer.configured.items()):
            tolerated[broker_id] = overrides
    return replace(ledger, unverified=unverified, tolerated=tolerated)


def store(directory: Path, ledger: Ledger) -> None:
    """Replace the ledger durably, if it has changed. A directory from YAKt 0.9.0 does not ignore it yet."""
    if not (directory / LEDGER).exists():
        disk.replace(directory / GITIGNORE, with_patterns(disk.read(directory / GITIGNORE) or "", _IGNORED))
    if ledger != load(directory):
        disk.replace(directory / LEDGER, disk.encode(ledger))


def server_files(layout: Layout, files: Files) -> Files:
    """The directory's files that every server of its role has on its host."""
    paths = [
        Path(server.host, path.name) for role, server in servers_with_roles(layout) for path in role.files(server.id)
    ]
    return {path: files[path] for path in paths if path in files}


def own_files_of_servers(layout: Layout, files: Files) -> Iterator[OwnFile]:
    """The user's own files that the directory has for the servers' hosts."""
    for role, server in servers_with_roles(layout):
        for path, source in own_files(role, server.id, server.host, files).items():
            yield OwnFile(server.host, path, files[source])


def format_authorities(files: Files) -> str:
    """The text of `admin/.authorities`: a line for each of YAKt's CAs, in their order. Each stage changes it."""
    # A rotation takes a lost file of the administrator's from a host's directory. That of a removed node can be stale.
    left = {path.parent for path in files if path.match("removed-node*")}
    copies = [path for path in files if path.name == CA_FILE and len(path.parts) == 2]
    texts = (files[path] for path in sorted(copies, key=lambda path: path.parent in left))
    trusted = pem.certificates(files.get(Path(ADMIN_DIRECTORY, CA_FILE)) or next(texts, ""))
    return "".join(f"{digest(authority)}\n" for authority in trusted if not pem.is_foreign(authority))


def stage_of(rotation: Rotation, files: Files) -> str:
    """A name for the directory's stage that no other rotation has."""
    return f"{rotation}-{digest(format_authorities(files))}"
