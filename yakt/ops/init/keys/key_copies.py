"""Decides what the hosts' copies of certificates and keys become, and which replaced files must be kept. Pure."""

from collections.abc import Collection, Mapping
from pathlib import Path

from yakt.ops.directory import pem
from yakt.ops.directory.formats import digest
from yakt.ops.directory.layout import Layout
from yakt.ops.directory.logins import CA_FILE, OLD_CA, keys_in
from yakt.ops.directory.paths import ADMIN_DIRECTORY, Files
from yakt.ops.directory.templates import key_places

RETIRED = Path(ADMIN_DIRECTORY, "retired")


def copies(layout: Layout, keys: Mapping[str, str], unusable: Collection[str], disk: Files) -> tuple[Files, list[str]]:
    """The files for hosts and applications, and warnings of those that the user has replaced."""
    old_keys = keys_in(disk)
    files = {}
    warnings = []
    for path in key_places(layout):
        if path.stem in unusable or path.name not in keys:
            continue
        certificate = path.with_suffix(".pem")
        is_users_own = pem.is_foreign(disk.get(certificate, "")) and not pem.is_foreign(
            old_keys.get(certificate.name, "")
        )
        if path.name == CA_FILE:
            former = old_keys.get(CA_FILE, "") + keys.get(OLD_CA, "")
            files[path] = _authorities(former, keys[CA_FILE], disk.get(path, ""))
        elif not is_users_own:
            files[path] = _login(path, keys, disk)
        elif path == certificate:
            warnings.append(f"{path} is from another CA, so it stays as it is. Renew or replace it yourself.")
    return files, warnings


def only_keys(disk: Files, after: Files) -> Files:
    """Copies of the files whose keys would otherwise be gone."""
    kept = {key for text in after.values() for key in pem.keys(text)}
    retired = {}
    for path, text in disk.items():
        keys = set(pem.keys(text))
        is_unreadable_key = path.suffix == ".key" and not keys
        if after.get(path) != text and (is_unreadable_key or not keys <= kept):
            retired[retired_path(path, text)] = text
            kept |= keys
    return retired


def retired_path(path: Path, text: str) -> Path:
    """Where a replaced file is kept. Different texts never get the same name."""
    return RETIRED / f"{digest(text)}-{path.name}"


def _login(path: Path, keys: Mapping[str, str], disk: Files) -> str:
    wanted = keys[path.name]
    is_key_store = not path.match("node[0-9]*") and not pem.keys(wanted)
    if is_key_store:  # `yakt certs` writes the key only into a file of its own.
        wanted += keys.get(f"{path.stem}.key", "")

    # With the same key, only the certificate changes, so a chain that the user has appended stays.
    present = disk.get(path, "").replace("\r", "")
    old = pem.certificates(present)
    new = pem.certificates(wanted)
    key_file = path if pem.keys(wanted) else path.with_suffix(".key")
    key = pem.keys(keys.get(f"{path.stem}.key", ""))
    has_same_key = pem.keys(disk.get(key_file, "")) == key or _has_encrypted_copy(path, key, disk)
    return present.replace(old[0].strip(), new[0].strip()) if old and new and has_same_key else wanted


def _has_encrypted_copy(store: Path, key: list[str], disk: Files) -> bool:
    """Whether the user has given this key a passphrase in a key store. Only the certificate tells which key that is."""
    text = disk.get(store, "")
    original = Path(ADMIN_DIRECTORY, store.name)
    has_same_certificate = pem.certificates(text)[:1] == pem.certificates(disk.get(original, ""))[:1]
    is_key_unchanged = pem.keys(disk.get(original.with_suffix(".key"), "")) == key
    return pem.is_encrypted(text) and has_same_certificate and is_key_unchanged


def _authorities(former: str, wanted: str, present: str) -> str:
    """The cluster's CAs, and those that the user has added on this host."""
    ours = pem.certificates(former + wanted)
    trusted = pem.certificates(present)
    added = [authority for authority in trusted if authority not in ours]
    if added == trusted:  # The copy has missed a rotation by hand, and must not bring the old CA back.
        added = [authority for authority in added if pem.is_foreign(authority)]
    merged = [*pem.certificates(wanted), *added]
    return present if merged == trusted else "".join(merged)
