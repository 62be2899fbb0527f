"""How fast this node's disk is, and how much longer the timers run because of that. This is YAKt's own addition.

The timeouts suit a disk that syncs in a few milliseconds. An election takes a dozen syncs, one after the other, on two
nodes. With syncs of 100 ms, every election would be given up before it ends. So all timers that wait for another node
run longer by a **slack**, which is the largest of:

- several times what this node's own syncs take, since the other nodes most likely have the same kind of disk;
- several times the longest time for which the disk has blocked this node since the last commit;
- a time that doubles with each epoch that ends without a commit, since only the others' disks may be slow.

With a fast disk the slack is zero.
"""

from math import inf

import attrs

from yakt.ids import Instant

SLOW_S = 0.02
"""Syncs that take less than this many seconds add no slack."""
SYNCS_IN_A_ROW = 6
"""How many syncs another node may need before it can answer: for its vote, its epoch and its first record."""
BLOCKS_IN_A_ROW = 3
"""How many blocking steps another node may need before it can answer. Each such step has two syncs or more."""
FREE_EPOCHS = 2
"""The number of epochs without a commit before the slack grows. One split vote is no sign of a slow disk."""


@attrs.define
class Pace:
    """Measures the disk, and computes the slack.

    Times are in seconds. `unit` is the first slack after epochs without a commit.
    """

    unit: float
    slack_max: float
    slack: float = 0.0
    sync_since: Instant = Instant(inf)
    """Since when a sync has been due or running; infinity if there is none."""
    is_probing: bool = False
    """Whether the running sync only tests the disk, and flushes no records."""
    _is_probe_spoiled: bool = False
    _last_sync: float = inf
    _usual_sync: float = 0.0
    _blocked: float = 0.0
    _epochs: int = 0

    def on_synced(self, now: Instant) -> None:
        """Record that a sync has ended. A single slow sync among fast ones does not increase the slack."""
        if self._is_probe_spoiled:
            self._is_probe_spoiled = False
        else:
            took = now - self.sync_since if self.sync_since != inf else 0.0
            self._usual_sync, self._last_sync = min(took, self._last_sync), took
            if self.is_probing:
                self._blocked = 0.0
        self.sync_since, self.is_probing = Instant(inf), False
        if self.slack or self._usual_sync >= SLOW_S:
            self._update()

    def on_blocked(self, seconds: float) -> None:
        """The disk has kept this node from running."""
        self._blocked = max(self._blocked, seconds)
        self.sync_since = Instant(self.sync_since + seconds)
        # A probe goes on in its thread meanwhile. Without the blocked time, even a slow disk would then look fast.
        self._is_probe_spoiled = self.is_probing
        self._update()

    def on_new_epoch(self) -> None:
        """This node has entered a higher epoch."""
        self._epochs += 1
        self._update()

    def on_commit(self) -> None:
        """The high watermark has risen, so the quorum works."""
        if self._epochs or self._blocked:
            self._epochs, self._blocked = 0, 0.0
            self._update()

    def _update(self) -> None:
        by_syncs = SYNCS_IN_A_ROW * self._usual_sync if self._usual_sync >= SLOW_S else 0.0
        by_epochs = self.unit * 2 ** min(self._epochs - FREE_EPOCHS - 1, 20) if self._epochs > FREE_EPOCHS else 0.0
        self.slack = min(max(by_syncs, BLOCKS_IN_A_ROW * self._blocked, by_epochs), self.slack_max)
