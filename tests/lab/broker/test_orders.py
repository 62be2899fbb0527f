"""Orders as they are typed, and the requests that they make fail."""

import pytest

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker import apis
from yakt.lab.broker.limits import memory_size
from yakt.lab.broker.orders import FailOrder, Failures, read_order
from yakt.lab.sessions.orders import Order, OrderError
from yakt.lab.sessions.settings import SwarmSettings

SETTINGS = SwarmSettings(
    name="t", brokers=4, base_id=11, racks=3, topics=0, partitions=1, replication=3, session_ms=9000, heartbeat_ms=2000,
    chaos_s=None,
)  # fmt: skip


def read(text: str) -> Order | FailOrder | None:
    return read_order(text, SETTINGS, lambda: 0.0)


def test_orders() -> None:
    assert read("PAUSE rack=r1 12 for=2.5") == Order("pause", (11, 14, 12), 2.5)
    assert read("fail 11-12 api=produce error=not_enough_replicas count=2") == FailOrder(
        (11, 12), apis.PRODUCE, ErrorCode.NOT_ENOUGH_REPLICAS, 2
    )
    assert read("topic list") is read("") is None


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("lag 2", "there is no broker 2: the ids are 11 to 14"),
        ("kill", "for instance: kill 11"),
        ("fail all api=Produce", "fail needs brokers, an API and an error"),
        ("fail all api=Produce error=disconnect count=-1", "fail needs"),
        ("fail all api=Prodcue error=disconnect", r"did you mean Produce\?"),
        ("fail all api=Produce error=NONE", "no error NONE"),
    ],
)
def test_mistakes(text: str, words: str) -> None:
    with pytest.raises(OrderError, match=words):
        read(text)


def test_failures_are_shared_by_brokers_and_end() -> None:
    now = 0.0
    failures = Failures(lambda: now)
    failures.add(read("fail 11 12 api=Fetch error=disconnect count=2"))
    assert [failures.take(13, apis.FETCH), failures.take(11, apis.PRODUCE)] == [None, None]
    assert [failures.take(one, apis.FETCH) for one in (11, 12, 11)] == ["disconnect", "disconnect", None]
    failures.add(read("fail all api=Fetch error=disconnect count=99 for=5"))
    failures.add(read("fail 11 api=Fetch error=disconnect count=0"))
    assert [failures.take(one, apis.FETCH) for one in (11, 12)] == [None, "disconnect"]
    now = 5.0
    assert failures.take(12, apis.FETCH) is None


def test_sizes_of_memory() -> None:
    assert {memory_size(one) for one in (2**20, "1048576", "1MiB", "1m", "1024 KB")} == {2**20}
    for wrong in (64, "-1", "1.5G", "much", ""):
        with pytest.raises(ValueError, match="such as 64MiB"):
            memory_size(wrong)
