"""What the workarounds for Kafka's replay cost, beside an earlier commit: `python -m tests.bench.replay_bugs`.

The main thread runs a cluster's only node, and all times are that thread's CPU time. Another thread sends the requests
to its Kafka port. Each topic has three configs. The brokers are unfenced by a controller in memory that has forgotten
its past, so that each of them needs the extra records.
"""

import socket
import tempfile
import time
from pathlib import Path

import attrs
import trio

from tests.bench.beside import compare
from tests.controller.cluster import Cluster
from yakt.client import open_client
from yakt.kafka import apis, codec
from yakt.kafka.messages import topics
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.logger import logger
from yakt.metadata.commands import HeartbeatBroker, RegisterKafkaBroker
from yakt.metadata.records import BrokerEndpoint, BrokerFeature
from yakt.past import history
from yakt.server import node

TOPICS = 10_000
SINGLE_TOPICS = 1000
BROKERS = 1000
CONFIGS = {"retention.ms": "86400000", "cleanup.policy": "delete", "segment.ms": "3600000"}


class Passes(trio.abc.Instrument):
    """Finds the longest time in which the node did not look at its sockets."""

    def __init__(self):
        self.longest_s = 0.0
        self._began_s = time.thread_time()

    def before_io_wait(self, timeout):
        now_s = time.thread_time()
        self.longest_s = max(self.longest_s, now_s - self._began_s)
        self._began_s = now_s


def send(address, api, requests):
    with socket.create_connection((address.host, address.port)) as connection:
        for request in requests:
            frame = codec.encode_request(api, api.max_version, 1, "tool", request)
            connection.sendall(len(frame).to_bytes(4) + frame)
            size = int.from_bytes(connection.recv(4, socket.MSG_WAITALL))
            _, response = codec.decode_response(api, api.max_version, connection.recv(size, socket.MSG_WAITALL))
            for result in response.topics if api is apis.CREATE_TOPICS else response.responses:
                assert result.error_code == 0, result


def creation(names):
    configs = tuple(topics.CreatableTopicConfig(*pair) for pair in CONFIGS.items())
    new = tuple(topics.CreatableTopic(name, 1, 1, configs=configs) for name in names)
    return topics.CreateTopicsRequest(new, timeout_ms=120_000)


def deletion(names):
    return topics.DeleteTopicsRequest(tuple(map(topics.DeleteTopicState, names)), timeout_ms=120_000)


async def measure_deletions(directory):
    [config], _ = for_brokers(dev_configs(directory, nodes=1, base_port=0), 1, {})
    names = [f"topic-{number}" for number in range(TOPICS + SINGLE_TOPICS)]

    async def cpu_s(api, requests):
        began_s = time.thread_time()
        await trio.to_thread.run_sync(send, config.kafka.advertised, api, requests)
        return time.thread_time() - began_s

    async with trio.open_nursery() as nursery:
        nursery.start_soon(node.run, attrs.evolve(config, http=None))
        async with open_client([config.line.advertised], timeout=60) as client:
            await client.ask_line("BROKER REGISTER 11 host=localhost port=9011 session=3600000 alive=true")
        await cpu_s(apis.CREATE_TOPICS, [creation(names[first : first + 1000]) for first in range(0, len(names), 1000)])
        singles_s = await cpu_s(apis.DELETE_TOPICS, [deletion([name]) for name in names[TOPICS:]])

        request = deletion(names[:TOPICS])
        passes = Passes()
        trio.lowlevel.add_instrument(passes)
        all_s = await cpu_s(apis.DELETE_TOPICS, [request])
        trio.lowlevel.remove_instrument(passes)
        nursery.cancel_scope.cancel()
    return {
        "delete one topic, µs": 1e6 * singles_s / SINGLE_TOPICS,
        f"delete {TOPICS} topics, ms": 1e3 * all_s,
        f"delete {TOPICS} topics, longest pause, ms": 1e3 * passes.longest_s,
    }


def measure_starts():
    cluster = Cluster()
    cluster.image.exact_from = 1
    broker_ids = range(100, 100 + BROKERS)
    listeners = (BrokerEndpoint("PLAINTEXT", "localhost", 9092, 0),)
    levels = (BrokerFeature("metadata.version", 7, 33),)
    for broker_id in broker_ids:
        identity = (broker_id, cluster.settings.cluster_id, cluster.new_uuid())
        cluster.submit(RegisterKafkaBroker(*identity, listeners, levels, None, (cluster.new_uuid(),)))
    cluster.commit()

    began_s = time.thread_time()
    for broker_id in broker_ids:
        cluster.submit(HeartbeatBroker(broker_id, at=cluster.image.end_offset - 1))
    cpu_s = time.thread_time() - began_s
    values = [value for batch in cluster.active.take_batches() for value in batch]
    name = f"unfence {BROKERS} brokers"
    return {f"{name}, ms": 1e3 * cpu_s, f"{name}, records": len(values), f"{name}, kB": sum(map(len, values)) / 1e3}


def measure():
    history.QUIET_RECORDS = 0  # A node that seems quiet would index its log meanwhile.
    logger.write = lambda *_event: None
    with tempfile.TemporaryDirectory() as directory:
        return trio.run(measure_deletions, Path(directory)) | measure_starts()


if __name__ == "__main__":
    compare("tests.bench.replay_bugs", __doc__, measure)
