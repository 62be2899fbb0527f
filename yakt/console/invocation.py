"""Finds out how the user has started `yakt`, so that advice can be pasted into the same terminal."""

import os
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from yakt.console.connection_options import ConnectionOptions
from yakt.console.dialect import Dialect

_PACKAGE = Path(__file__).parents[1]


def find_dialect(options: Mapping[str, str], source: Sequence[str] = (), *, at_prompt: bool = False) -> Dialect:
    """The dialect of a command with these connection options. See `Dialect` for the other arguments."""
    server = "" if source else os.environ.get("YAKT_SERVER", "")
    if source:
        options = {}  # the address of a node that ends with this process
    elif "--bootstrap-server" not in options and server:
        # The variable may have been set for this one command, and a pasted write must not reach another cluster.
        options = {"--server": server, **options}
    return Dialect(program=find_program(), source=source, options=options, at_prompt=at_prompt)


def dialect_of_subcommand(arguments: Mapping[str, Any]) -> Dialect:
    """The dialect of a subcommand, from the values that argparse has read."""
    if brokers := arguments.get("bootstrap_server"):
        given = {"--bootstrap-server": ",".join(map(str, brokers))}
    else:
        given = dict(ConnectionOptions.from_arguments(arguments).given)
    given["--command-config"] = arguments.get("command_config", "")
    dialect = find_dialect({flag: str(value) for flag, value in given.items() if value})
    return msgspec.structs.replace(dialect, asks_cluster="server" in arguments)


def find_program() -> Sequence[str]:
    """The words that start this program. In a checkout or an inactive virtual environment, `yakt` is not on PATH."""
    started = Path(sys.argv[0])
    on_path = shutil.which("yakt")
    if started.name == "yakt":
        script = started
    elif started.name == "__main__.py" and started.is_relative_to(_PACKAGE):
        script = _PACKAGE.parent / "tools" / "yakt"
    else:
        return ["yakt"]
    if not script.exists():
        return [sys.executable, "-m", "yakt"]
    if on_path is not None and script.samefile(on_path):
        return ["yakt"]
    if os.path.exists("tools/yakt") and script.samefile("tools/yakt"):
        return ["tools/yakt"]
    return [str(script.absolute())]
