"""The connection options of a command as one value, from which it gets its servers, TLS and login. Imports little.

`yakt.line.program_options` declares the options. Commands pass the whole value on, and do not list its parts.
"""

import os
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Self

from yakt.client.login import Login, choose_login
from yakt.client.secret_arguments import shown_user
from yakt.client.servers import find_servers
from yakt.client.tls import choose_for_process, find_tls
from yakt.line.program_options import CONNECTION_OPTIONS, CREDENTIAL_FLAGS
from yakt.net.address import Address

if TYPE_CHECKING:
    import argparse
    import ssl

    from yakt.client.blocking_client import BlockingClient


class ConnectionOptions:
    """How the user wants to connect. The methods raise OptionError for a value that cannot be used."""

    def __init__(self, options: Mapping[str, str]) -> None:
        self.given: Mapping[str, str] = {flag: options[flag] for flag in CONNECTION_OPTIONS if options.get(flag)}
        """The values on the command line, by flag. Advice repeats them."""

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> Self:
        """Select the connection options among the values that argparse has read."""
        return cls({flag: arguments.get(_destination(flag), "") for flag in CONNECTION_OPTIONS})

    def find_servers(self) -> tuple[Address, ...]:
        """The line ports to ask."""
        return find_servers(self.given.get("--server", ""))

    def find_tls(self) -> "ssl.SSLContext | None":
        """Create the TLS context, or return None if no file is named."""
        return find_tls(**self._tls_files())

    def use_tls_in_process(self) -> None:
        """Have all connections of this process, and of its children, use these TLS files."""
        choose_for_process(**self._tls_files())

    def find_login(self) -> Login | None:
        """The login, if both the user and the password are known without a prompt."""
        user = self._value("--user")
        password = os.environ.get("YAKT_PASSWORD", "")
        return Login(user, password) if user and password else None

    def ask_login(self) -> Login | None:
        """The login, or None without a user. A missing password is prompted for, which needs a terminal."""
        user = self._value("--user")
        login = self.find_login()
        if login is not None or not user:
            return login

        password = ""
        if sys.stdin is not None and sys.stdin.isatty():
            import getpass

            password = getpass.getpass(f"password of {shown_user(user)}: ")
        return choose_login(user, password)

    def create_client(self, login: Login | None, timeout_s: float | None = None) -> "BlockingClient":
        """A client of these servers, which connects at its first request. Without `login`, it does not log in."""
        from yakt.client.blocking_client import BlockingClient

        user, password = login or ("", "")
        return BlockingClient(self.find_servers(), timeout=timeout_s, user=user, password=password, **self._tls_files())

    def _tls_files(self) -> dict[str, Any]:
        return {"ca": self._value("--ca"), "cert": self._value("--cert"), "key": self._value("--key")}

    def _value(self, flag: str) -> str:
        return self.given.get(flag) or os.environ.get(CONNECTION_OPTIONS[flag].variable, "")


def forget_credentials() -> None:
    """Have this process ignore the TLS files and the login in its environment, which are for another cluster."""
    for flag in CREDENTIAL_FLAGS:
        os.environ.pop(CONNECTION_OPTIONS[flag].variable, None)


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
    parser.add_argument(flag, dest=_destination(flag), default="", metavar=option.form, help=option.text)


def _destination(flag: str) -> str:
    return flag.removeprefix("--").replace("-", "_")
