"""Tables that forget by themselves: closed brokers and remembered requests."""

from typing import Any

import pytest

from tests.controller.cluster import Cluster
from yakt.image import bounded_tables
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity


def command(number: int) -> c.SetConfigs:
    return c.SetConfigs(Entity("client-metrics", f"x{number}"), (("metrics", "m"),))


def test_the_newest_closed_brokers_are_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_tables, "CLOSED_BROKERS_MAX", 3)
    cluster = Cluster()
    for broker_id in (1, 2, 3, 4, 2):
        cluster.broker(broker_id)
        cluster.do(c.UnregisterBroker(broker_id))
    assert list(cluster.image.closed.all_keys()) == [3, 4, 2]
    cluster.broker(4)
    assert list(cluster.image.closed.all_keys()) == [3, 2]


def test_requests_are_bounded_in_all(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_tables, "REQUESTS_MAX", 5)
    cluster = Cluster()
    for number in range(8):
        cluster.do(command(number), request="r", client=f"c{number}")
    assert [client for _, client, _ in cluster.image.requests.all_keys()] == [f"c{number}" for number in range(3, 8)]


@pytest.mark.parametrize("jump_s", [3600, 660, -3600])
def test_a_leader_whose_wall_clock_is_wrong_makes_no_request_forgotten(jump_s: int) -> None:
    """A producer id block was given twice to the same request id, because the next leader's clock was an hour ahead."""
    cluster = Cluster()
    epoch = cluster.broker(1)
    first = cluster.do(c.AllocateProducerIds(1, epoch), request="p1")
    cluster.wall_error_s = jump_s
    cluster.lead()
    cluster.do(command(0))
    assert cluster.do(c.AllocateProducerIds(1, epoch), request="p1") == first
    cluster.wall_error_s = 0  # the clock jumps back under the same leader
    cluster.do(command(1))
    assert cluster.do(c.AllocateProducerIds(1, epoch), request="p1") == first


def test_a_snapshot_keeps_the_age_of_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_tables, "REQUEST_AGE_MAX_MS", 5000)
    cluster = Cluster()
    cluster.do(command(0), request="r")
    cluster.wall_error_s = 3600
    for number in range(1, 5):
        cluster.now += 1
        cluster.do(command(number))
    loaded = cluster.reload()
    assert loaded.clock_ms == cluster.image.clock_ms < cluster.image.timestamp_ms
    assert loaded.requests.get(("", "", "r")) == row_of(cluster, "r")
    for image in (loaded, cluster.image):
        image.begin_batch(image.timestamp_ms + 1000)
        assert image.requests.get(("", "", "r")) is not None
        image.begin_batch(image.timestamp_ms + 1000)
        assert image.requests.get(("", "", "r")) is None


def row_of(cluster: Cluster, request: str) -> Any:
    return cluster.image.requests.get(("", "", request))


def test_a_request_that_was_forgotten_is_applied_anew_and_remembered_anew(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_tables, "REQUEST_AGE_MAX_MS", 500)
    cluster = Cluster()
    cluster.broker(1)
    first = cluster.do(c.CreateTopic("t", 0), request="r")
    cluster.do(c.DeleteTopic("t"))
    cluster.now += 700
    cluster.do(command(0))
    again = cluster.do(c.CreateTopic("t", 0), request="r")
    assert again["offset"] > first["offset"]
    assert row_of(cluster, "r").offset == again["offset"]
