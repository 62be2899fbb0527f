"""Plays a broker that has caught up, and fetches each new record."""

from tests.node.cluster import CLUSTER_ID, parse
from yakt.ids import Uuid
from yakt.kafka import apis, codec
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import fetch
from yakt.metadata.answers import Answer
from yakt.wire.batch import split


def fetching(version, offset, epoch=1):
    partition = fetch.FetchPartition(0, epoch, offset, 1, 0, 0, Uuid(b"a broker's disk."), high_watermark=offset)
    request = fetch.FetchRequest(
        cluster_id=CLUSTER_ID,
        replica_id=11,
        replica_state=fetch.FetchReplicaState(11),
        max_wait_ms=500,
        topics=(fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),),
    )
    return codec.at_version(apis.FETCH.request, request, version)


async def write(server, line="CONFIG SET broker/ log.retention.ms={}"):
    assert isinstance(await server.service.submit(parse(line.format(server.node.driver.high_watermark))), Answer)


async def follow(server, client, version=17, writes=3):
    """Fetch each of some writes. Returns the offset to go on from."""
    offset = server.node.driver.high_watermark
    for _ in range(writes):
        await write(server)
        answer = (await client.ask(apis.FETCH, version, fetching(version, offset))).responses[0].partitions[0]
        batches = split(answer.records)
        assert (batches[0].base_offset, batches[-1].end_offset) == (offset, answer.high_watermark)
        offset = answer.high_watermark
    return offset
