"""Brokers in memory for whole rolls on a virtual clock. Unlike simulated ones, they can return from a restart broken.

As in Kafka, a leader drops followers that cannot fetch from it only after `shrink_s`, or as its `lag_ms` says.
"""

import json
from dataclasses import dataclass, field
from math import inf
from types import SimpleNamespace

import trio
from msgspec.structs import replace

from tests.ops.brokers.descriptions import NOW_MS, described, quorum
from tests.ops.brokers.tails import Tail
from yakt.kafka.client import KafkaError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs, list_offsets, replicas, topics
from yakt.metadata.features import ELR_VERSION
from yakt.ops.brokers.description import REPLICA_LAG, TIERED_STORAGE, Doubt
from yakt.ops.brokers.liveness import Liveness
from yakt.ops.roll import rolling
from yakt.ops.roll.report import Report
from yakt.ops.roll.retentions import RetentionGuard
from yakt.ops.roll.roll_file import Entry, open_roll_file
from yakt.ops.roll.rounds import Rules

DOWN_S = 3
LIFE_S = 20
"""How long a server runs if it has the fault "dies" or "keeps crashing"."""


@dataclass
class Partition:
    replicas: tuple
    leader: int
    isr: tuple
    led_since: float = 0
    epoch: int = 0
    first_epoch: int = 0
    start: int = 0
    end: int = 100
    tail: Tail = field(default_factory=Tail)


class ModelBrokers:
    """Stands in for the prober, the links and the restart commands. `change` is what a restart does to a broker."""

    cluster_id = "model"

    def __init__(self, monkeypatch, path, assignment, count):
        self.links, self.path, self.count = self, path, count
        self.partitions = [Partition(tuple(one), one[0], tuple(one)) for one in assignment]
        self.change, self.faults, self.down_until = None, {}, {}
        self.demoted, self.restarted, self.rows, self.doubts = set(), [], [], []
        self.shrink_s, self.catch_up_s, self.election_error = 45, 0, 0
        self.voters, self.lag_ms, self.minimums, self.uncommitted_until = (1,), {}, {}, {}
        self.port_refused, self.silent = trio.Event(), {}
        self.eligible = {}
        self.hides_retention = set()  # These brokers do not answer the question for their retentions.
        self.tiered = set()  # These brokers have tiered storage once they have restarted.

        async def run_commands(restarts, *_):
            for server in restarts.watchers:
                self.restarted.append(server.id)
                self.restart(server.id, self.change)
                restarts._file.record(Entry(server.id, "restarted"))

        async def connect(watcher):
            watcher.is_reachable = True

        async def watch(watcher):
            await self.port_refused.wait()
            self.port_refused = trio.Event()
            watcher.stopped.set()

        monkeypatch.setattr(rolling.StopWatcher, "watch", watch)
        monkeypatch.setattr(rolling, "describe_cluster", ModelBrokers.describe)
        monkeypatch.setattr(rolling.Restarts, "run", run_commands)
        monkeypatch.setattr(rolling.StopWatcher, "connect", connect)
        monkeypatch.setattr("yakt.ops.roll.roll_file.sync_file", lambda _: None)
        monkeypatch.setattr("yakt.ops.roll.roll_file.sync_path", lambda _: None)

    async def roll(self, kill_after_s=inf, canary_s=None, timeout_s=10, only="brokers", accept=(), **rules):
        """Returns "finished", "killed", or why the roll has stopped."""
        report = Report(as_json=True)
        report.output.write = lambda line: self.rows.append(json.loads(line))
        with open_roll_file(self.path) as file, trio.move_on_after(kill_after_s):
            guard = RetentionGuard(self, file, report, accept, rules.get("skip", ()))
            try:
                await rolling.Roll(
                    prober=self, file=file, report=report, rules=Rules(only, **rules), command=[],
                    timeout_s=timeout_s, pause_s=0, canary_s=canary_s, guard=guard,
                ).run()  # fmt: skip
            except rolling.StoppedError as exc:
                return str(exc)
            return "finished"
        return "killed"

    @property
    def canaries(self):
        return [row["ids"] for row in self.rows if row["_"] == "canary"]

    def restart(self, broker, fault=None, down_s=DOWN_S):
        self.faults[broker], self.down_until[broker] = fault, trio.current_time() + down_s
        self._advance()
        for one in self.partitions:
            if one.replicas == (broker,) and fault == "empty disk":
                one.end = 0
            elif one.replicas == (broker,) and fault == "refilled disk":
                one.first_epoch = one.epoch + 1

    def _down(self):
        def is_down(fault, age_s):
            if fault == "keeps crashing":
                return age_s % (LIFE_S + 5) > LIFE_S
            if fault == "cannot tier":
                return not 0 <= age_s <= 120
            return age_s < 0 or (fault == "dies" and age_s > LIFE_S)

        now = trio.current_time()
        return {one for one, until in self.down_until.items() if is_down(self.faults.get(one), now - until)}

    def _quorum(self):
        down = self._down().intersection(self.voters)
        if 2 * len(down) >= len(self.voters):
            return None
        now_ms = NOW_MS + round(1000 * trio.current_time())
        return quorum(sorted(self.voters, key=down.__contains__), dict.fromkeys(down, 0), now_ms=now_ms)

    def _offline(self, partition):
        is_lost = len(partition.replicas) == 1 and self.faults.get(partition.replicas[0]) == "no disk"
        return partition.replicas if is_lost else tuple(self._down().intersection(partition.replicas))

    def _elect(self, partition, leader):
        if leader != partition.leader:
            partition.tail.elect(leader)
            partition.leader, partition.led_since, partition.epoch = leader, trio.current_time(), partition.epoch + 1

    def _advance(self):
        for one in self.partitions:
            online = tuple(member for member in one.replicas if member not in self._offline(one))
            in_sync = tuple(member for member in one.isr if member in online)
            if one.leader not in in_sync:
                self._elect(one, min(in_sync, key=self.demoted.__contains__, default=-1))
            if one.leader == -1:
                continue
            if self.faults.get(one.leader) != "cannot lead":
                caught_up = trio.current_time() - self.catch_up_s
                one.isr = tuple(n for n in online if n in in_sync or self.down_until.get(n, -inf) <= caught_up)
            else:
                shrink_s = 1.5 * self.lag_ms.get(one.leader, 0) / 1000 or self.shrink_s
                one.isr = (one.leader,) if trio.current_time() - one.led_since >= shrink_s else in_sync

    def _configs(self):
        configs = {one: {REPLICA_LAG: str(ms)} for one, ms in self.lag_ms.items()}
        for one in self.tiered.intersection(self.down_until) - self._down():
            configs.setdefault(one, {})[TIERED_STORAGE] = "true"
        return configs

    async def describe(self):
        await trio.sleep(0.01)
        self._advance()
        found = described(
            [],
            count=self.count,
            fenced=self._down(),
            minimums=self.minimums,
            eligible=self.eligible,
            quorum=self._quorum(),
            doubts=[*self.doubts] if self._quorum() else [Doubt("no active controller")],
            replication_configs=self._configs(),
        )
        partitions = tuple(
            replicas.MetadataResponsePartition(0, n, one.leader, one.epoch, one.replicas, one.isr, self._offline(one))
            for n, one in enumerate(self.partitions)
        )
        features = {**found.features, ELR_VERSION: 1} if self.eligible else found.features
        return replace(found, features=features, topics=[replace(found.topics[0], partitions=partitions)])

    async def probe(self):
        return Liveness(None, None, self._quorum(), None, {*range(11, 11 + self.count)} - self._down(), self.silent)

    async def ask_any(self, _api, request, _trouble_of):
        """Answer ElectLeaders."""
        results = []
        for number in request.topic_partitions[0].partitions:
            one = self.partitions[number]
            code = ErrorCode.ELECTION_NOT_NEEDED if one.replicas[0] in self.demoted else self.election_error
            if not code:
                self._elect(one, one.replicas[0])
            results.append(SimpleNamespace(partition_id=number, error_code=code))
        topic = SimpleNamespace(topic="orders", partition_result=results)
        return topics.ElectLeadersResponse(replica_election_results=(topic,))

    async def ask_broker(self, broker, _api, request):
        """Answer DescribeConfigs or ListOffsets."""
        if isinstance(request, configs.DescribeConfigsRequest):
            if broker in self.hides_retention or broker in self._down():
                raise KafkaError("no answer")
            hours = "1" if self.faults.get(broker) == "keeps less" else "168"
            retention = configs.DescribedConfig("log.retention.hours", hours)
            return configs.DescribeConfigsResponse(results=(configs.DescribeConfigsResult(configs=(retention,)),))
        results = []
        for asked in request.topics[0].partitions:
            one = self.partitions[asked.partition_index]
            position = (one.end, one.epoch) if asked.timestamp == list_offsets.LATEST else (one.start, one.first_epoch)
            if asked.timestamp == list_offsets.LATEST:
                position = (one.end + one.tail.end_at(None if request.replica_id == -1 else broker), one.epoch)
            is_slow = trio.current_time() < self.uncommitted_until.get(broker, 0)
            if request.replica_id == -1 and (is_slow or self.faults.get(broker) == "cannot lead"):
                position = (one.end - 1, one.epoch)  # the high watermark
            results.append(list_offsets.ListOffsetsPartitionResponse(asked.partition_index, 0, -1, *position))
        return list_offsets.ListOffsetsResponse(topics=(list_offsets.ListOffsetsTopicResponse("orders", results),))
