"""Judges the reassignments of one partition: they stop no writes, and a cancellation returns to the old replicas.

The referee keeps its own account of the old replicas, so a controller that forgets them cannot excuse itself.
"""

from tests.controller.model.broker import HEALTHY
from tests.controller.model.history import ViolationError
from yakt.metadata import commands as c
from yakt.metadata.records import NO_LEADER


class MoveReferee:
    def __init__(self, world, row):
        self.world = world
        self.row = row
        self.old = set(row.replicas)
        """The replicas before the move, and the copies that a replaced move had to keep."""
        self.was_moved = False
        self.has_new_move = False
        """Whether the present step has begun or replaced a move."""

    def note_operation(self, rows, command):
        for row in rows:
            before = self.row
            self.row = row
            if isinstance(command, c.ReassignPartition) and command.partition == row.partition:
                self._note_move(before, command.replicas)
            if isinstance(command, c.CancelReassignment) and not set(row.replicas) <= self.old:
                raise ViolationError("a cancellation has kept an unfinished copy")
            if not set(before.replicas) <= set(row.replicas):
                self._check_removal(before, command)
            if not row.adding and not row.removing:
                self.old = set(row.replicas)

    def _note_move(self, before, wanted):
        """A copy that the new move does not want may stay if it leads, or if the records may need it."""
        self.was_moved = True
        self.has_new_move = True
        unwanted = set(before.replicas) - set(wanted)
        if before.leader == NO_LEADER:
            self.old |= unwanted
        elif len(set(before.isr) - set(before.adding)) < self.world.configured_min_isr:
            self.old |= unwanted.intersection(before.isr + before.elr)
        else:
            self.old |= unwanted & {before.leader}

    def _check_removal(self, before, command):
        """Deleting replicas must not be what takes the partition under min ISR."""
        row = self.row
        if before.leader == NO_LEADER or (isinstance(command, c.CancelReassignment) and self.world.setup.unclean):
            return
        metadata = self.world.versions[-1]
        working = {one for one in before.isr + row.isr if self._works(one)}
        is_at_min_isr = len(row.isr) >= min(metadata.min_isr_of(row), self.world.configured_min_isr)
        if not is_at_min_isr and len(working) >= metadata.min_isr_of(before):
            raise ViolationError("a move has deleted a replica that the partition needed for writes with acks=all")

    def _works(self, broker_id):
        broker = self.world.brokers[broker_id]
        is_active = broker.epoch is not None and self.world.versions[-1].active.get(broker_id) == broker.epoch
        return is_active and broker.fault == HEALTHY and not broker.failed_directories

    def check_new_move(self):
        """A move must not stop the writes even for a moment. Call this when the brokers have reacted to a step."""
        if self.has_new_move:
            self.check_writes()

    def check_writes(self):
        """Call this when the controller and the brokers have had their time to react."""
        world = self.world
        row = self.row
        if not self.was_moved or row.leader == NO_LEADER:
            return

        # A topic's own min ISR is the user's choice, also if it stops the writes.
        is_raised_by_user = not world.setup.inherits and world.configured_min_isr > len(self.old)
        is_healthy = self.old <= set(row.isr) and all(map(self._works, row.isr))
        if is_raised_by_user or not is_healthy:
            return

        # A value from before the user has lowered the cluster's stays for a moment. `check_min_isr` limits that.
        if world.versions[-1].min_isr > world.configured_min_isr:
            return

        leader = world.brokers[row.leader].replicas[row.partition]
        if leader.broker.metadata is not world.versions[-1]:
            return
        if not leader.is_leader or leader.is_under_min_isr:
            raise ViolationError("a move of a healthy partition stops writes with acks=all")


def check_min_isr(world):
    """After a tick, the topic has another min ISR than the configured one only while a partition needs that."""
    metadata = world.versions[-1]
    if metadata.min_isr == world.configured_min_isr:
        return
    if metadata.min_isr > world.configured_min_isr:
        raise ViolationError("a move keeps the topic's min ISR above the cluster's")
    copying = [row for row in metadata.rows if row.adding and row.leader != NO_LEADER]
    old_sizes = [len(row.replicas) - len(row.adding) for row in copying if len(row.isr) < world.configured_min_isr]
    if not world.setup.inherits or metadata.min_isr < min(old_sizes, default=world.configured_min_isr):
        raise ViolationError("the topic's min ISR is lower than its moves need")
