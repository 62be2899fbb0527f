"""The options of the `yakt` program itself, which never become part of a line. Pure, and imports little.

Parsers, help, completion and advice are derived from these tables. They are beside the grammar, because a node also
recognizes their names (see `mistaken_options`). To add a connection option, declare it here, and give it its effect
in the class `ConnectionOptions`.
"""

from collections.abc import Mapping
from typing import NamedTuple


class OptionError(ValueError):
    """The user has given an option, or its environment variable, a value that cannot be used."""


class ConnectionOption(NamedTuple):
    """An option with which every command connects to a node. Advice repeats its value, so that must be no secret."""

    variable: str
    """The environment variable that applies if the option is not given."""
    form: str
    """The value's placeholder in help."""
    needs: str
    """Describes the value in the error for a missing one."""
    text: str


CONNECTION_OPTIONS: Mapping[str, ConnectionOption] = {
    "--server": ConnectionOption(
        "YAKT_SERVER",
        "HOST[:PORT][,…]",
        "an address, HOST:PORT",
        "the line ports of the nodes to connect to (default: $YAKT_SERVER, or else 127.0.0.1:7201 to 7203)",
    ),
    "--user": ConnectionOption(
        "YAKT_USER",
        "USER",
        "the name of a user",
        "log in to the node as this user (default: $YAKT_USER); the password is $YAKT_PASSWORD, or is prompted for",
    ),
    "--ca": ConnectionOption(
        "YAKT_CA",
        "FILE",
        "a file with the trusted certificate authorities",
        "the trusted certificate authorities, for TLS (default: $YAKT_CA)",
    ),
    "--cert": ConnectionOption(
        "YAKT_CERT",
        "FILE",
        "a file with your certificate",
        "your certificate, for TLS (default: $YAKT_CERT)",
    ),
    "--key": ConnectionOption(
        "YAKT_KEY",
        "FILE",
        "a file with the key of your certificate",
        "its key, for TLS (default: $YAKT_KEY)",
    ),
}
CREDENTIAL_FLAGS = tuple(flag for flag in CONNECTION_OPTIONS if flag != "--server")
"""The options for TLS and the login. They do not apply to a node that the command itself starts."""
FORMAT_OPTIONS: Mapping[str, str] = {
    "--json": "print replies as JSON objects, one per line",
    "--raw": "print the lines of the protocol, also at a terminal (default: $YAKT_RAW)",
}
"""The options of `yakt` and the shell that choose the format of replies. They have no value."""
