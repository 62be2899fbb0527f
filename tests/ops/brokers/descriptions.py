"""Descriptions of clusters, as the reader would return them."""

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, ConfigSource, EffectiveConfig
from yakt.kafka.messages import cluster, replicas
from yakt.ops.brokers.description import Description, Quorum

NOW_MS = 1_000_000


def quorum(voters=(1, 2, 3), fetched_ms=None, epoch=4, now_ms=NOW_MS):
    """The first voter leads. Voters that are not in `fetched_ms` have just fetched."""
    states = tuple(
        cluster.DescribeQuorumReplicaState(
            one, log_end_offset=50, last_fetch_timestamp=(fetched_ms or {}).get(one, now_ms)
        )
        for one in voters
    )
    state = cluster.DescribeQuorumPartitionResult(0, 0, None, voters[0], epoch, 50, states)
    return Quorum(cluster.DescribeQuorumResponse(topics=(cluster.DescribeQuorumTopicResult("", (state,)),)))


def described(assignment, *, count=6, fenced=(), behind=(), failed=(), minimums=None, **more):
    """Brokers 11, 12, … in the racks a, b, c, a, …, with min.insync.replicas=2 in their files, and the topic orders."""
    ids, partitions = range(11, 11 + count), []
    for number, members in enumerate(assignment):
        isr = tuple(one for one in members if one not in (*fenced, *behind, *failed))
        offline = tuple(one for one in members if one in (*fenced, *failed))
        partitions.append(replicas.MetadataResponsePartition(0, number, (*isr, -1)[0], 7, tuple(members), isr, offline))
    values = {one: str((minimums or {}).get(one, 2)) for one in ids if one not in fenced}
    return Description(
        offset=50,
        features={"metadata.version": 21},
        brokers={
            one: cluster.DescribeClusterBroker(one, f"b{one}", 9092, "abc"[(one - 11) % 3], one in fenced)
            for one in ids
        },
        topics=[replicas.MetadataResponseTopic(0, "orders", b"the id of orders", False, tuple(partitions))],
        broker_configs={
            one: {MIN_INSYNC_REPLICAS: EffectiveConfig(values[one], ConfigSource.STATIC)} for one in values
        },
        **{"quorum": quorum(), **more},
    )
