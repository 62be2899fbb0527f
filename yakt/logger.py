"""The log of this process. `logger` takes an event in a few words, with its details by name.

`logger.write` decides what becomes of the events: `yakt serve` sets it to `yakt.server.log_lines`. Until then, warnings
and errors are printed on standard error. This module imports next to nothing, because every node and many tools do.
"""

import sys
from collections.abc import Callable, Mapping
from typing import Literal, TypeAlias

Level: TypeAlias = Literal["debug", "info", "warning", "error"]
Write: TypeAlias = Callable[[Level, str, Mapping[str, object]], None]
"""Called with the level, the event and its details, of which `exc_info` is an exception whose traceback is wanted."""


def _print(level: Level, event: str, details: Mapping[str, object]) -> None:
    if level in ("warning", "error"):
        print(f"{level}: {event}", *(f"{name}={value!r}" for name, value in details.items()), file=sys.stderr)


class Logger:
    """Passes each event to `write`."""

    def __init__(self) -> None:
        self.write: Write = _print
        self.is_debugging = False
        """Whether `debug` logs anything. Code on the path of a request tests this before it collects the details."""

    def debug(self, event: str, /, **details: object) -> None:
        """Log something that helps to find out why a client fails."""
        if self.is_debugging:
            self.write("debug", event, details)

    def info(self, event: str, /, **details: object) -> None:
        """Log something that an operator may want to know."""
        self.write("info", event, details)

    def warning(self, event: str, /, **details: object) -> None:
        """Log something that an operator should look at."""
        self.write("warning", event, details)

    def error(self, event: str, /, **details: object) -> None:
        """Log something that should not happen, with `exc_info` if there is an exception."""
        self.write("error", event, details)

    def exception(self, event: str, /, **details: object) -> None:
        """As `error`, with the exception that is being handled."""
        self.write("error", event, {**details, "exc_info": sys.exception()})


logger = Logger()
