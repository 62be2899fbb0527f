"""Modelled brokers that fetch, replicate and change their ISRs as Kafka's do, and that can be degraded."""

import attrs

from tests.controller.cluster import SETTINGS
from tests.controller.kafka_commands import isr_change
from tests.controller.probed_brokers import ACCEPTED, UNKNOWN, World
from tests.node.cluster import parse
from yakt.image.demotion import degraded_brokers, is_demoted
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.demotion import Sign
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.rows import RECOVERED
from yakt.queries import explain

STEP_S = 0.5
LAG_S = 10
FAULTS = {"cut off": "dropped", "listener": "unreachable", "disk": "stalled", "data disk": "dropped"}
"""The faults, each with the sign that it shows first."""
_WRITES_NOTHING = ("listener", "disk", "data disk", "paused")
_COPIES_NOTHING = ("cut off", "disk", "data disk", "paused")


class Fleet(World):
    """The brokers 0, 1, … and the topic t, whose partition n prefers broker n. `faults` has the fault of each broker.

    Besides FAULTS, a broker can be "paused", or have "no fetches" of the metadata log while it works otherwise.
    The `hidden` brokers work, but no probe has ever reached them.
    """

    def __init__(self, count=3, seed=0, *, on=tuple(Sign), has_elr=False, least=2, hidden=(), **settings):
        self.applied_offsets = {}
        """For each broker that does not fetch metadata, the last offset that it got."""
        super().__init__(
            count,
            seed,
            settings=attrs.evolve(SETTINGS, demote_brokers_on=frozenset(on), demotion_ms=60_000, **settings),
        )
        if has_elr:
            self.cluster.write(r.FeatureLevelRecord(METADATA_VERSION, 25), r.FeatureLevelRecord(ELR_VERSION, 1))
            self.fail_over()
        self.cluster.topic("t", *[[(first + n) % count for n in range(3)] for first in range(count)])
        self.do(f"CONFIG SET topic/t min.insync.replicas={least}")
        self.faults, self.behind_since, self.ever_demoted, self.ever_shown, self.errors = {}, {}, set(), set(), set()
        self.steps = [self.random.randrange(20) for _ in self.brokers]
        for broker_id in hidden:
            self.answer(self.brokers[broker_id], UNKNOWN)
        self.run(3)

    def heartbeat_of(self, broker):
        if broker.id not in self.applied_offsets:
            return super().heartbeat_of(broker)
        return c.HeartbeatBroker(broker.id, broker.epoch, at=self.applied_offsets[broker.id])

    def do(self, line, **options):
        return self.cluster.do(parse(line).command, **options)

    @property
    def rows(self):
        return list(self.cluster.image.partitions_of(self.cluster.image.topics.get("t")))

    @property
    def leaders(self):
        return [row.leader for row in self.rows]

    @property
    def demoted(self):
        return {broker.id for broker in self.brokers if is_demoted(self.cluster.follower, broker.id)}

    @property
    def signs(self):
        return {signs.id: signs.names for signs in degraded_brokers(self.cluster.follower)}

    @property
    def takes_writes(self):
        """Whether every partition acknowledges writes with acks=all."""
        return all(len(row.isr) > 1 and all(self._copies(row, one) for one in row.isr) for row in self.rows)

    def explain(self, subject):
        context = explain.ExplainContext(
            settings=self.cluster.settings, sessions=None, now=0, leader="", describe_offset=str
        )
        return "\n".join(explain.entity(self.cluster.reload(), context, parse(f"EXPLAIN {subject}").command.subject))

    def fail(self, broker_id, fault):
        """Give a broker a fault, or with None repair it."""
        self.faults[broker_id] = fault
        if fault in ("disk", "no fetches"):
            self.applied_offsets.setdefault(broker_id, self.cluster.committed[-1][0])
        else:
            self.applied_offsets.pop(broker_id, None)
        self.answer(self.brokers[broker_id], UNKNOWN if fault == "listener" else ACCEPTED)

    def restart(self, broker_id):
        """Restart a broker at another address. It keeps its fault."""
        broker = self.brokers[broker_id]
        self.do(f"BROKER FENCE {broker_id}")
        broker.host += "x"
        broker.ports = tuple(port + 100 for port in broker.ports)
        self.applied_offsets.pop(broker_id, None)
        self.start(broker)
        self.fail(broker_id, self.faults.get(broker_id))

    def pause(self, seconds, *broker_ids):
        faults = self.faults
        self.faults = faults | dict.fromkeys(broker_ids, "paused")
        self.run(seconds)
        self.faults = faults

    def change_isr(self, number, *isr):
        """The leader's request, and Kafka's error code."""
        row = self.rows[number]
        change = isr_change(row, *isr, recovery=RECOVERED)
        [answer] = self.cluster.do(c.AlterPartitions(row.leader, self.brokers[row.leader].epoch, (change,)))[
            "partitions"
        ]
        return answer["error"]

    def run(self, seconds, *, replicates=True):
        for _ in range(round(seconds / STEP_S)):
            for broker in self.brokers:
                self.steps[broker.id] += 1
                fault = self.faults.get(broker.id)
                if fault != "paused" and self.steps[broker.id] % 4 == 0:
                    self.beat(broker)
                if fault not in ("paused", "disk", "no fetches"):
                    self.cluster.active.note_fetch(broker.id, self.now)
            for row in self.rows if replicates else ():
                if row.leader >= 0 and self.faults.get(row.leader) not in _WRITES_NOTHING:
                    self._replicate(row)
            self.wait(STEP_S)
            self.ever_demoted |= self.demoted
            self.ever_shown |= {*self.signs}

    def _copies(self, row, member):
        return self.faults.get(row.leader) in (None, "no fetches") and self.faults.get(member) not in _COPIES_NOTHING

    def _replicate(self, row):
        """The leader adds followers at once, and looks for lagging ones every half of LAG_S."""
        isr = [row.leader]
        for member in {*row.replicas} - {row.leader} - self.fenced():
            key = row.partition, row.leader, member
            if self._copies(row, member):
                self.behind_since.pop(key, None)
                isr.append(member)
            elif member in row.isr:
                is_lagging = self.now - self.behind_since.setdefault(key, self.now) > LAG_S
                if not is_lagging or self.steps[row.leader] % LAG_S:
                    isr.append(member)
        if {*isr} != {*row.isr}:
            self.errors.add(self.change_isr(row.partition, *isr))
