"""Real brokers with a single controller, for tests that compare YAKt with Kafka or blame a fault on neither."""

from contextlib import asynccontextmanager
from functools import partial

import trio
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.kafka_controller import KafkaController
from tests.lab.broker.wire import Wire
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import until
from yakt.kafka import apis
from yakt.kafka.messages.replicas import MetadataRequest
from yakt.lab.broker.authorizer import rules_of, with_authorizer
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers

START_S = 300
in_thread = trio.to_thread.run_sync


@asynccontextmanager
async def brokers_on(controller_kind, tools, directory, count, properties):
    """Yields the `Cluster` with the brokers 11, 12, …. The kind is "yakt" or "kafka", which gets the properties too."""
    [config], ports = for_brokers(configs_like_kafka(directory, nodes=1, base_port=0), count)
    [config] = with_authorizer([config], rules_of(properties))
    async with trio.open_nursery() as nursery, open_cluster([config], directory, print) as servers:
        controller = servers.node(1)
        if controller_kind == "kafka":
            controller = KafkaController(
                id=1, port=config.kafka.listen.port, voters=[f"1@{config.kafka.advertised}"], data=directory / "kafka",
                release=tools.release, log_path=directory / "kafka.log", report=print, more=properties,
            )  # fmt: skip
            await in_thread(controller.format, tools, config.cluster.id)
        brokers = [servers.add_broker(*place, tools.release, replication=1, more=properties) for place in ports.items()]
        try:
            for group in ([controller], brokers):
                for server in group:
                    server.start(nursery)
                await processes.wait_serving(group, START_S)
            yield servers
        finally:
            processes.kill_all([controller, *brokers])


async def create_topic(broker, topic, replicas):
    """Create one partition with min ISR 2."""
    admin = AdminClient({"bootstrap.servers": broker.address, "log_level": 0})
    new = NewTopic(topic, 1, replica_assignment=[replicas], config={"min.insync.replicas": "2"})
    await in_thread(admin.create_topics([new])[topic].result)
    await wait_for_isr(broker, topic, replicas)


async def wait_for_isr(broker, topic, members):
    """Wait until this broker reports that ISR, and return the leader. Other brokers may be paused.

    librdkafka cannot do this: it asks any broker, and one that was just resumed still reports an old ISR.
    """

    def look():
        with Wire(broker.address) as wire:
            topics = wire.ask(apis.METADATA, MetadataRequest(None), 12).topics
        partitions = {(one.name, found.partition_index): found for one in topics for found in one.partitions}
        return partitions.get((topic, 0))

    partition = await until(partial(in_thread, look), lambda found: found and set(found.isr_nodes) == set(members))
    return partition.leader_id
