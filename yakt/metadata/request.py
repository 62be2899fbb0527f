"""A request: a command or query, who sent it and why, and the options that all commands share."""

from typing import Literal, TypeAlias

import msgspec

from yakt.metadata.commands import Command
from yakt.metadata.moments import Moment
from yakt.metadata.properties import CHANGING, PROPERTIES, ROWS_MAX
from yakt.metadata.queries import AdminCommand, Query


class Origin(msgspec.Struct, frozen=True, gc=False):
    """Who sent a request and why, as far as that is known. It is kept in the log, with the records of the command.

    `principal` is the authenticated identity, such as `User:alice`; it is empty if the client has not authenticated.
    All else is what the client says of itself, and the address that it has.
    """

    client: str = ""
    address: str = ""
    request: str = ""
    by: str = ""
    reason: str = ""
    principal: str = ""
    login: bytes = b""
    """Stands for the credentials that the client's password was checked against; empty without a password. A request is
    refused if they are no longer those of the user. This is not kept in the log."""
    override_policy: bool = False
    """Whether the sender asks for an exception from the topic policies."""


NO_ORIGIN = Origin()
THIS_NODE = Origin(principal="Node:")
"""The origin of requests that a node makes for itself. No client can have this principal."""
MutationQuota: TypeAlias = Literal["none", "permissive", "strict"]
"""What happens to a command that creates or deletes partitions while its sender's quota for that is used up: "strict"
refuses it, "permissive" accepts it. Both tell Kafka's clients for how long to wait.
"""


class Options(msgspec.Struct, frozen=True, gc=False):
    """The options that all commands share.

    `read` is "fresh" for linearizable reads, or "local". A read waits until the node has applied `min_offset`, the
    `offset=` of an earlier answer, or is answered from the state below `at_offset`. A write with `if_offset` is refused
    if its subject has changed at or after that offset. `check` shows what a write would do, without doing it.
    """

    timeout_ms: int = 5000
    forward: bool = True
    check: bool = False
    if_offset: int | None = None
    read: str = "fresh"
    min_offset: int | None = None
    at_offset: Moment | None = None
    mutation_quota: MutationQuota = "none"


DEFAULT_OPTIONS = Options()


class Request(msgspec.Struct, frozen=True, gc=False):
    """One command or query as one client sent it."""

    command: Command | Query | AdminCommand
    origin: Origin = NO_ORIGIN
    options: Options = DEFAULT_OPTIONS

    @property
    def may_be_forwarded(self) -> bool:
        """Whether a node that does not lead may ask the leader instead of answering NOT_LEADER."""
        return self.options.forward and PROPERTIES[type(self.command)].is_forwarded

    @property
    def is_safe_to_repeat(self) -> bool:
        """Whether the request may be sent again if its outcome is unknown: it changes nothing, or has a request id."""
        return type(self.command) not in CHANGING or self.options.check or self.origin.request != ""

    @property
    def is_asked_to_wait(self) -> bool:
        """Whether the arguments of the command ask it to wait, as `wait=` does."""
        waits = PROPERTIES[type(self.command)].waits
        return waits is not None and waits(self.command)

    @property
    def may_idle(self) -> bool:
        """Whether the request may wait for as long as its sender likes, without any work being done for it."""
        return self.options.min_offset is not None or self.is_asked_to_wait

    @property
    def is_slow(self) -> bool:
        """Whether the request may wait for something other than the log, so that earlier replies must not be held up
        by it.
        """
        return PROPERTIES[type(self.command)].is_slow or self.options.at_offset is not None or self.may_idle

    @property
    def expected_rows(self) -> int:
        """How many rows to expect in the answer; 0 if they are always few."""
        rows = PROPERTIES[type(self.command)].rows
        return ROWS_MAX if self.options.check else 0 if rows is None else rows(self.command)
