"""A roll on simulated brokers, while it is killed, other brokers fail, and its commands fail, hang or do nothing.

Brokers fail only while a command runs or no roll does, and so before the roll's next check. Every round is compared
with what the test knows about the brokers, without WHATIF. The seed fixes the choices, but not the timing.

Simulated brokers always return healthy, so a second test runs on `ModelBrokers`, which can return broken.
"""

import random
import signal
import time
from collections import Counter

import pytest

from tests.ops.roll.model_brokers import ModelBrokers
from tests.ops.roll.rolls import WAIT_S, Rolls
from tests.support.seeds import seeds
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]
MIN_ISR = 2
OUTCOMES = ("stops", "stops", "stops", "crashes", "crashes", "fails", "fails after stop", "hangs", "does nothing")
RUNS_MAX = 100


class Chaos:
    def __init__(self, cluster, rolls, chance):
        self.cluster, self.rolls, self.chance = cluster, rolls, chance
        self.outcomes = chance.sample(OUTCOMES, len(OUTCOMES))
        """What the next commands do. When these are used up, the next run is left in peace."""
        self.is_calm = False
        self.down, self.lagging, self.hanging, self.announced, self.restarted, self.finished = (set() for _ in range(6))
        self.counts = Counter()

    def check_round(self, ids):
        assert not self.down, f"{ids} restart while {self.down} are down"
        assert not self.hanging
        assert self.finished.isdisjoint(ids)
        for row in self.cluster.client.ask("PARTITION LIST").rows:
            isr = set(row.pairs["isr"])
            assert len(ids & set(row.pairs["replicas"])) <= 1, row
            assert not ids & isr or len(isr - ids) >= MIN_ISR, row
        self.announced = set(ids)

    def run_command(self, one):
        self.announced.remove(one)
        assert self.rolls.states()[one] == "started"
        outcome = self.outcomes.pop() if self.outcomes else "stops"
        self.counts[outcome] += 1
        if outcome in ("stops", "crashes", "fails after stop"):
            self.cluster.kill(one, wait=False) if outcome == "crashes" else self.cluster.stop(one)
            self.down.add(one)
        if outcome in ("stops", "crashes"):
            self.restarted.add(one)
        self.disturb()
        self.hanging.add(one) if outcome == "hangs" else self.rolls.answer(one, int("fails" in outcome))

    def disturb(self):
        states = self.rolls.states()
        others = [one for one in self.cluster.broker_ids if one not in self.down and states.get(one) != "started"]
        if self.is_calm or len(others) < 3 or self.chance.random() < 0.4:
            return
        one, fault = self.chance.choice(others), self.chance.choice(["lag", "kill", "kill unnoticed"])
        self.counts[fault] += 1
        self.cluster.lag(one) if fault == "lag" else self.cluster.kill(one, wait=fault == "kill")
        (self.lagging if fault == "lag" else self.down).add(one)

    def repair(self, reason):
        """Repair only what the roll complains of, so that it has to notice each fault by itself."""
        named = {one for one in self.down if f"broker {one} " in reason}
        broken = self.down | self.lagging if self.is_calm else named or self.lagging - self.down or set(self.down)
        if broken and "the command" not in reason:
            self.cluster.start(broken)
            self.down -= broken
            self.lagging -= broken

    def run_once(self):
        """Run the roll until it ends or is killed. Returns its exit status."""
        rolls, chance = self.rolls, self.chance
        self.is_calm = not self.outcomes
        self.disturb()
        rolls.start("--parallel", str(chance.randint(1, 2)), "--timeout", str(WAIT_S if self.is_calm else 1))
        for event in iter(rolls.next_event, None):
            if not self.is_calm and chance.random() < 0.12 and event["_"] not in ("stopped", "ok"):
                time.sleep(chance.random() ** 3 / 5)  # so that signals also arrive between two events
                rolls.process.send_signal(chance.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGINT]))
            if event["_"] == "round":
                self.check_round(set(event["ids"]))
            elif event["_"] == "command":
                self.run_command(event["id"])
            elif event["_"] in ("waiting", "stopped"):
                self.repair(event["reason"])
            elif event["_"] == "restarted":
                assert event["id"] in self.restarted - self.down
                self.finished.add(event["id"])
        assert rolls.is_locked() or not self.hanging
        while rolls.is_locked():
            if (one := rolls.asked(0.02)) is not None:
                self.run_command(one)
            while self.hanging:
                rolls.answer(self.hanging.pop())
        self.finished |= {one for one, state in rolls.states().items() if state in ("restarted", "done")}
        assert self.finished <= self.restarted
        self.counts[f"status {rolls.process.returncode}"] += 1
        return rolls.process.returncode


@pytest.mark.parametrize("seed", [1, *(pytest.param(one, marks=pytest.mark.before_release) for one in range(2, 9))])
def test_no_restart_is_unsafe_at_the_time_of_its_check(tmp_path, seed):
    chance = random.Random(seed)
    config = {"min.insync.replicas": MIN_ISR, "broker.session.timeout.ms": 600_000}
    with (
        KafkaCluster(6, timeout=WAIT_S, config=config) as cluster,
        Rolls(tmp_path, cluster.broker_ids, "--bootstrap-server", cluster.bootstrap_servers, "--skip", "1") as rolls,
    ):
        cluster.create_topic("orders", assignment=[chance.sample(cluster.broker_ids, 3) for _ in range(4)])
        chaos = Chaos(cluster, rolls, chance)
        for _ in range(RUNS_MAX):
            assert chaos.run_once() in (0, 5, -signal.SIGKILL, -signal.SIGINT), rolls.errors
            if chaos.restarted and not rolls.file.exists():
                break
        print(dict(chaos.counts))
        assert (chaos.finished, rolls.file.exists()) == (set(cluster.broker_ids), False)


@pytest.mark.parametrize("seed", seeds(quick=5, in_ci=5, total=15))
@pytest.mark.parametrize("change", [None, "cannot lead", "no disk", "empty disk", "refilled disk"])
async def test_a_bad_change_reaches_only_the_first_round(tmp_path, monkeypatch, autojump_clock, change, seed):
    async def roll_with_interruptions():
        for kill_after_s in (*(chance.uniform(0, 60) for _ in range(3)), 1000):
            if (outcome := await kafka.roll(kill_after_s, parallel=parallel, except_unavoidable=True)) != "killed":
                break
        return outcome

    chance, ids = random.Random(seed), list(range(11, 20))
    assignment = [[one] for one in ids]
    assignment += [[one, *chance.sample(sorted({*ids} - {one}), chance.randint(1, 2))] for one in ids]
    kafka = ModelBrokers(monkeypatch, tmp_path / "roll", assignment, len(ids))
    kafka.change, kafka.shrink_s, parallel = change, chance.uniform(30, 45), chance.randint(1, 3)
    if change is not None:
        reason = await roll_with_interruptions()
        assert reason.startswith("broker 11 ")
        assert ("orders:9" if change == "cannot lead" else "orders:0") in reason
        assert [row["ids"] for row in kafka.rows if row["_"] == "round"] == [kafka.restarted]
        kafka.change = None
        for one in kafka.restarted:  # The operator follows the advice, and finds the disks again.
            kafka.restart(one)
            vars(kafka.partitions[one - 11]).update(end=100, first_epoch=0)
    assert (await roll_with_interruptions(), sorted(kafka.restarted)) == ("finished", ids)
