"""Judges the controller's signs and automatic demotions by what the brokers have really done."""

from collections import defaultdict

from tests.controller.model.history import ViolationError
from yakt.metadata import commands as c

SILENCE_S = {"stalled": 9, "unreachable": 12}
"""How long a broker must fail before the sign may start: a session without a fetch, or seven probes."""


class SignReferee:
    def __init__(self, world):
        self.world = world
        self.judged = {}
        """By broker, the signs at the previous check."""
        self.dropped_by = defaultdict(set)
        """By broker, the leaders that have dropped it and kept another follower, since it was last in all ISRs."""
        self.dropped_at = defaultdict(lambda: -1)

    def note_operation(self, command):
        if len(self.world.versions) < 2:
            return
        before, after = self.world.versions[-2:]
        if isinstance(command, c.AlterPartitions):
            for old, new in zip(before.rows, after.rows, strict=True):
                self._note_drops(old, new)
        for broker_id in after.not_copying - before.not_copying:
            if self.dropped_at[broker_id] < self.world.brokers[broker_id].fetched_metadata_at:
                raise ViolationError("a broker is said to have stopped copying, but was not dropped during its stall")

    def _note_drops(self, old, new):
        kept = set(old.isr).intersection(new.isr)
        for follower in set(old.isr).intersection(new.replicas) - kept:
            if len(kept) > 1:  # Otherwise the leader may be the faulty one.
                self.dropped_at[follower] = self.world.now
                self.dropped_by[follower].add(old.leader)

    def check(self):
        """Call this in each tick, right after the controller has judged the brokers."""
        metadata = self.world.versions[-1]
        for broker_id, signs in metadata.signs.items():
            for sign in signs:
                if not self._is_justified(sign, self.world.brokers[broker_id]):
                    raise ViolationError(f"a broker shows the sign {sign} without a cause")
        self.judged = metadata.signs

        for broker_id, demotion in metadata.demoted.items():
            is_new = demotion == "auto" and broker_id not in self.world.before_tick.demoted
            if is_new and not (self.world.setup.auto_demotion and broker_id in metadata.signs):
                raise ViolationError("a broker was demoted automatically without a sign or without the setting")

        for broker_id in list(self.dropped_by):
            if all(broker_id in row.isr for row in metadata.rows if broker_id in row.replicas):
                del self.dropped_by[broker_id]

    def _is_justified(self, sign, broker):
        is_new = sign not in self.judged.get(broker.id, ())
        if sign == "dropped":
            return not is_new or len(self.dropped_by[broker.id]) >= 2
        worked_at = broker.fetched_metadata_at if sign == "stalled" else broker.accepted_probe_at
        silent_s = self.world.now - worked_at
        return silent_s >= SILENCE_S[sign] if is_new else silent_s > 0
