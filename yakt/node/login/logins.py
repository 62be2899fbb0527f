"""Tracks who is logged in with a password. A login ends when the password changes, or when the user is deleted.
A broker's connection may then open a new login at once: see `yakt.kafka.broker_login`.

Tracking adds no cost to commands: after each applied batch, two comparisons show that no credential has changed.
"""

from collections.abc import Callable
from typing import Protocol

import attrs

from yakt.image.image import MetadataImage
from yakt.image.lookups import scram_credentials
from yakt.image.scram_table import ScramTable
from yakt.metadata.records import UserScramCredentialRecord


class ImageSource(Protocol):
    """Provides the metadata image that contains the credentials."""

    @property
    def image(self) -> MetadataImage: ...


@attrs.frozen(eq=False)
class _User:
    """The logins of one user, and the credentials that they depend on. `ends` has the callback that ends each login."""

    credentials: list[UserScramCredentialRecord]
    ends: dict[object, Callable[[], None]] = attrs.field(factory=dict)


class Logins:
    """All logins at one node. `review` must be called after each batch that was applied."""

    def __init__(self, metadata: ImageSource) -> None:
        self._metadata = metadata
        self._users: dict[str, _User] = {}
        self._reviewed: ScramTable | None = None
        self._reviewed_changes = 0

    def open(self, user: str, end: Callable[[], None]) -> Callable[[], None]:
        """See `MetadataService.open_login`."""
        login, found = object(), self._users.get(user)
        if found is None:
            found = self._users[user] = _User(scram_credentials(self._metadata.image, user))
        found.ends[login] = end

        def close() -> None:
            found.ends.pop(login, None)
            if not found.ends and self._users.get(user) is found:
                del self._users[user]

        return close

    def review(self) -> None:
        """End the logins whose credentials have changed."""
        table = self._metadata.image.scram_table
        if table is self._reviewed and table.changes == self._reviewed_changes:
            return
        self._reviewed, self._reviewed_changes = table, table.changes
        for user in [
            user
            for user, one in self._users.items()
            if one.credentials != scram_credentials(self._metadata.image, user)
        ]:
            for end in list(self._users.pop(user).ends.values()):
                end()
