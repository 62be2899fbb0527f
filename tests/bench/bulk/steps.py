"""The steps. Each group of them leaves the leaders, ISRs and replicas as it has found them, so rounds can repeat.

A quorum that has had more rounds than another, to warm up, differs only in its epochs.
"""

from operator import attrgetter
from random import Random

import attrs

from tests.bench.bulk import requests
from tests.bench.bulk.controllers import Controllers, directories_of
from yakt.image import describe
from yakt.image.partition_table import NOT_PREFERRED
from yakt.kafka.messages.topics import CreatableTopic

FIRST_BROKER = 101
"""This broker sends the heartbeats whose waits are measured."""
VICTIM = FIRST_BROKER + 1
PAIR = (1001, 1002)
"""Two further brokers, which hold only the partitions that go offline."""
TOPIC_PARTITIONS = 100
CREATED_TOGETHER = 50


@attrs.frozen
class Size:
    """`scale` multiplies the number of things in the steps that do not depend on a broker's share of the partitions."""

    brokers: int
    partitions: int
    scale: float = 1.0

    @property
    def broker_ids(self):
        return range(FIRST_BROKER, FIRST_BROKER + self.brokers)

    def of(self, count):
        return max(1, int(count * self.scale))


def random_layouts(size, seed=1):
    """By topic, the replicas of each partition."""
    random = Random(seed)
    return {
        f"topic-{number}": [tuple(random.sample(size.broker_ids, 3)) for _ in range(TOPIC_PARTITIONS)]
        for number in range(size.partitions // TOPIC_PARTITIONS)
    }


def set_up(controllers, size, layouts):
    """Register the brokers, and create the topics. Without `layouts`, the controller places them. Returns them."""
    for broker in size.broker_ids:
        controllers.register(broker)
    controllers.fenced.clear()
    controllers.send_heartbeats()
    controllers.run({None: [requests.set_cluster_configs({"min.insync.replicas": "2"})]})

    if layouts is None:
        wanted = [CreatableTopic(name, TOPIC_PARTITIONS, 3) for name in random_layouts(size)]
    else:
        wanted = [requests.create_topic(name, layout) for name, layout in layouts.items()]
    controllers.run({None: [requests.create_topics(some) for some in requests.chunks(wanted, CREATED_TOGETHER)]})
    for broker in PAIR:
        controllers.register(broker)

    image = controllers.image
    return {topic.name: [row.replicas for row in image.partitions_of(topic)] for topic in image.topics.rows()}


def tear_down(controllers):
    """Delete all topics, and unregister all brokers."""
    names = [topic.name for topic in controllers.image.topics.rows()]
    controllers.run({None: [requests.delete_topics(some) for some in requests.chunks(names, CREATED_TOGETHER)]})
    for broker in list(controllers.epochs):
        controllers.unregister(broker)


def comparable(change):
    """What all quorums must agree on after a change: no ids and epochs, and no order within the ISR."""
    row = change.row
    if change.kind == "partition":
        return None if row is None else _partition_state(row)
    pairs = describe.describe(change) if change.kind in ("config", "quota", "acl") and not change.implied else {}
    return tuple(pair for pair in pairs.items() if pair[0] != "id") or None


def unplaced(change):
    """The same for a step in which each controller places the replicas at random."""
    if change.kind != "partition":
        return None
    return change.name, None if change.row is None else len(change.row.replicas)


def whole_state(image):
    """The same for a whole image."""
    configs = {(key, value.key, value.value) for key, values in image.configs.each() for value in values}
    return {
        "brokers": hash(tuple((row.id, row.fenced, row.directories) for row in image.brokers.rows())),
        "partitions": hash(frozenset(map(_partition_state, image.partitions.items.values()))),
        "configs": hash(frozenset(configs)),
        "quotas and ACLs": (len(image.quotas), len(image.acls)),
    }


def _partition_state(row):
    sets = map(frozenset, (row.isr, row.elr, row.adding, row.removing))
    return row.topic, row.partition, row.replicas, row.leader, row.directories, row.recovery, *sets


@attrs.define(eq=False)
class Round:
    """All steps once, in one quorum. `results` and `outcomes` are by the name of the step."""

    controllers: Controllers
    size: Size
    compares: bool
    results: dict = attrs.Factory(dict)
    outcomes: dict = attrs.Factory(dict)
    """If the round `compares`: a digest of what each step has changed."""

    def measure(self, name, frames, count, records=None, *, digest=comparable):
        """`frames` are by sender, or a list for a single one."""
        by_sender = frames if isinstance(frames, dict) else {None: frames}
        self._note(name, *self.controllers.measure(by_sender, count, records or count), digest=digest)

    def _note(self, name, measured, changes, *, digest=comparable):
        self.results[name] = measured
        if self.compares:
            self.outcomes[name] = hash(frozenset(map(digest, changes)) - {None})

    def run(self, frames, records=0):
        self.controllers.run(frames if isinstance(frames, dict) else {None: frames}, records)

    def rows(self, selects, count=None):
        """The first partitions for which a function is true, in the same order in all quorums."""
        image = self.controllers.image
        found = []
        for topic in image.topics.rows():
            found += filter(selects, image.partitions_of(topic))
            if count is not None and len(found) >= count:
                break
        return found[:count]

    def now(self, rows):
        return [self.controllers.image.partitions.get(row.key) for row in rows]

    def rows_on(self, broker):
        return sorted(self.controllers.image.partitions.of_broker(broker), key=attrgetter("topic", "partition"))

    def not_preferred(self):
        return sorted(self.controllers.image.partitions.having(NOT_PREFERRED), key=attrgetter("topic", "partition"))

    def isrs(self, rows, new_isr, size=None):
        return requests.alter_isrs(self.now(rows), new_isr, self.controllers.epochs, size)

    def fence(self, broker, records=0):
        self.controllers.fenced.add(broker)
        self.run([self.controllers.heartbeat(broker, want_fence=True)], records)

    def unfence(self, broker, records=0):
        self.controllers.fenced.discard(broker)
        self.run([self.controllers.heartbeat(broker)], records)

    # --- the groups of steps

    def fencing(self):
        rows = self.rows_on(VICTIM)
        self.measure("a broker is fenced", [self.controllers.heartbeat(VICTIM, want_fence=True)], len(rows))
        self.unfence(VICTIM)
        self.measure("ISRs grow, one request from each leader", self.isrs(rows, attrgetter("replicas")), len(rows))
        rows = self.not_preferred()
        self.measure("ElectLeaders", [requests.elect(rows)], len(rows))

    def shutdown(self):
        rows = self.rows_on(VICTIM)
        self.measure("a controlled shutdown", [self.controllers.heartbeat(VICTIM, want_shut_down=True)], len(rows))
        self.controllers.fenced.add(VICTIM)
        self.controllers.send_heartbeats()
        self.run([self.controllers.heartbeat(VICTIM, want_shut_down=True)])
        assert self.controllers.image.brokers.get(VICTIM).fenced
        self.controllers.register(VICTIM)
        self.unfence(VICTIM)
        self.run(self.isrs(rows, attrgetter("replicas")))
        self.run([requests.elect(self.not_preferred())])

    def isr_changes(self):
        def without_last(row):
            return row.replicas[:-1]

        rows = self.rows(lambda row: True, self.size.of(10_000))
        self.measure("ISRs shrink, 100 in a request", self.isrs(rows, without_last, 100), len(rows))
        self.measure("ISRs grow, 100 in a request", self.isrs(rows, attrgetter("replicas"), 100), len(rows))
        rows = rows[: self.size.of(1000)]
        self.measure("ISRs shrink, one in a request", self.isrs(rows, without_last, 1), len(rows))
        self.run(self.isrs(rows, attrgetter("replicas")))

    def reassignments(self):
        """Each move replaces a follower. YAKt would let a move that removes the leader wait for its successor."""
        rows = self.rows(lambda row: VICTIM not in row.replicas, self.size.of(4000))
        original = {row.key: row.replicas for row in rows}
        start = [requests.reassign(rows, lambda row: (*row.replicas[:-1], VICTIM))]
        self.measure("AlterPartitionReassignments", start, len(rows))
        self.measure("the reassignments are cancelled", [requests.reassign(rows, lambda row: None)], len(rows))
        self.run(start)
        self.measure("the reassignments end", self.isrs(rows, attrgetter("replicas")), len(rows))
        self.run([requests.reassign(rows, lambda row: original[row.key])])
        self.run(self.isrs(rows, attrgetter("replicas")))

    def offline_partitions(self):
        first, second = PAIR
        count = self.size.of(5000)
        for broker in PAIR:
            self.unfence(broker)
        topic = requests.create_topic("offline", [PAIR] * count, ("min.insync.replicas", "1"))
        self.run([requests.create_topics([topic])])
        self.fence(second, count)
        self.fence(first, count)
        self.controllers.fenced.discard(first)
        self.measure("a broker returns to offline partitions", [self.controllers.heartbeat(first)], count)
        self.fence(first, count)
        self.unfence(second)
        self.measure("unclean elections", [requests.elect(self.rows_on(second), unclean=True)], count)
        self.run([requests.delete_topics(["offline"])])
        self.fence(second)

    def directories(self):
        rows = self.rows_on(VICTIM)
        first, second = (
            requests.assign_to_directory(rows, VICTIM, self.controllers.epochs[VICTIM], directory)
            for directory in directories_of(VICTIM)
        )
        self.run(first)
        self.measure("AssignReplicasToDirs", second, len(rows))

    def topics(self):
        """The controllers place these partitions, each at random."""
        names = [f"short-lived-{number}" for number in range(self.size.of(1000))]
        count = len(names)
        created = requests.create_topics(CreatableTopic(name, 3, 3) for name in names)
        self.measure("CreateTopics, 3 partitions each", [created], 3 * count, digest=unplaced)
        configs = {"retention.ms": "86400000", "segment.bytes": "104857600", "max.message.bytes": "2000000"}
        self.measure("three configs of each topic", [requests.set_topic_configs(names, configs)], count)
        self.measure("CreatePartitions", [requests.create_partitions(names, 8)], 5 * count, digest=unplaced)
        self.measure("DeleteTopics", [requests.delete_topics(names)], 8 * count, count, digest=unplaced)

    def clients(self):
        count = self.size.of(5000)
        self.measure("CreateAcls", [requests.create_acls(count)], count)
        self.measure("DeleteAcls", [requests.delete_acls()], count)
        self.measure("AlterClientQuotas", [requests.alter_quotas(count)], count)
        self.run([requests.alter_quotas(count, remove=True)])

    def periodic_election(self):
        """Needs a quorum of its own, whose elections would disturb the other steps. Two rounds undo each other."""
        rows = self.rows(lambda row: True, self.size.of(5000))
        _, start = self.controllers.log_state()
        swapped = requests.reassign(rows, lambda row: (row.replicas[1], row.replicas[0], *row.replicas[2:]))
        self.controllers.send({None: [swapped]})
        measured, changes = self.controllers.measure_own_work(start + len(rows), len(rows))
        self._note("the periodic election", measured, changes[-len(rows) :])


GROUPS = (
    "fencing", "shutdown", "isr_changes", "reassignments", "offline_partitions", "directories", "topics", "clients",
)  # fmt: skip
PERIODIC = "periodic_election"


def run_round(controllers, size, groups, *, compares=False):
    done = Round(controllers, size, compares)
    for group in groups:
        controllers.send_heartbeats()
        getattr(done, group)()
        if group == PERIODIC:
            done.periodic_election()
    return done
