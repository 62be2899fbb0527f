"""Starts nodes as processes on free ports, and sends them HTTP requests."""

import contextlib
import http.client
import json
import os
import signal
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import attrs

from tests.support.forks import Fork
from tests.support.polling import eventually
from yakt.config.settings import Config
from yakt.lab.bench import cluster as bench_cluster
from yakt.lab.dev.cluster import NodeProcess
from yakt.lab.dev.configs import dev_configs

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
    children: bench_cluster.Nodes

    @property
    def port(self) -> int:
        """The port of its HTTP listener."""
        assert self.config.http is not None
        return self.config.http.listen.port

    @property
    def child(self) -> NodeProcess:
        return self.children.cluster.node(self.config.node.id)

    @property
    def log(self) -> list[str]:
        """The lines of all its processes."""
        return self.child.log_path.read_text().splitlines(keepends=True)

    def start(self) -> None:
        """Start the node and wait until it serves."""
        self.children.start(self.child.id)
        self.children.run(self.children.cluster.wait_serving, self.child.id)

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process. After SIGSTOP, return once it has stopped."""
        self.child.signal(number)
        if number is signal.SIGSTOP and isinstance(self.child.process, Fork):  # only its parent could wait for it
            eventually(Path(f"/proc/{self.child.process.pid}/status").read_text, lambda text: "(stopped)" in text)
        elif number is signal.SIGSTOP:
            os.waitid(os.P_PID, self.child.process.pid, os.WSTOPPED)

    def kill(self) -> None:
        """End the process as a crash would."""
        if self.child.state != "down":
            self.children.signal(self.child.id, signal.SIGKILL)

    def stop(self) -> int:
        """Stop the node in order, and return its exit status."""
        self.child.signal(signal.SIGTERM)
        status = self.child.process.wait(60)
        self.children.run(self.child.wait_until, "down")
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
        return [node for node in self.all if node.child.state != "down"]

    def leader(self) -> Node:
        """The leader, once a majority confirms it."""

        def found() -> Node | None:
            for node in self.up:
                # Only what a node says of itself counts: the others may still name a leader that has just died.
                if node.get("/status").body["role"] == "leader" and node.get("/readyz").status == 200:
                    return node
            return None

        return until(found)


until = partial(eventually, within_s=60, ignoring=(OSError, http.client.HTTPException))
"""Polls a node whose HTTP port may be closed."""


@contextlib.contextmanager
def open_nodes(directory: Path, count: int = 3, **changes: Any) -> Iterator[Nodes]:
    """A cluster whose nodes have all reached the leader. `changes` are values of the configuration, by table.

    The cluster has Kafka's min ISR of 1, so that a test chooses which partitions fall under their min ISR.
    """
    changes.setdefault("quorum", PATIENT)
    changes.setdefault("controller", {"min_insync_replicas": 1})
    configs = [
        attrs.evolve(one, **{table: attrs.evolve(getattr(one, table), **change) for table, change in changes.items()})
        for one in dev_configs(directory, nodes=count, base_port=0)
    ]
    with run_nodes(configs, directory) as found:
        until(lambda: all(row["role"] for row in found.leader().get("/status").body["quorum"]["replicas"]))
        yield found


@contextlib.contextmanager
def run_nodes(configs: list[Config], directory: Path) -> Iterator[Nodes]:
    """Nodes that serve. They are killed at the end."""
    with bench_cluster.open_nodes(configs, directory) as children:
        try:
            children.run(children.cluster.wait_serving)
            yield Nodes([Node(config, children) for config in configs])
        finally:
            children.cluster.kill_all()
