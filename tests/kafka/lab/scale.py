"""Measures three nodes of YAKt and three controllers of Kafka 4.3.1 with up to a million partitions.

    python -m tests.kafka.lab.scale                          takes about ten minutes, and 12 GB of memory
    python -m tests.kafka.lab.scale --only yakt --partitions 10000,100000

Both get the same requests in Kafka's protocol, one quorum after the other. The 200 brokers are only registered: no
process runs for them. Meanwhile, another client sends heartbeats, and notes how long it has to wait. Kafka is first
warmed up with the same requests.
"""

import argparse
import re
import statistics
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import attrs
import trio

from tests.kafka.harness import Client
from tests.kafka.lab.compiler import WARM_SHARE, CpuTicks
from tests.kafka.lab.kafka_controller import AT_3_9, UntunedController
from tests.kafka.lab.tools import running_tools
from tests.kafka.lab.twins import FEATURES, NO_LIMIT, SESSION_MS
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.releases import SOURCES, check_out, serve_file
from yakt.client.trio_client import open_client
from yakt.config.settings import Config
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers as broker_wire
from yakt.kafka.messages import topics as wire
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.processes import Process, ProcessError
from yakt.lab.dev.releases import find_release

BROKERS = range(100, 300)
PARTITIONS, TOPICS_AT_ONCE, REPLICATION = 50, 20, 3
LARGE = 9999
ROUNDS = 3
PATIENCE_S = 300.0
WARMING_S, WARMING_LIMIT_S = 10.0, 900.0
POLL_S = 0.01
REQUEST_TIMED_OUT, NOT_CONTROLLER = 7, 41
TOPIC_ALREADY_EXISTS = 36


@attrs.define(eq=False)
class LeaderClient:
    """Sends requests to whichever voter leads."""

    ports: list[int]
    client: Client | None = None

    async def ask(self, api: Api, version: int, body: Any) -> Any:
        """The response, or that about its first topic. Fails if it has an error."""
        with trio.fail_after(PATIENCE_S):
            while True:
                with suppress(OSError, EOFError, trio.BrokenResourceError):
                    self.client = self.client or Client(await trio.open_tcp_stream("127.0.0.1", self.ports[0]))
                    response = await self.client.ask(api, version, body)
                    first = response.topics[0] if api is apis.CREATE_TOPICS else response
                    first = response.responses[0] if api is apis.DELETE_TOPICS else first
                    if first.error_code not in (REQUEST_TIMED_OUT, NOT_CONTROLLER):
                        assert first.error_code in (0, TOPIC_ALREADY_EXISTS), first
                        return first
                if self.client is not None:
                    await self.client.stream.aclose()
                self.client, self.ports = None, [*self.ports[1:], self.ports[0]]
                await trio.sleep(POLL_S)


@attrs.define(eq=False)
class GrowingCluster:
    """A quorum, and what was created in it."""

    voters: Mapping[int, Process]
    """By their Kafka ports."""
    nursery: trio.Nursery
    worker: LeaderClient
    bystander: LeaderClient
    epochs: dict[int, int] = attrs.Factory(dict)
    topics: int = 0
    partitions: int = 0

    async def register(self, cluster_id: str) -> None:
        features = tuple(broker_wire.BrokerRegistrationFeature(*levels) for levels in FEATURES)
        for broker_id in BROKERS:
            uuid = Uuid(broker_id.to_bytes(2, "big") * 8)
            listener = broker_wire.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9000 + broker_id)
            request = broker_wire.BrokerRegistrationRequest(
                broker_id, cluster_id, uuid, (listener,), features, log_dirs=(uuid,)
            )
            self.epochs[broker_id] = (await self.worker.ask(apis.BROKER_REGISTRATION, 4, request)).broker_epoch
            await self.beat(self.worker, broker_id)

    async def beat(self, client: LeaderClient, broker_id: int, *, want_fence: bool = False) -> None:
        request = broker_wire.BrokerHeartbeatRequest(broker_id, self.epochs[broker_id], NO_LIMIT, want_fence)
        assert (await client.ask(apis.BROKER_HEARTBEAT, 1, request)).is_fenced == want_fence

    async def create(self, count: int, partitions: int) -> None:
        topics = tuple(wire.CreatableTopic(f"t{self.topics + one}", partitions, REPLICATION) for one in range(count))
        await self.worker.ask(apis.CREATE_TOPICS, 7, wire.CreateTopicsRequest(topics))
        self.topics += count
        self.partitions += count * partitions

    async def fill(self, partitions: int) -> None:
        while self.partitions < partitions:
            await self.create(TOPICS_AT_ONCE, PARTITIONS)

    async def fence(self) -> None:
        """Fence a broker that never was, so that it is in the ISR of all its partitions."""
        broker_id = max(self.epochs)
        await self.beat(self.worker, broker_id, want_fence=True)
        del self.epochs[broker_id]

    async def demote(self) -> None:
        """Demote a broker that was never fenced or demoted. Only YAKt can, at the active controller's line port."""
        # Replicas are placed on neighbouring brokers, so the broker must not be next to a fenced or demoted one.
        broker_id = next(one for one in BROKERS[1::REPLICATION] if one in self.epochs)
        async with open_client(str(self.voters[self.worker.ports[0]].line_address)) as client:
            answer = await client.ask_line(f"BROKER DEMOTE {broker_id}", timeout=PATIENCE_S)
        assert answer.pairs["moved"] > answer.pairs["staying"] == 0, answer
        del self.epochs[broker_id]

    async def delete(self) -> None:
        """Delete the newest topic, which is a large one."""
        self.topics -= 1
        self.partitions -= LARGE
        await self._delete([self.topics])

    async def _delete(self, numbers: Sequence[int]) -> None:
        request = wire.DeleteTopicsRequest(topic_names=tuple(f"t{number}" for number in numbers), timeout_ms=60_000)
        await self.worker.ask(apis.DELETE_TOPICS, 5, request)

    def cpu_ticks(self) -> CpuTicks:
        return CpuTicks.of(voter.process.pid for voter in self.voters.values())

    async def warm_up(self) -> None:
        """Create topics, fence a broker and delete the topics again, until the JVMs have nearly stopped compiling."""
        share = 1.0
        with trio.fail_after(WARMING_LIMIT_S):
            while share >= WARM_SHARE:
                before, until = self.cpu_ticks(), trio.current_time() + WARMING_S
                while trio.current_time() < until:
                    await self.fill(LARGE)
                    await self.create(1, LARGE)
                    for want_fence in (True, False):
                        for broker_id in BROKERS[-3:]:
                            await self.beat(self.worker, broker_id, want_fence=want_fence)
                    await self._delete(range(self.topics))
                    self.topics = self.partitions = 0
                share = self.cpu_ticks().compiler_share_since(before)
                print(f"kafka warms up: its compiler threads use {share:.1%} of its CPU time", flush=True)

    async def fail_over(self) -> None:
        """Kill the active controller, which has answered the last request, and wait for a commit."""
        await self.voters[self.worker.ports[0]].kill()
        await self.create(1, 1)

    async def restart(self) -> None:
        """Kill and start all voters, and wait for a commit."""
        for voter in self.voters.values():
            with suppress(ProcessError):  # the failover has killed one already
                await voter.kill()
        for voter in self.voters.values():
            voter.start(self.nursery)
        await self.create(1, 1)

    async def time(self, work: Callable[[], Awaitable[None]], rounds: int = 1) -> str:
        """The median time of some work, and the longest that a heartbeat has taken meanwhile."""
        took: list[float] = []
        waits = [0.0]

        async def send_heartbeats() -> None:
            while len(took) < rounds:
                sent_at = trio.current_time()
                await self.beat(self.bystander, BROKERS[0])
                waits.append(trio.current_time() - sent_at)
                await trio.sleep(POLL_S)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(send_heartbeats)
            for _ in range(rounds):
                began = trio.current_time()
                await work()
                took.append(trio.current_time() - began)
        return f"{statistics.median(took):.2f} s; a heartbeat took at most {max(waits):.2f} s"

    async def time_writes(self, work: Callable[[], Awaitable[None]], rounds: int = ROUNDS) -> str:
        """As `time`, with the share of the CPU time that JVMs have spent on compiling."""
        before = self.cpu_ticks()
        times = await self.time(work, rounds)
        return f"{times}; compiler {self.cpu_ticks().compiler_share_since(before):.1%}"


def resident_kb(process: Process) -> int:
    assert process.process is not None
    status = Path(f"/proc/{process.process.pid}/status").read_text()
    found = re.search(r"VmRSS:\s+(\d+)", status)
    assert found is not None
    return int(found[1])


def _port(config: Config) -> int:
    assert config.kafka is not None
    return config.kafka.listen.port


@asynccontextmanager
async def yakt_voters(
    configs: Sequence[Config], directory: Path, release: str = ""
) -> AsyncIterator[Sequence[Process]]:
    sources = check_out(release, directory) if release else SOURCES
    settings = attrs.evolve(configs[0].controller, broker_session_timeout_ms=SESSION_MS)
    patient = [attrs.evolve(config, controller=settings, http=None) for config in configs]
    async with open_cluster(
        patient, directory, lambda line: None, command=lambda path: serve_file(sources, path)
    ) as cluster:
        yield list(cluster.nodes.values())


@asynccontextmanager
async def kafka_voters(configs: Sequence[Config], directory: Path) -> AsyncIterator[Sequence[Process]]:
    release = find_release("4.3.1", print)
    controllers = [
        UntunedController(
            id=config.node.id, port=_port(config), voters=[f"{one.node.id}@127.0.0.1:{_port(one)}" for one in configs],
            data=config.node.data, release=release, log_path=directory / f"controller{config.node.id}.log",
            report=lambda line: None, heap="3g", more={"broker.session.timeout.ms": str(SESSION_MS)},
        )
        for config in configs
    ]  # fmt: skip
    with running_tools(release) as tools:
        for controller in controllers:
            controller.format(tools, configs[0].cluster.id, *AT_3_9)
    yield controllers


QUORUMS = {"yakt": yakt_voters, "kafka": kafka_voters}


async def measure(name: str, sizes: Sequence[int], directory: Path, restarts: bool) -> None:
    """Let a new cluster grow from size to size, and print the figures of each."""
    configs = configs_like_kafka(directory, nodes=3, base_port=0)
    ports = list(map(_port, configs))
    start = QUORUMS.get(name) or partial(yakt_voters, release=name)
    async with start(configs, directory) as voters, trio.open_nursery() as nursery:
        try:
            for voter in voters:
                voter.start(nursery)
            await processes.wait_serving(voters, PATIENCE_S)
            by_port = dict(zip(ports, voters, strict=True))
            cluster = GrowingCluster(by_port, nursery, LeaderClient(ports), LeaderClient(ports))
            await cluster.register(configs[0].cluster.id)
            if name == "kafka":
                await cluster.warm_up()
            for size in sizes:
                say = partial(print, f"{name}, {size:,} partitions:", flush=True)
                say(
                    f"create the last {size - cluster.partitions:,}:",
                    await cluster.time_writes(partial(cluster.fill, size), 1),
                )
                say(f"memory of a voter: {max(map(resident_kb, voters)) / 1024:.0f} MB")
                affected = size * REPLICATION // len(BROKERS)
                say(f"fence a broker with {affected:,} of them:", await cluster.time_writes(cluster.fence))
                if name == "yakt":
                    say("demote such a broker:", await cluster.time_writes(cluster.demote))
                say(f"create a topic with {LARGE:,}:", await cluster.time_writes(partial(cluster.create, 1, LARGE)))
                say("delete it:", await cluster.time_writes(cluster.delete))
            if restarts:  # only at the end, because Kafka is cold afterwards
                say("fail over:", await cluster.time(cluster.fail_over))
                say("restart all voters:", await cluster.time(cluster.restart))
        finally:
            processes.kill_all(voters)


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.kafka.lab.scale", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--partitions", default="10000,100000,1000000", help="the sizes, ascending")
    parser.add_argument("--only", choices=QUORUMS)
    parser.add_argument("--no-restart", action="store_true", help="leave out the failover and the restart")
    parser.add_argument("--before", metavar="COMMIT", help="measure this earlier release of YAKt too")
    arguments = parser.parse_args()
    sizes = [int(size) for size in arguments.partitions.split(",")]
    names = [arguments.only] if arguments.only else list(QUORUMS)
    for name in [arguments.before, *names] if arguments.before else names:
        with tempfile.TemporaryDirectory(prefix="yakt-scale-") as directory:
            trio.run(measure, name, sizes, Path(directory), not arguments.no_restart)


if __name__ == "__main__":
    main()
