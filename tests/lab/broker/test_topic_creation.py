"""How long strict brokers hide a topic that they create automatically."""

from types import SimpleNamespace

import pytest
import trio

from yakt.image.image import MetadataImage
from yakt.kafka.messages.replicas import MetadataRequest
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.handlers.metadata import create_missing, is_hidden, metadata
from yakt.metadata.records import TopicRecord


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


@pytest.mark.parametrize(("received_at", "listed"), [(0.0, []), (0.05, [("new", 0)])])
async def test_a_list_of_all_topics_has_no_error_for_a_hidden_topic(received_at, listed):
    image = MetadataImage()
    image.replay(0, 1, 0, [TopicRecord("new", b"a" * 16)])
    call = SimpleNamespace(
        image=image, version=12, broker_id=11, topic_failures={}, client=SimpleNamespace(received_at=received_at),
        may=lambda *_: True, denial=lambda *_: 0, endpoints=lambda _: [],
        shared=SimpleNamespace(hidden_until={"new": 0.05}, cluster_id="c"),
    )  # fmt: skip
    response = await metadata(MetadataRequest(None, False), call)
    assert [(topic.name, topic.error_code) for topic in response.topics] == listed
