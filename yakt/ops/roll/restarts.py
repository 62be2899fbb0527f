"""The restarts of one round: runs the commands, and waits until each has succeeded and its server was seen to stop."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

import trio

from yakt.metadata.reasons import ReasonCode
from yakt.ops.brokers.broker_links import ContactLost
from yakt.ops.brokers.liveness import Liveness, Prober
from yakt.ops.follow.quorum_rows import SILENT_MS
from yakt.ops.roll.report import Report
from yakt.ops.roll.restart_command import RestartProcess
from yakt.ops.roll.roll_file import Entry, RollFile, RollFileError
from yakt.ops.roll.rounds import Server
from yakt.ops.roll.stop_watcher import StopWatcher

POLL_S = 0.2
SLOW_COMMAND_S = 10.0
"""After this time, the roll says that it is waiting for a command."""


class Restarts:
    """One round. `commands` has the words for each server, and `voters` is the size of the quorum."""

    def __init__(self, commands: Mapping[Server, Sequence[str]], voters: int, file: RollFile, report: Report) -> None:
        self.watchers = {server: StopWatcher(server.address) for server in commands}
        self.processes: dict[Server, RestartProcess] = {}
        self._commands = commands
        self._voters = voters
        self._file = file
        self._report = report
        self._failures: list[str] = []
        self._epoch_seen_at: dict[int, float] = {}

    def close(self) -> None:
        """Close the watchers' connections. Commands keep running."""
        for watcher in self.watchers.values():
            watcher.close()

    async def run(self, prober: Prober, timeout_s: float) -> list[str]:
        """Restart the servers, and return the failures. One failure does not end the wait for the other servers."""
        async with trio.open_nursery() as observers:
            observers.start_soon(self._poll_cluster, prober)
            async with trio.open_nursery() as restarts:
                for server, words in self._commands.items():
                    try:
                        self.processes[server] = RestartProcess(words, self._file.descriptor)
                    except OSError as exc:
                        self._failures.append(f"the command for {server} cannot be started: {exc.strerror}")
                        break
                    observers.start_soon(self.watchers[server].watch)
                    restarts.start_soon(self._attend, server, timeout_s)
            observers.cancel_scope.cancel()
        return self._failures

    async def _attend(self, server: Server, timeout_s: float) -> None:
        failure = await self._wait_for_command(server, timeout_s) or await self._wait_for_stop(server, timeout_s)
        if failure is not None:
            self._failures.append(failure)
            return
        try:
            self._file.record(Entry(server.id, "restarted", self.watchers[server].is_reachable))
        except RollFileError as exc:
            self._failures.append(str(exc))

    async def _wait_for_command(self, server: Server, timeout_s: float) -> str | None:
        process = self.processes[server]
        with trio.move_on_after(timeout_s):
            with trio.move_on_after(SLOW_COMMAND_S):
                await process.wait()
            if process.is_running:
                self._report.waiting(f"the command for {server} is still running")
                await process.wait()
        if process.is_running:
            return f"the command for {server} is still running after {timeout_s:g} s"
        if process.status:
            return f"the command for {server} has failed with status {process.status}: start the server if it is down"
        return None

    async def _wait_for_stop(self, server: Server, timeout_s: float) -> str | None:
        watcher = self.watchers[server]
        reason = f"the command has succeeded, but {server} was not seen to stop: check that the command restarts it"
        if not watcher.is_reachable:
            reason += (
                ". Its listener cannot be reached from here, so a restart within 2 s goes unnoticed: let the command "
                "pause for 5 s between stop and start"
            )
        with trio.move_on_after(timeout_s):
            if not watcher.stopped.is_set():
                self._report.waiting(reason)
            await watcher.stopped.wait()
        return None if watcher.stopped.is_set() else reason

    async def _poll_cluster(self, prober: Prober) -> None:
        while True:
            if awaited := [server for server, watcher in self.watchers.items() if watcher.awaits_report]:
                with suppress(ContactLost):
                    liveness = await prober.probe(asks_each_broker=False)
                    for server in awaited:
                        if self._is_reported_down(server, liveness):
                            self.watchers[server].stopped.set()
            await trio.sleep(POLL_S)

    def _is_reported_down(self, server: Server, liveness: Liveness) -> bool:
        quorum = liveness.quorum
        if quorum is None:
            # A quorum of one or two has no leader that could report the silence of a voter.
            return server.role != "broker" and self._voters <= 2
        if server.role != "controller" and liveness.doubt is None and server.id not in liveness.unfenced:
            return True
        epoch_age_s = trio.current_time() - self._epoch_seen_at.setdefault(quorum.epoch, trio.current_time())
        problem = quorum.reports.get(server.id)
        if problem is None or problem.code != ReasonCode.VOTER_SILENT:
            return False
        # Right after an election, even a healthy voter may not have fetched from the new leader yet.
        return quorum.fetched_ms[server.id] >= 0 or epoch_age_s * 1000 > SILENT_MS
