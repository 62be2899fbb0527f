"""What the commands that write configurations and certificates share in their arguments."""

import argparse
from pathlib import Path


def directory_path(text: str) -> Path:
    """The directory that an argument names. Whoever types `-` expects standard output, not a directory of that name."""
    if text == "-":
        raise argparse.ArgumentTypeError("several files cannot go to standard output: name a directory")
    return Path(text)
