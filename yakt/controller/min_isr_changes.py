"""Knows whether the leader of a partition uses the same min.insync.replicas as the controller.

A replica that leaves an ISR under min ISR becomes eligible (`eligible_leaders`), because the leader then acknowledges
nothing with acks=all. But a leader that has not fetched a rise of min ISR goes on acknowledging, and a later election
of that replica would delete those records.

If a fencing or a typed PARTITION ISR removes the replica, the leader learns of that from the log, where the rise comes
first. But the response to its own AlterPartition overtakes the log. So `partitions` refuses such a request until a
heartbeat of the leader shows that it has applied the last change. Meanwhile the follower stays in the ISR, and the high
watermark waits for it. Kafka's controller grants the request.

The same holds after ELR is enabled and after a failover, and takes one heartbeat interval. A leader that asks earlier
logs INELIGIBLE_REPLICA, and asks again after half of replica.lag.time.max.ms.
"""

from yakt.metadata.rows import TOPIC_CONFIG, ConfigKey

TOPICS_MAX = 1000
"""The number of topics whose own changes are remembered. An older change counts for all topics."""


class MinIsrChanges:
    """The offsets at which min ISR last changed, during one leadership.

    The changes are kept by topic, so that a stream of changes to other topics cannot hold up a leader for ever.
    """

    def __init__(self, last_inherited_offset: int = -1) -> None:
        # A deleted config leaves no trace in the image, so any record of an earlier controller may have been a change.
        self._of_all_topics = last_inherited_offset
        self._of_topic: dict[str, int] = {}
        """The oldest change comes first."""

    def note_for_all_topics(self, offset: int) -> None:
        """The record at this offset can change the min ISR of any topic."""
        self._of_all_topics = max(self._of_all_topics, offset)

    def note(self, resource: ConfigKey, offset: int) -> None:
        """The operation that ends at this offset has set or deleted the min ISR of a topic or of brokers."""
        resource_type, name = resource
        if resource_type != TOPIC_CONFIG:
            self.note_for_all_topics(offset)
            return

        self._of_topic.pop(name, None)
        self._of_topic[name] = offset
        if len(self._of_topic) > TOPICS_MAX:
            oldest = next(iter(self._of_topic))
            self.note_for_all_topics(self._of_topic.pop(oldest))

    def last_offset(self, topic: str) -> int:
        """The offset that a broker must have applied to know the topic's min ISR."""
        return max(self._of_all_topics, self._of_topic.get(topic, -1))
