"""Recognizes an administrator's directory from before the end of a rotation, by the CAs in the hosts' directories.

Such a directory would bring the old CA back to the hosts, and with it each key that the rotation has locked out.
`ledger` recognizes a whole copy that is old, by what git has brought into it.
"""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from yakt.ops import certs
from yakt.ops.directory import pem
from yakt.ops.directory.layout import ADMIN_DIRECTORY, Rotation, refusal
from yakt.ops.directory.logins import CA_FILE, NEW_CA, OLD_CA, keys_in
from yakt.ops.directory.templates import Files

ROTATE = "replace the CA with `yakt init DIR --rotate-ca trust`"


def check_age(directory: Path, disk: Files, copies: Iterable[Path], rotation: Rotation) -> None:
    """Raise ConfigError if one of these `copies` of ca.pem is ahead. `rotation` is the stage after the task."""
    keys = keys_in(disk)
    for path in copies:
        trusted = pem.certificates(disk.get(path, ""))
        if trusted and (_is_from_later_rotation(keys, trusted) or _has_finished_rotation(keys, trusted, rotation)):
            advice = f"restore a newer backup of {ADMIN_DIRECTORY}, or move that directory away and {ROTATE}"
            raise refusal(f"{path} has a newer CA than {directory / ADMIN_DIRECTORY / CA_FILE}: {advice}")


def _is_from_later_rotation(keys: Mapping[str, str], trusted: Sequence[str]) -> bool:
    known = set(pem.certificates(keys.get(CA_FILE, "")))
    if not known or not known.isdisjoint(trusted) or pem.is_foreign(trusted[0]):
        return False
    own = certs.describe(keys[CA_FILE])
    other = certs.describe(trusted[0])
    return other is not None and (own is None or other.begins_at >= own.begins_at)


def _has_finished_rotation(keys: Mapping[str, str], trusted: Sequence[str], rotation: Rotation) -> bool:
    """Whether a host trusts only the new CA, while this task would leave the old one trusted too."""
    known = set(pem.certificates(keys.get(CA_FILE, "")))
    old = known.intersection(pem.certificates(keys.get(OLD_CA, "")))
    if not old or rotation == "finish":
        return False
    new = pem.certificates(keys.get(NEW_CA, ""))
    return not set(new).isdisjoint(trusted) and old.isdisjoint(trusted)
