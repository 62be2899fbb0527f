"""Runs `yakt dev` as a child process, and types commands into it."""

import os
import resource
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from yakt.lab.dev.own_command import yakt_command


class Dev:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self._process = process
        self.printed = ""
        self.address = self.type("", "Kafka clients connect to").split()[-1].rstrip(":")

    def type(self, line: str, awaited: str) -> str:
        """Returns the next line that contains `awaited`."""
        print(line, file=self._process.stdin, flush=True)
        for printed in self._process.stdout:
            self.printed += printed
            if awaited in printed:
                return printed
        raise AssertionError(f"{awaited!r} is not in:\n{self.printed}")


@contextmanager
def running(*arguments: str, path: str = "") -> Iterator[Dev]:
    """Without any program on the PATH, and with few files, as many systems allow by default."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with subprocess.Popen(
        yakt_command("dev", "--nodes=1", "--base-port=0", *arguments),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, "PATH": path},
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (100, hard)),
    ) as process:
        try:
            yield Dev(process)
        finally:
            process.terminate()
            rest, _ = process.communicate()
    assert process.returncode == 0, rest
