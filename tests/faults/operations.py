"""What an operator does during the faults. A command may be refused, but what has begun must be possible to undo."""

import itertools

import trio

from tests.faults import placement
from tests.faults.clients import Clients
from tests.faults.cluster import Cluster, Program
from tests.faults.history import PARTITIONS, TOPIC, Event
from tests.faults.injection import Injector
from tests.faults.schedule import Kind
from tests.support.releases import run_release
from yakt.errors import RefusedError, YaktError


class Operator:
    def __init__(self, cluster: Cluster, clients: Clients, injector: Injector) -> None:
        self._cluster = cluster
        self._clients = clients
        self._injector = injector
        self._rolls = itertools.count(1)
        self._one_roll = trio.Lock()

    async def operate(self, kind: Kind, server: int, seconds: float) -> None:
        with self._injector.recorded(kind, server) as event:
            match kind:
                case Kind.REASSIGN:
                    event.refusal = await self._reassign(server)
                case Kind.HAND_OVER:
                    await self._try(event, f"QUORUM TRANSFER to={server}")
                case Kind.SNAPSHOT:
                    await self._try(event, "SNAPSHOT CREATE", server)
                case Kind.REMOVE_VOTER:
                    await self._try(event, f"QUORUM REMOVE id={server}")
                    await self._undo(f"QUORUM ENSURE id={server}", seconds)
                case Kind.DEMOTE:
                    await self._try(event, f"BROKER DEMOTE {server}")
                    await self._undo(f"BROKER PROMOTE {server}", seconds)
                case Kind.ROLL:
                    async with self._one_roll:
                        event.refusal = await self._roll(server, seconds)

    async def _try(self, event: Event, line: str, node: int | None = None) -> None:
        if error := await self._error_of(line, node):
            event.refusal = str(error)
            event.had_no_effect = isinstance(error, RefusedError) and not error.maybe

    async def _error_of(self, line: str, node: int | None = None) -> YaktError | None:
        try:
            await self._cluster.ask(line, node or self._cluster.metadata().leaders[-1][1])
        except YaktError as error:
            return error
        return None

    async def _undo(self, line: str, after_s: float) -> None:
        await trio.sleep(after_s)
        while await self._error_of(line):  # noqa: ASYNC110 (an operator repeats the command)
            await trio.sleep(2)

    async def _reassign(self, broker: int) -> str:
        partitions = self._cluster.metadata().partitions
        replicas = {one: partitions[f"{TOPIC}:{one}"][-1].replicas[:3] for one in PARTITIONS}
        moves = placement.moves(broker, replicas, self._cluster.options.has_sites)
        return "".join([await self._clients.reassign(*move) for move in moves.items()])

    async def _roll(self, server: int, seconds: float) -> str:
        """Roll this server and the active controller. The restart command only prints what is to be restarted."""
        cluster = self._cluster
        number = next(self._rolls)
        servers = ",".join(map(str, {server, cluster.metadata().leaders[-1][1]}))
        words = run_release(cluster.sources, "roll", str(cluster.directory / f"{number}.roll"), "--only", servers)
        words += ["--bootstrap-server", cluster.bootstrap, "--command-config", str(self._clients.properties)]
        words += ["--canary", "3", "--", "echo", "please restart {id}"]
        async with trio.open_nursery() as restarts:

            def on_line(line: str) -> None:
                if line.startswith("please restart "):
                    restarts.start_soon(self._injector.inject, Kind.RESTART, int(line.split()[-1]), 1)

            roll = Program(**cluster.identity("roll", number) | {"report": str}, words=words, on_line=on_line)
            roll.start(cluster.nursery)
            with trio.move_on_after(seconds):
                await roll.wait_until("down")
            if roll.state != "down":
                await roll.kill()
        return roll.last_log_lines()[-1].strip() if roll.process.returncode else ""
