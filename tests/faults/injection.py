"""Causes faults, and ends them. Any faults can overlap, except that those of one process take turns."""

import itertools
import math
import os
import shutil
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import trio

from tests.bench.crashes.cluster import say
from tests.faults.cluster import BROKER_PORT, CONTROLLER_PORT, PEER_PORT, Cluster
from tests.faults.history import Event, History
from tests.faults.report import describe_event
from tests.faults.safety import survives_loss
from tests.faults.schedule import BROKERS, LINK_FAULTS, Kind

SHUTDOWN_S = 30
"""A server that has not stopped by then is killed, as in Kubernetes."""
UNFLUSHED_S = 3
_PORTS = f"{{ {BROKER_PORT}, {PEER_PORT}, {CONTROLLER_PORT} }}"


class Injector:
    def __init__(self, cluster: Cluster, history: History) -> None:
        self._cluster = cluster
        self._history = history
        self._turns: dict[int, trio.Lock] = defaultdict(trio.Lock)
        self._tables = (f"fault{number}" for number in itertools.count())

    @contextmanager
    def recorded(self, kind: Kind, server: int, peers: tuple[int, ...] = ()) -> Iterator[Event]:
        event = Event(kind, server, time.time(), math.inf, peers)
        self._history.events.append(event)
        say(f"{event.start - self._history.start:6.0f} s  {describe_event(event)}")
        try:
            yield event
        finally:
            event.end = time.time()

    async def inject(self, kind: Kind, server: int, seconds: float, peers: tuple[int, ...] = ()) -> None:
        """Returns when the fault is over."""
        with self.recorded(kind, server, peers) as event:
            if kind in (*LINK_FAULTS, Kind.CUT_SITE):
                with self._broken_links(event):
                    await trio.sleep(seconds)
            elif kind in (Kind.HANG_DISK, Kind.HANG_SYNCS, Kind.HANG_DATA_DISK):
                directories = self._cluster.servers[server].data[1:] if kind is Kind.HANG_DATA_DISK else ()
                with self._cluster.disks[server].hanging(*directories, only_syncs=kind is Kind.HANG_SYNCS):
                    await trio.sleep(seconds)
            else:
                async with self._turns[server]:
                    stop = self._power_off if kind is Kind.POWER_OFF_SITE else self._interrupt
                    await stop(event, seconds)
                await self._cluster.servers[server].wait_while("starting")

    @contextmanager
    def _broken_links(self, event: Event) -> Iterator[None]:
        machine = self._cluster.machines[event.server]
        hosts = [self._cluster.hosts[one] for one in event.peers]
        incoming, outgoing = (f"ip {field} {{ {', '.join(hosts)} }}" for field in ("saddr", "daddr"))
        match event.kind:
            case Kind.CUT_INCOMING:
                outgoing = None
            case Kind.BLOCK_PORT:
                incoming += f" tcp dport {_PORTS}"
                outgoing += f" tcp sport {_PORTS}"
            case Kind.DELAY:
                # TCP repeats what is dropped, so old requests arrive late, after their retries on new connections.
                ports = ", ".join(f"{own} . {other}" for own, other in _connections(machine.enter)) or "0 . 0"
                incoming += f" tcp dport . tcp sport {{ {ports} }}"
                outgoing += f" tcp sport . tcp dport {{ {ports} }}"
        table = next(self._tables)
        machine.drop(incoming, outgoing, table)
        yield
        machine.heal(table)

    async def _power_off(self, event: Event, seconds: float) -> None:
        process = self._cluster.servers[event.server]
        is_broker = event.server in BROKERS
        flushed = _segment_sizes(process.data[1]) if is_broker else {}
        await trio.sleep(UNFLUSHED_S)

        # A machine without power closes no connection and refuses none, so nobody can tell that the process has ended.
        with self._broken_links(event):
            if process.state != "down":
                await process.kill()
            await trio.sleep(seconds)

        if is_broker:
            self._lose_records(event, flushed)
        process.start(self._cluster.nursery)

    async def _interrupt(self, event: Event, seconds: float) -> None:
        process = self._cluster.servers[event.server]
        flushed = {}
        if event.kind is Kind.LOSE_TAIL:
            flushed = _segment_sizes(process.data[1])
            await trio.sleep(UNFLUSHED_S)
        if process.state == "down":
            pass  # It has ended by itself, which is already among the problems.
        elif event.kind is Kind.PAUSE:
            process.pause()
        elif event.kind is Kind.RESTART:
            process.terminate()
            with trio.move_on_after(SHUTDOWN_S):
                await process.wait_until("down")
        if process.state not in ("down", "paused"):
            await process.kill()
        await trio.sleep(seconds)
        if event.kind in (Kind.LOSE_TAIL, Kind.LOSE_DISK):
            self._lose_records(event, flushed)
        process.start(self._cluster.nursery)

    def _lose_records(self, event: Event, flushed: dict[Path, int]) -> None:
        ongoing = [one for one in self._history.events if one.end == math.inf]
        if not survives_loss(event.server, self._cluster.metadata(), ongoing):
            say(f"broker {event.server} keeps its records, because no other replica is sure to have them")
            if event.kind is not Kind.POWER_OFF_SITE:
                event.kind = Kind.KILL
        elif event.kind is Kind.LOSE_DISK:
            for directory in self._cluster.servers[event.server].data:
                shutil.rmtree(directory)
        else:
            for path, size in flushed.items():
                with suppress(FileNotFoundError):
                    os.truncate(path, min(size, path.stat().st_size))


def _connections(enter: tuple[str, ...]) -> set[tuple[str, ...]]:
    """The local and the remote port of each open connection of a machine."""
    listing = subprocess.run([*enter, "ss", "-Htn"], check=True, capture_output=True, text=True).stdout
    return {tuple(address.rpartition(":")[2] for address in line.split()[3:5]) for line in listing.splitlines()}


def _segment_sizes(data: Path) -> dict[Path, int]:
    sizes = {}
    for directory in data.iterdir():
        with suppress(FileNotFoundError):  # The broker is deleting that replica.
            sizes |= {path: path.stat().st_size for path in directory.glob("*.log")}
    return sizes
