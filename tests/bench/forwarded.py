"""The leader's work for a forwarded request, beside an earlier commit: `python -m tests.bench.forwarded`.

The main thread runs a cluster's only node, so replication is left out. Another thread, which is not measured, sends
one Envelope at a time on each of one or ten connections. Counts of bytecode instructions vary less than CPU time.
"""

import itertools
import math
import socket
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import attrs
import trio
import trio.testing

from tests.bench.beside import compare
from yakt.client import open_client
from yakt.kafka import apis, codec
from yakt.kafka.messages import configs, connections, topics
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.logger import logger
from yakt.net.address import Address
from yakt.node import flusher
from yakt.past import history
from yakt.server import node
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

WARMING = 20
TIMED = 600
COUNTED = 200
NUMBERS = itertools.count()
USERS = 10


def change_config(number: int) -> object:
    change = configs.IncrementalAlterConfig("retention.ms", 0, str(3_600_000 + number))
    return configs.IncrementalAlterConfigsRequest((configs.IncrementalAlterConfigsResource(2, "topic-0", (change,)),))


def create_topic(number: int) -> object:
    """Every other topic has a config that no other has."""
    given = (topics.CreatableTopicConfig("retention.ms", str(3_600_000 + number)),) if number % 2 == 0 else ()
    return topics.CreateTopicsRequest((topics.CreatableTopic(f"topic-{number}", 3, 3, configs=given),))


REQUESTS = {apis.CREATE_TOPICS: create_topic, apis.INCREMENTAL_ALTER_CONFIGS: change_config}


def envelope_of(api: apis.Api, number: int) -> bytes:
    principal = codec_of(schema_of(connections.Principal)).encode(connections.Principal("User", str(number % USERS)))
    inside = codec.encode_request(api, api.max_version, number, "tool", REQUESTS[api](number))
    envelope = connections.EnvelopeRequest(inside, bytes(2) + principal, bytes((127, 0, 0, 1)))
    return codec.encode_request(apis.ENVELOPE, 0, number, "11", envelope)


def send(address: Address, api: apis.Api, brokers: int, count: int) -> None:
    frames = [envelope_of(api, next(NUMBERS)) for _ in range(count)]
    responses = []
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection((address.host, address.port))) for _ in range(brokers)]
        for first in range(0, count, brokers):
            for one, frame in zip(sockets, frames[first : first + brokers], strict=True):
                one.sendall(len(frame).to_bytes(4) + frame)
            for one in sockets:
                size = int.from_bytes(one.recv(4, socket.MSG_WAITALL))
                responses.append(one.recv(size, socket.MSG_WAITALL))
    for frame in responses:
        _, envelope = codec.decode_response(apis.ENVELOPE, 0, frame)
        _, response = codec.decode_response(api, api.max_version, envelope.response_data)
        [result] = response.topics if api is apis.CREATE_TOPICS else response.responses
        assert result.error_code == 0, result


async def measure_api(address: Address, api: apis.Api, brokers: int) -> dict[str, float]:
    instructions = 0

    def count(frame, event, _argument):
        nonlocal instructions
        frame.f_trace_opcodes = True
        instructions += event == "opcode"
        return count

    await trio.to_thread.run_sync(send, address, api, brokers, WARMING)
    began_s = time.thread_time()
    await trio.to_thread.run_sync(send, address, api, brokers, TIMED)
    cpu_s = time.thread_time() - began_s
    clock = trio.lowlevel.current_clock()
    clock.rate = 0.02  # Counting slows the node down, so its timers would otherwise count many times over.
    sys.settrace(count)
    await trio.to_thread.run_sync(send, address, api, brokers, COUNTED)
    sys.settrace(None)
    clock.rate = 1
    name = f"{api.name.removeprefix('Incremental')}, {brokers} at once"
    return {f"{name}, CPU µs": 1e6 * cpu_s / TIMED, f"{name}, instructions": instructions / COUNTED}


async def measure_node(directory: Path) -> dict[str, float]:
    [config], _ = for_brokers(dev_configs(directory, nodes=1, base_port=0), 3, {})
    figures = {}
    async with trio.open_nursery() as nursery:
        nursery.start_soon(node.run, attrs.evolve(config, http=None))
        async with open_client([config.line.advertised], timeout=60) as client:
            for broker in (11, 12, 13):
                await client.ask_line(f"BROKER REGISTER {broker} host=localhost port=90{broker} session=3600000")
                await client.ask_line(f"BROKER HEARTBEAT {broker}")
            await client.ask_line("CONFIG SET broker/ min.insync.replicas=2")
        for api, brokers in itertools.product(REQUESTS, (1, 10)):
            figures |= await measure_api(config.kafka.advertised, api, brokers)
        nursery.cancel_scope.cancel()
    return figures


def measure() -> dict[str, float]:
    flusher.SLOW_S = flusher.STALL_S = math.inf  # One slow sync would move the following ones to a thread.
    history.QUIET_RECORDS = 0  # A node that seems quiet would index its log meanwhile.
    logger.write = lambda *_event: None
    with tempfile.TemporaryDirectory() as directory:
        return trio.run(measure_node, Path(directory), clock=trio.testing.MockClock(rate=1))


if __name__ == "__main__":
    compare("tests.bench.forwarded", __doc__, measure)
