"""Compares YAKt's elections with Kafka's rule, in seeded histories of replicas that hold records.

Brokers stop, lose power, and return with their disks, with empty disks, or with new ids on intact disks. Two clusters
would accept different writes after their first different election, and could no longer be compared. So there is one
cluster, and after each event, `KafkasRule` says whom Kafka's controller would elect in it. Neither the rule nor the
judgement reads YAKt's ISR, ELR or marks.
"""

import random
from pathlib import Path

import pytest

from tests.controller.disks import ALL, ALLOW_UNCLEAN, Brokers
from tests.controller.kafka_commands import isr_change
from yakt.metadata import commands as c
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import RECOVERED

MANUAL = Path(__file__).parents[2] / "docs" / "troubleshooting.md"
WAITS = "No replica with its old id may lead."
UNCLEAN = "Unclean elections are enabled, and a replica with its old id is alive."
LAST_LEADER_CRASHED = "With ELR, the last leader has its old id, but has crashed."
LAST_IN_SYNC_IS_EMPTY = "All replicas have new ids, and the one that was last in sync has lost records."
WORSE_CASES = {WAITS, UNCLEAN, LAST_LEADER_CRASHED, LAST_IN_SYNC_IS_EMPTY}


class KafkasRule:
    """The ISR, the ELR and the election of Kafka's PartitionChangeBuilder, which ignores new directory ids."""

    def __init__(self, replicas, least, has_elr, is_unclean_allowed):
        self.replicas, self.least, self.has_elr, self.is_unclean_allowed = replicas, least, has_elr, is_unclean_allowed
        self.isr, self.elr, self.last_leader = set(replicas), set(), replicas[0]

    def change_isr(self, isr):
        self.elr = (self.elr | self.isr) - isr if self.has_elr and len(isr) < self.least else set()
        if isr or self.has_elr:
            self.isr = isr

    def choose(self, running):
        alive = [one for one in self.replicas if one in running]
        candidates = self.isr or self.elr or {self.last_leader}
        clean = [one for one in alive if one in candidates]
        return [*clean, *(alive if self.is_unclean_allowed else ()), NO_LEADER][0]

    def install(self, leader, may_lack_records):
        self.last_leader = leader
        if may_lack_records or leader not in (self.isr or self.elr):
            self.isr, self.elr = {leader}, set()
        elif not self.isr:
            self.change_isr({leader})


class History:
    def __init__(self, seed):
        self.chance = chance = random.Random(seed)
        self.replicas = tuple(chance.sample(ALL, chance.randint(2, 3)))
        self.kafka = KafkasRule(self.replicas, chance.randint(1, len(self.replicas)), seed % 2 == 1, seed % 3 == 0)
        self.brokers = Brokers(self.kafka.has_elr)
        self.brokers.stop(*{*ALL} - {*self.replicas})
        self.brokers.create(",".join(map(str, self.replicas)), self.kafka.least)
        if self.kafka.is_unclean_allowed:
            self.brokers.do(ALLOW_UNCLEAN)
        self.leader = self.replicas[0]
        self.logs = {one: set() for one in self.replicas}
        self.new_ids = set()
        self.events = [f"seed {seed}"]
        self.worse = set()

    def run(self):
        for record in range(30):
            if self.leader != NO_LEADER and len(self.kafka.isr) >= self.kafka.least:
                for member in self.kafka.isr:
                    self.logs[member].add(record)
            one = self.chance.choice(self.replicas)
            if one not in self.brokers.running:
                self.start(one, self.chance.choice(["same disk", "same disk", "new id", "empty", "rm -rf *"]))
            elif self.leader != NO_LEADER and one not in self.kafka.isr and self.chance.random() < 0.7:
                self.catch_up(one)
            else:
                self.stop(one, self.chance.choice(["stops", "stops", "crashes", "loses power"]))
            if self.leader == NO_LEADER:
                self.judge(self.brokers.row.leader)
            assert self.brokers.row.leader == self.leader, self.events
        return self.worse

    def stop(self, one, how):
        self.events.append(f"{one} {how}")
        self.brokers.stop(one)
        self.kafka.change_isr(self.kafka.isr - {one})
        if one == self.leader:
            self.leader = NO_LEADER
        if how != "stops":
            del self.brokers.epochs[one]
        if how == "loses power":
            self.logs[one] = set(sorted(self.logs[one])[:-2])

    def start(self, one, how):
        self.events.append(f"{one} starts: {how}")
        if how != "same disk":
            self.brokers.disks[one][0] = self.brokers.cluster.new_uuid()
            self.new_ids.add(one)
        if how in ("empty", "rm -rf *"):
            self.logs[one] = set()
        if how == "empty":  # The other way leaves the file that proves a clean shutdown.
            self.brokers.epochs.pop(one, None)
        if one not in self.brokers.epochs:
            self.kafka.elr.discard(one)
        self.brokers.start(one)

    def catch_up(self, one):
        self.events.append(f"{one} catches up")
        self.logs[one] = set(self.logs[self.leader])
        self.new_ids.discard(one)
        self.kafka.change_isr(self.kafka.isr | {one})
        change = isr_change(self.brokers.row, *self.kafka.isr, recovery=RECOVERED)
        self.brokers.cluster.do(c.AlterPartitions(self.leader, self.brokers.epochs[self.leader], (change,)))
        self.brokers.report()

    def judge(self, ours):
        """Check the result of an election, or that there was none."""
        kafka = self.kafka
        theirs = kafka.choose(self.brokers.running)
        have_old_ids = {*self.replicas} - self.new_ids
        self.events.append(f"YAKt elects {ours}, Kafka {theirs}")
        assert not (ours in self.new_ids and have_old_ids), self.events
        if ours == NO_LEADER:
            if theirs != NO_LEADER:
                assert have_old_ids, self.events
                assert kafka.choose(self.brokers.running & have_old_ids) == NO_LEADER, self.events
                self.worse.add(WAITS)
            return
        # If Kafka waits, it will get the records of a replica that it waits for.
        rivals = kafka.isr or kafka.elr or {kafka.last_leader} if theirs == NO_LEADER else {theirs}
        if any(self.logs[rival] - self.logs[ours] for rival in rivals):
            assert rivals <= self.new_ids or (ours == kafka.last_leader and kafka.elr <= self.new_ids), self.events
            self.worse.add(self.case_of_loss(ours, have_old_ids))
        kafka.install(ours, may_lack_records=ours in self.new_ids)
        self.leader = ours
        self.new_ids.discard(ours)
        for follower in self.brokers.running:
            self.logs[follower] &= self.logs[ours]

    def case_of_loss(self, ours, have_old_ids):
        kafka = self.kafka
        if not have_old_ids:
            assert ours == kafka.last_leader, self.events
            return LAST_IN_SYNC_IS_EMPTY
        if kafka.has_elr and ours == kafka.last_leader:
            return LAST_LEADER_CRASHED
        assert kafka.is_unclean_allowed, self.events
        return UNCLEAN


@pytest.mark.parametrize("seed", range(36))
def test_yakt_does_worse_than_kafka_only_in_the_known_cases(seed):
    History(seed).run()


@pytest.mark.slow
def test_the_manual_lists_the_cases_that_occur_in_many_histories():
    seen = set().union(*(History(seed).run() for seed in range(36, 600)))
    assert seen | {LAST_IN_SYNC_IS_EMPTY} == WORSE_CASES  # That case is rare, and has the next test.
    assert [case for case in WORSE_CASES if case not in MANUAL.read_text()] == []


def test_an_empty_last_leader_is_a_known_case_if_another_eligible_replica_has_a_new_id():
    history = next(one for one in map(History, range(1, 99, 6)) if len(one.replicas) == one.kafka.least == 2)
    first, last = history.replicas
    history.logs = {first: {0}, last: {0}}
    history.stop(first, "stops")
    history.judge(last)
    history.stop(last, "stops")
    history.start(first, "new id")
    history.start(last, "rm -rf *")
    history.judge(history.brokers.row.leader)
    assert history.worse == {LAST_IN_SYNC_IS_EMPTY}
