"""Leadership transfer: what the transcripts leader_transfer* do not show."""

import pytest

from tests.raft.leading import leading
from tests.raft.replica import Replica
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.raft.core import ElectionState, LogState
from yakt.raft.events import LinkLost, ShutdownRequested, TransferRequested
from yakt.raft.messages import FetcherState

OLD = LogState(end_offset=Offset(5), epochs=(OffsetAndEpoch(Epoch(1), Offset(0)),))


def test_a_successor_that_has_the_whole_log_leads_at_once() -> None:
    replica = Replica.make()
    replica.lead()
    replica.flush()
    replica.fetched_by(2, 1)
    replica.step(TransferRequested(NodeId(2)))
    assert replica.core.role_name == "resigned"


def test_without_a_name_the_voter_with_most_of_the_log_is_the_successor() -> None:
    replica = Replica.make()
    replica.lead()
    replica.flush()
    replica.fetched_by(3, 1)
    replica.step(TransferRequested(None))
    role = replica.core.quorum.role
    assert role.preferred_successors == (3, 2)  # type: ignore[union-attr]


def test_a_successor_needs_the_first_record_of_the_leaders_epoch() -> None:
    """Without it, the leader would have changed nothing, and could be asked again and again."""
    replica = Replica.make(log=OLD, election=ElectionState(Epoch(1)))
    replica.lead()
    replica.fetched_by(2, 5)
    replica.step(TransferRequested(NodeId(2)))
    replica.wait(0.4)
    assert replica.core.is_leader


TROUBLES = {
    "full disk": lambda replica, node: replica.fetched_by(node, 3, lacks_room=True),
    "hanging disk": lambda replica, node: replica.fetched_by(node, 3, state=FetcherState.DISK_HANGS),
    "no connection": lambda replica, node: replica.step(LinkLost(node)),
}


@pytest.mark.parametrize("event", [TransferRequested(None), ShutdownRequested()])
@pytest.mark.parametrize("trouble", TROUBLES)
@pytest.mark.parametrize("has_recovered", [False, True])
def test_a_voter_is_the_last_successor_while_it_cannot_lead(event, trouble, has_recovered):
    replica = leading()
    TROUBLES[trouble](replica, 2)
    if has_recovered:
        replica.fetched_by(2, 3)
    replica.step(event)
    assert replica.core.quorum.role.preferred_successors == ((2, 3) if has_recovered else (3, 2))


def test_a_voter_that_the_operator_names_comes_first_even_with_a_full_disk():
    replica = leading(5)
    for node in (2, 4):
        TROUBLES["full disk"](replica, node)
    replica.step(TransferRequested(4))
    assert replica.core.quorum.role.preferred_successors == (4, 3, 5, 2)
