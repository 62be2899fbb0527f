"""A root shell on a host, through the user's own `ssh`.

Scripts and keys travel on standard input, so neither `ps` nor sudo's log shows them. A random word marks both ends of
each script's output.
"""

import os
import re
import secrets
import selectors
import shlex
import subprocess
import threading
import time

from yakt.errors import YaktError

SSH = ("ssh", "-T", "-oBatchMode=yes", "-oConnectTimeout=10", "-oServerAliveInterval=10")
"""In batch mode, ssh fails where it would ask for a password, or whether to accept an unknown host key."""
FACT = "fact "
"""The start of a line of data in a script's output."""
OUTPUT_BYTES_MAX = 16 << 20
_QUOTED_MAX = 3000
_PIECE_BYTES = 64 << 10


class ShellError(YaktError):
    """A script has failed, or the connection has. The message has the end of the output, without facts."""


class RootShell:
    """One connection. Threads may share it, and take turns. The constructor and the methods raise ShellError."""

    def __init__(self, host: str) -> None:
        try:
            # Ctrl-C must reach only this program, which then closes its connections itself.
            self._process = subprocess.Popen(
                [*SSH, "--", host, "sudo -n sh"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                bufsize=0,
                start_new_session=True,
            )
        except OSError as exc:
            raise ShellError(f"OpenSSH's program ssh cannot be started: {exc.strerror}") from None
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._input = self._process.stdin
        self._output = self._process.stdout
        os.set_blocking(self._input.fileno(), False)
        self._turn = threading.Lock()

    def load(self, script: str, timeout_s: float) -> None:
        """Run a script whose functions and locks stay."""
        self._exchange(f"eval {shlex.quote(script)}", timeout_s)

    def run(self, script: str, timeout_s: float) -> str:
        """Run a script in a subshell that ends at the first failure, and return its output."""
        return self._exchange(f"(set -e; eval {shlex.quote(script)})", timeout_s)

    def close(self) -> None:
        """End the connection, and thereby any other thread's wait for it."""
        self._process.kill()
        self._process.wait()
        with self._turn:
            self._input.close()
            self._output.close()

    def _exchange(self, command: str, timeout_s: float) -> str:
        # The shell reads up to the closing brace before it runs anything, so half a command has no effect.
        mark = secrets.token_hex(16)
        request = f"{{ echo {mark}:; {command} </dev/null 2>&1; printf '\\n{mark} %s\\n' $?; }}\n"
        ending = re.compile(rf"\n{mark} ([0-9]+)\n".encode())
        with self._turn:
            if self._input.closed:
                raise ShellError("the connection was closed")
            received = self._transfer(request.encode(errors="surrogateescape"), ending, timeout_s)

        end = ending.search(received)
        text = received[: end.start() if end else None].decode(errors="replace")
        output = text.rpartition(f"{mark}:\n")[2]  # A banner comes first. An error of ssh comes without any mark.
        if end is None:
            raise ShellError(_messages_in(output) or "the connection was lost")
        if int(end[1]):
            raise ShellError(_messages_in(output) or f"a command has failed with status {int(end[1])}")
        return output

    def _transfer(self, request: bytes, ending: re.Pattern[bytes], timeout_s: float) -> bytearray:
        """Send the request, and receive up to the ending or to the end of the connection."""
        deadline = time.monotonic() + timeout_s
        unsent = memoryview(request)
        received = bytearray()
        with selectors.PollSelector() as selector:
            selector.register(self._input, selectors.EVENT_WRITE)
            selector.register(self._output, selectors.EVENT_READ)
            while not ending.search(received, max(0, len(received) - 2 * _PIECE_BYTES)):
                if time.monotonic() > deadline or len(received) > OUTPUT_BYTES_MAX:
                    self._process.kill()
                    raise ShellError(f"no complete answer came within {timeout_s:g} s and {OUTPUT_BYTES_MAX} bytes")

                # A jump host's ssh, or a shared connection, can keep the pipe open after the process has ended.
                ready = {key.fileobj for key, _ in selector.select(0.5)}
                if not ready and self._process.poll() is not None:
                    break
                if self._output in ready:
                    if not (piece := os.read(self._output.fileno(), _PIECE_BYTES)):
                        break
                    received += piece
                if self._input in ready and not (unsent := self._send_some(unsent)):
                    selector.unregister(self._input)
        return received

    def _send_some(self, unsent: memoryview) -> memoryview:
        try:
            return unsent[os.write(self._input.fileno(), unsent[:_PIECE_BYTES]) :]
        except BlockingIOError:
            return unsent
        except BrokenPipeError:
            return unsent[:0]  # The output says why ssh has ended.


def _messages_in(output: str) -> str:
    """The end of what a failed script has said. Its facts can be whole files with keys and passwords."""
    messages = [line for line in output.splitlines() if not line.startswith(FACT)]
    return "\n".join(messages).strip()[-_QUOTED_MAX:]
