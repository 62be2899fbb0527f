"""The tests' consumer of aiokafka ends without an error, whatever its fetches are doing."""

import asyncio

import aiokafka
import pytest

from tests.lab.broker.aiokafka_consumer import Consumer
from tests.lab.broker.wire import WAIT_S
from tests.support.polling import eventually
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]


def test_a_consumer_stops_while_it_pauses_after_the_death_of_its_broker(caplog):
    async def consume_and_stop(cluster):
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=cluster.bootstrap_servers) as producer:
            await producer.send_and_wait("orders", b"first")

        settings = {"auto_offset_reset": "earliest", "retry_backoff_ms": 2000, "fetch_max_wait_ms": 30_000}
        async with Consumer("orders", bootstrap_servers=cluster.bootstrap_servers, **settings) as consumer:
            assert (await consumer.getone()).value == b"first"
            assert await consumer.getmany() == {}  # Only this call lets the consumer fetch again.
            await asyncio.to_thread(eventually, lambda: consumer._fetcher._in_flight)  # The next fetch has started.
            await asyncio.to_thread(cluster.kill, 11)
            await asyncio.to_thread(eventually, lambda: "Failed fetch messages" in caplog.text)

    with KafkaCluster(1, timeout=WAIT_S) as cluster:
        cluster.create_topic("orders")
        asyncio.run(asyncio.wait_for(consume_and_stop(cluster), 2 * WAIT_S))
