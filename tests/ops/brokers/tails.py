"""A model of the records with acks=1 that one follower of a partition has yet to copy."""

from bisect import bisect_right
from math import ceil
from random import Random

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


class UnevenTail(Tail):
    """Bursts of very different sizes arrive every `gap_s` on average. The follower is `behind_s(time)` behind."""

    def __init__(self, follower, seed, gap_s, behind_s):
        super().__init__(follower)
        self.behind_s = behind_s
        self.lost_s = 0
        self._random = Random(seed)
        self._gap_s = gap_s
        self._times = [-1000]
        self._ends = [0]

    def end_at(self, broker):
        time = trio.current_time()
        while self._times[-1] <= time:
            self._times.append(self._times[-1] + self._random.expovariate(1 / self._gap_s))
            self._ends.append(self._ends[-1] + ceil(self._random.lognormvariate(3, 1)))
        if self.follower is not None and broker in (None, self.follower):
            time -= max(self.behind_s(time), 0)
        return self._ends[bisect_right(self._times, time) - 1]

    def elect(self, leader):
        if leader == self.follower:
            self.lost_s = self.behind_s(trio.current_time())
        super().elect(leader)
