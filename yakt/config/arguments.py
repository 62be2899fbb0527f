"""The types of arguments that several commands share."""

import argparse
from collections.abc import Callable
from pathlib import Path


def parsed_by(parse: Callable[[str], object]) -> Callable[[str], object]:
    """Wrap a parser as an argparse type that shows the message of its ValueError, which argparse would otherwise
    replace.
    """

    def read(text: str) -> object:
        try:
            return parse(text)
        except ValueError as exc:
            raise argparse.ArgumentTypeError(str(exc)) from None

    return read


def directory_path(text: str) -> Path:
    """The directory that an argument names. Whoever types `-` expects standard output, not a directory of that name."""
    if text == "-":
        raise argparse.ArgumentTypeError("several files cannot go to standard output: name a directory")
    return Path(text)
