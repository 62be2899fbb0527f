"""No replaced file takes the only copy of a key with it, and no key becomes readable by others."""

from pathlib import Path

import pytest

from yakt.ops.directory import disk
from yakt.ops.init.keys.key_copies import only_keys

KEY = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"


@pytest.mark.parametrize(
    ("name", "text"), [("ca.key", KEY), ("ann.pem", f"chain\n{KEY}"), ("ca.key", "0\udc81 in DER")]
)
@pytest.mark.parametrize("replacement", [None, "other"])
def test_a_key_is_retired_even_if_its_format_is_unknown(name, text, replacement):
    path = Path("admin", name)
    after = {} if replacement is None else {path: replacement}
    assert list(only_keys({path: text}, after).values()) == [text]
    assert only_keys({path: text}, {path: text}) == {}


@pytest.mark.parametrize(("old", "mode"), [("certificate", 0o600), (KEY, 0o640)], ids=["gains a key", "had a key"])
def test_a_file_keeps_its_mode_unless_it_gains_a_key(tmp_path, old, mode):
    path = tmp_path / "ann.pem"
    path.write_text(old)
    path.chmod(0o640)
    disk.replace(path, f"certificate\n{KEY}")
    assert path.stat().st_mode & 0o777 == mode
