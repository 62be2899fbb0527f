"""Commands about a client's own connection, which the listener answers itself."""

from typing import TypeAlias

import msgspec

from yakt.metadata.moments import Moment


class Hello(msgspec.Struct, frozen=True, gc=False):
    """HELLO. None leaves the client's name, or the format of its replies, as it is."""

    client: str | None = None
    format: str | None = None


class Auth(msgspec.Struct, frozen=True, gc=False):
    """AUTH: the user's name and password."""

    user: str
    password: str

    def __repr__(self) -> str:
        return f"Auth(user={self.user!r})"


class Ping(msgspec.Struct, frozen=True, gc=False):
    """PING."""


class Help(msgspec.Struct, frozen=True, gc=False):
    """HELP, with the words after it."""

    topic: tuple[str, ...] = ()


class Quit(msgspec.Struct, frozen=True, gc=False):
    """QUIT."""


class Watch(msgspec.Struct, frozen=True, gc=False):
    """WATCH. Without `since` it starts now."""

    since: Moment | None = None
    kind: str | None = None
    match: str | None = None
    say: bool = False


class Unwatch(msgspec.Struct, frozen=True, gc=False):
    """UNWATCH. Without `tag` it ends all watches of the connection."""

    tag: str | None = None


class ZooKeeperWord(msgspec.Struct, frozen=True, gc=False):
    """One of ZooKeeper's four-letter words, in lower case."""

    word: str


ConnectionCommand: TypeAlias = Hello | Auth | Ping | Help | Quit | Watch | Unwatch | ZooKeeperWord
