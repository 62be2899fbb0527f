"""What one copy of a cluster's directory knows about the hosts, and about the other copies.

Git carries the settings of a directory, but not its keys, so a second copy can have new settings and old keys. Two
files tell: git ignores the ledger, which is therefore as old as the keys, and it carries the CAs' digests.
"""

from collections.abc import Iterable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from yakt.ops.directory import pem
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.layout import ADMIN_DIRECTORY, Layout, Rotation, refusal
from yakt.ops.directory.logins import CA_FILE, OLD_CA
from yakt.ops.directory.templates import GITIGNORE, Files
from yakt.ops.init import journal
from yakt.ops.init.journal import AUTHORITIES, LEDGER
from yakt.ops.init.keys.key_copies import digest

DIGESTS_MAX = 100_000
_IGNORED = (LEDGER.name, "*.roll")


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


def load(directory: Path) -> Ledger:
    """Raises ConfigError."""
    return journal.load(directory / LEDGER, Ledger) or Ledger()


def store(directory: Path, ledger: Ledger) -> None:
    """Replace the ledger durably, if it has changed. A directory from YAKt 0.9.0 does not ignore it yet."""
    if not (directory / LEDGER).exists():
        present = journal.read(directory / GITIGNORE) or ""
        lacking = "".join(f"{pattern}\n" for pattern in _IGNORED if pattern not in present.splitlines())
        journal.replace(directory / GITIGNORE, lacking + present)
    if ledger != load(directory):
        journal.replace(directory / LEDGER, journal.encode(ledger))


def server_files(layout: Layout, files: Files) -> Files:
    """The directory's files that are installed on the servers' hosts."""
    paths = [Path(node.host, path.name) for node in layout.nodes for path in NODE.files(node.id)]
    paths += [Path(broker.host, path.name) for broker in layout.brokers for path in BROKER.files(broker.id)]
    return {path: files[path] for path in paths if path in files}


def check_task(ledger: Ledger, before: Layout, after: Layout, disk: Files, *, has_expired: bool) -> None:
    """Raise ConfigError if a task would take an applied directory so far ahead that the hosts could not follow."""
    if not ledger.is_applied:
        return
    if ledger.with_data.isdisjoint(node.id for node in after.nodes):
        raise refusal(
            "no node that has the metadata would be left: first let the new nodes join, with `yakt apply DIR`"
        )

    # With expired certificates, all servers stop and start together, so they need no stage in between.
    is_next_stage = (before.rotation, after.rotation) in (("trust", "issue"), ("issue", "finish"), ("finish", "trust"))
    if is_next_stage and not has_expired and ledger.stage != stage_of(before.rotation, disk):
        raise refusal(
            f"not all hosts are known to have the files of --rotate-ca {before.rotation}: first run `yakt apply DIR` "
            "until it says that all hosts match"
        )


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


def check_authorities(files: Files) -> None:
    """Raise ConfigError if the keys are from another stage than the files that git carries."""
    recorded = files.get(AUTHORITIES, "").split()
    present = format_authorities(files).split()
    if recorded and present and recorded != present:
        raise refusal(
            f"{ADMIN_DIRECTORY}/{CA_FILE} is from another stage of a rotation than {AUTHORITIES}, so its keys could "
            "bring an old CA back. Git carries no keys: copy the whole directory from where the CA was rotated. If "
            f"you have changed the CAs in this copy, by hand or with YAKt 0.9.0, delete {AUTHORITIES}"
        )


def check_unrecorded_rotation(rotation: Rotation, files: Files) -> None:
    """Raise ConfigError if git has brought the news of a rotation by YAKt 0.9.0, which has recorded no digests."""
    if rotation != "finish" or AUTHORITIES in files:
        return
    trusted = pem.certificates(files.get(Path(ADMIN_DIRECTORY, CA_FILE), ""))
    old = pem.certificates(files.get(Path(ADMIN_DIRECTORY, OLD_CA), ""))

    # Without its ca.pem, the administrator's directory has no CA to bring back, and only a rotation can go on.
    if trusted and (not old or not set(old).isdisjoint(trusted)):
        raise refusal(
            f"the CA was rotated, but {ADMIN_DIRECTORY}/{OLD_CA} is missing or still trusted, so this copy's keys "
            "could bring the old CA back. Git carries no keys: copy the whole directory from where the CA was "
            f"rotated. If that was here, create the empty file {AUTHORITIES}"
        )
