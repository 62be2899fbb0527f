"""A text is cut before its secret, also where a later equals sign looks like the start of a value."""

import re
from unittest import mock

import pytest

from yakt.errors import RefusedError
from yakt.metadata.config_keys import TOPIC_KEYS, invalid_value, unknown_key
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


def test_the_word_password_is_accepted_within_a_stores_path_but_not_after_it():
    key = "listener.name.x.ssl.keystore.location"
    check_separation("broker", {key: "/etc/my password store/a.jks"})
    with pytest.raises(RefusedError, match="seems to contain a password"):
        check_separation("broker", {key: "/etc/a.jks password S3/CRET"})


def test_ordinary_values_are_shown_without_a_search():
    defaults = [key.default for key in TOPIC_KEYS.values() if key.is_shown]
    values = [*defaults, "0:11,0:12, 1:11", "*", "compact,delete"]
    with mock.patch("re.search", wraps=re.search) as search:
        assert list(map(without_secrets, values)) == values
    search.assert_not_called()


def test_an_error_searches_only_as_far_as_is_needed_for_what_it_shows():
    text = f"{'a' * 85}://bob:S3CRET{'a' * 1018}@host{'://' * 10_000}"
    with mock.patch("re.search", wraps=re.search) as search:
        assert "S3" not in invalid_value("retention.ms", text, "Not a number")
        assert "S3" not in unknown_key(TOPIC_KEYS, "topic", text).message
    assert max(len(call.args[1]) for call in search.call_args_list) < 2000
