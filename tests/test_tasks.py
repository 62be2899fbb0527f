"""A supervised task is started again after a failure, unless that is a storage or replay error."""

import pytest
import trio

from tests.logs import capture_logs
from yakt.errors import ReplayError, StorageError
from yakt.tasks import ContainFailure, start_supervised


async def test_a_task_that_keeps_failing_is_retried_and_logged_at_a_limited_rate(nursery, autojump_clock):
    attempts = []

    async def work():
        attempts.append(trio.current_time())
        raise OSError(13, "Permission denied")

    with capture_logs() as logs:
        start_supervised(nursery, "watcher", work)
        await trio.sleep(59)
    assert 59 <= len(attempts) <= 65
    assert len(logs) == 6
    assert logs[0]["reason"] == "PermissionError: [Errno 13] Permission denied"
    assert logs[-1]["suppressed"] == 9


async def test_a_task_that_returns_is_not_started_again_and_a_bug_is_logged_with_its_traceback(autojump_clock):
    faults = [KeyError("bug")]

    async def work():
        if faults:
            raise faults.pop()

    with capture_logs() as logs:
        async with trio.open_nursery() as nursery:
            start_supervised(nursery, "once", work)
    assert [type(log["exc_info"]) for log in logs] == [KeyError]


@pytest.mark.parametrize("error", [StorageError, ReplayError, KeyboardInterrupt])
@pytest.mark.parametrize("is_in_group", [False, True])
async def test_storage_errors_replay_errors_and_interrupts_pass(error, is_in_group):
    raised = BaseExceptionGroup("", [OSError(), error()]) if is_in_group else error()
    with capture_logs(), pytest.raises((error, BaseExceptionGroup)) as caught, ContainFailure("any"):
        raise raised
    assert BaseExceptionGroup("", [caught.value]).subgroup(error) is not None


async def test_a_task_that_fails_while_it_is_cancelled_ends(autojump_clock):
    async def work():
        try:
            await trio.sleep_forever()
        finally:
            raise OSError("while closing")

    with capture_logs() as logs, trio.move_on_after(1):
        async with trio.open_nursery() as nursery:
            start_supervised(nursery, "closing", work)
    assert len(logs) == 1
