"""The listener for Kafka's brokers and clients, as a part of a running node."""

import attrs
import trio

from yakt.ids import NodeId
from yakt.kafka import listener as kafka
from yakt.kafka.authorization import Authorizer
from yakt.kafka.dispatch import DispatcherSettings
from yakt.net.address import Address
from yakt.node.service import NodeService
from yakt.server.crash_detection import CrashDetection
from yakt.server.listeners import OpenListener
from yakt.server.running_node import RunningNode
from yakt.server.settings import access_rules, controller_settings
from yakt.tasks import start_supervised


async def serve(node: RunningNode, listener: OpenListener, connections: int) -> None:
    """See `ClientListener`."""
    config, own_id = node.config, node.config.node.id
    assert config.kafka is not None
    is_required = config.access.required
    has_acls = is_required or config.super_users or config.access.allow_without_acl

    def find_address(other: int) -> Address | None:
        return listener.address if other == own_id else node.kafka_address(NodeId(other))

    settings = DispatcherSettings(
        node_id=own_id,
        cluster_id=config.cluster.id,
        find_address=find_address,
        authorizer=Authorizer(access_rules(config), is_required) if has_acls else None,
        topic_deletion=config.controller.topic_deletion,
        has_sasl=config.kafka.has_sasl,
    )
    limits = kafka.KafkaLimits(
        connections=connections, frame_size=config.limits.kafka_request_bytes, memory=config.limits.kafka_memory_bytes
    )
    credentials = node.credentials if config.kafka.tls else None
    assert isinstance(node.service, NodeService), "only a node of the quorum has this listener"
    async with trio.open_nursery() as nursery:
        if config.controller.detect_broker_crashes:
            detection = CrashDetection(node.service.driver, controller_settings(config))
            settings = attrs.evolve(settings, watch=detection.watch)
            start_supervised(nursery, "crash detection", detection.run)
        await kafka.serve(node.service, listener.sockets, settings, limits, node.traffic["kafka"], credentials)
