"""Reads the configs that a real broker uses."""

import socket

from tests.kafka.lab.cluster import WAIT_S
from yakt.kafka import apis, codec
from yakt.kafka.messages import configs as wire
from yakt.metadata.rows import BROKER_CONFIG

BROKER = 11
DAY_MS = 86_400_000
UNKNOWN, LIST, PASSWORD = 0, 7, 9
"""Kafka's numbers for these types of configs."""


def ask_broker(cluster, api, version, requests):
    """The broker's responses to these requests."""
    broker = cluster.broker(BROKER)
    with socket.create_connection((broker.host, broker.port), WAIT_S) as connection, connection.makefile("rb") as file:
        for number, request in enumerate(requests):
            frame = codec.encode_request(api, version, number, "test", request)
            connection.sendall(len(frame).to_bytes(4) + frame)
            yield codec.decode_response(api, version, file.read(int.from_bytes(file.read(4))))[1]


def described(cluster):
    request = wire.DescribeConfigsRequest((wire.DescribeConfigsResource(BROKER_CONFIG, str(BROKER)),))
    (response,) = ask_broker(cluster, apis.DESCRIBE_CONFIGS, 4, [request])
    return {config.name: config for config in response.results[0].configs if config.config_type != UNKNOWN}
