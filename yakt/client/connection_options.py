"""The options with which every command connects to a node: `--server`, `--user` and the TLS files. Imports little."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import argparse


class ConnectionOption(NamedTuple):
    """`form` is the value's placeholder in help, and `needs` describes the value in the error for a missing one."""

    form: str
    needs: str
    text: str


CONNECTION_OPTIONS: Mapping[str, ConnectionOption] = {
    "--server": ConnectionOption(
        "HOST[:PORT][,…]",
        "an address, HOST:PORT",
        "the line ports of the nodes to connect to (default: $YAKT_SERVER, or else 127.0.0.1:7201 to 7203)",
    ),
    "--user": ConnectionOption(
        "USER",
        "the name of a user",
        "log in to the node as this user (default: $YAKT_USER); the password is $YAKT_PASSWORD, or is prompted for",
    ),
    "--ca": ConnectionOption(
        "FILE",
        "a file with the trusted certificate authorities",
        "the trusted certificate authorities, for TLS (default: $YAKT_CA)",
    ),
    "--cert": ConnectionOption(
        "FILE", "a file with your certificate", "your certificate, for TLS (default: $YAKT_CERT)"
    ),
    "--key": ConnectionOption(
        "FILE", "a file with the key of your certificate", "its key, for TLS (default: $YAKT_KEY)"
    ),
}
FORMAT_OPTIONS: Mapping[str, str] = {
    "--json": "print replies as JSON objects, one per line",
    "--raw": "print the lines of the protocol, also at a terminal (default: $YAKT_RAW)",
}
"""The options of `yakt` and the shell that choose the format of replies. They have no value."""


def repetition_warning(flag: str) -> str:
    """The warning for an option that is given with different values."""
    return f"{flag} is given more than once, and only its last value is used"


def add_connection_options(
    parser: "argparse.ArgumentParser", server_group: "argparse._ActionsContainer | None" = None
) -> None:
    """Declare all connection options. `--server` goes into `server_group`, if it excludes other options."""
    for flag in CONNECTION_OPTIONS:
        add_connection_option(server_group if server_group is not None and flag == "--server" else parser, flag)


def add_connection_option(parser: "argparse._ActionsContainer", flag: str) -> None:
    """Declare one connection option. Its value is "" if it is not given."""
    option = CONNECTION_OPTIONS[flag]
    parser.add_argument(flag, default="", metavar=option.form, help=option.text)
