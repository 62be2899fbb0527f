"""Starts nodes as processes on free ports, and sends them HTTP requests."""

import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import attrs

from yakt.config.settings import Config
from yakt.lab.dev.configs import dev_configs, format_config

START_S = 60.0
PATIENT = {"fetch_timeout_ms": 4000}
"""No leader is replaced because a busy machine paused. One that dies is noticed by its closed connections."""
IMPATIENT = {"fetch_timeout_ms": 600}
"""For tests that stop a leader's process and want it replaced soon. The leader may change at any other time too."""


@attrs.frozen
class Answer:
    """The response of a node. `body` holds JSON values if the response is JSON, and text otherwise."""

    status: int
    body: Any
    headers: dict[str, str]

    @property
    def fields(self) -> dict[str, Any]:
        """The fields of a response that is one record."""
        found = self.body["fields"]
        assert isinstance(found, dict)
        return found


def request(
    port: int, method: str, path: str, body: object = None, *, timeout: float = 60, headers: Any = None
) -> Answer:
    """Send one request. A body of bytes is sent as it is, anything else as JSON."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    try:
        data = body if isinstance(body, bytes) or body is None else json.dumps(body).encode()
        connection.request(method, path, data, headers or {})
        response = connection.getresponse()
        found = response.read()
        kind = response.getheader("content-type", "")
        parsed = json.loads(found) if "json" in kind and "ndjson" not in kind else found.decode()
        return Answer(response.status, parsed, {key.lower(): value for key, value in response.getheaders()})
    finally:
        connection.close()


@attrs.define(eq=False)
class Node:
    """One node, which may be running or not."""

    config: Config
    path: Path
    process: "subprocess.Popen[bytes] | None" = None
    log: list[str] = attrs.Factory(list)
    serving: threading.Event = attrs.Factory(threading.Event)
    """Set when the current process serves or has ended."""

    @property
    def port(self) -> int:
        """The port of its HTTP listener."""
        assert self.config.http is not None
        return self.config.http.listen.port

    def start(self) -> None:
        """Start the node and wait until it serves."""
        self.begin()
        self.wait_serving()

    def begin(self) -> None:
        """Start the node."""
        self.process = subprocess.Popen(
            [sys.executable, "-m", "yakt", "serve", str(self.path)], stderr=subprocess.PIPE, stdout=subprocess.DEVNULL
        )
        self.serving = threading.Event()
        threading.Thread(target=self._listen, args=(self.process, self.serving), daemon=True).start()

    def wait_serving(self) -> None:
        """Wait until the node serves."""
        assert self.process is not None
        assert self.serving.wait(START_S), "".join(self.log)
        assert self.process.poll() is None, "".join(self.log)

    def _listen(self, process: "subprocess.Popen[bytes]", serving: threading.Event) -> None:
        assert process.stderr is not None
        with process.stderr:
            for line in process.stderr:
                self.log.append(line.decode())
                if re.search(r"yakt node \d+ serving", self.log[-1]):
                    serving.set()
        serving.set()

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process. After SIGSTOP, return once it has stopped."""
        assert self.process is not None
        self.process.send_signal(number)
        if number is signal.SIGSTOP:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def kill(self) -> None:
        """End the process as a crash would."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def stop(self) -> int:
        """Stop the node in order, and return its exit status."""
        assert self.process is not None
        self.process.terminate()
        status = self.process.wait(60)
        self.process = None
        return status

    def ask(self, method: str, path: str, body: object = None, **more: Any) -> Answer:
        """See `request`."""
        return request(self.port, method, path, body, **more)

    def get(self, path: str, **more: Any) -> Answer:
        """GET."""
        return self.ask("GET", path, **more)

    def post(self, path: str, body: object = None, **more: Any) -> Answer:
        """POST."""
        return self.ask("POST", path, {} if body is None else body, **more)

    def lines(self, *lines: str) -> list[dict[str, Any]]:
        """Run lines of the line protocol, and return the objects of the replies."""
        answer = self.ask("POST", "/v1/lines", "".join(f"{line}\n" for line in lines).encode())
        assert answer.status == 200, answer
        return [json.loads(line) for line in answer.body.splitlines()]


@attrs.define(eq=False)
class Nodes:
    """A cluster."""

    all: Sequence[Node]

    def __getitem__(self, place: int) -> Node:
        return self.all[place]

    def __len__(self) -> int:
        return len(self.all)

    @property
    def up(self) -> list[Node]:
        """The nodes that are running."""
        return [node for node in self.all if node.process is not None]

    def leader(self) -> Node:
        """The leader, once a majority confirms it."""

        def found() -> Node | None:
            for node in self.up:
                # Only what a node says of itself counts: the others may still name a leader that has just died.
                if node.get("/status").body["role"] == "leader" and node.get("/readyz").status == 200:
                    return node
            return None

        return until(found)


def until(look: Any, timeout: float = 60) -> Any:
    """What `look` returns, once it is true. It looks at other processes, so there is nothing to wait for but time."""
    end = time.monotonic() + timeout
    while True:
        found = None
        with contextlib.suppress(OSError, http.client.HTTPException):
            found = look()
        if found:
            return found
        assert time.monotonic() < end, "what the test waits for did not happen"
        time.sleep(0.02)


@contextlib.contextmanager
def open_nodes(directory: Path, count: int = 3, **changes: Any) -> Iterator[Nodes]:
    """A cluster whose nodes have all reached the leader. `changes` are values of the configuration, by table."""
    nodes = []
    changes.setdefault("quorum", PATIENT)
    for config in dev_configs(directory, nodes=count, base_port=0):
        for table, change in changes.items():
            config = attrs.evolve(config, **{table: attrs.evolve(getattr(config, table), **change)})
        path = directory / f"node{config.node.id}.toml"
        path.write_text(format_config(config))
        nodes.append(Node(config, path))
    found = Nodes(nodes)
    try:
        for node in nodes:
            node.begin()
        for node in nodes:
            node.wait_serving()
        until(lambda: all(row["role"] for row in found.leader().get("/status").body["quorum"]["replicas"]))
        yield found
    finally:
        for node in nodes:
            node.kill()
