"""Seeded histories of two copies of a directory, with failed runs, and with deliberate and hidden shortenings."""

import random
from collections import Counter
from itertools import count

import pytest

from tests.ops.apply import model
from tests.ops.apply.model import DAY_MS, RETENTION, Copy, World, interrupt, setup_of
from tests.ops.apply.modelled_runs import done, unit
from yakt.ops.directory.installation import BROKER

BROKER_IDS = (11, 12, 13)
HOSTS = ("n1", "n2", "n3", "b2", "b3")
INTENDED_MS = [days * DAY_MS for days in (30, 90, 180, 365)]
RUNS = 12


def keeps_less_than_configured(world, broker):
    in_file = setup_of(BROKER, world.unit(broker).loaded).properties[RETENTION]
    return int(world.retentions_of(broker).effective["retention.ms"]) < int(world.stored_ms or in_file)


class History:
    def __init__(self, seed, seen):
        self.random = random.Random(seed)
        self.seen = seen
        self.has_hidden_causes = seed % 2
        self.world = World()
        self.latest = Copy(nodes={1: "n1"}, retention_ms=365 * DAY_MS)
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
            for broker_id in self.random.sample(BROKER_IDS, self.random.randint(1, 3)):
                world.crash(world.at(broker_id))
        if self.has_hidden_causes:
            world.override_ms = DAY_MS if self.happens(0.3) else None
            unit(world, 12).snapshot_ms = DAY_MS if self.happens(0.2) else None

    def pulled(self, directory):
        directory.retention_ms = self.latest.retention_ms
        directory.edits = dict(self.latest.edits)
        return directory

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
        brokers = [server for server in world.serving() if server.role == BROKER]
        healthy = [broker for broker in brokers if not keeps_less_than_configured(world, broker)]

        problem = world.apply(directory, overwrite=HOSTS, accept=accept, is_unattended=self.happens(0.5))
        world.end_faults()
        self.seen["interrupted"] += problem == "stopped: interrupted"
        self.seen["complete"] += not problem
        assert self.has_hidden_causes or "keeps less" not in problem
        if not problem and not accept:
            assert not any(keeps_less_than_configured(world, broker) for broker in healthy)

    def finish(self):
        """Without the faults, the hosts come to match both copies, and a run with an empty plan changes nothing."""
        world = self.world
        self.latest.edits[BROKER] = "last"
        world.override_ms = unit(world, 12).snapshot_ms = None
        for broker in map(world.at, BROKER_IDS):
            if not world.is_up(broker):
                world.crash(broker)
        first, second = map(self.pulled, self.copies)
        done(world, first, overwrite=HOSTS, accept=[RETENTION] * self.has_hidden_causes)
        assert done(world, second, is_unattended=True) == []


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(4), marks=pytest.mark.slow),
        pytest.param(range(4, 40), marks=pytest.mark.slow),
        pytest.param(range(40, 1000), marks=pytest.mark.before_release),
    ],
    ids=["few", "more", "many"],
)
def test_no_broker_that_keeps_what_its_files_ask_for_is_stopped(seeds, monkeypatch):
    def checked_hold(run, brokers):
        for broker in brokers:
            assert keeps_less_than_configured(run.world, broker)
            assert {f"start {broker.id}", f"restart {broker.id}"} & set(run.world.actions)
            seen["held"] += 1
        return hold(run, brokers)

    seen = Counter()
    hold = model._Run.hold
    monkeypatch.setattr(model._Run, "hold", checked_hold)
    for seed in seeds:
        print("seed", seed)
        history = History(seed, seen)
        for _ in range(RUNS):
            history.change()
            history.run()
        history.finish()
    assert all(seen[outcome] for outcome in ("interrupted", "complete", "held"))
