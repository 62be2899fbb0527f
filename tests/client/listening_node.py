"""A line listener with a fake service in its own thread, for clients that block or run as processes."""

import socket
import threading
from collections.abc import Callable

import trio

from tests.line.service import FakeService
from yakt.line.port.listener import ServerInfo, serve

HANGS_S = 60
"""A busy machine takes ten seconds to start a process."""


class ListeningNode:
    """Serves until `stop`. `do` runs a function in its thread, which owns the service."""

    def __init__(self) -> None:
        listening = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{listening.getsockname()[1]}"
        self.service = FakeService()
        self._started = threading.Event()
        self._thread = threading.Thread(target=trio.run, args=(self._run, listening))
        self._thread.start()
        self._started.wait()

    async def _run(self, listening: socket.socket) -> None:
        self._token = trio.lowlevel.current_trio_token()
        with trio.CancelScope() as self._scope:
            self._started.set()
            await serve(self.service, [listening], ServerInfo(node=1, cluster="test", server="yakt/0"))

    def do(self, work: Callable[[], None]) -> None:
        trio.from_thread.run_sync(work, trio_token=self._token)

    def wait_until(self, holds: Callable[[], bool]) -> None:
        """Wait until it holds; checked after each request."""

        async def wait() -> None:
            with trio.fail_after(HANGS_S):
                while not holds():
                    await self.service.asked_for.wait()

        trio.from_thread.run(wait, trio_token=self._token)

    def wait_asked(self, command: object) -> None:
        """Wait until this is the last command that was received."""
        self.wait_until(lambda: bool(self.service.seen) and self.service.seen[-1][0].command == command)

    def stop(self) -> None:
        if self._thread.is_alive():
            self.do(self._scope.cancel)
            self._thread.join()
