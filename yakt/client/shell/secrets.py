"""Detects lines that may hold a secret, and so must not be kept in the shell's history. They need not be valid
commands.
"""

import re

from yakt.line.common_options import PAGING, SHARED
from yakt.line.declarations import COMMANDS
from yakt.metadata.redaction import is_secret
from yakt.metadata.rows import BROKER_CONFIG

_SECRET_OPTIONS = tuple(f"{one.key}=" for spec in COMMANDS for one in spec.options if one.secret)
_OPTIONS = frozenset({*PAGING, "say", *(key for options in SHARED.values() for key in options)})
_KEY = re.compile(r"""(?:^|[\s{,])"?([^\s="{,]+)(?:"?\s*=|"\s*:)""")
"""Matches the key of `key=value`, or of a member of a JSON object."""
_ABOUT_BROKERS = re.compile(r"broker/|^\s*(@\S+\s+)?config\s+\S+\s+(?!\s|(topic|group|client-metrics)/)", re.IGNORECASE)
"""A command about brokers, or about the configs of something whose name is mistyped."""
_SECRET_NAME = re.compile(r"password|passphrase|secret|jaas|keystore\.key", re.IGNORECASE)


def holds_secret(line: str) -> bool:
    """Whether the line has a password, or a value that the cluster treats as sensitive."""
    line = line.replace("--config=", "")
    folded = line.lower()
    if "-password" in folded or any(option in folded for option in _SECRET_OPTIONS):
        return True
    keys = [key for key in _KEY.findall(line) if key not in _OPTIONS and is_secret(BROKER_CONFIG, key)]
    if _ABOUT_BROKERS.search(line):
        return bool(keys)
    return any(map(_SECRET_NAME.search, keys))
