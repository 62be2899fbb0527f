"""The errors of simulated brokers."""

from yakt.errors import YaktError
from yakt.kafka.error_codes import ErrorCode


class RequestError(YaktError):
    """A request, or one item of it, gets this error code. `message` is sent where the API has a field for it."""

    def __init__(self, code: ErrorCode, message: str | None = None) -> None:
        super().__init__(code.name if message is None else f"{code.name}: {message}")
        self.code = code
        self.message = message


class DisconnectError(YaktError):
    """The connection is closed instead of an answer, as a client may expect of a broker."""
