"""EXPLAIN of a reassignment that the controller does not end, or would not cancel."""

import pytest

from tests.controller.kafka_commands import partition
from tests.controller.moving import MIN_ISR, move, moving_cluster, set_isr
from tests.controller.typed_lines import run
from yakt.controller.catch_up import CATCH_UP_S
from yakt.controller.moves import PAUSE_S
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.queries import explain


def explained(cluster):
    context = explain.ExplainContext(
        settings=cluster.settings,
        sessions=cluster.active.sessions,
        now=Instant(cluster.now),
        leader="node 2 (h:7102)",
        describe_offset=lambda offset: "at some offset",
    )
    return "\n".join(explain.partition(cluster.image, context, "t", 0))


def test_a_move_that_waits_for_a_catch_up_says_when_it_ends():
    cluster = moving_cluster()
    cluster.topic("t", [11])
    run(cluster, f"CONFIG SET topic/t {MIN_ISR}=2")
    move(cluster, 12)
    set_isr(cluster, 11, 12)
    assert "ends within 50 s" in explained(cluster)
    cluster.wait(CATCH_UP_S + PAUSE_S)
    assert partition(cluster).replicas == (12,)


def test_a_move_that_waits_for_an_old_replica_names_it_and_advises_no_cancellation_that_is_refused():
    cluster = moving_cluster()
    cluster.topic("t", [11, 12])
    set_isr(cluster, 11)
    move(cluster, 13, 12)
    assert "PARTITION CANCEL" in explained(cluster)

    set_isr(cluster, 11, 13)
    assert "kept while the partition is out of sync on broker 12" in explained(cluster)
    assert "PARTITION CANCEL" not in explained(cluster)
    with pytest.raises(RefusedError):
        run(cluster, "PARTITION CANCEL t:0")


def test_a_lowered_min_isr_is_explained_at_every_partition_of_the_topic_until_the_move_is_cancelled():
    cluster = moving_cluster()
    cluster.topic("t", [11, 12, 13], [11, 12, 13])
    move(cluster, 11, number=1)
    move(cluster, 11, 14, number=1)
    assert "the controller lowers the min ISR" in explained(cluster)
    run(cluster, "PARTITION CANCEL t:1")
    cluster.wait(PAUSE_S)
    assert "the controller lowers the min ISR" not in explained(cluster)
