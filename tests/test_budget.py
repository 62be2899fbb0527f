"""The budget is kept. Work takes time on a virtual clock, and a task that never asks stands for a voter's fetch."""

from collections import Counter
from itertools import count, cycle, pairwise

import pytest
import trio
import trio.testing

from tests.support.passes import longest_pass
from yakt import budget


@pytest.fixture
def clock(autojump_clock):
    return autojump_clock


async def work(clock, kind, seconds, done, name=None, pieces=1):
    for _ in range(pieces):
        await budget.wait(kind)
        clock.jump(seconds)
        done.append(name)


async def test_crowds_of_every_kind_leave_each_pass_short(clock) -> None:
    done = []
    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for kind in budget.KINDS:
            for _ in range(300):
                nursery.start_soon(work, clock, kind, 0.001, done, kind.name, 2)
    assert Counter(done) == {kind.name: 600 for kind in budget.KINDS}
    assert passes.seconds < 1.6 * budget.PASS_S  # 0.11 to 0.13 s, by the order in which Trio runs the tasks


async def test_passes_stay_short_in_a_process_that_is_repeatedly_suspended(clock) -> None:
    async def be_stopped() -> None:
        while True:
            clock.jump(0.06)
            await trio.lowlevel.checkpoint()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(be_stopped)
        for kind in budget.KINDS:
            for _ in range(300):
                nursery.start_soon(work, clock, kind, 0.001, [], None, 100)
        await trio.sleep(1)
        async with longest_pass() as passes:
            await trio.sleep(2)
        nursery.cancel_scope.cancel()
    assert passes.seconds < 1.4 * budget.PASS_S


async def test_other_work_does_not_use_up_the_slice_for_heartbeats(clock) -> None:
    await work(clock, budget.HEARTBEATS, 0.001, [])
    await work(clock, budget.COMMANDS, 0.05, [])
    assert budget.has_time(budget.HEARTBEATS)
    assert not budget.has_time(budget.COMMANDS)


async def test_brokers_that_have_caught_up_do_not_time_out_behind_the_downloads_of_others(clock) -> None:
    waits = []

    async def ask_again_and_again(kind) -> None:
        while True:
            waited_s = await budget.wait(kind)
            waits.append(waited_s if kind is budget.FETCHES else 0)
            clock.jump(0.001)
            await trio.lowlevel.checkpoint()

    with trio.move_on_after(8):
        async with trio.open_nursery() as nursery:
            for kind in (budget.HEARTBEATS, budget.COMMANDS, budget.CATCHING_UP, budget.REQUESTS) * 30:
                nursery.start_soon(ask_again_and_again, kind)
            for _ in range(500):
                nursery.start_soon(ask_again_and_again, budget.FETCHES)
    assert 1 < max(waits) < 2


async def test_a_heartbeat_does_not_stand_behind_bulk(clock) -> None:
    async with trio.open_nursery() as nursery:
        for _ in range(1000):
            nursery.start_soon(work, clock, budget.BULK, 0.01, [])
        await trio.sleep(1)
        assert await budget.wait(budget.HEARTBEATS) == 0
        assert await budget.wait(budget.BULK, is_begun=True) < 0.5
        await trio.sleep(0.1)
        assert await budget.wait(budget.BULK) > 5


async def test_tasks_that_come_again_and_again_take_turns(clock) -> None:
    done = []
    async with trio.open_nursery() as nursery:
        for name in range(100):
            nursery.start_soon(work, clock, budget.REQUESTS, 0.03, done, name, 30)
    assert len(set(done[:1000])) == 100


async def test_a_task_goes_on_while_the_slice_lasts(clock) -> None:
    done = []
    async with trio.open_nursery() as nursery:
        for name in "ab":
            nursery.start_soon(work, clock, budget.BULK, budget.BULK.slice_s / 10, done, name, 100)
    assert sum(one != other for one, other in pairwise(done)) <= 30


async def test_background_work_rests_most_of_the_time(clock) -> None:
    began = trio.current_time()
    await work(clock, budget.BACKGROUND, 0.001, [], pieces=1000)
    assert trio.current_time() - began == pytest.approx(1 + budget.BACKGROUND.rest, rel=0.05)


async def test_background_work_rests_only_briefly_after_the_process_was_suspended(clock) -> None:
    await work(clock, budget.BACKGROUND, 60, [])
    assert await budget.wait(budget.BACKGROUND) == pytest.approx(budget.REST_MAX_S)


@pytest.mark.parametrize(
    ("piece_s", "other_work_s", "skipped"), [(0.015, 0, budget.GAP_PASSES), (0.001, 0, 0), (0.015, 0.02, 0)]
)
async def test_a_long_turn_of_commands_lets_short_passes_go_first(clock, piece_s, other_work_s, skipped) -> None:
    assert budget.has_time(budget.COMMANDS)
    clock.jump(piece_s)
    answers = []
    for _ in range(budget.GAP_PASSES + 1):
        await trio.lowlevel.checkpoint()
        clock.jump(other_work_s)
        answers.append(budget.has_time(budget.COMMANDS))
    assert answers.index(True) == skipped


def test_only_work_that_nobody_waits_for_rests() -> None:
    assert [kind for kind in budget.KINDS if kind.rest] == [budget.BACKGROUND]


async def test_what_waits_is_told_and_those_who_gave_up_do_not_count(clock) -> None:
    done = []
    async with trio.open_nursery() as nursery:
        for _ in range(1000):
            nursery.start_soon(work, clock, budget.CONNECTIONS, 0.01, done)
        await trio.sleep(2)
        [backlog] = [one for one in budget.backlogs() if one.waiting]
        assert backlog == ("connections", 1000 - len(done), pytest.approx(2, abs=0.1))
        nursery.cancel_scope.cancel()
    assert len(done) < 300
    assert not any(one.waiting or one.seconds for one in budget.backlogs())


async def test_a_ticket_waits_until_it_is_put_in_line(clock) -> None:
    tickets, served = [], []

    async def wait_for_event():
        tickets.append(ticket := budget.Ticket(budget.FETCHES))
        await ticket.wait()
        served.append(ticket)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait_for_event)
        nursery.start_soon(wait_for_event)
        await trio.sleep(10)
        assert not served
        tickets[0].enqueue()
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    tickets[1].enqueue()
    assert served == tickets[:1]
    assert not any(one.waiting for one in budget.backlogs())


async def test_a_loop_that_has_time_can_be_cancelled(clock) -> None:
    with trio.CancelScope() as scope:
        scope.cancel()
        await budget.wait(budget.BULK)
    assert scope.cancelled_caught


async def test_background_work_that_waits_is_no_sign_of_load(clock) -> None:
    async with trio.open_nursery() as nursery:
        for kind, is_load in ((budget.BACKGROUND, False), (budget.BULK, True)):
            for _ in range(100):
                nursery.start_soon(work, clock, kind, 0.01, [])
            await trio.sleep(0.1)
            assert kind.name in {one.work for one in budget.backlogs() if one.waiting}
            assert budget.is_anybody_waiting() == is_load
        nursery.cancel_scope.cancel()


async def test_work_that_is_begun_waits_at_the_front_of_its_line(clock) -> None:
    done = []
    async with trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(work, clock, budget.BULK, 0.01, done)
        await trio.sleep(0.5)
        await budget.wait(budget.BULK, is_begun=True)
        clock.jump(0.01)
        before = len(done)
        await budget.wait(budget.BULK, is_begun=True)
        assert len(done) < before + 50 < 150
        nursery.cancel_scope.cancel()


def use_slice(clock, kind) -> float:
    """Work for as long as this pass allows; returns the share of the kind's slice that was."""
    pieces = 0
    while budget.has_time(kind):
        clock.jump(kind.slice_s / 100)
        pieces += 1
    return pieces / 100


async def test_slices_shrink_to_a_limit_after_long_passes_and_are_whole_again_after_a_pause(clock) -> None:
    assert use_slice(clock, budget.COMMANDS) == pytest.approx(1, abs=0.02)
    for _ in range(5):
        clock.jump(100 * budget.PASS_S)
        await trio.lowlevel.checkpoint()
    assert use_slice(clock, budget.COMMANDS) == pytest.approx(budget.SCALE_MIN, abs=0.02)
    clock.autojump_threshold = 0.001  # With 0, the loop never waits for its sockets, so there is no pause.
    await trio.sleep(1)
    assert use_slice(clock, budget.COMMANDS) == pytest.approx(1, abs=0.02)


async def test_a_newcomer_does_not_pass_those_that_wait_although_the_slice_is_unused(clock, nursery) -> None:
    async def wait_for_event(task_status):
        task_status.started(ticket := budget.Ticket(budget.BULK))
        await ticket.wait()

    ticket = await nursery.start(wait_for_event)
    await trio.testing.wait_all_tasks_blocked()
    ticket.enqueue()
    with trio.testing.assert_checkpoints():
        await budget.wait(budget.BULK)


@pytest.mark.slow_variants
@pytest.mark.parametrize(("costs_ms", "overtakers_max"), [((1,), 100), ((0.1, 0.1, 5, 0.1, 1, 0.1, 0.1), 140)])
@pytest.mark.parametrize("is_begun", [False, True])
async def test_no_task_is_passed_over_again_and_again(clock, costs_ms, overtakers_max, is_begun) -> None:
    """A slice has room for 20 of the 200 tasks. A task that does not fit can miss the next pass too, if the tasks for
    that pass are woken already. That can happen twice: once at the end of those woken, and once as the first."""
    arrivals, served, costs = count(), [], cycle(costs_ms)

    async def ask_again_and_again() -> None:
        while len(served) < 6000:
            number = next(arrivals)
            ticket = budget.Ticket(budget.HEARTBEATS)
            ticket.enqueue(at_front=is_begun)
            await ticket.wait()
            served.append(number)
            clock.jump(next(costs) / 1000)

    async with trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(ask_again_and_again)
    assert max(place - number for place, number in enumerate(served) if number > 1000) < overtakers_max


async def test_favoured_work_gets_a_larger_share_for_a_while(clock) -> None:
    done = []

    async def share_within(seconds):
        done.clear()
        await trio.sleep(seconds)
        return done.count(budget.CONNECTIONS) / done.count(budget.REQUESTS)

    async with trio.open_nursery() as nursery:
        for kind in (budget.CONNECTIONS, budget.REQUESTS) * 10:
            nursery.start_soon(work, clock, kind, 0.001, done, kind, 10_000)
        budget.favour(budget.CONNECTIONS)
        assert await share_within(budget.FAVOUR_S) > 3
        assert await share_within(1) < 1.5
        nursery.cancel_scope.cancel()
