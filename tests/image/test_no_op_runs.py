"""Replaying a run of NoOps gives the image that replaying each of its batches gives."""

import random
from itertools import accumulate

import pytest

from tests.controller.cluster import Cluster
from tests.support.no_ops import no_ops_at
from yakt.image import snapshot
from yakt.image.from_log import replay
from yakt.line.grammar import parse
from yakt.metadata.records import BeginTransactionRecord
from yakt.wire.no_ops import gather


def state_after(seed, in_runs):
    chance = random.Random(seed)
    cluster = Cluster()
    cluster.do(parse(b"QUOTA SET user=a producer_byte_rate=1").request.command, request="expires")
    image = cluster.follower
    if seed % 7 == 0:
        image.replay(image.end_offset, 1, cluster.now_ms, [BeginTransactionRecord(name=None)])
    image.reported_from = chance.choice((0, 10, 5000))
    steps = chance.choices((999, 1000, chance.choice((1, 0, -5, 1001))), k=chance.choice((20, 1000)))
    batches = no_ops_at(image.end_offset, 2, accumulate(steps, initial=cluster.now_ms + chance.choice((-9, 0, 5000))))
    for end_offset in (chance.randrange(image.end_offset, batches[-1].end_offset), None):
        for batch in gather(batches) if in_runs else batches:
            replay(image, batch, end_offset)
    plain = {name: value for name, value in vars(image).items() if isinstance(value, int)}
    tables = image.request_table.clock_ms, image.closed_table.timestamp_ms, image.recent_changes.start_offset
    return plain, tables, image.transaction, list(snapshot.records(image))


@pytest.mark.parametrize("seed", range(30))
def test_a_run_moves_the_clock_and_expires_requests_like_its_batches(seed):
    assert state_after(seed, in_runs=True) == state_after(seed, in_runs=False)
