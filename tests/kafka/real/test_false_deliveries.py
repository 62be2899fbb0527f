"""librdkafka can report a refused record as delivered, as the manual's table of losses says.

A broker accepts any sequence number from a producer that it does not know yet. librdkafka takes the success of a batch
as proof that all earlier ones were stored. This needs neither YAKt, nor an election, nor a timeout.
"""

import pytest
import trio
from confluent_kafka import Producer

from tests.kafka.lab.load import read_all
from tests.kafka.lab.log_messages import TOO_FEW_REPLICAS
from tests.kafka.lab.one_controller import START_S, brokers_on, create_topic, in_thread, wait_for_isr
from tests.kafka.lab.releases import NEWEST
from tests.support.polling import until

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
PATIENT_BROKERS = {"broker.session.timeout.ms": "30000"}
SEND_S = 1
"""No event tells that librdkafka has sent a request."""


class Writer:
    def __init__(self, name, broker, in_flight):
        settings = {"enable.idempotence": True, "max.in.flight": in_flight, "log_level": 0}
        self.producer = Producer({"bootstrap.servers": broker.address, **settings})
        self.name = name
        self.offsets = {}

    def send(self, topic, value):
        self.producer.produce(topic, f"{self.name}: {value}", partition=0, on_delivery=self._note)

    def _note(self, error, message):
        assert error is None
        if message.topic() == "orders":
            self.offsets[message.value().decode()] = message.offset()

    async def flush(self):
        assert await in_thread(self.producer.flush, START_S) == 0


async def test_a_producers_first_batch_is_lost_unless_only_one_request_is_in_flight(kafka_tools, tmp_path):
    async with brokers_on("kafka", kafka_tools(NEWEST), tmp_path, 3, PATIENT_BROKERS) as servers:
        leader = servers.brokers[11]
        await create_topic(leader, "orders", [11, 13])
        await create_topic(leader, "slow", [11, 12])
        writers = [Writer("known", leader, 5), Writer("new", leader, 5), Writer("careful", leader, 1)]
        writers[0].send("orders", "earlier")
        for writer in writers:
            writer.send("slow", "connects")
            await writer.flush()
            await in_thread(writer.producer.list_topics, "orders")
        servers.pause(13)
        await wait_for_isr(leader, "orders", [11])

        # The leader refuses the first request under min ISR. The next one holds up the third until the ISR has grown.
        servers.pause(12)
        servers.pause(11)
        for topic, value in (("orders", "first"), ("slow", "waits for broker 12"), ("orders", "second")):
            await trio.sleep(SEND_S)
            for writer in writers:
                writer.send(topic, value)
        await trio.sleep(SEND_S)
        servers.start(11)
        await until(leader.log_path.read_text, lambda log: log.count(TOO_FEW_REPLICAS) >= len(writers))
        servers.start(13)
        await wait_for_isr(leader, "orders", [11, 13])
        servers.start(12)

        for writer in writers:
            await writer.flush()
        stored = {value for *_, value in await in_thread(read_all, leader.address, "orders")}
    delivered = {value: offset for writer in writers for value, offset in writer.offsets.items()}
    assert len(delivered) == 7
    assert {value: offset for value, offset in delivered.items() if value not in stored} == {"new: first": None}
