"""What a command is told if a failover loses some or all of its operations, compared with the committed log.

The limits are scaled down: an operation has at most PART records. Each command fences a broker of its own, so the
partitions of that broker show how much of the command has survived.
"""

from random import Random
from unittest import mock

import pytest
from msgspec.structs import replace

from tests.node.cluster import Cluster, Node
from tests.node.trimming import SMALL_LOG, fill_and_trim
from tests.support.seeds import seeds
from yakt.controller import record_writer
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID
from yakt.metadata import codec
from yakt.metadata.records import PartitionChangeRecord
from yakt.node.replica import request_groups
from yakt.raft.messages import FetchResponse, VoteRequest

PART = 8
NEVER_SPLIT = 4
SMALL, LARGE = 0, 20
"""Numbers of partitions."""
FIRST_BROKER = 11


class LossyNode(Node):
    """A node whose followers get no batch that starts at `limit` or later."""

    limit = None
    may_be_elected = True

    def send(self, to, message, correlation):
        if isinstance(message, VoteRequest) and not self.may_be_elected:
            return
        if self.limit is not None and isinstance(message, FetchResponse) and message.records:
            kept = tuple(batch for batch in message.records if batch.base_offset < self.limit)
            if not kept:
                return
            message = replace(message, records=kept)
        super().send(to, message, correlation)


class LossyCluster(Cluster):
    node_class = LossyNode


class Failover:
    """A cluster with a broker for each of `sizes`, which is the only replica of so many partitions."""

    def __init__(self, monkeypatch, sizes, *, part=PART, **options):
        self.cluster = LossyCluster(eager=(1, 2, 3), **options)
        self.old = self.cluster.elect()
        self.follower = self.cluster.nodes[3]
        """The node that leads neither before nor after the failover."""
        self.brokers = range(FIRST_BROKER, FIRST_BROKER + len(sizes))
        for broker, size in zip(self.brokers, sizes, strict=True):
            self.set_up(f"BROKER REGISTER {broker} host=h port={broker} alive=true session=600000")
            if size:
                self.set_up(f"TOPIC CREATE t{broker} assignment=[{','.join([f'[{broker}]'] * size)}]")
        monkeypatch.setattr(record_writer, "RECORDS_MAX", part)
        monkeypatch.setattr(request_groups, "NEVER_SPLIT_RECORDS", NEVER_SPLIT)

    def set_up(self, line):
        reply = self.old.write(line)
        self.cluster.run(0.01)
        assert reply.text.startswith("OK"), reply.text

    def keep(self, records):
        """Let only the batches survive that start within so many records."""
        self.start = self.old.driver.core.log_end_offset
        self.old.limit = self.start + records

    def fence(self, node, *brokers):
        reply = node.write(*(f"BROKER FENCE {broker}" for broker in brokers), timeout=60)
        self.cluster.run(0.01)
        return reply

    def elect_another(self):
        self.old.is_up = False  # The node is suspended.
        self.follower.may_be_elected = False
        self.new = self.cluster.elect()
        self.follower.may_be_elected = True
        self.cluster.run(0.1)

    def resume(self):
        self.old.limit = None
        self.old.is_up = True
        self.cluster.run(3)

    def finish(self):
        self.elect_another()
        self.resume()

    def survived(self, broker):
        """How much of the broker's fencing is in the committed log: "all", "part" or "nothing"."""
        image = self.new.driver.loader.image
        changed = [row.partition_epoch > 0 for row in image.partitions.rows() if row.replicas == (broker,)]
        changed.append(image.brokers.get(broker).fenced)
        if all(changed):
            return "all"
        return "part" if any(changed) else "nothing"


def told(reply):
    """For each command, "OK", or the code and what it says about `applied=`."""
    return [
        f"{result.code} {'maybe' if result.maybe else 'no'}" if isinstance(result, RefusedError) else "OK"
        for result in reply.results
    ]


@pytest.mark.parametrize("asked", ["old", "follower"])
@pytest.mark.parametrize("size", [SMALL, PART - 2, LARGE])
def test_a_command_of_which_nothing_survives_is_told_so(asked, size, monkeypatch):
    failover = Failover(monkeypatch, [size])
    failover.keep(0)
    reply = failover.fence(getattr(failover, asked), 11)
    failover.finish()
    assert (failover.survived(11), told(reply)) == ("nothing", ["NOT_LEADER no"])


@pytest.mark.parametrize(
    ("asked", "part", "answer"),
    [
        ("old", NEVER_SPLIT - 3, "NOT_LEADER maybe"),
        ("old", NEVER_SPLIT, "NOT_LEADER maybe"),
        ("old", PART, "NOT_LEADER maybe"),
        ("follower", NEVER_SPLIT, "TIMEOUT maybe"),
        ("follower", PART, "TIMEOUT maybe"),
    ],
)
def test_a_command_whose_first_operation_survives_is_not_denied(asked, part, answer, monkeypatch):
    failover = Failover(monkeypatch, [LARGE], part=part)
    failover.keep(1)
    reply = failover.fence(getattr(failover, asked), 11)
    failover.finish()
    assert (failover.survived(11), told(reply)) == ("part", [answer])


def test_a_command_that_is_decided_in_several_turns_is_not_denied_if_its_first_operation_survives(monkeypatch):
    failover = Failover(monkeypatch, [record_writer.PIECE_CHANGES + 500], part=1000)
    failover.keep(1)
    reply = failover.fence(failover.old, 11)
    failover.finish()
    assert (failover.survived(11), told(reply)) == ("part", ["NOT_LEADER maybe"])


def test_the_records_that_a_follower_takes_for_one_operation_fit_into_one():
    """Even if each partition has a thousand replicas."""
    change = PartitionChangeRecord(0, ZERO_UUID, isr=tuple(range(999)), leader=1, eligible_leader_replicas=(999,))
    size = len(codec.encode(change, 25)) + record_writer.RECORD_OVERHEAD
    assert request_groups.NEVER_SPLIT_RECORDS * size <= record_writer.PART_SIZE_MAX
    assert request_groups.NEVER_SPLIT_RECORDS <= record_writer.PART_RECORDS


@pytest.mark.parametrize(
    ("asked", "kept", "answer"),
    [
        ("old", 0, "NOT_LEADER no"),
        ("old", 1, "NOT_LEADER no"),
        ("old", LARGE + 1, "NOT_LEADER no"),
        ("follower", 0, "NOT_LEADER no"),
        ("follower", LARGE + 1, "TIMEOUT maybe"),  # The follower cannot tell whose records have survived.
    ],
)
def test_a_small_command_behind_another_clients_large_write_gets_an_answer_that_all_python_clients_repeat(
    asked, kept, answer, monkeypatch
):
    failover = Failover(monkeypatch, [LARGE, SMALL])
    failover.keep(kept)
    failover.old.write("BROKER FENCE 11", timeout=60)
    reply = failover.fence(getattr(failover, asked), 12)
    failover.finish()
    assert (failover.survived(12), told(reply)) == ("nothing", [answer])


@pytest.mark.parametrize(("asked", "doubt"), [("old", "NOT_LEADER maybe"), ("follower", "TIMEOUT maybe")])
def test_each_command_of_a_group_is_told_its_own_outcome(asked, doubt, monkeypatch):
    failover = Failover(monkeypatch, [2 * PART - 1, LARGE, LARGE, SMALL])
    failover.keep(2 * PART + 1)
    reply = failover.fence(getattr(failover, asked), *failover.brokers)
    failover.finish()
    assert [failover.survived(broker) for broker in failover.brokers] == ["all", "part", "nothing", "nothing"]
    assert told(reply) == ["OK", doubt, "NOT_LEADER no", "NOT_LEADER no"]


def test_the_records_of_an_earlier_command_of_a_forwarded_group_are_not_taken_for_a_part(monkeypatch):
    failover = Failover(monkeypatch, [2 * PART - 1, LARGE])
    failover.keep(2 * PART)
    reply = failover.fence(failover.follower, 11, 12)
    failover.finish()
    assert (failover.survived(12), told(reply)) == ("nothing", ["OK", "NOT_LEADER no"])


@pytest.mark.parametrize("asked", ["old", "follower"])
def test_a_timeout_before_the_node_knows_what_survives_leaves_the_outcome_open(asked, monkeypatch):
    failover = Failover(monkeypatch, [LARGE])
    failover.keep(1)
    reply = getattr(failover, asked).write("BROKER FENCE 11", timeout=0.1)
    failover.cluster.run(0.2)
    assert told(reply) == ["TIMEOUT maybe"]


@pytest.mark.parametrize("size", [LARGE, 400], ids=["snapshot ends after the command", "within the command"])
def test_a_part_that_survives_only_in_a_snapshot_is_not_denied(size, monkeypatch):
    failover = Failover(monkeypatch, [size], limits=SMALL_LOG)
    failover.keep(1)
    reply = failover.fence(failover.old, 11)
    end = failover.old.driver.core.log_end_offset
    failover.elect_another()
    snapshot = fill_and_trim(failover.cluster, failover.new)
    failover.resume()
    assert failover.old.driver.core.epoch_at(failover.start) is None
    assert (snapshot.offset > end) == (size == LARGE)
    assert (failover.survived(11), told(reply)) == ("part", ["TIMEOUT maybe"])


def forward_without_answer(failover, node, *lines):
    """The old leader writes the commands, and its answer to the forwarding node is lost."""
    with mock.patch.object(node.driver, "forward_answered"):
        reply = node.write(*lines, timeout=60)
        failover.cluster.run(0.01)
    return reply


@pytest.mark.parametrize("asked", [2, 3], ids=["second leader", "follower"])
def test_a_repeated_command_that_its_own_first_part_makes_fail_is_not_denied(asked, monkeypatch):
    failover = Failover(monkeypatch, [SMALL, SMALL])
    for number in range(LARGE):
        failover.set_up(f"TOPIC CREATE t{number} assignment=[[11,12]]")
    failover.keep(1)
    line = f"BROKER DEMOTE 11 request=r if-offset={failover.start}"
    reply = forward_without_answer(failover, failover.cluster.nodes[asked], line)
    failover.finish()
    assert {row.leader for row in failover.new.driver.loader.image.partitions.rows()} == {11, 12}
    assert told(reply) == ["CONFLICT maybe"]


@pytest.mark.parametrize("asked", [2, 3], ids=["second leader", "follower"])
def test_the_refusal_of_a_repeated_command_is_certain_if_nothing_has_survived(asked, monkeypatch):
    failover = Failover(monkeypatch, [SMALL, SMALL])
    failover.keep(0)
    reply = forward_without_answer(failover, failover.cluster.nodes[asked], "BROKER FENCE 99 request=r")
    failover.finish()
    assert told(reply) == ["UNKNOWN_BROKER no"]


@pytest.mark.parametrize(("kept", "outcome"), [(0, ("nothing", "NOT_LEADER no")), (1, ("part", "TIMEOUT maybe"))])
@pytest.mark.parametrize("asked", [2, 3], ids=["second leader", "follower"])
def test_a_repeated_command_that_a_second_failover_loses_answers_for_both_attempts(asked, kept, outcome, monkeypatch):
    failover = Failover(monkeypatch, [LARGE, SMALL])
    cluster = failover.cluster
    second = cluster.nodes[2]
    failover.keep(kept)

    # Only the second leader accepts the first command, whose record thus follows the part of the second command.
    lines = [f"BROKER FENCE 12 request=q if-offset={failover.start + 1}", "BROKER FENCE 11 request=r"]
    reply = forward_without_answer(failover, cluster.nodes[asked], *lines)

    # Node 2 is elected, and its followers get only the first batch of its epoch.
    second.limit = max(node.driver.core.log_end_offset for node in cluster.others(failover.old)) + 1
    failover.elect_another()
    assert second.driver.core.log_end_offset > second.limit + PART
    assert reply.results is None

    second.is_up = False
    failover.resume()
    failover.new = cluster.elect()
    second.limit = None
    second.is_up = True
    cluster.run(3)
    assert (failover.survived(11), told(reply)[1]) == outcome


@pytest.mark.parametrize("seed", seeds(quick=20, in_ci=60, total=200))
def test_every_answer_agrees_with_the_committed_log(seed, monkeypatch):
    random = Random(seed)
    sizes = [random.choice([SMALL, 2, NEVER_SPLIT, PART, LARGE, random.randrange(30)]) for _ in range(5)]
    failover = Failover(monkeypatch, sizes, part=random.randint(NEVER_SPLIT, 12))
    failover.keep(random.randrange(sum(sizes) + len(sizes) + 1))

    groups = []
    waiting = list(failover.brokers)
    while waiting:
        count = random.randint(1, 3)
        brokers, waiting = waiting[:count], waiting[count:]
        node = random.choice(list(failover.cluster.nodes.values()))
        groups.append((node, brokers, node.write(*(f"BROKER FENCE {broker}" for broker in brokers), timeout=60)))
        if random.random() < 0.5:
            failover.cluster.run(0.01)
    failover.cluster.run(0.01)
    failover.finish()

    outcomes = [failover.survived(broker) for broker in failover.brokers]
    for node, brokers, reply in groups:
        for broker, answer in zip(brokers, told(reply), strict=True):
            survived = failover.survived(broker)
            if survived == "all":
                allowed = {"OK"}
            elif survived == "part":
                allowed = {"NOT_LEADER maybe" if node is failover.old else "TIMEOUT maybe"}
            elif node is failover.old or set(outcomes) == {"nothing"}:
                allowed = {"NOT_LEADER no"}
            else:
                allowed = {"NOT_LEADER no", "TIMEOUT maybe"}  # A follower may take other records for a part.
            assert answer in allowed, (broker, survived)
