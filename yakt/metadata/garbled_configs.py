"""Refuses configs that were joined or split by mistake. Stored, they could publish a password under a harmless name.

`kafka-configs.sh` takes a list with commas, so its users write `a=1,b=2`, which is one value in a line. No message
here repeats a value.

Every short command imports this module, so its patterns are compiled only at their first use.
"""

import re
from collections.abc import Mapping

from yakt.metadata import errors
from yakt.metadata.broker_keys import DYNAMIC_KEYS, STATIC_KEYS
from yakt.metadata.config_keys import KNOWN_KEYS
from yakt.metadata.demotion import DEMOTED
from yakt.metadata.secret_text import JOINED_SECRET, SECRET_KEY, without_secrets

_LISTENER_PREFIX = r"^listener\.name\.[^.]*\.(?:[^.]+\.(?=sasl\.|connections\.max\.reauth))?"
_KEY_AFTER_COMMA = r",\s*+([\w.-]++)\s*+="
_KEY_AFTER_SEPARATOR = r"[,;&\s]([\w.-]++)\s*+="
_ENDS_AS_SECRET = rf"{SECRET_KEY}\Z"
_RUNS_INTO_SECRET = rf"({SECRET_KEY})[^.]"
_FURTHER_WORDS = r"[a-z]*+(?:[._-][a-z]++[0-9]*+|[A-Z][a-z]++)*+|[._-]?[0-9]"
_SOURCE_OF_SECRET = r"(?i)s?[._-]?(?:file|path|dir|location|env|command|provider|alias|id)(?:[._-][a-z]++)*+"


def is_known_key(kind: str, key: str) -> bool:
    """Whether Kafka or YAKt defines this config for this kind of resource."""
    if kind in KNOWN_KEYS:
        return key in KNOWN_KEYS[kind]
    name = re.sub(_LISTENER_PREFIX, "", key)
    return name in DYNAMIC_KEYS or name in STATIC_KEYS or name == DEMOTED


def check_separation(kind: str, given: Mapping[str, str | None]) -> None:
    """Check the configs of one command, in their order; None is a deletion. Raises RefusedError (INVALID_CONFIG)."""
    previous = ""
    for key, value in given.items():
        if value is None:
            continue
        if (kind == "broker" or "=" in value) and is_known_key(kind, key):
            _check_single_value(kind, key, value)
        if kind == "broker" and not is_known_key(kind, key):
            _check_unknown_key(key, value, previous, given.get(previous) or "")
        previous = key


def _check_single_value(kind: str, key: str, value: str) -> None:
    # Spaces separate the options of a login module, and those for OAuth have the names of Kafka's TLS configs.
    pattern = _KEY_AFTER_COMMA if key.endswith("sasl.jaas.config") else _KEY_AFTER_SEPARATOR
    for further in re.findall(pattern, value):
        if is_known_key(kind, further):
            raise errors.invalid_config(
                key[:200],
                f"The value of {key[:200]} contains another config, so nothing was written. Separate configs with "
                f"spaces, outside of any quotes: {key[:200]}=VALUE {further[:200]}=VALUE",
            )

    if kind == "broker" and not re.search(_ENDS_AS_SECRET, key) and re.search(JOINED_SECRET, value):
        raise errors.invalid_config(
            key[:200],
            f"The value of {key[:200]} seems to contain a password, so nothing was written. Write each config as "
            "KEY=VALUE, and separate configs with spaces, outside of any quotes",
        )


def _check_unknown_key(key: str, value: str, previous: str, previous_value: str) -> None:
    """A password with an equals sign, as in Base64, can turn into the name of a config, and names are always shown."""
    found = re.search(_RUNS_INTO_SECRET, key)
    if found and not _is_longer_name(key[: found.end(1)], key[found.end(1) :], value):
        why = f"The name {found[1]} seems to run into its value, so nothing was written. Put = between them"
        raise errors.invalid_config(found[1], why)

    is_word_with_digits = "." not in key and any(map(str.isdigit, key))
    is_like_base64 = not key.islower() and (value in ("", "=") or is_word_with_digits)
    follows_password = is_known_key("broker", previous) and (
        re.search(_ENDS_AS_SECRET, previous) is not None or without_secrets(previous_value) != previous_value
    )
    is_usual_name = "." in key and key.partition(".")[0].islower()
    if previous and (is_like_base64 or (follows_password and not is_usual_name)):
        raise errors.invalid_config(
            previous[:200],
            f"The word after {previous[:200]} seems to be part of its value, so nothing was written. Put a value with "
            "spaces in double quotes. If a plug-in has a config of that name, write that config first",
        )


def _is_longer_name(secret_key: str, rest: str, value: str) -> bool:
    """Whether `rest` continues the name of a plug-in's config, as in `my.client.secret_file`, and is no password."""
    if not value.strip("="):
        return False  # The equals sign was the padding of Base64.

    # After the whole name of one of Kafka's own secrets, even a plain word is more likely to be the password.
    pattern = _SOURCE_OF_SECRET if is_known_key("broker", secret_key) else _FURTHER_WORDS
    return re.fullmatch(pattern, rest) is not None
