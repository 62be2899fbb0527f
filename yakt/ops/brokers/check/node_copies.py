"""Asks YAKt's nodes which retentions they assume for the brokers' files. Only CHECK needs this.

A login for the brokers need not be valid at the controllers, which may also be Kafka's, or behind a firewall. So a
controller that does not tell leaves no doubt, and the others are asked only if the active one has answered as a node.
"""

from contextlib import suppress

import trio

from yakt.image.effective_configs import ConfigSource
from yakt.kafka import apis
from yakt.kafka.client import KafkaError
from yakt.kafka.messages import configs
from yakt.metadata.retention import KEY_OF
from yakt.metadata.rows import BROKER_CONFIG
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.description import Quorum

ANSWER_S = 2.0
_ONLY_OF_KAFKA = "num.io.threads"
"""Kafka's controllers report a default or a file's value for this property. A node has neither."""


async def read_copies(links: BrokerLinks, quorum: Quorum | None) -> dict[int, dict[str, str]]:
    """The retentions in `broker_properties`, by the ids of the nodes that have told them."""
    copies: dict[int, dict[str, str]] = {}
    if quorum is None or quorum.leader not in quorum.addresses:
        return copies

    async def read(node_id: int, address: Address) -> None:
        resource = configs.DescribeConfigsResource(BROKER_CONFIG, str(node_id), (*KEY_OF, _ONLY_OF_KAFKA))
        request = configs.DescribeConfigsRequest((resource,), include_synonyms=True)
        with trio.move_on_after(ANSWER_S), suppress(KafkaError):
            response = await links.ask_controller(address, apis.DESCRIBE_CONFIGS, request)
            for result in response.results:
                if (copy := _copy_in(result)) is not None:
                    copies[node_id] = copy

    await read(quorum.leader, quorum.addresses[quorum.leader])
    if copies:
        async with trio.open_nursery() as nursery:
            for node_id in quorum.addresses.keys() - {quorum.leader}:
                nursery.start_soon(read, node_id, quorum.addresses[node_id])
    return copies


def _copy_in(result: configs.DescribeConfigsResult) -> dict[str, str] | None:
    """None for a refusal, and for one of Kafka's controllers."""
    values = [(config.name, config.value, config.config_source) for config in result.configs]
    values += [(other.name, other.value, other.source) for config in result.configs for other in config.synonyms]
    not_stored = {name for name, _, source in values if source in (ConfigSource.STATIC, ConfigSource.DEFAULT)}
    if result.error_code or _ONLY_OF_KAFKA in not_stored:
        return None
    return {name: value for name, value, source in values if source == ConfigSource.STATIC and value is not None}
