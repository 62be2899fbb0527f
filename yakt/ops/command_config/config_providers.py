"""Replaces placeholders such as `${env:PASSWORD}` in properties, as the config providers that come with Kafka do."""

import os
import re
from collections.abc import Mapping
from pathlib import Path

from yakt.metadata.config_keys import JAVA_BLANKS
from yakt.storage.properties import SIZE_MAX, parse, read_file

_PLACEHOLDER = re.compile(r"\$\{([^{}:]*):(?:([^{}:]*):)?([^{}]*)\}")
"""The name of a provider, a path if there is one, and a key (KIP-297)."""
_PACKAGE = "org.apache.kafka.common.config.provider."
_USUAL = {"env": "EnvVarConfigProvider", "file": "FileConfigProvider", "dir": "DirectoryConfigProvider"}
"""Kafka's built-in config providers, by their customary aliases."""


def provided(properties: Mapping[str, str], key: str) -> str:
    """The value of a key, with its placeholders replaced. Raises ValueError, whose message has no secret.

    The result is trimmed, as Kafka trims it: a file with a secret usually ends in a newline.
    """
    declared = [name.strip() for name in properties.get("config.providers", "").split(",")]

    def replace(found: re.Match[str]) -> str:
        name, path, wanted = found[1], found[2] or "", found[3]
        if name not in declared and name not in _USUAL:
            return found[0]  # This may be part of a password, and not a placeholder.
        provider = properties.get(f"config.providers.{name}.class", "") if name in declared else ""
        try:
            if not provider:
                line = f"config.providers.{name}.class={_PACKAGE}{_USUAL.get(name, 'CLASS')}"
                raise ValueError(f"its provider is not declared: add {name} to config.providers, and the line {line}")
            return _look_up(provider.removeprefix(_PACKAGE), path, wanted)
        except ValueError as exc:
            if not _is_plain_reference(provider.removeprefix(_PACKAGE) or _USUAL.get(name, ""), path, wanted):
                raise ValueError(
                    f"{key} has a placeholder that cannot be resolved, and is not shown because it may contain a "
                    "secret. Kafka has no defaults in placeholders: write ${env:NAME} or ${file:PATH:KEY}, and declare "
                    "the provider in config.providers"
                ) from None
            raise ValueError(f"{key} has {found[0][:200]}, but {exc}") from None

    return _PLACEHOLDER.sub(replace, properties[key]).strip(JAVA_BLANKS)


def _is_plain_reference(provider: str, path: str, key: str) -> bool:
    """Whether a placeholder only names where a value is. Shells and templates allow a default: `${env:PW:-secret}`."""
    if provider == _USUAL["env"]:
        return not path and re.fullmatch(r"[A-Z0-9_]*|[a-z_]*", key) is not None
    return re.fullmatch(r"(\w[\w./-]*)?", key) is not None


def _look_up(provider: str, path: str, key: str) -> str:
    if provider == _USUAL["env"]:
        if key not in os.environ:
            raise ValueError(f"the environment has no variable {key}: export it")
        return os.environ[key]
    if provider == _USUAL["file"]:
        try:
            values = parse(read_file(Path(path)).as_utf_8())  # Kafka reads a provider's file in UTF-8.
        except ValueError as exc:
            raise ValueError(f"{path} {exc}") from None
        if key not in values:
            raise ValueError(f"{path} has no key {key}")
        return values[key]
    if provider == _USUAL["dir"]:
        try:
            with Path(path, key).open(encoding="utf-8-sig", newline="") as file:
                return file.read(SIZE_MAX)
        except OSError as exc:
            raise ValueError(f"{Path(path, key)} cannot be read: {exc.strerror}") from None
        except UnicodeDecodeError:
            raise ValueError(f"{Path(path, key)} is not text in UTF-8") from None
    raise ValueError(f"only Java runs {provider[:200]}: use one of {', '.join(_USUAL.values())}, or the value itself")
