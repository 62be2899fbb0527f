"""The command that starts a node after a restore or a recovery.

On a host where systemd runs the node, `yakt serve` is the wrong advice. That process would belong to whoever typed it,
leave files that the service's user cannot read, and end with the terminal, while the service stays disabled.
"""

import re
import subprocess
from pathlib import Path

from yakt.config.file import parse_config, read_text
from yakt.errors import ConfigError
from yakt.quoting import shell_path

START_SERVICE = "sudo systemctl enable --now yakt"
"""The procedures of docs/backups.md disable the service, so `start` would not last beyond a reboot."""
SYSTEMCTL_TIMEOUT_S = 5.0
_SERVED_FILE = re.compile(r"^ExecStart=.*? argv\[\]=.*? serve (.+?) ; ", re.MULTILINE)
_WORKING_DIRECTORY = re.compile(r"^WorkingDirectory=[!-]?(/.*)$", re.MULTILINE)


def start_command(data: Path, node_id: int, config_path: Path | None) -> str:
    """How to start the node whose data directory is `data`. `config_path` is its file, if the operator has named it."""
    # The directory decides, and not the file. A trial restore on a node's host is not for its service to start.
    if _directory_of_service(node_id) == data.resolve():
        return START_SERVICE
    if config_path is None:
        return "yakt serve CONFIGURATION"
    return f"yakt serve {shell_path(config_path)}"


def _directory_of_service(node_id: int) -> Path | None:
    """The data directory of this machine's service `yakt`; None if there is no such service, or it cannot be told."""
    unit = _show_unit()
    served = _SERVED_FILE.search(unit)
    if served is None:
        return None

    # Relative paths start at the service's working directory, which is the root unless the unit says otherwise.
    named = _WORKING_DIRECTORY.search(unit)
    working_directory = Path(named[1] if named else "/")
    file = working_directory / served[1]
    try:
        # Nodes that share one file get their ids from the unit's environment.
        config = parse_config(read_text(file), str(file), node_id)
    except ConfigError:
        return None
    return (working_directory / config.node.data).resolve()


def _show_unit() -> str:
    """What systemd has loaded for the service, with its drop-ins applied; nothing on a machine without systemd."""
    command = ["systemctl", "show", "--property=ExecStart,WorkingDirectory", "yakt.service"]
    try:
        shown = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=SYSTEMCTL_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return shown.stdout.decode(errors="surrogateescape")
