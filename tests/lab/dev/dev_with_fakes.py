"""Runs `yakt dev` with fake nodes on free ports: `dev_with_fakes.py DIRECTORY`."""

import functools
import sys
from pathlib import Path

import trio

from yakt.client import trio_connection
from yakt.lab.dev import run
from yakt.lab.dev.command import run_dev
from yakt.lab.dev.configs import dev_configs

FAKE_NODE = Path(__file__).with_name("fake_node.py")


def fake_command(config_path: Path) -> list[str]:
    """The command that runs one fake node."""
    return [sys.executable, str(FAKE_NODE), str(config_path)]


if __name__ == "__main__":
    trio_connection.CONNECT_S = run.STATUS_S = 60.0  # so that slow answers on a busy machine are awaited
    directory = Path(sys.argv[1])
    configs = dev_configs(directory, nodes=3, base_port=0)
    sys.exit(trio.run(functools.partial(run_dev, configs, directory, False, command=fake_command)))
