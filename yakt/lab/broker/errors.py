"""The errors of simulated brokers."""

from collections.abc import Sequence

from yakt.errors import YaktError
from yakt.kafka.error_codes import ErrorCode


class RequestError(YaktError):
    """A request, or one item of it, gets this error code. `message` is sent where the API has a field for it.

    `records` has the index of each record of a batch that is at fault, and why.
    """

    def __init__(self, code: ErrorCode, message: str | None = None, records: Sequence[tuple[int, str]] = ()) -> None:
        super().__init__(code.name if message is None else f"{code.name}: {message}")
        self.code = code
        self.message = message
        self.records = records


class DisconnectError(YaktError):
    """The connection is closed instead of an answer, as a client may expect of a broker."""
