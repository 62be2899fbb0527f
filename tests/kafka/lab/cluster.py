"""Three nodes with Kafka's own brokers, for tests that are plain functions.

The processes are managed by Trio in a thread of its own, in which the methods of `KafkaCluster` are carried out.

A write returns when the controller has committed it, but a client may then ask any broker. So `ask`, `wait`, `start`
and `tool` return only when the serving brokers have applied the log too; see `KafkaCluster.catch_up`.
"""

import secrets
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from functools import partial
from pathlib import Path
from typing import TypeVar

import attrs
import trio

from tests.kafka.lab import checks
from tests.kafka.lab.replay_probe import ProbedBroker
from tests.kafka.lab.tools import Tools
from tests.lab.broker.wire import Wire
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import eventually
from yakt.client.trio_client import Client, open_client
from yakt.config.settings import Config
from yakt.errors import RefusedError, YaktError
from yakt.kafka import apis
from yakt.kafka.messages.replicas import MetadataRequest, MetadataResponse
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import Cluster, open_cluster, serve_command
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.releases import Release
from yakt.line.declarations import COMMANDS
from yakt.metadata.answers import Answer, Pairs

_T = TypeVar("_T")
WAIT_S = 120.0
"""The timeout of every step. A busy machine takes half a minute to start a JVM."""
RETRIABLE = ("does not exist as expected", "Invalid config(s)", "UnknownTopicOrPartitionException")
"""Errors of tools that ask a broker which is not up to date yet. Nothing was done, and the tool can be run again."""
CATCH_UP_S = 30.0
"""A broker that has not applied a committed record after this time is stuck, and not merely slow."""
_READ_S = 10.0
_PROBE_S = 1.0
SESSION_MS = 5000
LOG_DIRS = 2
BROKER_PROPERTIES = {
    "replica.high.watermark.checkpoint.interval.ms": "500",  # the broker notices a failed directory when it writes this
    "controlled.shutdown.retry.backoff.ms": "500",
    "replica.lag.time.max.ms": "4000",
    "request.timeout.ms": "5000",
    "broker.session.timeout.ms": str(SESSION_MS),
}


async def ask(client: Client, line: str) -> Answer:
    """The answer to a line of the line protocol, also if the leader changes meanwhile. Raises RefusedError.

    Writes have a request id, so that they can be repeated if the leader was lost before it answered.
    """
    keys = f"timeout={WAIT_S * 1000:.0f}" + (f" request={secrets.token_hex(8)}" if _is_write(line) else "")
    try:
        return await client.ask_line(f"{line} {keys}", timeout=WAIT_S)
    except RefusedError as refusal:
        if not refusal.maybe:
            raise
    return await client.ask_line(f"{line} {keys}", timeout=WAIT_S)  # the node was lost: ask another one


def _is_write(line: str) -> bool:
    spec = COMMANDS.find(tuple(line.upper().split()[:2]))
    assert spec is not None, line
    return spec.kind == "write"


@attrs.define(eq=False)
class KafkaCluster:
    """Three nodes, and the brokers 11, 12, …, each with two log directories."""

    processes: Cluster
    client: Client
    releases: Sequence[Release]
    """The release of each broker."""
    _token: trio.lowlevel.TrioToken
    _tools: Callable[[str], Tools]
    waits_for_brokers: bool = True
    """Set this to False to act while a broker lags for a reason that `catch_up` does not know."""
    _stuck_at: dict[ProbedBroker, int | None] = attrs.Factory(dict)
    """The offset at which `catch_up` last gave up on a broker."""

    def call(self, work: Callable[..., Awaitable[_T]], *arguments: object) -> _T:
        """Run an async function in the Trio thread."""
        return trio.from_thread.run(work, *arguments, trio_token=self._token)

    def ask(self, line: str) -> Answer:
        """The answer to a line; see the function `ask`. After a write, the brokers catch up."""
        answer = self.call(ask, self.client, line)
        if _is_write(line):
            self.catch_up()
        return answer

    def catch_up(self) -> None:
        """Wait until the brokers have applied all that is committed now, except those that are stopped, paused or
        fenced, or have a `HangingDisk` that hangs.

        Tests also break the quorum, lock this client out, and make brokers get stuck. None of that is a failure here:
        the wait then ends with a line in the test's output, and the test's own assertions decide.
        """
        if self.waits_for_brokers:
            self.call(self._catch_up)

    async def _catch_up(self) -> None:
        serving_nodes = [node for node in self.processes.nodes.values() if node.state == "serving"]
        brokers = [broker for broker in self.processes.brokers.values() if broker.can_catch_up]
        if not brokers or 2 * len(serving_nodes) <= len(self.processes.nodes):
            return
        try:
            listed = await self._unfenced_brokers()
            end_offset = int(str(listed.pairs["offset"]))
            for broker in brokers:
                if broker.id in _ids(listed):
                    await self._wait_applied(broker, end_offset)
        except YaktError as exc:
            print(f"not waiting for the brokers, because the nodes do not list them: {exc}")

    async def _unfenced_brokers(self) -> Answer:
        return await self.client.ask("BROKER LIST", fenced=False, timeout=_READ_S)

    async def _wait_applied(self, broker: ProbedBroker, end_offset: int) -> None:
        """The wait also ends if the broker is paused, stopped or fenced meanwhile."""
        applied = None
        deadline = trio.current_time() + CATCH_UP_S
        while trio.current_time() < deadline:
            with trio.move_on_after(_PROBE_S):
                while broker.can_catch_up:
                    applied = await broker.applied_end_offset()
                    is_still_stuck = (broker, applied) in self._stuck_at.items()
                    if is_still_stuck or (applied is not None and applied >= end_offset):
                        return
                    await trio.sleep(0.01)  # No event tells of a replay.
            if not broker.can_catch_up or broker.id not in _ids(await self._unfenced_brokers()):
                return
        self._stuck_at[broker] = applied
        print(f"not waiting for {broker.name}, which stays at offset {applied} instead of {end_offset}")

    def wait(self, line: str, holds: Callable[[list[Pairs]], object]) -> list[Pairs]:
        """Wait until `holds` is true for the rows of an answer. The line is sent again after each change of the
        metadata. Then the brokers catch up."""

        async def wait() -> list[Pairs]:
            rows: list[Pairs] = []
            with trio.move_on_after(WAIT_S):
                answer = await self._ask_read(line)
                rows = [row.pairs for row in answer.rows]
                if holds(rows):
                    return rows
                async with aclosing(
                    self.client.watch(since=int(str(answer.pairs["offset"])), timeout=WAIT_S)
                ) as events:
                    async for _ in events:
                        answer = await self._ask_read(line)
                        rows = [row.pairs for row in answer.rows]
                        if holds(rows):
                            return rows
            raise AssertionError(f"{line}: still {rows} after {WAIT_S:g} s")

        rows = self.call(wait)
        self.catch_up()
        return rows

    async def _ask_read(self, line: str) -> Answer:
        """Ask as `client.ask` does, which repeats a read at another node if the first does not answer."""
        words = line.split()
        spec = COMMANDS.find(tuple(line.upper().split()[:2]))
        assert spec is not None, line
        del words[: len(spec.words)]
        keys = dict(word.split("=", 1) for word in words if "=" in word)
        arguments = [word for word in words if "=" not in word]
        return await self.client.ask(spec.name, *arguments, timeout=WAIT_S, **keys)

    def wait_at_brokers(self, holds: Callable[[MetadataResponse], object]) -> None:
        """Wait until `holds` is true for the metadata of each running broker.

        Use this for a change that may not be committed yet, such as one that a client causes in the background.
        """
        for broker in self.processes.brokers.values():
            if broker.state == "serving":
                with Wire(broker.address) as wire:
                    eventually(partial(wire.ask, apis.METADATA, MetadataRequest(None), 12), holds)

    def wait_until_brokers_know(self, topic: str) -> None:
        """Wait until each running broker has replayed the creation of the topic."""
        self.wait_at_brokers(lambda metadata: any(listed.name == topic for listed in metadata.topics))

    def store_min_isr(self) -> None:
        """Store Kafka's default min ISR, unless the cluster has a value. The nodes need one before they enable ELR."""
        if all(row.pairs["key"] != "min.insync.replicas" for row in self.ask("CONFIG GET broker/").rows):
            self.ask("CONFIG SET broker/ min.insync.replicas=1")

    def leader(self) -> int:
        """The id of the leader. Waits for the next one if the last leader was lost."""
        while True:
            self.call(self._ask_read, "TOPIC LIST")  # a linearizable read: answered when there is a leader
            if (leader := self.call(self._ask_read, "QUORUM SHOW").pairs["leader"]) is not None:
                return int(str(leader))

    def under_one_leader(self, look: Callable[..., _T], *arguments: object) -> tuple[int, _T]:
        """The leader, and what `look` returned while every process followed this leader. Repeated if the leader
        changed."""
        while True:
            before = self.call(self._wait_followed)
            seen = look(*arguments)
            if self.call(self._wait_followed) == before:
                return before[0], seen

    async def _wait_followed(self) -> tuple[int, int]:
        """The leader and its epoch, once every process has fetched from it."""
        everything = (*self.processes.nodes.values(), *self.processes.brokers.values())
        wanted = {process.id for process in everything if process.state == "serving"}
        fetched: set[object] = set()
        with trio.move_on_after(WAIT_S):
            while True:
                shown = await self._ask_read("QUORUM SHOW")
                fetched = {row.pairs["id"] for row in shown.rows if row.pairs["role"] is not None}
                if wanted <= fetched and shown.pairs["leader"] is not None:
                    return int(str(shown.pairs["leader"])), int(str(shown.pairs["epoch"]))
                await trio.sleep(0.05)  # no event tells of a fetch
        raise AssertionError(f"after {WAIT_S:g} s the leader has heard only of {fetched}")

    # --- Processes

    @property
    def bootstrap(self) -> str:
        """The addresses of the brokers that have been started."""
        return ",".join(broker.address for broker in self.processes.brokers.values() if broker.process is not None)

    @property
    def controllers(self) -> str:
        """The addresses of the nodes' Kafka listeners."""
        listeners = [node.config.kafka for node in self.processes.nodes.values()]
        return ",".join(str(listener.advertised) for listener in listeners if listener is not None)

    def broker(self, broker_id: int) -> BrokerProcess:
        """A broker by its id."""
        return self.processes.brokers[broker_id]

    def kill(self, process_id: int) -> None:
        """Send SIGKILL."""
        self.call(self.processes.kill, process_id)

    def pause(self, process_id: int) -> None:
        """Send SIGSTOP."""
        trio.from_thread.run_sync(self.processes.pause, process_id, trio_token=self._token)

    def start(self, *process_ids: int) -> None:
        """Start or resume processes, and wait until they serve and their brokers are not fenced."""
        for process_id in process_ids:
            trio.from_thread.run_sync(self.processes.start, process_id, trio_token=self._token)
        self.call(self.processes.wait_serving, *process_ids)
        for broker_id in set(process_ids) & set(self.processes.brokers):
            self.wait(f"BROKER SHOW {broker_id}", lambda rows: rows[0]["fenced"] is False)

    def terminate(self, process_id: int) -> int:
        """Send SIGTERM, and return the exit status."""
        trio.from_thread.run_sync(self.processes.terminate, process_id, trio_token=self._token)
        process = self.processes.process(process_id)
        self.call(process.wait_until, "down")
        assert process.process is not None
        assert process.process.returncode is not None
        return process.process.returncode

    def restore(self) -> None:
        """Start everything that a test has left stopped or suspended."""
        everything = (*self.processes.nodes.values(), *self.processes.brokers.values())
        self.start(*(process.id for process in everything if process.state in ("down", "paused")))
        for broker_id in self.processes.brokers:
            self.wait(f"BROKER SHOW {broker_id}", lambda rows: rows and rows[0]["fenced"] is False)

    # --- Kafka's tools

    def tools(self, version: str | None = None) -> Tools:
        """The tools of a release, by default that of the last broker."""
        return self._tools(version or self.releases[-1].version)

    def tool(self, tool: str, *arguments: str, version: str | None = None, stdin: str = "") -> str:
        """What a tool printed. The brokers catch up before and after it.

        It is run again if it has asked a broker that had not yet applied the tool's own first request.
        """
        self.catch_up()
        end = time.monotonic() + WAIT_S
        while True:
            said = self.tools(version).run(tool, "--bootstrap-server", self.bootstrap, *arguments, stdin=stdin)
            if said.status == 0:
                self.catch_up()
                return said.out
            may_yet_hear = time.monotonic() < end and any(words in said.out + said.err for words in RETRIABLE)
            assert may_yet_hear, f"{tool} {arguments}: {said.out}\n{said.err[-3000:]}"

    def tool_until(self, words: str | tuple[str, ...], tool: str, *arguments: str, version: str | None = None) -> str:
        """What a tool printed, which is run again until it prints these words."""
        wanted = (words,) if isinstance(words, str) else words
        end = time.monotonic() + WAIT_S
        while True:
            said = self.tools(version).run(tool, "--bootstrap-server", self.bootstrap, *arguments)
            if said.status == 0 and all(one in said.out for one in wanted):
                self.catch_up()
                return said.out
            assert time.monotonic() < end, f"{tool} {arguments} does not say {words!r}: {said.out}\n{said.err[-3000:]}"

    def count(self, topic: str, version: str | None = None) -> int:
        """The number of records in a topic."""
        ends = self.tool("get-offsets", "--topic", topic, version=version)
        return sum(int(line.rpartition(":")[2]) for line in ends.split())


def _ids(listed: Answer) -> set[object]:
    return {row.pairs["id"] for row in listed.rows}


@contextmanager
def running_cluster(
    versions: Sequence[str],
    directory: Path,
    tools: Callable[[str], Tools],
    configure: Callable[[Config], Config] = lambda config: config,
    *,
    has_brokers_up: bool = True,
    command: Callable[[Path], list[str]] = serve_command,
) -> Iterator[KafkaCluster]:
    """Start three nodes and a broker of each version, and stop them at the end.

    The nodes have the levels of Kafka 3.9 and Kafka's defaults, unless `configure` changes the configuration of a node.
    At the end, the logs of all processes are checked for errors.
    """
    releases = [tools(version).release for version in versions]
    opened: list[KafkaCluster | BaseException] = []
    is_open, may_close = threading.Event(), threading.Event()
    told: list[str] = []

    def prepare(config: Config) -> Config:
        controller = attrs.evolve(config.controller, broker_session_timeout_ms=SESSION_MS)
        return configure(attrs.evolve(config, controller=controller, http=None))

    async def run(sockets: Path) -> None:
        configs = tuple(map(prepare, configs_like_kafka(directory, nodes=3, base_port=0)))
        async with open_cluster(configs, directory, told.append, command=command) as cluster:
            _, ports = for_brokers(configs, len(releases))
            for (broker_id, port), release in zip(ports.items(), releases, strict=True):
                broker = cluster.add_broker(
                    broker_id, port, release, replication=len(releases), log_dirs=LOG_DIRS, more=dict(BROKER_PROPERTIES)
                )
                cluster.brokers[broker_id] = ProbedBroker.like(broker, sockets)
            for process_id in (*cluster.nodes, *(cluster.brokers if has_brokers_up else ())):
                cluster.start(process_id)
            await cluster.wait_serving()
            if has_brokers_up:
                await cluster.wait_serving(*cluster.brokers)
            servers = ",".join(str(node.line_address) for node in cluster.nodes.values())
            async with open_client(servers, name="kafka-cluster") as client:
                opened.append(KafkaCluster(cluster, client, releases, trio.lowlevel.current_trio_token(), tools))
                is_open.set()
                await trio.to_thread.run_sync(may_close.wait, abandon_on_cancel=True)

    def in_thread() -> None:
        try:
            with tempfile.TemporaryDirectory() as sockets:
                trio.run(run, Path(sockets))
        except BaseException as exc:
            opened.append(exc)
        finally:
            is_open.set()

    thread = threading.Thread(target=in_thread, name="kafka-cluster")
    thread.start()
    try:
        is_open.wait()
        first = opened[0]
        if isinstance(first, BaseException):
            raise RuntimeError("\n".join(told)) from first
        first.catch_up()  # The first broker to start may not know the others yet.
        yield first
    finally:
        may_close.set()  # also after Ctrl-C during the start, or the thread would keep the run from ending
        thread.join()
    for exc in opened[1:]:
        assert isinstance(exc, BaseException)
        raise exc
    errors = []
    for node in first.processes.nodes.values():
        errors += checks.check_words(node.name, node.log_path.read_text(), checks.NODE_ERRORS)
    for broker in first.processes.brokers.values():
        if broker.process is not None:
            errors += checks.check_words(broker.name, broker.log_path.read_text(), checks.BROKER_ERRORS)
    assert not errors, "\n".join(errors)
