"""What a node takes for known in CHECK."""

from tests.node.client import make_client
from tests.node.cluster import CLUSTER_ID, Cluster
from yakt.ids import Uuid
from yakt.metadata.commands import RegisterKafkaBroker
from yakt.metadata.records import BrokerEndpoint
from yakt.metadata.request import Request


async def test_the_min_isr_in_a_nodes_file_is_not_taken_for_that_of_kafkas_brokers(nursery, autojump_clock):
    [node] = Cluster(size=1, trio_clock=True, settings={"min_insync_replicas": 2}).up()
    client = make_client(node, nursery)

    async def write(*lines):
        replies = await client.say(*lines)
        assert all(reply.startswith("OK") for reply in replies), replies

    async def min_isr_codes(line="CHECK"):
        pairs = (await client.ask(line)).pairs
        return [code for code in (*pairs["risks"], *pairs["unchecked"]) if code.startswith("min_isr")]

    await write(
        *(f"BROKER REGISTER {broker} host=b port={broker} session=600000 alive=true" for broker in (11, 12, 13)),
        "TOPIC CREATE simulated assignment=[[11,12,13]]",
        "FEATURE SET eligible.leader.replicas.version=0 downgrade=safe",
        "CONFIG DELETE broker/ min.insync.replicas",
    )
    assert await min_isr_codes() == [], "these brokers have no files"

    listener, disk = BrokerEndpoint("SSL", "b", 14, 1), Uuid(bytes(range(16)))
    features = node.driver.loader.image.brokers.get(11).features
    registration = RegisterKafkaBroker(14, CLUSTER_ID, disk, (listener,), features, None, (disk,))
    await client.service.submit(Request(registration))
    await write("BROKER HEARTBEAT 14", "TOPIC CREATE real assignment=[[14,11,12]]")
    assert await min_isr_codes() == ["min_isr_unknown"]
    assert await min_isr_codes("CHECK min-isr=1") == ["min_isr_one"]

    await write("CONFIG SET broker/ min.insync.replicas=2")
    assert await min_isr_codes() == []
