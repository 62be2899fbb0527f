"""A model of the records with acks=1 that one follower of a partition has yet to copy."""

import trio


class Tail:
    """The follower starts `backlog` records behind, and copies after `stalled_s`. Rates are records per second."""

    def __init__(self, follower=None, backlog=0, copy_rate=0, write_rate=0, stalled_s=0, delay_s=0.005):
        self.follower = follower
        self.backlog = backlog
        self.copy_rate = copy_rate
        self.write_rate = write_rate
        self.stalled_s = stalled_s
        self.delay_s = delay_s
        self.since = None if follower is None else trio.current_time()
        self.lost = 0

    def end_at(self, broker):
        """The end of a broker's log, or the high watermark for None."""
        if self.follower is None:
            return 0
        age_s = trio.current_time() - self.since
        written = self.backlog + self.write_rate * age_s
        copied = min(self.copy_rate * max(age_s - self.stalled_s, 0), written - self.write_rate * self.delay_s)
        return round(copied if broker in (None, self.follower) else written)

    def elect(self, leader):
        if leader == self.follower:
            self.lost = self.end_at("the old leader") - self.end_at(leader)
            self.follower = None
