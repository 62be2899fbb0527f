"""Which replicas of a partition a plan should not rely on."""

from yakt.ops.reassign.model import Topic
from yakt.ops.reassign.planner.brokers import Brokers, Mask


def stale_replicas(topic: Topic, number: int, brokers: Brokers) -> Mask:
    """The replicas that are out of sync or fenced. These are dropped first, and do not become preferred leaders.

    The result never has all replicas. If the partition is offline, the last member of its ISR is fenced too, but has
    the newest records.
    """
    if not brokers.fenced and number not in topic.out_of_sync:
        return 0
    replicas, behind = brokers.mask(topic.partitions[number]), brokers.mask(topic.out_of_sync.get(number, ()))
    return next((stale for stale in (behind | replicas & brokers.fenced, behind) if stale != replicas), 0)
