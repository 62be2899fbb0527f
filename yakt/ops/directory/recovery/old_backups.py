"""Recognizes keys that are older than the rest of the directory, because they are from a backup or from another copy.

Keys from before the end of a rotation would bring the old CA back to the hosts, and with it each key that the rotation
has locked out. The CAs in the hosts' directories tell of that, and so do the digests that git has brought.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from yakt.ops import certs
from yakt.ops.directory import pem
from yakt.ops.directory.layout import Layout, Rotation, refusal
from yakt.ops.directory.ledger import format_authorities
from yakt.ops.directory.logins import CA_FILE, NEW_CA, OLD_CA, keys_in
from yakt.ops.directory.paths import ADMIN_DIRECTORY, AUTHORITIES, Files
from yakt.ops.directory.templates import key_places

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


def with_later_renewals(layout: Layout, disk: Files) -> dict[str, str]:
    """The administrator's keys and certificates. A certificate from a backup gives way to its renewed copy."""
    return keys_in({**disk, **dict(_later_renewals(layout, disk))})


def _later_renewals(layout: Layout, disk: Files) -> Iterator[tuple[Path, str]]:
    for copy in key_places(layout):
        original = Path(ADMIN_DIRECTORY, copy.name)
        own = pem.certificates(disk.get(original, ""))[:1]
        copied = pem.certificates(disk.get(copy, ""))[:1]
        if copy.name == CA_FILE or not own or not copied or own == copied:
            continue
        key = pem.keys(disk[copy]) or pem.keys(disk.get(copy.with_suffix(".key"), ""))
        if key != pem.keys(disk.get(original.with_suffix(".key"), "")):
            continue
        old = certs.describe(own[0])
        new = certs.describe(copied[0])
        if old is None or new is None or (old.subject, old.issuer) != (new.subject, new.issuer):
            continue
        if new.begins_at >= old.begins_at and new.expires_at > old.expires_at:
            yield original, disk[original].replace("\r", "").replace(own[0].strip(), copied[0].strip())
