"""A partition that is added to a restored topic repeats no epoch of a partition that the restore has dropped."""

import pytest
from msgspec.structs import replace

from tests.controller.cluster import Cluster
from tests.controller.typed_lines import run
from yakt.ids import OffsetAndEpoch
from yakt.image.row_records import partition_record
from yakt.metadata.commands import AddPartitions
from yakt.metadata.limits import EPOCH_JUMP
from yakt.ops.backup.restored_state import CLOCK_ZERO_MS, jump_counters

HOUR_S = 3600
LAST = 2**31 - 1
WAYS_TO_ADD = [
    "PARTITION ADD t count={count}",
    "PARTITION CREATE t",
    "PARTITION CREATE t replicas=[1,2]",
]


def with_topic(partitions=1):
    cluster = Cluster()
    for broker_id in (1, 2):
        cluster.broker(broker_id)
    run(cluster, f"TOPIC CREATE t partitions={partitions} replication=2")
    return cluster


def restored(source, method, *, later_s=HOUR_S, again=0):
    """A cluster that starts from the present metadata of `source`. A recovery takes its counters from the clock."""
    cluster = Cluster()
    cluster.now = source.now + later_s
    now_ms = {"fixed jump": None, "clock": cluster.now_ms, "wrong clock": CLOCK_ZERO_MS}[method]
    cluster.image = source.reload()
    cluster.follower = source.reload()
    for image in (cluster.image, cluster.follower):
        start = jump_counters(image, OffsetAndEpoch(image.epoch, image.end_offset), again, now_ms)
        image.skip(start.offset, start.epoch)
        cluster.epoch = start.epoch
    cluster.lead()
    return cluster


def last_partition(cluster, topic="t"):
    return list(cluster.image.partitions_of(cluster.image.topics.get(topic)))[-1]


def epochs(row):
    return row.leader_epoch, row.partition_epoch


def add(cluster, way=WAYS_TO_ADD[0]):
    run(cluster, way.format(count=cluster.image.topics.get("t").partitions + 1))
    return last_partition(cluster)


def add_and_elect(cluster):
    """Add a partition, and let it have more elections than any other."""
    number = add(cluster, "PARTITION CREATE t replicas=[1,2]").partition
    run(cluster, *(f"PARTITION LEADER t:{number} to={leader}" for leader in (2, 1) * 5))
    return last_partition(cluster)


def assert_is_above(added, dropped):
    assert added.key == dropped.key
    assert added.leader_epoch > dropped.leader_epoch
    assert added.partition_epoch > dropped.partition_epoch


@pytest.mark.parametrize("method", ["fixed jump", "clock", "wrong clock"])
@pytest.mark.parametrize("way", WAYS_TO_ADD)
def test_a_partition_that_is_added_again_starts_above_the_epochs_of_the_dropped_one(way, method):
    lost = with_topic()
    cluster = restored(lost, method)
    assert_is_above(add(cluster, way), add_and_elect(lost))


@pytest.mark.parametrize("way", WAYS_TO_ADD)
def test_no_epoch_is_repeated_in_a_topic_whose_backup_has_no_partition(way):
    lost = with_topic(partitions=0)
    cluster = restored(lost, "clock")
    assert_is_above(add(cluster, way), add_and_elect(lost))


def test_no_epoch_is_repeated_if_kafkas_request_assigns_the_replicas():
    lost = with_topic()
    cluster = restored(lost, "clock")
    cluster.do(AddPartitions("t", 2, ((1, 2),)))
    assert_is_above(last_partition(cluster), add_and_elect(lost))


def test_no_epoch_is_repeated_in_a_topic_whose_first_partition_is_deleted():
    lost = with_topic()
    run(lost, "PARTITION DELETE t:0")
    cluster = restored(lost, "clock")
    assert_is_above(add(cluster), add_and_elect(lost))


@pytest.mark.parametrize("partitions", [0, 1])
@pytest.mark.parametrize("second", ["fixed jump", "clock"])
@pytest.mark.parametrize("first", ["fixed jump", "clock"])
@pytest.mark.parametrize("backup", ["the same", "a later one"])
def test_no_epoch_is_repeated_after_a_second_restore(backup, first, second, partitions):
    original = with_topic(partitions)
    lost = restored(original, first)
    if backup == "the same":
        again = int("fixed jump" in (first, second))  # as the manual demands
        cluster = restored(original, second, later_s=2 * HOUR_S, again=again)
    else:
        cluster = restored(lost, second)
    assert_is_above(add(cluster), add_and_elect(lost))


@pytest.mark.parametrize("partitions", [0, 1])
@pytest.mark.parametrize("way", WAYS_TO_ADD)
def test_without_a_restore_an_added_partition_starts_at_0_as_in_kafka(way, partitions):
    cluster = with_topic(partitions=0)
    for _ in range(partitions):
        add_and_elect(cluster)
    assert epochs(add(cluster, way)) == (0, 0)


def test_a_topic_that_is_created_after_a_restore_starts_at_0_as_in_kafka():
    cluster = restored(with_topic(), "clock")
    run(cluster, "TOPIC CREATE u partitions=1")
    assert epochs(last_partition(cluster, "u")) == (0, 0)
    run(cluster, "PARTITION ADD u count=2")
    assert epochs(last_partition(cluster, "u")) == (0, 0)


@pytest.mark.parametrize(
    ("of_first", "of_added"),
    [
        ((EPOCH_JUMP - 1, EPOCH_JUMP - 1), (0, 0)),
        ((7, EPOCH_JUMP), (0, 0)),
        ((EPOCH_JUMP, EPOCH_JUMP + 7), (EPOCH_JUMP, EPOCH_JUMP + 7)),
        ((LAST, LAST), (LAST, LAST)),
        ((LAST, -LAST), (0, 0)),
        ((-LAST, -LAST), (0, 0)),
    ],
)
def test_only_epochs_that_have_jumped_and_not_wrapped_are_passed_on(of_first, of_added):
    cluster = with_topic()
    record = partition_record(last_partition(cluster))
    cluster.write(replace(record, leader_epoch=of_first[0], partition_epoch=of_first[1]))
    assert epochs(add(cluster)) == of_added
    assert list(map(epochs, cluster.reload().partitions.rows())) == [of_first, of_added]
