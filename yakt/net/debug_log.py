"""What `--log-level debug` adds for every port: each connection, its end, and each refused request.

A refusal is logged with its code, and never with its message or the request's arguments, which can repeat a password
or the value of a sensitive config. Callers on a request's path test `logger.is_debugging` first.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Literal, TypeAlias

from yakt.logger import logger

Port: TypeAlias = Literal["line", "http", "kafka", "peer"]


def log_opened(port: Port, client: str) -> None:
    """Log that a connection from this address was accepted."""
    logger.debug("connection opened", port=port, client=client)


def log_closed(port: Port, client: str) -> None:
    """Log that the connection from this address has ended."""
    logger.debug("connection closed", port=port, client=client)


@contextmanager
def logged_connection(port: Port, client: str) -> Iterator[None]:
    """Log a connection that lasts as long as the block."""
    log_opened(port, client)
    try:
        yield
    finally:
        log_closed(port, client)


def log_refused(port: Port, client: str, request: str, code: str, **details: object) -> None:
    """Log a refusal. `request` is YAKt's name for it, never the client's text. Empty details are left out."""
    known = {name: value for name, value in details.items() if value}
    logger.debug("request refused", port=port, client=client, request=request, code=code, **known)
