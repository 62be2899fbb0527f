"""Says how to add the packages of an extra to this installation, which may have no pip."""

import importlib.util
import shutil
import sys
from collections.abc import Iterable

from yakt.quoting import shell_word, shell_words

HTTP_PACKAGES = ("hypercorn", "prometheus_client", "starlette")


def missing_packages(names: Iterable[str]) -> list[str]:
    """The packages among these that are not installed."""
    return [name for name in names if importlib.util.find_spec(name) is None]


def command_to_install(*packages: str) -> str:
    """The command that installs these packages for the running Python."""
    python = shell_word(sys.executable)
    names = shell_words(packages)
    if importlib.util.find_spec("pip") is not None:
        return f"{python} -m pip install {names}"
    if shutil.which("uv") is not None:
        return f"uv pip install --python {python} {names}"
    return f"{python} -m ensurepip && {python} -m pip install {names}"
