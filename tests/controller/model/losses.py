"""Finds the acknowledged records that were lost, and names the cause of each.

Each record stands for both kinds of producer. It is acknowledged for acks=1 when a leader appends it, and for acks=all
when a high watermark passes it. It is lost if a broker starts to lead in a later epoch without it.

While the `promise` applies, nothing excuses the loss of a record with acks=all. Outside it, such a loss needs an
unclean election, or a replica that was entitled to lead and had lost that very record with its power or its disk.

A *tail* is what the next leader has not copied. A *backlog* is a tail that was written under min ISR, while that
replica was outside the ISR. The controller's own elections must wait for a backlog.
"""

from collections import Counter, defaultdict
from enum import Enum
from typing import NamedTuple

from tests.controller.model.history import ViolationError
from tests.controller.model.referee import Cause, Claim


class Loss(Enum):
    """The losses that the manual admits: whether Kafka's rules share each, and its description."""

    FAILED_LEADER = True, "the tail of a leader that failed or shut down"
    PREFERRED_ELECTION = True, "the tail at a preferred election"
    DEMOTED_LEADER = False, "the tail of a demoted leader"
    MOVED_LEADER = True, "the tail of a leader that a move or its cancellation removed"
    BACKLOG_AT_ELECT = True, "a backlog, at an election or a cancellation by command"
    BACKLOG_AT_DEMOTE = False, "a backlog, at a demotion by command"
    BACKLOG_AT_SIGN = False, "a backlog, because the leader shows a sign"
    BACKLOG_OVERDUE = True, "a backlog, after 50 s in which the leader could not drop the follower"
    POWER = True, "the last leader lost power"
    UNCLEAN = True, "an unclean election"
    UNCLEAN_BESIDE_NEW_ID = False, "an unclean election passed over a replica with a new id"
    LOST_DISKS = True, "the replicas that were last in sync lost their records, so the operator elected another"
    ALL_IDS_NEW = True, "all replicas have new ids, and the last one in sync lost records"
    ALL_IDS_NEW_BESIDE_INTACT = False, "all replicas have new ids, and an intact eligible one was passed over"

    def __init__(self, is_shared, description):
        self.is_shared = is_shared
        self.description = description


class Ack(NamedTuple):
    """An acknowledgement."""

    record: tuple
    acks: str
    leader_epoch: int
    small_isr: tuple = ()
    """The ISR, if it was under min ISR. Any other replica can then join it without the record."""


class Ledger:
    """What was acknowledged and what really happened in one partition, whichever controller it has."""

    def __init__(self):
        self.appended = []
        self.committed = {}
        self.first_logs = {}
        """By leader epoch, the records with which the leader started."""
        self.destroyed = defaultdict(set)
        """By broker, the records that it lost with its power or its disk."""
        self.outage_s = Counter()
        """By acks, the time under load in which no record was acknowledged."""

    def note_leader(self, leader):
        self.first_logs[leader.row.leader_epoch] = set(leader.log)

    def note_appended(self, leader):
        row = leader.row
        self.appended.append(Ack(leader.log[-1], "1", row.leader_epoch, row.isr if leader.is_under_min_isr else ()))

    def note_committed(self, leader, records):
        for record in records:
            self.committed.setdefault(record, Ack(record, "all", leader.row.leader_epoch))

    def note_destroyed(self, broker_id, records):
        self.destroyed[broker_id].update(records)

    def note_attempt(self, serial, seconds):
        """Producers have tried for this long to write the record with this serial number."""
        copies = [ack.record for ack in self.appended if ack.record[1] == serial]
        if not copies:
            self.outage_s["1"] += seconds
        if self.committed.keys().isdisjoint(copies):
            self.outage_s["all"] += seconds

    def count_lost(self):
        """The number of lost records, by acks."""
        return Counter(ack.acks for ack, _ in self.lost_acks())

    def lost_acks(self):
        """Yield the `Ack` of each lost record, with the epochs from the last leader that kept it to the next leader."""
        first_logs = sorted(self.first_logs.items())
        for ack in (*self.committed.values(), *self.appended):
            kept_in = ack.leader_epoch
            for epoch, log in first_logs:
                if epoch <= kept_in:
                    continue
                if ack.record not in log:
                    yield ack, range(kept_in + 1, epoch + 1)
                    break
                kept_in = epoch


def find_losses(ledger, elections):
    """Yield the `Ack` of each lost record after its `Loss`. Raises ViolationError if the manual admits no such loss."""
    for ack, epochs in ledger.lost_acks():
        # There are several elections if a broker was elected, but never started to lead.
        suspects = [election for election in elections if election.leader_epoch in epochs]
        if ack.acks == "all" and all(election.is_under_promise for election in suspects):
            raise ViolationError("the promise is broken: a record with acks=all was lost")
        causes = (_explain(ack, one, ledger.destroyed) for one in suspects)
        loss = next(filter(None, causes), None)
        if loss is None and ack.acks == "all":
            raise ViolationError("a clean election lost a record with acks=all")
        if loss is None:
            raise ViolationError("a live leader was replaced before its follower had caught up, which lost acks=1")
        yield loss, ack


def _explain(ack, election, destroyed):
    was_destroyed = ack.record in destroyed[election.leader]
    claim = election.claim
    if claim is Claim.UNCLEAN:
        return Loss.UNCLEAN_BESIDE_NEW_ID if election.passed_over else Loss.UNCLEAN
    if claim is Claim.NAMED and (was_destroyed or any(ack.record in destroyed[one] for one in election.passed_over)):
        return Loss.LOST_DISKS
    if claim is Claim.LAST_LEADER and was_destroyed:
        return Loss.POWER
    if claim is Claim.ALL_IDS_NEW and was_destroyed:
        has_intact = any(ack.record not in destroyed[one] for one in election.passed_over)
        return Loss.ALL_IDS_NEW_BESIDE_INTACT if has_intact else Loss.ALL_IDS_NEW
    return _explain_tail(ack, election) if ack.acks == "1" else None


def _explain_tail(ack, election):
    """Any election can lose what an in-sync follower has not fetched yet. A backlog has no such bound."""
    cause = election.cause
    if cause is Cause.FAILURE:
        return Loss.FAILED_LEADER
    is_backlog = ack.small_isr and election.leader not in ack.small_isr
    if not is_backlog and cause in (Cause.MOVE, Cause.CANCEL_COMMAND):
        return Loss.MOVED_LEADER
    if not is_backlog:
        return Loss.PREFERRED_ELECTION if cause in (Cause.PERIODIC, Cause.ELECT_COMMAND) else Loss.DEMOTED_LEADER
    if cause in (Cause.ELECT_COMMAND, Cause.CANCEL_COMMAND):
        return Loss.BACKLOG_AT_ELECT
    if cause is Cause.DEMOTE_COMMAND:
        return Loss.BACKLOG_AT_DEMOTE
    if cause is Cause.NEW_SIGN or election.is_wait_waived:
        return Loss.BACKLOG_AT_SIGN
    if cause is Cause.LASTING_SIGN and election.claim is Claim.ELIGIBLE:
        return Loss.BACKLOG_AT_SIGN
    return Loss.BACKLOG_OVERDUE if election.is_overdue else None
