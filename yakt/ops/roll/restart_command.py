"""The operator's restart command: its placeholders, and its process.

The command may be between stopping and starting a server at any moment, so nothing that happens to the roll may end it:

- It runs in its own session, which signals from the terminal do not reach. The roll never signals it either.
- Its output passes through a relay. When the terminal is closed, or Ctrl-C ends the `tee` that reads the roll's output,
  the relay discards the rest. The command itself would get SIGPIPE or a write error.
- A shell waits for it, with the roll's locked file as standard input. So the file stays locked exactly as long as the
  command runs, and a daemon that the command starts does not inherit the lock.
"""

import re
import shutil
import subprocess
from collections.abc import Iterable, Sequence

import trio

from yakt.ops.roll.rounds import RollRefusedError, Server

POLL_S = 0.05
LAST_OUTPUT_S = 0.3
"""How long to wait for the relay after the command has ended. The relay lives on if a daemon has inherited its pipe."""
_PLACEHOLDER = re.compile(r"\{(id|host|role)\}")
_PLAIN_HOST = re.compile(r"[A-Za-z0-9_:][A-Za-z0-9_.:-]{0,253}")
"""A host name or an IP address. This excludes options, and every character that a shell would interpret: ssh, for
example, passes its arguments to the remote shell.
"""
_HOLD_LOCK = '"$@" </dev/null; exit $?'
_RELAY = "cat >&2 2>/dev/null; exec cat >/dev/null 2>&1"


def words_for(template: Sequence[str], server: Server) -> list[str]:
    """The command that restarts a server. Raises RollRefusedError if its host is not acceptable."""
    address = server.address
    if address is not None and not _PLAIN_HOST.fullmatch(address.host):
        raise RollRefusedError(
            f"{server} advertises the host {address.host[:300]!r}, which is not a plain name or address: correct its "
            f"advertised.listeners, or leave it out with --skip {server.id}"
        )
    if (address is None or address.is_wildcard) and any("{host}" in word for word in template):
        raise RollRefusedError(f"the cluster does not report the host of {server}: use {{id}} instead of {{host}}")
    values = {"id": str(server.id), "host": "" if address is None else address.host, "role": server.role}
    return [_PLACEHOLDER.sub(lambda found: values[found[1]], word) for word in template]


def check_commands(template: Sequence[str], servers: Iterable[Server]) -> None:
    """Raise RollRefusedError unless each server has a command of its own that can be run."""
    owners: dict[tuple[str, ...], Server] = {}
    for server in servers:
        if not (words := words_for(template, server)):
            continue
        if shutil.which(words[0]) is None:
            raise RollRefusedError(
                f"{words[0]!r} is not an executable program: give the program and its arguments as separate words, "
                "or use sh -c '…' for shell code"
            )
        if (other := owners.setdefault(tuple(words), server)) != server:
            raise RollRefusedError(
                f"{other} and {server} have the same host, so the command would be the same for both: add {{id}} or "
                "{role} to it"
            )


class RestartProcess:
    """One run of the command. `lock` is the descriptor of the locked file. The constructor raises OSError."""

    def __init__(self, words: Sequence[str], lock: int) -> None:
        self._relay = subprocess.Popen(
            ["/bin/sh", "-c", _RELAY], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True
        )
        assert self._relay.stdin is not None
        with self._relay.stdin as pipe:
            self._process = subprocess.Popen(
                ["/bin/sh", "-c", _HOLD_LOCK, "yakt-roll", *words],
                stdin=lock,
                stdout=pipe,
                stderr=pipe,
                start_new_session=True,
            )
        self.process_group = self._process.pid

    @property
    def status(self) -> int | None:
        """The exit status, or None while the command runs."""
        return self._process.poll()

    @property
    def is_running(self) -> bool:
        return self.status is None

    async def wait(self) -> None:
        """Wait until the command has ended. Cancelling the wait leaves the command running."""
        await _wait(self._process)
        with trio.move_on_after(LAST_OUTPUT_S):
            await _wait(self._relay)


async def _wait(process: "subprocess.Popen[bytes]") -> None:
    while process.poll() is None:  # noqa: ASYNC110 (Popen has no event to wait for)
        await trio.sleep(POLL_S)
