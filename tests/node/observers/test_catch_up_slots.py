"""Only so many observers catch up at a time, in the order in which they came, and an idle one loses its slot."""

import pytest
import trio
import trio.testing

from yakt.node.observers import catch_up_slots as module
from yakt.node.observers.catch_up_slots import UNUSED_S, CatchUpSlots


@pytest.fixture
async def slots(autojump_clock, monkeypatch):
    """Three slots, which a, b and c have taken in this order."""
    monkeypatch.setattr(module, "SLOTS", 3)
    full = CatchUpSlots()
    assert [await gets_slot(full, observer) for observer in "abc"] == [True] * 3
    return full


async def gets_slot(slots, observer):
    """Ask as a fetch does that times out soon."""
    with trio.move_on_after(0.01) as timeout:
        await slots.wait(observer)
    return not timeout.cancelled_caught


async def test_an_observer_waits_while_all_slots_are_in_use(slots):
    for _ in range(5):
        await trio.sleep(UNUSED_S * 0.9)
        assert [await gets_slot(slots, observer) for observer in "abcd"] == [True, True, True, False]


@pytest.mark.parametrize("idle", "abc")
async def test_an_idle_slot_is_given_away_whichever_slots_are_in_use(slots, idle):
    busy = [observer for observer in "abc" if observer != idle]
    await trio.sleep(UNUSED_S * 0.6)
    assert [await gets_slot(slots, observer) for observer in [*busy, "d"]] == [True, True, False]
    await trio.sleep(UNUSED_S * 0.6)
    assert [await gets_slot(slots, observer) for observer in ["d", *busy, idle]] == [True, True, True, False]


async def test_observers_keep_their_order_from_one_request_to_the_next(slots):
    assert [await gets_slot(slots, observer) for observer in "dede"] == [False] * 4
    assert slots.waiting == (2, pytest.approx(0.04))
    slots.leave("b")
    assert [await gets_slot(slots, observer) for observer in "ed"] == [False, True]
    assert slots.waiting == (1, pytest.approx(0.04))


async def test_a_waiting_request_goes_on_as_soon_as_a_slot_is_free(slots):
    with trio.fail_after(UNUSED_S / 2):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(slots.wait, "d")
            await trio.testing.wait_all_tasks_blocked()
            slots.leave("a")


async def test_a_slot_that_was_just_given_to_a_waiting_observer_is_not_idle(slots):
    assert not await gets_slot(slots, "d")
    await trio.sleep(2 * UNUSED_S)
    for _ in range(2):  # The first request of e gives the idle slot of c to d.
        assert [await gets_slot(slots, observer) for observer in "abe"] == [True, True, False]
    assert await gets_slot(slots, "d")


async def test_an_observer_that_leaves_the_line_is_given_no_slot(slots):
    assert [await gets_slot(slots, observer) for observer in "de"] == [False, False]
    slots.leave("d")
    slots.leave("a")
    assert await gets_slot(slots, "e")
    assert slots.waiting == (0, 0)


async def test_an_observer_that_goes_on_with_a_download_no_longer_waits(slots):
    assert not await gets_slot(slots, "d")
    slots.use("d")
    assert slots.waiting == (0, 0)
    assert await gets_slot(slots, "d")


async def test_clearing_frees_all_slots_and_ends_all_waits(slots):
    with trio.fail_after(UNUSED_S / 2):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(slots.wait, "d")
            await trio.testing.wait_all_tasks_blocked()
            slots.clear()
            assert slots.waiting == (0, 0)
    assert [await gets_slot(slots, observer) for observer in "efg"] == [True, True, False]


async def gets_to_fetch(slots, observer):
    """Ask for a broker that exits if it cannot register."""
    with trio.move_on_after(0.01) as timeout:
        await slots.wait(observer, has_deadline=True)
    return not timeout.cancelled_caught


async def keep_slots_busy(slots, seconds):
    for _ in range(round(seconds)):
        await trio.sleep(1)
        for observer in "abc":
            slots.use(observer)


async def test_an_overdue_observer_fetches_without_a_slot_and_keeps_its_place_in_line(slots):
    assert [await gets_to_fetch(slots, observer) for observer in "de"] == [False, False]
    await keep_slots_busy(slots, module.WAIT_MAX_S)
    assert await gets_to_fetch(slots, "d")
    slots.use("d")
    assert slots.waiting[0] == 2
    assert not await gets_slot(slots, "d"), "it has registered meanwhile"
    slots.leave("a")
    assert [await gets_slot(slots, observer) for observer in "ed"] == [False, True]


async def test_only_a_crowd_of_overdue_observers_gets_small_responses(slots):
    crowd, size = range(module.OVERDUE_FEW + 2), 1 << 20
    assert not any([await gets_to_fetch(slots, observer) for observer in crowd])
    await keep_slots_busy(slots, module.WAIT_MAX_S)
    assert all([await gets_to_fetch(slots, observer) for observer in crowd])
    assert [slots.size_for(observer, size) for observer in ("a", 0)] == [size, module.OVERDUE_SIZE_MAX]
    slots.leave("a")
    assert [slots.size_for(observer, size) for observer in (0, 1)] == [size, module.OVERDUE_SIZE_MAX]
    slots.leave(2)
    assert slots.size_for(1, size) == size
