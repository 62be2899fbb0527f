"""A quorum in memory, with Kafka listeners, whose messages are delivered in the background."""

from contextlib import asynccontextmanager

import trio

from tests.kafka.harness import Quorum
from tests.node.cluster import CLUSTER_ID, Cluster, parse
from tests.storage.fake_files import FakeFiles
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.kafka.messages import brokers
from yakt.storage import format as fmt
from yakt.storage.store import open_store
from yakt.wire.snapshot import SnapshotEncoder


def format_disks(cluster):
    """Leave the nodes stopped, with disks as from `--initial-controllers`, or `--standalone` for a single node."""
    voters = tuple(Voter(node.id, cluster.new_uuid(), node.endpoints, 0, 1) for node in cluster.up())
    for node, voter in zip(cluster.up(), voters, strict=True):
        cluster.kill(node)
        node.files = FakeFiles()
        open_store(node.files, CLUSTER_ID, node.id, lambda voter=voter: voter.directory_id).close()
        encoder = SnapshotEncoder(0, 0)
        checkpoint = encoder.header(KRaftVersion(1), Voters(voters)) + encoder.footer()
        node.files.put(fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID), checkpoint)


@asynccontextmanager
async def running(size=3, *, is_formatted=False, **settings):
    """A new cluster, which node 1 leads. `settings` are fields of `Cluster`."""

    async def deliver():
        while True:
            cluster.settle()
            await trio.sleep(0.05)

    async with trio.open_nursery() as nursery:
        cluster = Cluster(size=size, eager=(1, 2, 3), trio_clock=True, **settings)
        if is_formatted:
            format_disks(cluster)
        nodes = Quorum(cluster, nursery)
        for node_id in cluster.members:
            await nodes.start(node_id)
        await nodes.run_until(cluster.leaders)
        nursery.start_soon(deliver)
        await write(nodes)
        yield nodes
        nursery.cancel_scope.cancel()


async def ask(nodes, line, at=1):
    [answer] = await nodes.servers[at].service.submit_all([parse(line)])
    return answer.pairs


async def write(nodes, count=1, at=1):
    """Commit some records, and return the end offset and the epoch of the committed log."""
    driver = nodes.node(at).driver
    for _ in range(count):
        await ask(nodes, f"CONFIG SET broker/ log.retention.bytes={driver.high_watermark}", at)
    return driver.high_watermark, driver.core.epoch


async def restart(nodes):
    for node_id in nodes.cluster.members:
        nodes.kill(node_id)
    for node_id in nodes.cluster.members:
        await nodes.start(node_id)
    await write(nodes)


def registration(broker_id, cluster_id=CLUSTER_ID, start=1):
    listeners = (brokers.BrokerRegistrationListener("SSL", "127.0.0.1", 9000 + broker_id),)
    features = (brokers.BrokerRegistrationFeature("metadata.version", 7, 40),)
    return brokers.BrokerRegistrationRequest(
        broker_id, cluster_id, bytes([broker_id, start]) * 8, listeners, features, log_dirs=(bytes([broker_id]) * 16,)
    )
