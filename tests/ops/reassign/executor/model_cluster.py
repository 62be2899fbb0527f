"""A Kafka cluster in memory with the methods of `Admin`, for tests on a virtual clock.

Unlike simulated brokers, it has slow copies, disks, cordons, metadata that lags, and room for 100,000 partitions.
"""

import json
from collections import Counter, deque
from contextlib import closing
from dataclasses import dataclass, field

import trio

from tests.ops.brokers.tails import Tail
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages.cluster import DescribeQuorumPartitionResult, DescribeQuorumReplicaState
from yakt.ops.brokers.admin import (
    Config,
    Failure,
    LogDir,
    Metadata,
    Operation,
    PartitionState,
    Reassignment,
    Resource,
    TopicState,
)
from yakt.ops.brokers.model import LIST_KEYS, RATE_KEYS
from yakt.ops.reassign import plan_file, sources
from yakt.ops.reassign.executor.applying import Application
from yakt.ops.reassign.executor.cancelling import cancel
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.model import Broker, Entry, Plan
from yakt.ops.reassign.planner import planning
from yakt.ops.reassign.planner.goals import Goals

RATE = 1_000_000
LEADER_RATE, FOLLOWER_RATE = RATE_KEYS
LEADER_LIST, FOLLOWER_LIST = LIST_KEYS
NO_TOPIC = Failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
DOWN = Failure(ErrorCode.BROKER_NOT_AVAILABLE)


class Killed(BaseException):
    """Ends the executor without any of its clean-up, as SIGKILL does."""


class Mortal:
    """An admin that kills its caller at one of the points before and after each request.

    `events` are called when the given number of points is left.
    """

    def __init__(self, admin, points, events=None):
        self._events = events or {}
        self._admin, self._points, self.cluster_id = admin, points, admin.cluster_id
        self.has_listed_fenced = admin.has_listed_fenced

    def __getattr__(self, name):
        async def request(*arguments, **keys):
            self._pass()
            answer = await getattr(self._admin, name)(*arguments, **keys)
            self._pass()
            return answer

        return request

    def _pass(self):
        self._events.get(self._points, lambda: None)()
        self._points -= 1
        if self._points < 0:
            raise Killed


class Lines(Report):
    """Collects the JSON lines of a run."""

    def __init__(self):
        super().__init__(as_json=True)
        self.lines = []
        self.output.write = lambda text: self.lines.extend(map(json.loads, text.splitlines()))
        self.status = None

    def of(self, kind):
        return [{key: value for key, value in line.items() if key != "_"} for line in self.lines if line["_"] == kind]

    def reasons(self, kind):
        return {(row["topic"], row["partition"]): row["reason"] for row in self.of(kind)}


async def apply(admin, path, rate=RATE, per_broker=2, lines=None, max_disk_use=None):
    lines = lines or Lines()
    with closing(plan_file.LockedPlan(path)) as file:
        lines.status = await Application(admin, file, lines, rate, per_broker, max_disk_use).run()
    return lines


async def apply_for(seconds, admin, path, **options):
    """Kill a run that has not ended after this time."""
    lines = Lines()
    with trio.move_on_after(seconds):
        await apply(admin, path, lines=lines, **options)
    return lines


async def plan_for(admin, path, **goals):
    """Do what `yakt reassign plan --overwrite` does with these brokers."""
    made = planning.plan(await sources.assignment_of_brokers(admin), Goals(**goals))
    plan_file.create(path, made, overwrite=True)
    return made


async def undo(admin, path):
    lines = Lines()
    with closing(plan_file.LockedPlan(path)) as file:
        lines.status = await cancel(admin, file, lines)
    return lines


def later(nursery, seconds, action):
    async def wait_and_act():
        await trio.sleep(seconds)
        action()

    nursery.start_soon(wait_and_act)


def recorded(path):
    return json.loads(path.read_text()).get("throttles")


@dataclass
class Partition:
    replicas: tuple
    isr: tuple
    leader: int
    size: int
    move: Reassignment | None = None
    copied: float = 0


@dataclass
class Disk:
    """A log directory. `other` are the bytes of files that are no logs. Kafka takes a full directory offline."""

    total: int
    other: int = 0
    logs: set = field(default_factory=set)
    is_failed: bool = False


@dataclass
class ModelCluster:
    cluster_id: str = "model"
    live: set = field(default_factory=lambda: {1, 2, 3, 4, 5, 6})
    speed: float = 1000
    """Bytes per second of each copy."""
    lag_s: float = 0
    """How much later brokers show a change."""
    expects_throttles: bool = True
    has_listed_fenced: bool = True
    needs_full_isr: bool = False
    """Whether a move ends only when all its replicas are in sync, as from Kafka 3.8 to 4.1."""
    obeys_throttles: bool = False
    """Whether copies get what in-sync followers leave of their leader's rate, instead of `speed`."""

    def __post_init__(self):
        self.registered = set(self.live)
        self.demoted = set()
        self.tails: dict[tuple, Tail] = {}
        self.with_one_volume = set()
        """The brokers whose directories all share their space."""
        self.cordoned, self.refusals, self.voters = set(), {}, [100]
        self.disks, self.preferred_disks, self.produced = {}, {}, {}
        self.topics, self.ids, self.configs, self.moving = {}, {}, {}, {}
        self.most_into = self.most_out = self.partitions_read = self._topics_made = 0
        self.started, self.changes = [], 0
        self._shown_topics, self._shown_configs, self._unshown = {}, {}, deque()
        self._time = trio.current_time()

    # --- for tests

    def create(self, topic, *assignment, size=3000):
        self._topics_made += 1
        self.ids[topic] = f"{self._topics_made:021}A"
        self.topics[topic] = [Partition(tuple(one), tuple(one), one[0], size) for one in assignment]
        self._shown_topics[topic] = TopicState(self.ids[topic], dict(enumerate(map(_state, self.topics[topic]))))
        self._shown_configs.pop(Resource.topic(topic), None)
        for number, replicas in enumerate(assignment):
            self._store((topic, number), replicas)

    def mount(self, broker, *totals):
        """Give a broker the disks /d0, /d1, …, before its topics are created. Other brokers have a huge one."""
        self.disks[broker] = {f"/d{number}": Disk(total) for number, total in enumerate(totals)}
        return list(self.disks[broker].values())

    def used(self, broker, disk):
        volume = self.disks[broker].values() if broker in self.with_one_volume else [disk]
        return sum(one.other + sum(self._size_at(broker, name) for name in one.logs) for one in volume)

    def delete(self, topic):
        self.catch_up()
        for number in range(len(self.topics.pop(topic))):
            self.moving.pop((topic, number), None)
            self._store((topic, number), ())
        self.configs.pop(Resource.topic(topic), None)
        del self._shown_topics[topic]

    def configure(self, resource, values):
        self.catch_up()
        self.configs.setdefault(resource, {}).update(values)
        self._shown_configs[resource] = dict(self.configs[resource])

    def catch_up(self):
        while self._unshown:
            _, table, key, value = self._unshown.popleft()
            table[key] = value

    def change(self, topic, number, **values):
        partition = self.topics[topic][number]
        vars(partition).update(values)
        self._store((topic, number), partition.replicas)
        if partition.leader not in partition.isr or partition.leader not in self.live:
            partition.leader = next((one for one in partition.isr if one in self.live), -1)
        if tail := self.tails.get((topic, number)):
            tail.elect(partition.leader)
        self._show(self._shown_topics[topic].partitions, number, _state(partition))

    def kill(self, broker):
        self.live.discard(broker)
        for topic, number, partition in self._partitions_on(broker):
            self.change(topic, number, isr=tuple(one for one in partition.isr if one != broker) or partition.isr)

    def revive(self, broker):
        self.live.add(broker)
        for topic, number, partition in self._partitions_on(broker):
            is_new = partition.move is not None and broker in partition.move.adding
            self.change(topic, number, isr=partition.isr if is_new else tuple({*partition.isr, broker}))

    def plan(self, path, targets, drain=(), **goals):
        entries = [
            Entry(topic, number, tuple(target), self.topics[topic][number].replicas, self.ids[topic])
            for (topic, number), target in targets.items()
        ]
        plan_file.create(path, Plan(entries, drain, self.cluster_id, **goals), overwrite=False)

    def replicas(self, topic):
        return [list(partition.replicas) for partition in self.topics[topic]]

    def settings(self):
        return {resource: dict(values) for resource, values in self.configs.items() if values}

    def begin_move(self, name, target):
        partition = self.topics[name[0]][name[1]]
        adding = tuple(one for one in target if one not in partition.replicas)
        removing = tuple(sorted(set(partition.replicas) - set(target)))
        self.moving[name] = partition
        move = Reassignment(tuple(target) + removing, adding, removing)
        self.change(*name, replicas=move.replicas, move=move, copied=0)
        self._complete(name)

    # --- the methods of Admin

    async def metadata(self, names=None):
        await self._request()
        shown = self._shown_topics
        topics = {
            name: TopicState(shown[name].id, dict(shown[name].partitions))
            for name in (shown if names is None else names)
            if name in shown
        }
        self.partitions_read += sum(len(topic.partitions) for topic in topics.values())
        return Metadata(self.cluster_id, {one: Broker(one) for one in self.live}, topics)

    async def registered_brokers(self):
        await self._request()
        return {one: Broker(one, is_fenced=one not in self.live) for one in self.registered}

    async def list_reassignments(self):
        await self._request()
        return {name: partition.move for name, partition in self.moving.items()}

    async def alter_reassignments(self, targets, *, allow_replication_factor_change=False):
        await self._request()
        if targets and "reassign" in self.refusals:
            raise self.refusals["reassign"]
        failures = {name: self._reassign(name, to, allow_replication_factor_change) for name, to in targets.items()}
        into, out = Counter(), Counter()
        for partition in self.moving.values():
            into.update(partition.move.adding)
            out[partition.leader] += len(partition.move.adding)
        self.most_into, self.most_out = max([self.most_into, *into.values()]), max([self.most_out, *out.values()])
        return {name: failure for name, failure in failures.items() if failure}

    async def elect_preferred(self, partitions):
        await self._request()
        declined = {}
        for topic, number in partitions:
            if topic in self.topics and (partition := self.topics[topic][number]).replicas[0] in partition.isr:
                if partition.replicas[0] in (partition.leader, *self.demoted):
                    declined[topic, number] = Failure(ErrorCode.ELECTION_NOT_NEEDED)
                else:
                    self.change(topic, number, leader=partition.replicas[0])
        return declined

    async def describe_configs(self, resources, keys):
        await self._request()
        return {
            one: self._absence(one)
            or {key: Config(value, True) for key, value in self._shown_configs.get(one, {}).items() if key in keys}
            for one in resources
        }

    async def alter_configs(self, changes):
        await self._request()
        failures = {one: failure for one in changes if (failure := self._absence(one) or self.refusals.get(one))}
        for resource in changes.keys() - failures.keys():
            self.changes += 1
            values = self.configs.setdefault(resource, {})
            assert len({change.key for change in changes[resource]}) == len(changes[resource])
            for key, operation, value in changes[resource]:
                old, given = [one for one in values.get(key, "").split(",") if one], (value or "").split(",")
                assert len(value or "") <= 32767
                if operation is Operation.DELETE:
                    values.pop(key, None)
                elif operation is Operation.SET:
                    values[key] = value
                elif operation is Operation.APPEND:
                    assert old != ["*"]
                    values[key] = ",".join(dict.fromkeys(old + given))
                else:
                    values[key] = ",".join(one for one in old if one not in given)
            self._show(self._shown_configs, resource, dict(values))
        return failures

    async def describe_log_dirs(self, wanted, *, with_failed=False):
        await self._request()

        def directories(broker):
            names = wanted[broker]
            if names is None:
                names = [(topic, number) for topic, number, _ in self._partitions_on(broker)]
            own = (name for name in names if name[0] in self.topics and broker in self._at(name).replicas)
            sizes = {name: self._size_at(broker, name) for name in own}
            if broker not in self.disks:
                yield LogDir("/data", sizes, 10**12, broker in self.cordoned, 10**12)
            for path, disk in self.disks.get(broker, {}).items():
                if not disk.is_failed:
                    here = {name: size for name, size in sizes.items() if name in disk.logs}
                    yield LogDir(path, here, disk.total - self.used(broker, disk), broker in self.cordoned, disk.total)
                elif with_failed:
                    yield LogDir(path, {}, None, False, None, is_failed=True)

        return {
            one: self.refusals.get(("log_dirs", one)) or [*directories(one)] if one in self.live else DOWN
            for one in wanted
        }

    async def choose_log_dirs(self, paths):
        await self._request()
        if failure := self.refusals.get("choose"):
            return {broker: dict.fromkeys(own, failure) for broker, own in paths.items()}
        for broker, own in paths.items():
            self.preferred_disks.update({(broker, name): self.disks[broker][path] for name, path in own.items()})
        return {}

    async def end_offsets(self, wanted, *, only_committed=False):
        def end(broker, name):
            if failure := self.refusals.get(("offsets", broker)) if broker in self.live else DOWN:
                return failure
            if only_committed and (failure := self.refusals.get(("watermarks", broker))):
                return failure
            return self.tails[name].end_at(None if only_committed else broker) if name in self.tails else 0

        if wanted:
            await self._request()
        return {broker: {name: end(broker, name) for name in names} for broker, names in wanted.items()}

    async def describe_quorum(self):
        await self._request()
        voters = tuple(map(DescribeQuorumReplicaState, self.voters))
        return self.refusals.get("quorum") or (DescribeQuorumPartitionResult(current_voters=voters) if voters else None)

    # --- what Kafka does

    def _at(self, name):
        return self.topics[name[0]][name[1]]

    def _size_at(self, broker, name):
        one = self._at(name)
        return int(min(one.copied, one.size) if one.move and broker in one.move.adding else one.size)

    def _store(self, name, replicas):
        """Create and delete logs. Unless it was told otherwise, a broker takes the directory with the fewest logs."""
        for broker, disks in self.disks.items():
            if broker not in replicas:
                for disk in disks.values():
                    disk.logs.discard(name)
            elif not any(name in disk.logs for disk in disks.values()):
                fewest = min(disks.values(), key=lambda disk: (disk.is_failed, len(disk.logs)))
                self.preferred_disks.pop((broker, name), fewest).logs.add(name)

    def _speed_of(self, name, partition):
        disks = (disk for broker in partition.move.adding for disk in self.disks.get(broker, {}).values())
        if any(disk.is_failed and name in disk.logs for disk in disks):
            return 0
        if not self.obeys_throttles:
            return self.speed
        left = int(self.configs[Resource.broker(partition.leader)][LEADER_RATE])
        for other, rate in self.produced.items():
            listed = self.configs.get(Resource.topic(other[0]), {}).get(LEADER_LIST, "").split(",")
            if self._at(other).leader == partition.leader and {"*", f"{other[1]}:{partition.leader}"} & {*listed}:
                left -= rate * (len(self._at(other).isr) - 1)
        return max(left, 0) / sum(
            len(one.move.adding) for one in self.moving.values() if one.leader == partition.leader
        )

    async def _request(self):
        await trio.sleep(0.001)
        now = trio.current_time()
        for name, rate in self.produced.items():
            self._at(name).size += rate * (now - self._time)
        for name, partition in list(self.moving.items()):
            if partition.leader != -1 and self.live.issuperset(partition.move.adding):
                partition.copied += self._speed_of(name, partition) * (now - self._time)
                self._complete(name)
        for broker, disks in self.disks.items():
            for disk in disks.values():
                disk.is_failed |= self.used(broker, disk) >= disk.total
        self._time = now
        while self._unshown and self._unshown[0][0] <= now:
            _, table, key, value = self._unshown.popleft()
            table[key] = value

    def _show(self, table, key, value):
        if self.lag_s:
            self._unshown.append((trio.current_time() + self.lag_s, table, key, value))
        else:
            table[key] = value

    def _complete(self, name):
        partition = self.moving[name]
        move = partition.move
        if not move.adding or partition.copied >= partition.size:
            isr = tuple(one for one in move.target if one in partition.isr or one in move.adding)
            if self.needs_full_isr and (move.adding or move.removing) and isr != move.target:
                self.change(*name, isr=tuple({*partition.isr, *isr}))
                return
            del self.moving[name]
            self.change(*name, replicas=move.target, isr=isr, move=None)

    def _reassign(self, name, target, may_change_size):
        if name[0] not in self.topics:
            return NO_TOPIC
        partition = self.topics[name[0]][name[1]]
        if target is None:
            if partition.move is None:
                return Failure(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
            old = tuple(one for one in partition.replicas if one not in partition.move.adding)
            assert set(old) & set(partition.isr), "this cancellation elects a leader uncleanly"
            del self.moving[name]
            self.change(*name, replicas=old, isr=tuple(one for one in partition.isr if one in old), move=None)
            return None
        assert partition.move is None, "a running reassignment was replaced"
        if cordoned := self.cordoned.intersection(target):
            why = f"The assignment includes broker {min(cordoned)}, but all its log directories are cordoned."
            return Failure(ErrorCode.INVALID_REPLICA_ASSIGNMENT, why)
        if len(target) != len(partition.replicas) and not may_change_size:
            return Failure(ErrorCode.INVALID_REPLICATION_FACTOR)
        if self.expects_throttles and (new := set(target) - set(partition.replicas)):
            self._check_throttle(name, partition.leader, LEADER_RATE, LEADER_LIST)
            for broker in new:
                self._check_throttle(name, broker, FOLLOWER_RATE, FOLLOWER_LIST)
        self.started.append((name, may_change_size))
        self.begin_move(name, target)
        return None

    def _check_throttle(self, name, broker, rate_key, list_key):
        if broker in self.live:
            listed = self.configs[Resource.topic(name[0])][list_key].split(",")
            assert rate_key in self.configs[Resource.broker(broker)], "a move starts without a rate"
            assert listed == ["*"] or f"{name[1]}:{broker}" in listed, "a move starts without its list entry"

    def _absence(self, resource):
        if resource == Resource.topic(resource.name):
            return None if resource.name in self.topics else NO_TOPIC
        return None if int(resource.name) in self.live else DOWN

    def _partitions_on(self, broker):
        return [
            (topic, number, partition)
            for topic, partitions in self.topics.items()
            for number, partition in enumerate(partitions)
            if broker in partition.replicas
        ]


def _state(partition):
    return PartitionState(partition.leader, partition.replicas, partition.isr)
