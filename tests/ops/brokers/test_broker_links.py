"""Which failures are worth asking again."""

import pytest
import trio

from yakt.kafka.client import ClientSettings, KafkaError, UnsupportedError
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import DESCRIBE_CLUSTER, BrokerLinks


def ask_two_brokers(*answers):
    async def ask_at(*_):
        if isinstance(answer := next(remaining), Exception):
            raise answer
        return answer

    remaining = iter(answers)
    links = BrokerLinks([Address("first.invalid", 1), Address("second.invalid", 1)], ClientSettings())
    links.ask_at = ask_at
    return links.ask_any(DESCRIBE_CLUSTER, None, {"busy": "NOT_CONTROLLER"}.get)


async def test_an_api_that_no_broker_offers_is_refused_at_once(autojump_clock):
    with pytest.raises(UnsupportedError):
        await ask_two_brokers(UnsupportedError("too old"), KafkaError("down"))
    assert trio.current_time() == 0


async def test_one_old_broker_does_not_end_the_wait_for_a_newer_one(autojump_clock):
    old = UnsupportedError("too old")
    assert await ask_two_brokers(old, "busy", old, "answer") == "answer"
