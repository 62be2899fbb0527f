"""Groups that wait: when each need not wait any longer, and which are taken out."""

import pytest

from yakt.ids import Epoch, Instant
from yakt.node.replica.pending import PendingGroups
from yakt.node.replica.request_groups import ReadGroup, RequestGroup, RequestGroupState, WriteGroup
from yakt.raft.quorum import ReadTickets


def writes(epoch: int = 1, ticket: int = 0) -> WriteGroup:
    """A decided group; with a ticket, one that must be confirmed."""
    state = RequestGroupState.UNCONFIRMED if ticket else RequestGroupState.DECIDED
    return WriteGroup((), Instant(0.0), lambda results: None, epoch=Epoch(epoch), ticket=ticket, state=state)


def reads(wait_end: int = 0) -> ReadGroup:
    return ReadGroup((), Instant(0.0), lambda group: None, lambda results: None, wait_end=wait_end)


def ready(pending: PendingGroups, applied: int) -> list[RequestGroup]:
    """What need not wait any longer when everything below `applied` is applied."""
    return list(pending.ready(applied))


@pytest.fixture
def tickets() -> ReadTickets:
    return ReadTickets()


@pytest.fixture
def pending(tickets: ReadTickets) -> PendingGroups:
    return PendingGroups(tickets)


def test_groups_are_ready_in_the_order_of_their_offsets_then_in_that_in_which_they_came(pending: PendingGroups) -> None:
    late, first, second = writes(), writes(), writes()
    pending.wait_for_offset(late, 9)
    pending.wait_for_offset(first, 5)
    pending.wait_for_offset(second, 5)
    assert ready(pending, 4) == []
    assert ready(pending, 5) == [first, second]
    assert ready(pending, 9) == [late]
    assert len(pending) == 0


def test_a_turn_has_one_ticket_whose_confirmation_confirms_all_before_it(
    pending: PendingGroups, tickets: ReadTickets
) -> None:
    assert not pending.has_new_ticket
    one, same, later = reads(), reads(), reads()
    pending.wait_for_confirmation(one, pending.next_ticket())
    pending.wait_for_confirmation(same, pending.next_ticket())
    assert one.ticket == same.ticket == pending.ticket
    assert pending.has_new_ticket
    tickets.asked = pending.ticket
    assert not pending.has_new_ticket
    pending.wait_for_confirmation(later, pending.next_ticket())
    assert pending.reads_to_confirm == 3
    tickets.confirmed = one.ticket
    pending.confirm(7)
    assert ready(pending, 6) == []  # confirmed, and 7 is not applied yet
    assert ready(pending, 7) == [one, same]
    tickets.confirmed = later.ticket
    pending.confirm(7)
    assert ready(pending, 7) == [later]


def test_a_confirmed_read_waits_for_its_own_offset_and_for_what_was_committed(
    pending: PendingGroups, tickets: ReadTickets
) -> None:
    group = reads(wait_end=12)
    pending.wait_for_confirmation(group, pending.next_ticket())
    tickets.asked = tickets.confirmed = group.ticket
    pending.confirm(7)
    assert ready(pending, 11) == []
    assert ready(pending, 12) == [group]


def test_unconfirmed_writes_wait_for_their_offset_and_their_ticket(
    pending: PendingGroups, tickets: ReadTickets
) -> None:
    group, newer = writes(ticket=pending.next_ticket()), reads()
    pending.wait_for_offset(group, 5)
    tickets.asked = pending.ticket
    pending.wait_for_confirmation(newer, pending.next_ticket())
    assert ready(pending, 5) == []  # applied; now it waits, before the newer one, for its ticket
    assert [*pending] == [group, newer]
    tickets.confirmed = group.ticket
    pending.confirm(5)
    assert ready(pending, 5) == [group]
    assert group.state is RequestGroupState.DECIDED
    assert [*pending] == [newer]


def test_groups_answered_while_they_waited_are_skipped_and_forgotten(pending: PendingGroups) -> None:
    first, second = writes(), writes()
    pending.wait_for_offset(first, 5)
    pending.wait_for_offset(second, 6)
    first.finish(())
    assert ready(pending, 5) == []
    second.finish(())
    pending.forget_answered()
    assert len(pending) == 0


def test_a_group_answered_while_it_waited_for_its_ticket_is_skipped(
    pending: PendingGroups, tickets: ReadTickets
) -> None:
    group = writes(ticket=pending.next_ticket())
    pending.wait_for_confirmation(group, group.ticket)
    group.finish(())
    tickets.asked = tickets.confirmed = group.ticket
    pending.confirm(5)
    assert ready(pending, 5) == []
    assert group.state is RequestGroupState.ANSWERED


def test_writes_of_an_earlier_epoch_past_the_applied_offset_are_lost(pending: PendingGroups) -> None:
    old, applied, new, read = writes(epoch=1), writes(epoch=1), writes(epoch=2), reads()
    pending.wait_for_offset(old, 9)
    pending.wait_for_offset(applied, 5)
    pending.wait_for_offset(new, 9)
    pending.wait_for_offset(read, 9)
    assert pending.take_lost(5, Epoch(2)) == [old]
    assert ready(pending, 9) == [applied, new, read]


def test_unconfirmed_writes_are_found_wherever_they_wait(pending: PendingGroups) -> None:
    ticket = pending.next_ticket()
    sure, unsure, confirming, read = writes(), writes(ticket=ticket), writes(ticket=ticket), reads()
    pending.wait_for_offset(sure, 5)
    pending.wait_for_offset(unsure, 5)
    pending.wait_for_confirmation(confirming, ticket)
    pending.wait_for_confirmation(read, ticket)
    assert pending.take_unconfirmed_writes() == [unsure, confirming]
    assert {id(group) for group in pending} == {id(sure), id(read)}
