"""Puts random operations to the newest controller of Kafka and to YAKt's, and compares answers and states.

    python -m tests.kafka.lab.random_operations --seeds 100 --count 1000

Kafka's part is RandomOperations.java, which runs the classes of Kafka's controller in a JVM, without log and network.

YAKt keeps the ELR of offline partitions when min.insync.replicas changes, and its unclean elections avoid replicas that
are being added. It also raises the partition epoch when it refuses a new member of an ISR, and guards reassignments.
All that is turned off here, because it would end most comparisons early.

Long runs meet differences that are meant to be:

- To see whether enough replicas are in sync, Kafka takes the number of replicas of partition 0 for all partitions of a
  topic. YAKt takes that of the partition, as brokers do.
- In Kafka, a replica that was removed can stay eligible. Nobody leads then, though the last leader is back.
- After an unclean election, a reassignment can be complete, and ends with the partition's next change. In Kafka another
  broker's end can be that change: its index of eligible leader replicas (BrokersToElrs) still has old entries.
- In Kafka the session of a broker that was told to shut down goes on. When it ends, the broker leaves an ISR that a
  cancelled reassignment has put it in since. In YAKt it stays there. It is the only one that may lead, either way.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

import attrs
import msgspec

from tests.controller.cluster import SETTINGS, Cluster
from yakt.controller import assignments, eligible_leaders, leader_election, moves, partitions
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, Uuid
from yakt.lab.dev.releases import TRIED, Release, find_release
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION, SUPPORTED
from yakt.metadata.records import BrokerFeature

VERSION = TRIED[-1]
UNKNOWN_SERVER_ERROR = -1
OTHER_RACKS = -2
"""Stands for an error code where YAKt has spread a partition over the racks otherwise than Kafka."""
NUMBERS, LEADER_EPOCH, PARTITION_EPOCH = 4, 1, 2
"""Places in the row of a partition: replicas, ISR, adding, removing, [leader, epochs, recovery], ELR, last leader."""
_SOURCE = Path(__file__).with_name("RandomOperations.java")
_FEATURES = tuple(BrokerFeature(name, *levels) for name, levels in SUPPORTED.items())


class Step(msgspec.Struct):
    """One operation: its name and arguments, Kafka's error code, and what it changed there."""

    asked: list[Any]
    error: int
    changed: dict[str, Any]


@attrs.frozen
class Difference:
    """The first step after which YAKt differs from Kafka. What both have alike is left out."""

    place: int
    step: Step
    error: int
    kafka: dict[str, Any]
    yakt: dict[str, Any]


@attrs.frozen
class Comparison:
    """How many steps were equal, and the difference that ended the comparison.

    `repeated` counts partitions for which Kafka wrote the same record more than once, which only its epochs show. After
    a ClearElrRecord, its index of eligible leader replicas (BrokersToElrs) still has the old entries. `faults` counts
    operations that fail in Kafka's controller, because such an entry is of a topic that was deleted since.
    """

    equal: int
    repeated: int
    faults: int
    difference: Difference | None


def compile_java(release: Release, directory: Path) -> None:
    """Compile RandomOperations.java into `directory`."""
    javac = shutil.which("javac")
    assert javac is not None, "a JDK is needed"
    subprocess.run([javac, "-nowarn", "-cp", f"{release.jars}/*", "-d", directory, _SOURCE], check=True)


def steps(release: Release, directory: Path, seed: int, count: int) -> Iterator[Step]:
    """What Kafka's controller does with `count` random operations."""
    words = release.command("org.apache.kafka.controller.RandomOperations", str(seed), str(count))
    words[words.index("-cp") + 1] += f":{directory}"
    with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        try:
            for line in process.stdout:
                yield msgspec.json.decode(line, type=Step)
            assert process.wait() == 0
        finally:
            process.kill()


def unclean_elections_as_in_kafka():
    """A patch with which an unclean election takes the first available replica, even one that is being added."""
    return patch.object(leader_election, "choose_unclean", lambda _row, available, **_: available[0])


@contextmanager
def moves_as_in_kafka():
    """Patches with which a reassignment lowers no min ISR, keeps unfinished copies, and is never held back."""
    with (
        patch.object(moves, "needed_value", lambda *_: None),
        patch.object(moves.MoveWork, "_complete", lambda *_: None),
        patch.object(PartitionChangeBuilder, "_is_completion_harmful", lambda *_: False),
        patch.object(assignments, "awaited_before_cancelling", lambda *_: ()),
        patch.object(assignments, "_dispensable_copies", lambda *_: set()),
    ):
        yield


@unclean_elections_as_in_kafka()
@moves_as_in_kafka()
@patch.object(eligible_leaders, "KEPT_MAX", 0)
@patch.object(partitions, "_is_late_copy_harmful", lambda *_: False)
def compare(told: Iterable[Step]) -> Comparison:
    """Do the same with YAKt's controller until something differs."""
    settings = attrs.evolve(
        SETTINGS, controller_ids=frozenset((SETTINGS.node_id,)), unclean_election_interval_s=float("inf"),
        preferred_election_interval_s=float("inf"),
    )  # fmt: skip
    cluster = Cluster(settings)
    kafka: dict[str, Any] = {}
    yakt: dict[str, Any] = {}
    equal = repeated = faults = 0
    for step in told:
        if step.error == UNKNOWN_SERVER_ERROR:
            faults += 1
            continue
        if step.asked[0] == "alter":
            _translate_epochs(step.asked, kafka, yakt)
        error = _do(cluster, *step.asked)
        before = kafka, yakt
        kafka = {key: value for key, value in (kafka | step.changed).items() if value is not None}
        yakt = _state_of(cluster)
        keys = [key for key in sorted({*kafka, *yakt}) if not _is_same(key, kafka, yakt, *before)]
        if error != step.error or keys:
            different = [{key: state.get(key) for key in keys} for state in (kafka, yakt)]
            return Comparison(equal, repeated, faults, Difference(equal, step, error, *different))
        repeated += sum(_steps(key, kafka, before[0]) != _steps(key, yakt, before[1]) for key in step.changed)
        equal += 1
    return Comparison(equal, repeated, faults, None)


def _translate_epochs(asked: list[Any], kafka: dict[str, Any], yakt: dict[str, Any]) -> None:
    """Make the epochs in a request as right or wrong for YAKt as they are for Kafka."""
    name = f"{asked[2]}:{asked[3]}"
    for place, epoch in ((5, LEADER_EPOCH), (6, PARTITION_EPOCH)):
        asked[place] += yakt[name][NUMBERS][epoch] - kafka[name][NUMBERS][epoch]


def _steps(key: str, after: dict[str, Any], before: dict[str, Any]) -> tuple[int, int]:
    """By how much the epochs of a partition have grown."""
    if ":" not in key or key not in after or key not in before:
        return 0, 0
    new, old = after[key][NUMBERS], before[key][NUMBERS]
    return new[LEADER_EPOCH] - old[LEADER_EPOCH], new[PARTITION_EPOCH] - old[PARTITION_EPOCH]


def _is_same(
    key: str, kafka: dict[str, Any], yakt: dict[str, Any], kafka_before: dict[str, Any], yakt_before: dict[str, Any]
) -> bool:
    """Whether a broker or partition is the same. Of epochs, only whether they have grown is compared."""
    theirs, ours = _steps(key, kafka, kafka_before), _steps(key, yakt, yakt_before)
    if theirs == (0, 1) and ours == (0, 0) and _without_epochs(kafka_before[key]) == _without_epochs(kafka[key]):
        return True  # the change was only in what is left out
    is_grown = [(bool(leader), bool(partition)) for leader, partition in (theirs, ours)]
    return is_grown[0] == is_grown[1] and _without_epochs(kafka.get(key)) == _without_epochs(yakt.get(key))


def _without_epochs(row: Any) -> Any:
    """The row without epochs, and without eligible replicas that were removed: those are left out by YAKt alone."""
    if not isinstance(row, list):
        return row
    replicas, isr, adding, removing, (leader, _, _, recovery), elr, last_leader = row
    return replicas, isr, adding, removing, leader, recovery, [one for one in elr if one in replicas], last_leader


def _state_of(cluster: Cluster) -> dict[str, Any]:
    image = cluster.image
    state: dict[str, Any] = {str(row.id): row.status for row in image.brokers.rows()}
    for row in image.partitions.rows():
        numbers = (row.leader, row.leader_epoch, row.partition_epoch, row.recovery)
        lists = (row.replicas, row.isr, row.adding, row.removing, numbers, row.elr, row.last_known_elr)
        state[row.name] = [list(one) for one in lists]
    return state


def _do(cluster: Cluster, what: str, *arguments: Any) -> int:
    """Do an operation, and return the error code that Kafka's clients get."""
    if what == "wait":
        cluster.wait(arguments[0] / 1000)
        return 0
    if what == "place":
        return _place(cluster, *arguments)
    result = cluster.submit(_command(cluster, what, *arguments)).result
    cluster.commit()
    if isinstance(result, RefusedError):
        is_unknown_sender = what == "heartbeat" and result.code == "UNKNOWN_BROKER"  # see yakt.kafka.brokers
        return 77 if is_unknown_sender else result.kafka or -1
    if what == "alter":
        [answer] = result.pairs["partitions"]  # type: ignore[misc]
        return int(answer["error"])  # type: ignore[call-overload, index]
    return 0


def _place(cluster: Cluster, replicas: int, kafkas_per_rack: list[int]) -> int:
    """Both controllers choose brokers at random, so only the numbers of replicas in the racks are compared."""
    try:
        cluster.do(c.CreateTopic("placed", 1, replicas))
    except RefusedError as refusal:
        return refusal.kafka or UNKNOWN_SERVER_ERROR
    [row] = [row for row in cluster.image.partitions.rows() if row.topic == "placed"]
    cluster.do(c.DeleteTopic("placed"))
    per_rack = Counter(broker_id % 3 for broker_id in row.replicas)
    return 0 if sorted(per_rack.values()) == kafkas_per_rack else OTHER_RACKS


def _command(cluster: Cluster, what: str, *arguments: Any) -> c.Command:
    image = cluster.image

    def epoch_of(broker_id: int) -> int:
        row = image.brokers.get(broker_id)
        return -1 if row is None else row.epoch

    match what, *arguments:
        case ["enable"]:
            level = SUPPORTED[METADATA_VERSION].most
            return c.SetFeatures((c.FeatureChange(METADATA_VERSION, level), c.FeatureChange(ELR_VERSION, 1)))
        case ["register", broker_id, incarnation, is_clean]:
            uuid = Uuid(bytes((broker_id,)) * 8 + incarnation.to_bytes(8))
            directory = Uuid(bytes((broker_id,)) * 16)
            return c.RegisterKafkaBroker(
                broker_id, SETTINGS.cluster_id, uuid, (), _FEATURES, f"r{broker_id % 3}", (directory,),
                previous_epoch=epoch_of(broker_id) if is_clean else -1,
            )  # fmt: skip
        case ["heartbeat", broker_id, fence, shutdown]:
            return c.HeartbeatBroker(broker_id, epoch_of(broker_id), fence=fence, shutdown=shutdown)
        case ["unregister", broker_id]:
            return c.UnregisterBroker(broker_id)
        case ["create", name, assignment, least]:
            configs = () if least is None else (("min.insync.replicas", least),)
            return c.CreateTopic(name, assignment=tuple(map(tuple, assignment)), configs=configs)
        case ["delete", name]:
            return c.DeleteTopic(name)
        case ["alter", sender, name, number, isr, leader_epoch, partition_epoch, recovery]:
            topic = image.topics.get(name)
            members = tuple((member, -1) for member in isr)
            topic_id = ZERO_UUID if topic is None else topic.id
            change = c.IsrChange(topic_id, number, leader_epoch, partition_epoch, members, recovery)
            return c.AlterPartitions(sender, epoch_of(sender), (change,))
        case ["elect", name, number, is_unclean]:
            return c.ElectLeader(name, number, is_unclean)
        case ["reassign", name, number, None]:
            return c.CancelReassignment(name, number)
        case ["reassign", name, number, replicas]:
            return c.ReassignPartition(name, number, tuple(replicas))
        case ["config", kind, name, key, value]:
            change_ = c.ConfigChange(key, "delete") if value is None else c.ConfigChange(key, "set", value)
            return c.AlterConfigs(Entity(kind, name), (change_,))
    raise AssertionError(f"RandomOperations.java asks for {what} {arguments}")


def main() -> int:
    """The command line."""
    assert __doc__ is not None
    parser = argparse.ArgumentParser(
        prog="python -m tests.kafka.lab.random_operations", description=__doc__,
        formatter_class=argparse.RawTextHelpFormatter,
    )  # fmt: skip
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--count", type=int, default=500, help="operations for each seed")
    arguments = parser.parse_args()
    release = find_release(VERSION, print)
    equal = repeated = faults = 0
    kinds = Counter[str]()
    with tempfile.TemporaryDirectory(prefix="yakt-operations-") as name:
        compile_java(release, Path(name))
        for seed in range(arguments.first, arguments.first + arguments.seeds):
            with closing(steps(release, Path(name), seed, arguments.count)) as told:
                found = compare(told)
            equal, repeated, faults = equal + found.equal, repeated + found.repeated, faults + found.faults
            if found.difference is not None:
                kinds[found.difference.step.asked[0]] += 1
                print(f"seed {seed}: {found.difference}", flush=True)
    print(f"{equal} operations had the same answer and left the same state")
    print(f"Kafka wrote {repeated} records repeatedly, and failed at {faults} operations")
    print(f"{kinds.total()} of {arguments.seeds} seeds ended with a difference: {dict(kinds)}")
    return 1 if kinds else 0


if __name__ == "__main__":
    sys.exit(main())
