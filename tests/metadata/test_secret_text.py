"""A text is cut before its secret, also where a later equals sign looks like the start of a value."""

import pytest

from yakt.errors import RefusedError
from yakt.metadata.garbled_configs import check_separation
from yakt.metadata.secret_text import REDACTED, without_certain_secrets, without_secrets

WITHOUT_EQUALS_SIGN = "/a.jks,listener.name.x.ssl.keystore.passwordS3CRET=="


@pytest.mark.parametrize("redact", [without_secrets, without_certain_secrets])
@pytest.mark.parametrize(
    "text",
    [
        WITHOUT_EQUALS_SIGN,
        "/a,rsm.secret.key=S3CRET",
        "-----BEGIN PRIVATE\xa0KEY-----S3CRET".encode().decode("latin-1"),
    ],
)
def test_no_part_of_a_secret_remains(redact, text):
    assert "S3" not in redact(text)
    assert redact(text).endswith(REDACTED)


def test_a_joined_password_is_refused_even_without_its_equals_sign():
    with pytest.raises(RefusedError, match="seems to contain a password"):
        check_separation("broker", {"listener.name.x.ssl.keystore.location": WITHOUT_EQUALS_SIGN})
