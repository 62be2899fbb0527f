"""How long strict brokers hide a topic that they create automatically."""

from types import SimpleNamespace

import pytest
import trio

from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.handlers.metadata import create_missing, is_hidden


@pytest.mark.parametrize(
    ("is_strict", "is_created", "expected"),
    [(True, True, [True, True, False]), (True, False, [True, False, False]), (False, True, [False, False, False])],
)
async def test_a_topic_is_hidden_during_its_creation_and_for_50_ms(is_strict, is_created, expected, autojump_clock):
    image = SimpleNamespace(topics={})
    hidden = []

    def call():
        return SimpleNamespace(shared=shared, image=image, client=SimpleNamespace(received_at=trio.current_time()))

    async def administer(api, request):
        await trio.sleep(1)
        image.topics = {"t": object()} if is_created else {}
        hidden.append(is_hidden("t", call()))
        return SimpleNamespace(topics=())

    config = BrokerConfig({}, 1, is_strict=is_strict)
    shared = SimpleNamespace(config=config, controller=SimpleNamespace(administer=administer), hidden_until={})
    await create_missing(["t"], call())
    for passed_s in (0.049, 0.002):
        await trio.sleep(passed_s)
        hidden.append(is_hidden("t", call()))
    assert hidden == expected
