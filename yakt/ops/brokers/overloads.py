"""Decides when waiting for lagging followers saves no more records, because they copy no faster than clients write.

This follows the passes (see `catch_up`) that outlast a call of `find_lags`. A pass lasts as long as the follower is
behind in time. So the passes of a follower that is catching up get shorter, and each leaves a smaller lag. A pass that
shows neither is *futile*, and two futile passes in a row are an overload.

Each handover has passes of its own, so that one which is stuck does not hold up the others. But that is not enough for
a roll, which needs a verdict on all handovers at the same moment. Among many partitions, some lag always shrinks by
chance, and the lag of a rarely written partition ends and starts anew. So there are also *joint* passes, which end when
every follower has got that far. The slowest follower sets their length, so others cannot hide that it is catching up.
"""

from collections.abc import Collection, Mapping
from math import inf

from yakt.ops.brokers.admin import Failure
from yakt.ops.brokers.catch_up import Handover, Lag, Lags, has_ended

SHRINKING = 0.9
"""A pass has made progress if its length, or the lag that it leaves, is less than this share of the one before."""
JUMP = 2.5
"""A lag or a pass that grows by more than this factor comes from a pause of the follower, or from a burst of writes."""
JUMPS_MAX = 2
"""With more jumps in a row, the follower is much slower than the producers."""
FUTILE_PASSES = 2
"""One futile pass proves nothing, because the follower may have stood still for most of it."""


class _Passes:
    """The consecutive passes of some handovers. The methods get their lags, without those that have caught up."""

    def __init__(self, lags: Mapping[Handover, Lag], now: float) -> None:
        self.is_overloaded = False
        self.number = 0
        """How many passes have ended."""
        self._starts = dict(lags)
        self._started_at = now
        self._last_length_s = inf
        self._futile_count = 0
        self._jump_count = 0

    def forget(self, handover: Handover) -> None:
        """The end of this handover's lag is no progress, because nobody compares its logs any more."""
        self._starts.pop(handover, None)

    def note(self, lags: Mapping[Handover, Lag], now: float) -> None:
        """Take the next look at the logs."""
        length_s = now - self._started_at
        growth = _total(lags) / max(_total(self._starts), 1)
        has_jumped = growth > JUMP or length_s > JUMP * self._last_length_s
        if not all(has_ended(start, lags[handover]) for handover, start in self._starts.items() if handover in lags):
            self.is_overloaded = self.is_overloaded and not has_jumped
            return

        is_shorter = self.number > 0 and length_s < SHRINKING * self._last_length_s
        has_progressed = growth < SHRINKING or is_shorter
        self._futile_count = 0 if has_progressed else self._futile_count + 1
        self._jump_count = self._jump_count + 1 if has_jumped else 0

        # After a jump, only the next pass shows whether the follower can work off the backlog.
        is_backlog_new = 0 < self._jump_count <= JUMPS_MAX
        self.is_overloaded = self._futile_count >= FUTILE_PASSES and not is_backlog_new

        self.number += 1
        self._starts = dict(lags)
        self._started_at = now
        self._last_length_s = length_s


def _total(lags: Mapping[Handover, Lag]) -> int:
    return sum(lag.records for lag in lags.values())


class Overloads:
    """The verdicts during one wait."""

    def __init__(self) -> None:
        self._own: dict[Handover, _Passes] = {}
        self._joint: _Passes | None = None
        self._first_joint_pass: dict[Handover, int] = {}
        """For each handover that takes part in the joint passes, the number of the first one that waits for it."""

    def note(self, asked: Collection[Handover], lags: Lags, now: float) -> None:
        """Take the argument and the result of a call of `find_lags`."""
        for handover in asked:
            lag = lags.get(handover)
            if lag is None:
                self._own.pop(handover, None)
            elif isinstance(lag, Lag) and handover in self._own:
                self._own[handover].note({handover: lag}, now)
            elif isinstance(lag, Lag):
                self._own[handover] = _Passes({handover: lag}, now)

        # A high watermark can stand still for good, whereas a follower that does so leaves the ISR.
        if in_isr := [handover for handover in asked if handover.successor is not None]:
            compared = {handover for handover in in_isr if not isinstance(lags.get(handover), Failure)}
            self._note_joint(compared, lags, now)

    def _note_joint(self, compared: set[Handover], lags: Lags, now: float) -> None:
        behind = {handover: lag for handover, lag in lags.items() if handover in compared and isinstance(lag, Lag)}
        if not behind:
            self._joint = None
            return
        if self._joint is None or compared.isdisjoint(self._first_joint_pass):
            self._joint = _Passes(behind, now)
            self._first_joint_pass = dict.fromkeys(compared, 0)
            return

        for handover in self._first_joint_pass.keys() - compared:
            del self._first_joint_pass[handover]
            self._joint.forget(handover)
        for handover in compared:
            self._first_joint_pass.setdefault(handover, self._joint.number + 1)
        self._joint.note(behind, now)

    def was_behind(self, handover: Handover) -> bool:
        """Whether the last comparison that succeeded has found a lag."""
        return handover in self._own

    def is_overloaded(self, handover: Handover) -> bool:
        """Whether to stop waiting for a handover in which the last call of `find_lags` has found a lag."""
        if self._own[handover].is_overloaded:
            return True
        if self._joint is None or not self._joint.is_overloaded:
            return False
        return self._joint.number >= self._first_joint_pass.get(handover, inf) + FUTILE_PASSES


def describe_overload(handover: Handover) -> str:
    """The warning for a handover that goes ahead although its successor is overloaded."""
    return (
        f"the replication from broker {handover.leader} does not keep up with the producers, so the change of the "
        "leader loses the latest records that were written with acks=1"
    )
