"""Recognizes names that were meant as options, in the places where a command would otherwise take them as data.

A broker's configs may have any name, because plug-ins define their own. So `CONFIG SET broker/ log.retention.ms=1
dry-run=true` would store `dry-run` as a config, and really shorten the retention. Topics, groups, client metrics and
features need no such check, because the controller refuses the names that it does not know.
"""

import re
from collections.abc import Mapping

from yakt.errors import RefusedError
from yakt.line.common_options import SHARED
from yakt.line.program_options import CONNECTION_OPTIONS, FORMAT_OPTIONS
from yakt.line.registry import WORD_SIZE_MAX, find_similar
from yakt.line.requests import DRY_RUN_NAMES
from yakt.metadata.commands import SetConfigs

_FLAGS = (*CONNECTION_OPTIONS, *FORMAT_OPTIONS, "--help", "--config", "--bootstrap-server", "--command-config")
"""The flags of the `yakt` command that stand for no option of a line."""
_SHORT_SIZE_MAX = 4
"""A name of up to this many letters must match exactly, because too many other words differ from it by one letter."""


def _fold(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name[: 2 * WORD_SIZE_MAX].lower())


_MEANINGS: Mapping[str, str] = {
    **{_fold(key): key for key in SHARED["write"]},
    **{_fold(name): "check" for name in DRY_RUN_NAMES},
    **{_fold(flag): flag for flag in _FLAGS},
}
_LONG_NAMES = tuple(name for name in _MEANINGS if len(name) > _SHORT_SIZE_MAX)


def find_meant_option(name: str) -> str | None:
    """Return the key of the write option, or the flag with its dashes, that a name resembles.

    Case and punctuation are ignored, and so is one wrong, missing or extra letter.
    """
    folded = _fold(name)
    if folded in _MEANINGS:
        return _MEANINGS[folded]
    similar = find_similar(folded, _LONG_NAMES)
    is_close = similar is not None and len(similar) - len(folded) <= 1  # and not merely its first letters
    return _MEANINGS[similar] if similar and is_close else None


def refuse_option_as_config(command: SetConfigs) -> RefusedError | None:
    """Refuse a broker config from a client if its name has no dot, and resembles an option or a flag.

    Lines that nodes forward may have such a name, because Kafka's API accepts it.
    """
    if command.entity.kind == "broker":
        for key, _ in command.values:
            if "." not in key and (meant := find_meant_option(key)) is not None:
                return _refusal(key[:64], meant)
    return None


def _refusal(key: str, meant: str) -> RefusedError:
    details = {"key": key}
    if meant.startswith("--"):
        advice = f"{meant} is a flag of the yakt command"
    else:
        details["did-you-mean"] = meant
        advice = "for a dry run, write check=true" if meant == "check" else f"the option is called {meant}="
    message = (
        f"CONFIG SET has no option {key}=, so nothing was written: {advice}. "
        "If a plug-in has a config of this name, set it with kafka-configs"
    )
    return RefusedError("BAD_ARGUMENT", message, hint="HELP CONFIG SET", details=details)
