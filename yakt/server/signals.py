"""Signal handling: SIGTERM and SIGINT start a controlled shutdown, and other common signals do not end the node."""

import signal
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import trio

from yakt.logger import logger
from yakt.tasks import ContainFailure

STOP = frozenset({signal.SIGTERM, signal.SIGINT})
IGNORED = frozenset({signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2})
"""A closed terminal, logrotate and `systemctl reload` send these. By default each of them would end the process."""


async def handle_signals(
    stop: trio.Event, hang_up: Callable[[], None] | None = None, *, task_status: trio.TaskStatus[None]
) -> None:
    """Set `stop` when the node is told to stop, call `hang_up` on SIGHUP, and log the signals that have no effect;
    until cancelled."""
    with trio.open_signal_receiver(*STOP, *IGNORED) as signals:
        task_status.started()
        async for number in signals:
            with ContainFailure("signals"):  # Without this task, a signal would end the process at once.
                if number in STOP:
                    stop.set()
                elif number == signal.SIGHUP and hang_up is not None:
                    hang_up()
                else:
                    name = signal.Signals(number).name
                    logger.warning("signal ignored; restart the node to apply a changed configuration", signal=name)


@asynccontextmanager
async def until(stop: trio.Event) -> AsyncIterator[None]:
    """Cancel the block when `stop` is set. Exceptions from the block are raised in an exception group."""

    async def cancel_at_stop() -> None:
        await stop.wait()
        nursery.cancel_scope.cancel()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(cancel_at_stop)
        yield
        nursery.cancel_scope.cancel()
