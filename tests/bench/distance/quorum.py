"""The running voters of one system, each at its own site. The clients are near all of them."""

import itertools
import signal
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from pathlib import Path

import attrs
import trio

from tests.bench.distance.clients import Client, RequestError
from tests.bench.distance.links import Link, Sites
from tests.bench.distance.topology import Topology
from yakt.lab.dev.die_with_parent import set_death_signal
from yakt.lab.dev.processes import describe_end

POLL_S = 0.01


@attrs.frozen
class Leader:
    voter: int
    epoch: int
    committed_at: float
    """When this leader acknowledged the write, on Trio's clock."""


@attrs.define(eq=False)
class Quorum:
    """No method has a time limit of its own."""

    name: str
    directory: Path
    hosts: dict[int, str]
    commands: dict[int, list[str]]
    client_class: type[Client]
    sites: Sites
    """A voter's site has its host as its name."""
    processes: dict[int, subprocess.Popen] = attrs.field(factory=dict)
    """Of the voters that are meant to run."""

    def connect(self, topology: Topology, link: Link) -> None:
        """Join the voters by such links, but with the round trips of the topology."""
        for voter, other in itertools.combinations(self.hosts, 2):
            round_trip_ms = topology.round_trip_ms(voter, other)
            own = attrs.evolve(link, round_trip_ms=round_trip_ms, jitter_ms=min(link.jitter_ms, round_trip_ms))
            self.sites.connect(self.hosts[voter], self.hosts[other], own)

    def cut_off(self, voter: int) -> AbstractContextManager[None]:
        return self.sites.cut(self.hosts[voter], *self.hosts.values())

    def client(self, voter: int) -> AbstractContextManager[Client]:
        return closing(self.client_class(voter, self.hosts[voter]))

    def start(self) -> None:
        """Start the voters that do not run."""
        for voter in self.hosts.keys() - self.processes.keys():
            # A pipe would make the load wait for Kafka's log, which has a line for each write.
            with (self.directory / f"voter{voter}.log").open("ab") as log:
                self.processes[voter] = subprocess.Popen(
                    self.commands[voter],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                    preexec_fn=set_death_signal,
                )

    def kill_all(self) -> None:
        while self.processes:
            _, process = self.processes.popitem()
            process.kill()
            process.wait()

    @contextmanager
    def signalled(self, voter: int, number: signal.Signals) -> Iterator[None]:
        """Afterwards, a suspended voter continues, and any other has ended."""
        process = self.processes.pop(voter)
        process.send_signal(number)
        try:
            yield
        finally:
            if number == signal.SIGSTOP:
                process.send_signal(signal.SIGCONT)
                self.processes[voter] = process
            else:
                process.kill()
                process.wait()

    def check_running(self) -> None:
        """Raises ChildProcessError if a voter has ended by itself."""
        for voter, process in self.processes.items():
            if process.poll() is not None:
                raise ChildProcessError(f"{self.name}: voter {voter} {describe_end(process.returncode)} unexpectedly")

    async def write(self) -> Leader:
        """Commit a write at whichever voter leads, as early as that is possible.

        Each voter is asked separately. A client's own timeouts, and its search for the leader, would otherwise be
        measured too.
        """
        leaders = []

        async def try_at(voter):
            with self.client(voter) as client:
                while True:
                    with suppress(RequestError):
                        if (await client.status()).leads:
                            await client.write()
                            committed_at = trio.current_time()
                            status = await client.status()
                            if status.leads:
                                leaders.append(Leader(voter, status.epoch, committed_at))
                                nursery.cancel_scope.cancel()
                    self.check_running()
                    await trio.sleep(POLL_S)

        async with trio.open_nursery() as nursery:
            for voter in self.processes:
                nursery.start_soon(try_at, voter)
        return leaders[0]

    async def wait_caught_up(self) -> None:
        """Wait until each voter has what the longest log has now."""
        await self.write()
        goal = 0
        while True:
            log_ends = {}
            with suppress(RequestError):
                for voter in self.hosts:
                    with self.client(voter) as client:
                        log_ends |= (await client.status()).log_ends
                goal = goal or max(log_ends.values(), default=0)
                if goal and min(log_ends.get(voter, 0) for voter in self.hosts) >= goal:
                    return
            self.check_running()
            await trio.sleep(0.1)
