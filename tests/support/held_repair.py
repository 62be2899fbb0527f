"""Runs `yakt serve CONFIGURATION` with a repair that takes as long as the test wants.

A small log is repaired within milliseconds. This node finds its damage and opens its peer port as usual, but asks its
peers for nothing while the file `hold_file(CONFIGURATION)` exists.
"""

import sys
from pathlib import Path

import trio

from yakt.cli import main
from yakt.peer.repair_links import RepairLinks


def command(config_path):
    """For `open_cluster`."""
    return [sys.executable, "-P", "-m", __name__, str(config_path)]


def hold_file(config_path):
    return config_path.with_suffix(".hold-repair")


def serve(config_path):
    ask_all = RepairLinks.ask_all

    async def ask_when_released(*arguments):
        while hold_file(config_path).exists():  # noqa: ASYNC110 (another process removes the file)
            await trio.sleep(0.05)
        return await ask_all(*arguments)

    RepairLinks.ask_all = ask_when_released
    return main(["serve", str(config_path)])


if __name__ == "__main__":
    sys.exit(serve(Path(sys.argv[1])))
