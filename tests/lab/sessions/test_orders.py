"""Orders as they are typed at a swarm."""

import random

import pytest

from tests.lab.swarm.fake import SETTINGS
from yakt.lab.sessions.orders import Order, OrderError, read_order
from yakt.lab.sessions.settings import SwarmSettings

SIX = SwarmSettings(**SETTINGS)


@pytest.mark.parametrize(
    ("text", "order"),
    [
        ("kill 3", Order("kill", (1003,))),
        ("KILL 1003", Order("kill", (1003,))),
        ("start 1 3-5", Order("start", (1001, 1003, 1004, 1005))),
        ("stop 1002-1003 3", Order("stop", (1002, 1003))),
        ("flap all", Order("flap", tuple(range(1001, 1007)))),
        ("lag rack=r2", Order("lag", (1002, 1005))),
        ("lag 1 for=2.5", Order("lag", (1001,), 2.5)),
        ("lag for=10s 1", Order("lag", (1001,), 10.0)),
        ("status", "status"),
        ("exit", "quit"),
        ("?", "help"),
        ("  ", None),
    ],
)
def test_orders(text: str, order: object) -> None:
    assert read_order(text, SIX, random.Random(1).random) == order


def test_random_brokers() -> None:
    order = read_order("kill any=4", SIX, random.Random(1).random)
    assert isinstance(order, Order)
    assert len(set(order.ids)) == 4
    assert set(order.ids) <= set(SIX.ids)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("kil 3", "there is no order kil; the orders are kill, start"),
        ("kill", "kill needs brokers"),
        ("kill 7", "there is no broker 7: the ids are 1001 to 1006, the positions 1 to 6"),
        ("kill 5-2", "5-2: the second number is smaller"),
        ("kill x", "x is not a broker"),
        ("kill rack=r9", "there is no rack r9; the racks are r1 to r3"),
        ("kill any=7", "any=7 is not from 1 to 6"),
        ("kill any=x", "any=x: a number is needed"),
        ("kill 3 for=0", "for=0: a number of seconds"),
        ("kill 3 for=", "for=: a number of seconds"),
        ("kill ³", "³ is not a broker"),
    ],
)
def test_wrong_orders(text: str, complaint: str) -> None:
    with pytest.raises(OrderError, match=complaint):
        read_order(text, SIX, random.Random(1).random)
