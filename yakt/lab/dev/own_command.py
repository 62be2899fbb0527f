"""Builds the command line that starts `yakt` as a child process."""

import sys
from pathlib import Path

import yakt


def yakt_command(*words: str, module: str = "yakt") -> list[str]:
    """The command that runs `yakt`, or one of its modules, and imports nothing from the working directory.

    The exception is a `python -m yakt` in a checkout, which has found YAKt itself there: its children must too.
    """
    root = Path(yakt.__file__).parents[1]
    is_from_here = not sys.flags.safe_path and root == Path(sys.path[0]).absolute() == Path.cwd()
    return [sys.executable, *([] if is_from_here else ["-P"]), "-m", module, *words]
