"""Finds a client's login: a user and a password, from arguments or the environment. Imports little."""

import os
from typing import NamedTuple

from yakt.client.secret_arguments import shown_user
from yakt.line.program_options import OptionError
from yakt.line.requests import format_line


class Login(NamedTuple):
    """A user and the password."""

    user: str
    password: str

    def __repr__(self) -> str:
        return f"Login(user={self.user!r})"

    @property
    def line(self) -> str:
        """The line that logs in on a connection."""
        return format_line("AUTH", [self.user], [("password", self.password)])


def choose_login(user: str | None, password: str | None) -> Login | None:
    """Choose the login of a program: its arguments, otherwise `$YAKT_USER` and `$YAKT_PASSWORD`; None without a user.

    Raises ValueError for a user without a password.
    """
    user = os.environ.get("YAKT_USER", "") if user is None else user
    if not user:
        return None
    password = os.environ.get("YAKT_PASSWORD", "") if password is None else password
    if not password:
        raise OptionError(f"user {shown_user(user)} needs a password: set YAKT_PASSWORD")
    return Login(user, password)
