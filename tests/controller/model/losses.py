"""Finds the acknowledged records that were lost, and names the cause of each.

Each record stands for both kinds of producer. It is acknowledged for acks=1 when a leader appends it, and for acks=all
when a high watermark passes it. It is lost if a broker starts to lead in a later epoch without it.

A *tail* is what the next leader has not copied. A *backlog* is a tail that was written under min ISR, while that
replica was outside the ISR. The controller's own elections must wait for a backlog.
"""

from collections import defaultdict
from enum import Enum
from typing import NamedTuple

from tests.controller.model.history import ViolationError
from tests.controller.model.referee import Cause, Claim


class Loss(Enum):
    """The losses that the manual admits: whether Kafka's rules share each, and its description."""

    FAILED_LEADER = True, "the tail of a leader that failed or shut down"
    PREFERRED_ELECTION = True, "the tail at a preferred election"
    DEMOTED_LEADER = False, "the tail of a demoted leader"
    BACKLOG_AT_ELECT = True, "a backlog, at an election by command"
    BACKLOG_AT_DEMOTE = False, "a backlog, at a demotion by command"
    BACKLOG_AT_SIGN = False, "a backlog, because the leader shows a sign"
    BACKLOG_OVERDUE = True, "a backlog, after 50 s in which the leader could not drop the follower"
    STALE_REQUEST = True, "a request that the leader had given up added the next leader to the ISR"
    POWER = True, "the last leader lost power"
    UNCLEAN = True, "an unclean election"
    UNCLEAN_BESIDE_NEW_ID = False, "an unclean election passed over a replica with a new id"
    LOST_DISKS = True, "the replicas that were last in sync lost their records, so the operator elected another"
    ALL_IDS_NEW = True, "all replicas have new ids, and the last one in sync lost records"
    ALL_IDS_NEW_BESIDE_INTACT = False, "all replicas have new ids, and an intact eligible one was passed over"
    AFTER_DEMOTION = False, "a demotion had changed which replicas a later fault hit"
    AFTER_POSTPONING = False, "a postponed periodic election had changed which replicas a later fault hit"
    AFTER_WAITING = False, "a further fault came while a replica with a new id was not elected"

    def __init__(self, is_shared, description):
        self.is_shared = is_shared
        self.description = description


class Promise(NamedTuple):
    """An acknowledgement."""

    record: tuple
    acks: str
    leader_epoch: int
    backlog_of: tuple = ()
    """The followers that were outside an ISR under min ISR. They can rejoin it without the record."""
    isr: tuple = ()
    """With acks=all, the ISR that the leader knew."""


class Ledger:
    """What was promised and what really happened in one partition, whichever controller it has."""

    def __init__(self):
        self.appended = []
        self.committed = {}
        self.first_logs = {}
        """By leader epoch, the records with which the leader started."""
        self.destroyed = defaultdict(set)
        """By broker, the records that it lost with its power or its disk."""
        self.is_after_bar = False
        """Whether a new directory id has kept a running replica from leading since the ISR was last full."""
        self.destroyed_after_bar = set()
        """The records of which a copy was destroyed at such a time. Kafka's earlier election may have saved them."""

    def note_leader(self, leader):
        self.first_logs[leader.row.leader_epoch] = set(leader.log)

    def note_appended(self, leader):
        row = leader.row
        absent = tuple(one for one in row.replicas if one not in row.isr) if leader.is_under_min_isr else ()
        self.appended.append(Promise(leader.log[-1], "1", row.leader_epoch, absent))

    def note_committed(self, leader, records):
        for record in records:
            self.committed.setdefault(record, Promise(record, "all", leader.row.leader_epoch, isr=leader.row.isr))

    def note_destroyed(self, broker_id, records):
        self.destroyed[broker_id].update(records)
        if self.is_after_bar:
            self.destroyed_after_bar.update(records)

    def broken_promises(self):
        """Yield each broken promise, with the leader epochs from the last leader that kept it to the next leader."""
        first_logs = sorted(self.first_logs.items())
        for promise in (*self.committed.values(), *self.appended):
            kept_in = promise.leader_epoch
            for epoch, log in first_logs:
                if epoch <= kept_in:
                    continue
                if promise.record not in log:
                    yield promise, range(kept_in + 1, epoch + 1)
                    break
                kept_in = epoch


def find_losses(ledger, elections):
    """Yield each broken promise after its `Loss`. Raises ViolationError if the manual does not admit one."""
    for promise, epochs in ledger.broken_promises():
        # There are several elections if a broker was elected, but never started to lead.
        suspects = (election for election in elections if election.leader_epoch in epochs)
        causes = (_explain(promise, one, ledger.destroyed) for one in suspects)
        loss = next(filter(None, causes), None)
        if loss is None and promise.acks == "all":
            raise ViolationError("a clean election lost a record with acks=all")
        if loss is None:
            raise ViolationError("a live leader was replaced before its follower had caught up, which lost acks=1")
        yield loss, promise


def _explain(promise, election, destroyed):
    was_destroyed = promise.record in destroyed[election.leader]
    claim = election.claim
    if claim is Claim.UNCLEAN:
        return Loss.UNCLEAN_BESIDE_NEW_ID if election.passed_over else Loss.UNCLEAN
    if claim is Claim.NAMED and (
        was_destroyed or any(promise.record in destroyed[one] for one in election.passed_over)
    ):
        return Loss.LOST_DISKS
    if claim is Claim.LAST_LEADER and was_destroyed:
        return Loss.POWER
    if claim is Claim.ALL_IDS_NEW and was_destroyed:
        has_intact = any(promise.record not in destroyed[one] for one in election.passed_over)
        has_intact |= promise.record in election.barred_records
        return Loss.ALL_IDS_NEW_BESIDE_INTACT if has_intact else Loss.ALL_IDS_NEW
    if promise.acks == "1":
        return _explain_tail(promise, election)
    return Loss.STALE_REQUEST if election.joined_by_stale_request and election.leader not in promise.isr else None


def _explain_tail(promise, election):
    """Any election can lose what an in-sync follower has not fetched yet. A backlog has no such bound."""
    cause = election.cause
    if cause is Cause.FAILURE:
        return Loss.FAILED_LEADER
    if election.leader not in promise.backlog_of:
        return Loss.PREFERRED_ELECTION if cause in (Cause.PERIODIC, Cause.ELECT_COMMAND) else Loss.DEMOTED_LEADER
    if cause is Cause.ELECT_COMMAND:
        return Loss.BACKLOG_AT_ELECT
    if cause is Cause.DEMOTE_COMMAND:
        return Loss.BACKLOG_AT_DEMOTE
    if cause is Cause.NEW_SIGN or election.is_wait_waived:
        return Loss.BACKLOG_AT_SIGN
    if cause is Cause.LASTING_SIGN and election.claim is Claim.ELIGIBLE:
        return Loss.BACKLOG_AT_SIGN
    return Loss.BACKLOG_OVERDUE if election.is_overdue else None
