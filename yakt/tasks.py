"""Keeps the failure of one task from ending a node. Only a storage or replay error may do that.

In Trio, an exception that leaves a task cancels all others. But all nodes of a cluster tend to meet the same trouble at
the same time, such as a directory whose permissions were changed, so a minor task could end the whole cluster. Each
task of a node is therefore started in one of two ways:

- `start_supervised` is for a task that lasts. It is started again after a failure, so it must keep what it has to
  remember outside its own call.
- `ContainFailure` goes around work that is done once, such as serving one connection. That work is given up.

The driver's own tasks, which are its timer and its flusher, use neither. After any error inside the driver, the log or
the image may be wrong. `Driver.fail` then ends the node, even if the task that called the driver has caught the error.
"""

from collections.abc import Awaitable, Callable
from typing import TypeVarTuple

import trio

from yakt.errors import ReadError, ReplayError, StorageError
from yakt.ids import Instant
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter

PAUSE_MIN_S, PAUSE_MAX_S = 0.05, 1.0
"""The pause before a task starts again. It doubles while the task keeps failing."""
RECOVERED_S = 10.0
"""A task that fails after running for this long gets the shortest pause again."""

_Arguments = TypeVarTuple("_Arguments")
_log_limiter = trio.lowlevel.RunVar[LogLimiter]("log limiter of failed tasks")


def start_supervised(
    nursery: trio.Nursery, name: str, work: Callable[[*_Arguments], Awaitable[object]], *arguments: *_Arguments
) -> None:
    """Run `work` in a new task until it returns, and start it again after each failure. `name` is for the log."""

    async def supervise() -> None:
        pause_s = PAUSE_MIN_S
        while True:
            started_at = trio.current_time()
            with ContainFailure(name):
                await work(*arguments)
                return
            if trio.current_time() - started_at >= RECOVERED_S:
                pause_s = PAUSE_MIN_S
            await trio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    nursery.start_soon(supervise, name=name)


class ContainFailure:
    """Logs an error of its `with` block, at a limited rate, and continues after it.

    ReplayError propagates, and so does every StorageError except ReadError.
    """

    def __init__(self, name: str) -> None:
        self._name = name

    def __enter__(self) -> None:
        pass

    def __exit__(self, _type: object, raised: BaseException | None, _traceback: object) -> bool:
        if raised is None:
            return False
        group = BaseExceptionGroup("", [raised])
        errors, cancellations = group.split(Exception)
        if errors is None or group.subgroup(_is_fatal) is not None:
            return False
        _log_failure(self._name, errors)
        if cancellations is not None:
            raise cancellations from None
        return True


def _is_fatal(error: BaseException) -> bool:
    return isinstance(error, StorageError | ReplayError) and not isinstance(error, ReadError)


def _log_failure(name: str, exc: Exception) -> None:
    while isinstance(exc, ExceptionGroup) and len(exc.exceptions) == 1:
        exc = exc.exceptions[0]
    try:
        limiter = _log_limiter.get()
    except LookupError:
        _log_limiter.set(limiter := LogLimiter())
    # An OSError says what is wrong with the machine. Anything else is probably a bug, whose report needs a traceback.
    traceback = {} if isinstance(exc, OSError | ReadError) else {"exc_info": exc}
    now, reason = Instant(trio.current_time()), f"{type(exc).__name__}: {exc}"
    limiter.log(logger.error, name, now, "a task has failed", task=name, reason=reason, **traceback)
