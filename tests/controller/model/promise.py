"""Tells whether the promise about acks=all (docs/lost-records.md#the-promise) applies to a partition.

Only an election loses records, so the conditions are read at each election. Damage that has been repaired by then
excuses nothing. Most of the promise's exceptions, such as rolled-back disks, do not occur in the model.
"""

from yakt.metadata.records import NO_LEADER


class Promise:
    def __init__(self, setup):
        self.min_isr = min(setup.min_isr, setup.replicas)
        """The lowest value that moves have given the partition since its ISR last had the present one."""
        self.is_void = not setup.elr
        self.damaged = set()

    @property
    def applies(self):
        return not self.is_void and len(self.damaged) < self.min_isr

    def void(self):
        """There was an unclean election or cancellation, or a user has changed min ISR."""
        self.is_void = True

    def note_min_isr(self, min_isr, *, is_reached):
        """`is_reached`: the ISR has that many members, and its leader knows of the value."""
        self.min_isr = min_isr if is_reached else min(self.min_isr, min_isr)

    def note_damage(self, broker_id):
        """The broker has ended without a clean shutdown, or has got a new directory id."""
        self.damaged.add(broker_id)

    def note_isr(self, row, returned):
        """`returned` has the brokers whose present process is active, and has reported its directory or caught up."""
        if row.leader != NO_LEADER:
            self.damaged -= returned.intersection(row.isr)
        if row.leader != NO_LEADER and len(returned.intersection(row.isr)) >= self.min_isr:
            self.damaged.intersection_update(row.replicas)  # Other replicas have replaced those that were removed.
