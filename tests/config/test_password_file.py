"""The file with the first user's password."""

import pytest

from yakt.config.password_file import read_password


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_byte_order_mark_is_no_part_of_the_password(tmp_path, encoding):
    (tmp_path / "password").write_bytes("secret\r\n".encode(encoding))
    assert read_password(tmp_path / "password") == "secret"


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_a_password_in_utf_16_is_refused(tmp_path, encoding):
    (tmp_path / "password").write_bytes("secret\r\n".encode(encoding))
    with pytest.raises(ValueError, match="is not text in UTF-8"):
        read_password(tmp_path / "password")
