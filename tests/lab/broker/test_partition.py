"""Replication under random failures, with a small model of the controller."""

import contextlib
import random

import pytest

from tests.lab.broker.records import batch, decoded
from tests.lab.broker.scene import IDS, Scene
from tests.support.seeds import seeds
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import ProducedBatch
from yakt.lab.broker.errors import RequestError


def test_the_high_watermark_waits_for_a_replica_whose_joining_is_requested() -> None:
    scene = Scene()
    scene.decide((11, 12))
    scene.learn()
    assert scene.partition.wanted_isr() == IDS
    scene.partition.begin_isr_change(IDS)
    scene.brokers.running.remove(13)
    assert scene.partition.acknowledgement(written := scene.append(), 0) is None
    scene.partition.end_isr_change()
    assert scene.partition.acknowledgement(written, 0) is ErrorCode.NONE


def test_records_of_an_earlier_leader_do_not_count_as_copied() -> None:
    scene = Scene()
    scene.brokers.running.remove(12)
    scene.append(b"only 11 and 13 have this")
    scene.brokers.running = {12}
    scene.decide((12, 13), leader=12)
    scene.learn()
    assert scene.partition.acknowledgement(scene.append(), 1) is None


def test_a_write_is_not_acknowledged_by_a_leader_that_was_away() -> None:
    scene = Scene()
    scene.brokers.running = {11}
    written = scene.append()
    scene.brokers.running = set(IDS)
    for leader in (12, 11):
        scene.decide(IDS, leader)
        scene.learn()
    scene.append()
    assert scene.partition.acknowledgement(written, 0) is ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", seeds(quick=5, in_ci=12, total=40))
def test_what_is_acknowledged_survives_clean_elections_exactly_once(seed: int) -> None:
    chance = random.Random(seed)
    scene = Scene(min_isr=1 + seed % 2)
    partition, brokers = scene.partition, scene.brokers
    acknowledged: list[bytes] = []
    waiting: tuple[ProducedBatch, int] | None = None
    for _ in range(600):
        broker_id, row = chance.choice(IDS), scene.row
        match chance.choice(("write",) * 4 + ("crash", "lag", "start", "start", "fence", "elect", "isr", "learn")):
            case "write" if waiting is None and partition.row.leader in brokers.running:
                sent = batch(b"%d" % len(acknowledged), producer=(7, 0, len(acknowledged)))
                with contextlib.suppress(RequestError):
                    waiting = partition.append(sent, needs_isr=True), partition.row.leader_epoch
            case "crash":
                brokers.running.discard(broker_id)
            case "lag":
                brokers.lagging.add(broker_id)
            case "start":
                brokers.running.add(broker_id)
                brokers.lagging.discard(broker_id)
            case "fence" if len(row.isr) > 1 and broker_id not in brokers.running:
                isr = tuple(one for one in row.isr if one != broker_id)
                scene.decide(isr, row.leader if row.leader in isr else chance.choice(isr))
            case "elect":
                scene.decide(row.isr, chance.choice(row.isr))
            case "isr" if (wanted := partition.wanted_isr()) is not None:
                partition.begin_isr_change(wanted)
                if partition.row == row:
                    scene.decide(wanted)
            case "learn":
                scene.learn()
        scene.brokers_changed()
        if waiting is not None and (code := partition.acknowledgement(*waiting)) is not None:
            if code is ErrorCode.NONE:
                acknowledged.append(b"%d" % len(acknowledged))
            waiting = None
        for member in scene.row.isr:  # the controller may elect any of them at any moment
            values = [value for one in partition.logs[member].batches for _, value in decoded(one.data)]
            assert values in (acknowledged, [*acknowledged, b"%d" % len(acknowledged)])
    assert len(acknowledged) > 5
    assert scene.row.leader_epoch > 0
