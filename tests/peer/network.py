"""A network of memory streams for the links between nodes."""

import math

import trio
import trio.testing

from yakt.peer.dial import Dial


class Listener(trio.abc.Listener[trio.abc.Stream]):
    """Accepts connections over memory streams."""

    def __init__(self) -> None:
        self.dialled, self._accepted = trio.open_memory_channel[trio.abc.Stream](math.inf)

    async def accept(self) -> trio.abc.Stream:
        return await self._accepted.receive()

    async def aclose(self) -> None:
        self._accepted.close()
        await trio.lowlevel.checkpoint()


class Network:
    """Connects nodes to those that listen. `dials` has the time of each attempt."""

    def __init__(self) -> None:
        self.listeners: dict[int, Listener] = {}
        self.dials: list[tuple[int, float]] = []
        self.streams: list[trio.abc.Stream] = []

    def listen(self, node: int) -> Listener:
        self.listeners[node] = Listener()
        return self.listeners[node]

    async def connect(self, node: int) -> trio.abc.Stream:
        await trio.lowlevel.checkpoint()
        self.dials.append((node, trio.current_time()))
        if node not in self.listeners:
            raise OSError(f"node {node}: connection refused")
        here, there = trio.testing.memory_stream_pair()
        self.streams += (here, there)
        self.listeners[node].dialled.send_nowait(there)
        return here

    def dial(self, node: int) -> Dial:
        return lambda: self.connect(node)

    def cut(self) -> None:
        """Break every stream there is."""
        for stream in self.streams:
            assert isinstance(stream, trio.StapledStream)
            stream.send_stream.close()
        self.streams.clear()
