"""Both clients behind one blocking interface, so that one test covers both."""

from collections.abc import Callable
from contextlib import aclosing, closing
from typing import Any

import pytest
import trio

from yakt.client import BlockingClient, Event, Reply, open_client

HANGS_S = 60


class Blocking:
    """Each call has a client of its own."""

    def __init__(self, servers: str, **options: Any) -> None:
        self.servers = servers
        self.options = options

    def call(self, method: str, *words: Any, **keys: Any) -> Reply:
        with BlockingClient(self.servers, **self.options) as client:
            return getattr(client, method)(*words, **keys)

    def ask(self, *words: Any, **keys: Any) -> Reply:
        return self.call("ask", *words, **keys)

    def watch(self, is_last: Callable[[Event], object], **keys: Any) -> list[Event]:
        """The events up to the one for which `is_last` is true."""
        taken = []
        with BlockingClient(self.servers, **self.options) as client, closing(client.watch(**keys)) as events:
            while not taken or not is_last(taken[-1]):
                taken.append(next(events))
        return taken


class UnderTrio(Blocking):
    def call(self, method: str, *words: Any, **keys: Any) -> Reply:
        async def call() -> Reply:
            async with open_client(self.servers, **self.options) as client:
                return await getattr(client, method)(*words, **keys)

        return trio.run(call)

    def watch(self, is_last: Callable[[Event], object], **keys: Any) -> list[Event]:
        async def watch() -> list[Event]:
            taken = []
            with trio.fail_after(HANGS_S):
                async with (
                    open_client(self.servers, **self.options) as client,
                    aclosing(client.watch(**keys)) as events,
                ):
                    while not taken or not is_last(taken[-1]):
                        taken.append(await anext(events))
            return taken

        return trio.run(watch)


each_client = pytest.mark.parametrize("client_of", [Blocking, UnderTrio])
