"""A move does not raise a partition's min ISR while it copies, and leaves no trace in the topic's configs."""

import math

import pytest

from tests.controller.kafka_commands import partition
from tests.controller.moving import MIN_ISR, move, moving_cluster, own_min_isr, set_isr
from tests.controller.typed_lines import run
from yakt.controller import moves
from yakt.controller.moves import PAUSE_S
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.entities import Entity
from yakt.metadata.policies import ConfigRule, TopicPolicy
from yakt.metadata.rows import TOPIC_CONFIG


def copying(*replicas, **settings):
    """A cluster in which t:0 has begun to move from broker 11 alone to these replicas."""
    cluster = moving_cluster(**settings)
    cluster.topic("t", [11])
    move(cluster, *replicas)
    return cluster


@pytest.mark.parametrize(
    ("min_isr", "before", "after", "lowered"),
    [
        (2, [11], [12], "0001"),
        (2, [11], [11, 12, 13], "0001"),
        (3, [11, 12], [13, 14], "0002"),
        (2, [11, 12], [13, 14], None),
        (2, [11, 12, 13], [14], None),
        (1, [11], [12], None),
    ],
)
def test_a_topic_keeps_its_old_min_isr_exactly_while_the_new_replicas_are_copied(min_isr, before, after, lowered):
    cluster = moving_cluster(min_isr)
    cluster.topic("t", before)
    answer = move(cluster, *after)
    assert "below min.insync.replicas" not in answer.get("warning", "")
    assert own_min_isr(cluster) == lowered
    cluster.wait(120)
    assert own_min_isr(cluster) == lowered

    set_isr(cluster, *{*before, *after})
    assert partition(cluster).replicas == tuple(after)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None


def test_brokers_get_the_move_and_its_min_isr_in_one_batch():
    cluster = moving_cluster()
    cluster.topic("t", [11])
    cluster.submit(c.ReassignPartition("t", 0, (12,)))
    cluster.commit(1)
    assert partition(cluster).adding == (12,)
    assert own_min_isr(cluster) == "0001"


def test_a_move_that_is_only_checked_changes_no_min_isr():
    cluster = moving_cluster()
    cluster.topic("t", [11])
    cluster.do(c.ReassignPartition("t", 0, (12,)), check=True)
    cluster.wait(10)
    assert own_min_isr(cluster) is None


@pytest.mark.parametrize("line", ["PARTITION CANCEL t:0", "PARTITION REASSIGN t:0 replicas=[11]", "TOPIC DELETE t"])
def test_a_move_that_ends_early_leaves_no_min_isr(line):
    cluster = copying(12)
    run(cluster, line)
    cluster.wait(2 * PAUSE_S)
    assert own_min_isr(cluster) is None
    assert cluster.active._background._moves.deadline == math.inf


def test_min_isr_returns_as_soon_as_enough_replicas_are_in_sync_and_falls_again_if_one_drops_out():
    cluster = copying(11, 12, 13)
    set_isr(cluster, 11, 12)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None

    set_isr(cluster, 11)
    assert partition(cluster).elr == (12,)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) == "0001"
    assert partition(cluster).elr == ()  # The leader now acknowledges records that broker 12 lacks.


def test_nobody_stays_eligible_when_the_value_gives_way_to_a_lower_one_of_the_cluster():
    cluster = moving_cluster(3)
    cluster.topic("t", [11, 12])
    move(cluster, 13)
    run(cluster, f"CONFIG SET broker/ {MIN_ISR}=1", "BROKER FENCE 12")
    assert (own_min_isr(cluster), partition(cluster).elr) == ("0002", (12,))
    cluster.wait(PAUSE_S)
    assert (own_min_isr(cluster), partition(cluster).elr) == (None, ())


def test_min_isr_returns_only_when_the_last_partition_of_the_topic_is_copied():
    cluster = moving_cluster()
    cluster.topic("t", [11], [12])
    move(cluster, 13, number=0)
    move(cluster, 13, number=1)
    set_isr(cluster, 11, 13, number=0)
    cluster.wait(10)
    assert own_min_isr(cluster) == "0001"
    set_isr(cluster, 12, 13, number=1)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None


def test_an_offline_partition_whose_move_may_never_end_does_not_keep_the_others_at_a_low_min_isr():
    cluster = moving_cluster()
    cluster.topic("t", [11], [12])
    cluster.do(c.FenceBroker(11))
    move(cluster, 11, 13, 14, number=0)
    move(cluster, 12, 13, 14, number=1)
    set_isr(cluster, 12, 13, 14, number=1)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None

    cluster.do(c.HeartbeatBroker(11))
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) == "0001"


def test_an_offline_partition_keeps_its_eligible_replicas_when_another_one_is_moved():
    cluster = moving_cluster()
    cluster.topic("t", [11], [12])
    move(cluster, 12, 13, number=1)
    set_isr(cluster, 12, 13, number=1)
    cluster.wait(PAUSE_S)
    run(cluster, "BROKER FENCE 13", "BROKER FENCE 12")
    move(cluster, 14)
    assert own_min_isr(cluster) == "0001"
    assert partition(cluster, number=1).elr == (12, 13)


def test_a_leader_that_has_not_fetched_the_return_of_min_isr_cannot_make_a_follower_eligible():
    cluster = copying(11, 12)
    set_isr(cluster, 11, 12)
    cluster.wait(PAUSE_S)
    row = partition(cluster)
    change = c.IsrChange(row.topic_id, 0, row.leader_epoch, row.partition_epoch, ((11, -1),))
    answer = cluster.do(c.AlterPartitions(11, cluster.image.brokers.get(11).epoch, (change,)))
    assert answer["partitions"] == [{"error": 107}]


def test_the_next_controller_removes_the_value():
    cluster = copying(11, 12)
    set_isr(cluster, 11, 12)
    cluster.lead()
    assert own_min_isr(cluster) == "0001"
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None


def test_a_move_that_an_earlier_release_has_begun_gets_its_min_isr():
    cluster = moving_cluster()
    topic_id = cluster.topic("t", [11])
    directories = partition(cluster).directories * 2
    cluster.write(
        r.PartitionChangeRecord(0, topic_id, replicas=(11, 12), adding_replicas=(12,), directories=directories)
    )
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) == "0001"


@pytest.mark.parametrize(("in_nodes_file", "lowered"), [(None, "0001"), (2, "0001"), (1, None)])
def test_a_min_isr_that_may_be_in_the_brokers_files_is_lowered_too(in_nodes_file, lowered):
    assert own_min_isr(copying(12, min_isr=None, min_insync_replicas=in_nodes_file)) == lowered


def test_a_min_isr_of_the_leading_broker_is_lowered_too():
    cluster = moving_cluster(None)
    cluster.topic("t", [11])
    run(cluster, f"CONFIG SET broker/11 {MIN_ISR}=2")
    move(cluster, 12)
    assert own_min_isr(cluster) == "0001"


def test_a_topic_policy_does_not_keep_a_partition_from_getting_more_replicas():
    policy = TopicPolicy(topics=("*",), configs=(ConfigRule(MIN_ISR, least=2),))
    assert own_min_isr(copying(11, 12, 13, topic_policies=(policy,))) == "0001"


def test_a_move_does_not_let_a_user_store_a_min_isr_that_a_policy_forbids():
    policy = TopicPolicy(topics=("*",), configs=(ConfigRule(MIN_ISR, least=2),))
    cluster = copying(11, 12, 13, topic_policies=(policy,))
    with pytest.raises(RefusedError, match="Topic policy 1"):
        run(cluster, f"CONFIG SET topic/t {MIN_ISR}=1")
    run(cluster, "CONFIG SET topic/t segment.ms=60000", f"CONFIG DELETE topic/t {MIN_ISR}")


# --- users and tools


@pytest.mark.parametrize("value", ["1", "2", "01"])
@pytest.mark.parametrize("is_set_during_move", [False, True])
def test_a_value_that_a_user_has_set_stays(value, is_set_during_move):
    cluster = moving_cluster()
    cluster.topic("t", [11])
    lines = [f"CONFIG SET topic/t {MIN_ISR}={value}", "PARTITION REASSIGN t:0 replicas=[11,12]"]
    run(cluster, *lines[:: -1 if is_set_during_move else 1])
    cluster.wait(10)
    assert own_min_isr(cluster) == value
    set_isr(cluster, 11, 12)
    cluster.lead()
    cluster.wait(10)
    assert own_min_isr(cluster) == value


def test_a_value_that_a_tool_deletes_returns():
    cluster = copying(12)
    run(cluster, f"CONFIG DELETE topic/t {MIN_ISR}")
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) == "0001"


@pytest.mark.parametrize("line", [f"CONFIG SET topic/t {MIN_ISR}=0001", f"TOPIC CREATE u config.{MIN_ISR}=0001"])
def test_nobody_else_can_store_the_controllers_spelling_which_would_be_deleted(line):
    cluster = moving_cluster()
    cluster.topic("t", [11])
    with pytest.raises(RefusedError, match="without the zeros"):
        run(cluster, line)
    run(cluster, line.replace("0001", "1"))


@pytest.mark.parametrize(
    ("given", "replace", "afterwards"),
    [
        ({MIN_ISR: "1", "segment.ms": "60000", "flush.ms": "5"}, False, None),
        ({MIN_ISR: "0001", "segment.ms": "60000"}, False, None),
        ({MIN_ISR: "1", "segment.ms": "60000"}, True, None),
        ({"segment.ms": "60000"}, True, None),
        ({MIN_ISR: "1"}, False, "1"),
        ({MIN_ISR: "1", "flush.ms": "5"}, False, "1"),
        ({MIN_ISR: "2", "segment.ms": "60000"}, True, "2"),
    ],
)
def test_a_tool_that_writes_back_all_configs_does_not_make_the_value_permanent(given, replace, afterwards):
    cluster = copying(11, 12)
    run(cluster, "CONFIG SET topic/t segment.ms=70000")
    changes = tuple(c.ConfigChange(key, "set", value) for key, value in given.items())
    cluster.do(c.AlterConfigs(Entity("topic", "t"), changes, replace=replace))
    assert own_min_isr(cluster) == (afterwards or "0001")

    set_isr(cluster, 11, 12)
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) == afterwards
    assert cluster.image.config(TOPIC_CONFIG, "t", "segment.ms") == given.get("segment.ms", "70000")


# --- size


def count_reads(monkeypatch, topic_count):
    """Move that many topics in one request, and cancel them. Returns the lookups in all, and the most in one turn."""
    cluster = moving_cluster()
    names = [f"t{number}" for number in range(topic_count)]
    cluster.do(c.Batch(tuple(c.CreateTopic(name, assignment=((11,),)) for name in names)))
    turns = [0]
    config, run_piece = cluster.active.delta.config, moves.MoveWork.run

    def counted_config(*arguments):
        turns[-1] += 1
        return config(*arguments)

    def counted_run(work):
        turns.append(0)
        run_piece(work)

    with monkeypatch.context() as patch:
        cluster.submit(c.Batch(tuple(c.ReassignPartition(name, 0, (12,)) for name in names)))
        patch.setattr(cluster.active.delta, "config", counted_config)
        patch.setattr(moves.MoveWork, "run", counted_run)
        cluster.commit()
        cluster.wait(PAUSE_S)
    assert {own_min_isr(cluster, name) for name in names} == {"0001"}

    cluster.do(c.Batch(tuple(c.CancelReassignment(name, 0) for name in names)))
    cluster.wait(PAUSE_S)
    assert {own_min_isr(cluster, name) for name in names} == {None}
    return sum(turns), max(turns)


def test_the_work_grows_linearly_with_the_topics_and_is_done_in_pieces(monkeypatch):
    monkeypatch.setattr(moves, "LOOKUP_MAX", 50)
    monkeypatch.setattr(moves, "PIECE_PARTITIONS", 10)
    few, few_at_once = count_reads(monkeypatch, 60)
    many, many_at_once = count_reads(monkeypatch, 180)
    assert many <= 4 * few
    assert many_at_once <= 1.5 * few_at_once


def test_the_moves_of_a_large_topic_do_not_hold_up_the_min_isr_of_another_topic(monkeypatch):
    monkeypatch.setattr(moves, "LOOKUP_MAX", 50)
    cluster = moving_cluster()
    cluster.topic("small", [11])
    cluster.topic("large", *[[11]] * 60)
    of_large = [c.ReassignPartition("large", number, (12,)) for number in range(60)]
    cluster.submit(c.Batch((c.ReassignPartition("small", 0, (12,)), *of_large)))
    for _ in range(3):  # One piece for the large topic's config, and two for reading 60 partitions.
        cluster.commit()
    assert own_min_isr(cluster, "large") == "0001"
    assert own_min_isr(cluster, "small") == "0001"


def test_a_round_that_fails_is_repeated(monkeypatch):
    cluster = copying(11, 12)
    set_isr(cluster, 11, 12)
    failures = []
    cluster.active.on_fault = lambda work, _: failures.append(work)
    with monkeypatch.context() as patch:
        patch.setattr(moves, "_config_record", None)
        cluster.wait(PAUSE_S)
    assert failures == ["what the reassignments need"]
    cluster.wait(PAUSE_S)
    assert own_min_isr(cluster) is None
