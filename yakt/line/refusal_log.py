"""Logs the refused lines of the protocol for `--log-level debug`, at whichever port they have arrived."""

from yakt.errors import RefusedError
from yakt.line.declarations import COMMANDS
from yakt.metadata.request import Origin, Request
from yakt.net.debug_log import Port, log_refused


def log_if_refused(port: Port, origin: Origin, request: object, result: object) -> None:
    """`request` is what the parser has made of the line. An unreadable line has no name: it could be a password."""
    if isinstance(result, RefusedError):
        command = request.command if isinstance(request, Request) else request
        names = dict.fromkeys(spec.name for spec in COMMANDS.of(type(command)))
        log_refused(port, origin.address, " or ".join(names) or "unknown", result.code, principal=origin.principal)
