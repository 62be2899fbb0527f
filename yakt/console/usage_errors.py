"""The parser of a subcommand's arguments, whose errors cannot control a terminal."""

from typing import NoReturn

from yakt.console.argument_parser import CheckingParser
from yakt.metadata.printable import printable


class EscapingParser(CheckingParser):
    """Escapes the control characters of the arguments that an error repeats. Each verb gets such a parser too."""

    def error(self, message: str) -> NoReturn:
        """See argparse."""
        super().error(printable(message))
