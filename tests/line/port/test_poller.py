"""Whose turn it is, with each way of asking the operating system."""

import socket
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, closing

import pytest
import trio
import trio.testing

from yakt.line.port.poller import AGAIN, DUE, READ, WRITE, Poller
from yakt.net import readiness


class Sockets:
    """Pairs of sockets with one end at a poller, and the reasons for which their handlers were called."""

    def __init__(self, poller: Poller, stack: ExitStack) -> None:
        self.poller = poller
        self.calls: list[tuple[int, int]] = []
        self._stack = stack

    def add(self, *, is_readable: bool = False, then: Callable[[int], None] = lambda fd: None) -> int:
        near, far = (self._stack.enter_context(end) for end in socket.socketpair())
        if is_readable:
            far.send(b"x")

        def handle(reason: int) -> None:
            self.calls.append((near.fileno(), reason))
            then(near.fileno())

        self.poller.add(near.fileno(), READ, handle)
        return near.fileno()

    def run_pass(self) -> list[tuple[int, int]]:
        self.calls = []
        self.poller.run_pass()
        return self.calls


@pytest.fixture(params=[readiness.best_readiness, readiness.SelectorReadiness])
async def sockets(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Sockets]:
    monkeypatch.setattr(readiness, "best_readiness", request.param)
    monkeypatch.setattr("yakt.budget.has_time", lambda _: True)
    with closing(Poller()) as poller, ExitStack() as stack:
        yield Sockets(poller, stack)


async def test_only_what_is_in_the_mask_is_reported(sockets: Sockets) -> None:
    fd = sockets.add(is_readable=True)
    for mask in (READ, 0, WRITE, READ | WRITE, 0):
        sockets.poller.modify(fd, mask)
        assert sockets.run_pass() == ([(fd, mask)] if mask else [])
    sockets.poller.remove(fd)


async def test_a_client_that_is_dropped_by_another_during_a_pass_has_no_turn(sockets: Sockets) -> None:
    """The pass raised StopIteration, which ended the node."""

    def drop_others(own: int) -> None:
        while others := [fd for fd in fds if fd != own]:
            fds.remove(others[0])
            sockets.poller.remove(others[0])

    fds = [sockets.add(is_readable=True, then=drop_others) for _ in range(3)]
    assert len(sockets.run_pass()) == 1
    sockets.poller.modify(fds[0], 0)
    fds += [sockets.add(), sockets.add()]
    for fd in fds:
        sockets.poller.call_again(fd)
        sockets.poller.call_at(fd, trio.current_time() + 60)
    assert sockets.run_pass() == [(fds[0], AGAIN)]


async def test_who_was_left_out_comes_first_in_the_next_pass(sockets: Sockets, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.budget.has_time", lambda _: False)
    fds = [sockets.add(is_readable=True) for _ in range(3)]
    assert sorted(fd for _ in fds for fd, _ in sockets.run_pass()) == fds


@pytest.mark.parametrize("reason", [AGAIN, DUE])
async def test_another_task_ends_the_wait(sockets: Sockets, reason: int) -> None:
    fd, poller = sockets.add(), sockets.poller
    for _ in range(2):
        with trio.fail_after(60):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(poller.wait)
                await trio.testing.wait_all_tasks_blocked()
                assert nursery.child_tasks
                if reason == AGAIN:
                    poller.call_again(fd)
                else:
                    poller.call_at(fd, trio.current_time())
        assert sockets.run_pass() == [(fd, reason)]
