"""Which partitions wait for a new member of their ISR to catch up."""

from itertools import permutations

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import isr_change, partition
from tests.node.cluster import parse
from yakt.controller.catch_up import CATCH_UP_S, CatchUps
from yakt.controller.sessions import BrokerSessions
from yakt.metadata import commands as c

PARTITIONS = {
    # topic: min ISR, replicas, ISR before the join
    "under": (2, (0, 1, 2), (0,)),
    "lower-min-isr": (1, (0, 1, 2), (0,)),
    "larger-isr": (2, (0, 1, 2), (0, 1)),
    "higher-min-isr": (3, (0, 1, 2), (0, 1)),
}


def test_each_partition_of_a_request_is_judged_by_its_own_isr_and_min_isr():
    cluster = Cluster()
    epochs = [cluster.broker(broker_id) for broker_id in range(3)]
    for topic, (min_isr, replicas, isr) in PARTITIONS.items():
        cluster.topic(topic, replicas)
        cluster.do(parse(f"CONFIG SET topic/{topic} min.insync.replicas={min_isr}").command)
        cluster.do(c.AlterPartitions(0, epochs[0], (isr_change(partition(cluster, topic), *isr),)))

    for rows in permutations(partition(cluster, topic) for topic in PARTITIONS):
        catch_ups = CatchUps(cluster.image, cluster.settings, BrokerSessions(0), now=0)
        later = 2 * CATCH_UP_S  # Right after an election, every partition may be catching up.
        catch_ups.note_joins(list(rows), later)
        assert {row.topic for row in rows if catch_ups.is_running(row, later)} == {"under", "higher-min-isr"}
