"""Seeded histories of two copies of a directory, with failed runs, and with deliberate and hidden shortenings.

Brokers also fail to answer or start slowly, and somebody copies files to the hosts by hand.
"""

import random
from collections import Counter
from itertools import count

import pytest

from tests.ops.apply import model
from tests.ops.apply.model import DAY_MS, RETENTION, Copy, World, interrupt, retention_in
from tests.ops.apply.modelled_runs import done, unit
from yakt.ops.apply.plan import with_files_of
from yakt.ops.directory.installation import BROKER

BROKER_IDS = (11, 12, 13)
HOSTS = ("n1", "n2", "n3", "b2", "b3")
INTENDED_MS = [days * DAY_MS for days in (30, 90, 180, 365)]
RUNS = 12
OBJECTION = "Unless you mean that, run `sudo touch"


def keeps_less_than_configured(world, broker):
    in_file = retention_in(world.unit(broker).loaded)
    return int(world.retentions_of(broker).effective["retention.ms"]) < int(world.stored_ms or in_file)


def keeps_less_than_unread_files(world, broker):
    service = world.unit(broker)
    return bool(service.loaded) and int(retention_in(service.loaded)) < int(retention_in(service.files))


def has_objected(world):
    return any(OBJECTION in warning for warning in world.warnings)


class History:
    def __init__(self, seed, seen):
        self.random = random.Random(seed)
        self.seen = seen
        self.has_hidden_causes = seed % 2
        self.may_have_findings = bool(self.has_hidden_causes)
        self.world = World()
        self.latest = Copy(nodes={1: "n1"}, has_provider=seed % 4 >= 2)

        # A host would keep a provider's file that the copy has never had.
        for self.latest.retention_ms in INTENDED_MS:
            self.latest.ledger = with_files_of(self.latest.goal(), self.latest.ledger)
        done(self.world, self.latest)
        self.copies = [self.latest.clone(), self.latest.clone()]

    def happens(self, probability):
        return self.random.random() < probability

    def change(self):
        world = self.world
        if self.happens(0.5):
            self.latest.retention_ms = self.random.choice(INTENDED_MS)
        self.latest.edits[BROKER] = "broken" if self.happens(0.15) else "first"
        if self.happens(0.15):
            world.stored_ms = self.random.choice([None, None, None, *INTENDED_MS])
        if self.happens(0.25):
            self.copy_by_hand()
        if self.happens(0.25):
            for broker_id in self.random.sample(BROKER_IDS, self.random.randint(1, 3)):
                world.crash(world.at(broker_id))
        if self.has_hidden_causes:
            world.override_ms = DAY_MS if self.happens(0.3) else None
            self.forget_snapshots()
            if self.happens(0.4):
                unit(world, self.random.choice(BROKER_IDS)).snapshot_ms = DAY_MS

    def forget_snapshots(self):
        for broker_id in BROKER_IDS:
            unit(self.world, broker_id).snapshot_ms = None

    def copy_by_hand(self):
        world = self.world
        copied_ids = self.random.sample(BROKER_IDS, self.random.choice([1, 2, 3, 3]))

        # No run can protect a start by hand.
        world.override_ms = None
        self.forget_snapshots()
        restarted_ids = [broker_id for broker_id in copied_ids[:1] if self.happens(0.7)]
        world.copy_by_hand(self.latest, copied_ids, restarted_ids=restarted_ids)

    def silence_brokers(self):
        """Some brokers answer only after their next start, and others not at all."""
        world = self.world
        mute_ids = self.random.sample(BROKER_IDS, self.random.choice([0, 0, 0, 1, 3, 3]))
        world.mute_epochs = {unit(world, broker_id).epoch for broker_id in mute_ids}
        world.mute_ids = set(mute_ids[1:]) if self.happens(0.4) else set()

    def slow_down_last_start(self):
        world = self.world
        last_started = max(map(world.at, BROKER_IDS), key=lambda broker: world.unit(broker).epoch)
        if world.is_up(last_started):
            world.start_slowly(last_started, model.POLLS_MAX + self.random.randint(-2, 4))

    def pulled(self, directory):
        directory.retention_ms = self.latest.retention_ms
        directory.edits = dict(self.latest.edits)
        return directory

    def protected_brokers(self, directory):
        """The brokers that keep what they are configured to keep, and must still do so after a successful run."""
        world = self.world
        brokers = [server for server in world.serving() if server.role == BROKER]
        healthy = [broker for broker in brokers if not keeps_less_than_configured(world, broker)]

        # A silent broker need not keep more than its peers, or than it did with an accepted override.
        has_excuse = directory.ledger.tolerated or len(healthy) < len(BROKER_IDS)
        return list(filter(world.tells_retentions, healthy)) if has_excuse else healthy

    def run(self):
        world = self.world
        directory = self.random.choice(self.copies)
        if self.happens(0.8):
            self.pulled(directory)
        if self.happens(0.4):
            steps = count(self.random.randrange(self.random.choice([12, 40])), -1)
            fault = self.random.choice([interrupt, interrupt, lambda: world.no_ssh.add("b2")])
            world.at_step = lambda: not world.actions or next(steps) or fault()
        accept = [RETENTION] if self.happens(0.1) else []
        self.silence_brokers()
        protected = self.protected_brokers(directory)
        has_unread_raise = any(keeps_less_than_unread_files(world, broker) for broker in map(world.at, BROKER_IDS))

        problem = world.apply(directory, overwrite=HOSTS, accept=accept, is_unattended=self.happens(0.5))
        world.end_faults()
        self.seen["interrupted"] += problem == "stopped: interrupted"
        self.seen["complete"] += not problem
        self.seen["objection"] += has_objected(world)
        self.seen["edit by hand"] += any("changed by hand" in warning for warning in world.warnings)
        assert problem or not has_objected(world)

        # After an interrupted run, a broker that has not read a longer retention yet looks like one with a hidden
        # cause. The run must object, and the ledger keeps that finding.
        self.may_have_findings |= has_unread_raise and has_objected(world)
        assert self.may_have_findings or "keeps less" not in problem
        if not problem and not accept:
            answering = filter(world.tells_retentions, protected)
            assert not any(keeps_less_than_configured(world, broker) for broker in answering)
        if problem == "stopped: interrupted" and self.happens(0.7):
            self.slow_down_last_start()

    def finish(self):
        """Without the faults, the hosts come to match both copies, and a run with an empty plan changes nothing."""
        world = self.world
        self.latest.edits[BROKER] = "last"
        world.mute_ids = world.mute_epochs = set()
        world.override_ms = None
        self.forget_snapshots()
        for broker in map(world.at, BROKER_IDS):
            if not world.is_up(broker):
                world.crash(broker)
        first, second = map(self.pulled, self.copies)
        done(world, first, overwrite=HOSTS, accept=[RETENTION] * self.may_have_findings)
        assert done(world, second, is_unattended=True) == []


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(80), marks=pytest.mark.slow),
        pytest.param(range(80, 1000), marks=pytest.mark.before_release),
    ],
    ids=["few", "many"],
)
def test_only_a_broker_that_keeps_less_than_its_files_is_stopped_and_none_restarts_after_an_objection(
    seeds, monkeypatch
):
    def checked_hold(run, brokers):
        for broker in brokers:
            assert keeps_less_than_configured(run.world, broker)
            assert {f"start {broker.id}", f"restart {broker.id}"} & set(run.world.actions)
            seen["held"] += 1
        return hold(run, brokers)

    def checked_switch(run, switch):
        is_restart = switch.server.role == BROKER and run.world.unit(switch.server).loaded
        assert not (is_restart and has_objected(run.world))
        carry_out(run, switch)

    seen = Counter()
    carry_out = model._Run._switch
    monkeypatch.setattr(model._Run, "_switch", checked_switch)
    hold = model._Run.hold
    monkeypatch.setattr(model._Run, "hold", checked_hold)
    for seed in seeds:
        print("seed", seed)
        history = History(seed, seen)
        for _ in range(RUNS):
            history.change()
            history.run()
        history.finish()
    assert all(seen[outcome] for outcome in ("interrupted", "complete", "held", "objection", "edit by hand")), seen
