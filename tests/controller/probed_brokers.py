"""Modelled brokers whose ports a crash detector probes, with a real controller and a virtual clock."""

import random
from collections import Counter

import attrs

from tests.controller.cluster import SETTINGS, Cluster
from yakt.controller import crashes
from yakt.controller.crashes import CrashDetector, Outcome
from yakt.controller.registrations import FEATURES
from yakt.metadata.commands import HeartbeatBroker, RegisterKafkaBroker
from yakt.metadata.records import BrokerEndpoint

ACCEPTED, REFUSED, UNKNOWN = Outcome


@attrs.define
class Broker:
    id: int
    host: str
    ports: tuple
    epoch: int = -1
    connection: object = None
    is_fetching: bool = False
    round_trip_s: float = 0.0
    loss: float = 0.0
    """The chance that a probe's SYN or its answer is lost."""


class World:
    """`answers` says how each address and port responds to a probe. `early` lists the brokers fenced early."""

    def __init__(self, count, seed=0, hosts=None, settings=SETTINGS):
        self.random, self.cluster = random.Random(seed), Cluster(settings)
        self.brokers = [Broker(n, f"host{n % (hosts or count)}", (9000 + n, 19000 + n)) for n in range(count)]
        self.answers, self.early, self.probes, self.latency_s = {}, [], [], 0.0
        self.fail_over()
        for broker in self.brokers:
            self.start(broker)

    def fail_over(self):
        cluster = self.cluster
        cluster.lead()
        self.detector = cluster.active.crashes = CrashDetector(
            cluster.image, cluster.active.sessions, cluster.settings, self.is_connected, self.now
        )
        self.under_way = {}
        for broker in self.brokers:
            broker.connection, broker.is_fetching = None, False

    @property
    def now(self):
        return self.cluster.now

    def is_connected(self, broker_id, epoch):
        return self.brokers[broker_id].connection is not None or self.brokers[broker_id].is_fetching

    def fenced(self):
        return {row.id for row in self.cluster.image.brokers.rows() if row.fenced}

    def start(self, broker):
        cluster = self.cluster
        points = tuple(BrokerEndpoint(f"L{n}", "elsewhere", port, 0) for n, port in enumerate(broker.ports))
        command = RegisterKafkaBroker(
            broker.id,
            cluster.settings.cluster_id,
            cluster.new_uuid(),
            points,
            FEATURES,
            None,
            (b"disk%12d" % broker.id,),
        )
        broker.epoch = cluster.do(command)["epoch"]
        self.answer(broker, ACCEPTED)
        self.beat(broker)

    def beat(self, *brokers):
        for broker in brokers:
            broker.connection, broker.is_fetching = broker.connection or object(), True
            self.detector.note_heartbeat(broker.id, broker.epoch, broker.connection, broker.host, self.now)
            self.cluster.do(self.heartbeat_of(broker))
            self.detector.note_heartbeat(broker.id, broker.epoch, broker.connection, broker.host, self.now)

    def heartbeat_of(self, broker):
        return HeartbeatBroker(broker.id, broker.epoch)

    def answer(self, broker, outcome, ports=None):
        self.answers.update({(broker.host, port): outcome for port in ports or broker.ports})

    def disconnect(self, broker, *, by_broker=True, is_fetching=False):
        connection, broker.connection, broker.is_fetching = broker.connection, None, is_fetching
        self.detector.note_disconnect(broker.id, connection, self.now, by_broker=by_broker)

    def crash(self, *brokers):
        for broker in brokers:
            self.answer(broker, REFUSED)
            self.disconnect(broker)

    def wait(self, seconds):
        """Carry out the probes, as the shell does. No broker sends a heartbeat."""
        end, detector = self.now + seconds, self.detector
        while (due := min([detector.deadline, *(at for at, _ in self.under_way.values())])) <= end:
            self.cluster.wait(max(0.0, due - self.now) + 1e-9)
            for probe, (at, outcome) in list(self.under_way.items()):
                if at <= self.now:
                    del self.under_way[probe]
                    if detector.note_outcome(probe, outcome, self.now) is crashes.Verdict.CRASHED:
                        self.early.append(probe.broker_id)
            for probe in detector.take_probes(self.now) if detector.deadline <= self.now else ():
                takes_s, outcome = self._carry_out(probe)
                self.under_way[probe] = self.now + takes_s, outcome
                self.probes.append(probe)
                assert max(Counter(one.state for one in self.under_way).values()) <= crashes.PROBES_MAX
        self.cluster.wait(max(0.0, end - self.now))

    def _carry_out(self, probe):
        """How long a probe takes, and its outcome. `latency_s` passes within the node, where no timeout runs."""
        outcome = self.answers[probe.host, probe.port]  # A probe of any other address fails the test.
        broker = self.brokers[probe.broker_id]
        network_s = broker.round_trip_s
        while broker.loss and network_s < probe.timeout_s and self.random.random() < broker.loss:
            network_s += 1  # TCP sends the SYN again.
        if outcome is UNKNOWN or network_s >= probe.timeout_s:
            return probe.timeout_s, UNKNOWN
        return network_s + self.latency_s + self.random.uniform(0, 0.005), outcome

    def run(self, rounds):
        """The connected brokers send a heartbeat every 2 s."""
        for _ in range(rounds):
            self.beat(*(broker for broker in self.brokers if broker.connection))
            self.wait(2)
