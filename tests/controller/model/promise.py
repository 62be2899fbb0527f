"""Tells whether the promise about acks=all (docs/lost-records.md#the-promise) applies to a partition.

Only an election loses records, so the conditions are read at each election. Damage that has been repaired by then
excuses nothing. The promise's exceptions, such as reassignments and rolled-back disks, do not occur in the model.
"""

from yakt.metadata.records import NO_LEADER


class Promise:
    def __init__(self, setup):
        self.min_isr = setup.min_isr
        self.is_void = not setup.elr
        self.damaged = set()

    @property
    def applies(self):
        return not self.is_void and len(self.damaged) < self.min_isr

    def void(self):
        """There was an unclean election, or min ISR has changed."""
        self.is_void = True

    def note_damage(self, broker_id):
        """The broker has ended without a clean shutdown, or has got a new directory id."""
        self.damaged.add(broker_id)

    def note_isr(self, row, returned):
        """`returned` has the brokers whose present process is active, and has reported its directory or caught up."""
        if row.leader != NO_LEADER:
            self.damaged -= returned.intersection(row.isr)
