"""AUTH: each check of a password is a task, while the lines after it wait."""

from collections.abc import Callable
from functools import partial

from yakt.errors import RefusedError
from yakt.image.access import LOGGED_OUT
from yakt.line.connection_commands import Auth
from yakt.line.port.connection import CLOSED, LineConnection, StartTask
from yakt.line.port.watches import Watches
from yakt.metadata.answers import Answer, Result
from yakt.node.interface import MetadataService

SUCCEEDED = "another user has logged in on this connection"


class LineLogins:
    """The logins of all clients of one listener. Their watches end with them."""

    def __init__(self, service: MetadataService, start_task: StartTask, watches: Watches) -> None:
        self._service = service
        self._start_task = start_task
        self._watches = watches

    def start(self, connection: LineConnection, command: Auth, reply: Callable[[Result], None]) -> None:
        """Check a password, and call `reply` once, to tell the client whether it is right."""
        self._start_task(connection, partial(self._log_in, connection, command, reply))

    async def _log_in(self, connection: LineConnection, command: Auth, reply: Callable[[Result], None]) -> None:
        reader = connection.reader
        principal: str | None = None
        result: Result
        try:
            principal = await self._service.authenticate(command.user, command.password, reader.origin.address)
            result = Answer({"principal": principal})
        except RefusedError as refusal:
            result = refusal
        if principal is not None and connection.phase is not CLOSED:
            connection.close_login()
            connection.close_login = self._service.open_login(command.user, partial(self._log_out, connection))
            if principal != reader.origin.principal and self._service.requires_login:
                # they belong to the previous login, and nothing else would end them with it
                self._watches.end_all(connection, SUCCEEDED)
        reader.log_in(principal, self._service.login_of(command.user))
        reply(result)

    def _log_out(self, connection: LineConnection) -> None:
        """Log out a client whose password is no longer valid."""
        connection.reader.log_out()
        self._watches.end_all(connection, LOGGED_OUT)
