"""The configs that Kafka has stored for topics that did not exist. They are no part of the metadata.

Two bugs of Kafka make such *leftovers*. A server that replays a topic's first config and its deletion in one step keeps
the config in its snapshots. And Kafka 3.3 logs the configs of a topic that it refuses to create (KAFKA-14612). In
Kafka, the next topic of that name inherits them.

Only some servers have the first kind, and a snapshot does not tell the kinds apart. So an image leaves both out of its
rows, its hash and its snapshots, and remembers them only so that tools can name them. The exception is a topic that is
created later in the same batch, because Kafka 3.3 writes every new topic's configs before the topic.
"""

from collections.abc import Iterator

from yakt.metadata.records import ConfigRecord
from yakt.metadata.rows import TOPIC_CONFIG, ConfigValue


class Leftovers:
    """The configs that one image has left out. The Kafka server that has written them holds at least as many."""

    def __init__(self) -> None:
        self.by_topic: dict[str, dict[str, ConfigValue]] = {}
        self.batch_offset = 0
        """Where the batch that is being replayed starts."""

    def note(self, record: ConfigRecord, offset: int) -> None:
        """Remember a topic's config, or forget it if the record is a deletion."""
        values = self.by_topic.setdefault(record.resource_name, {})
        if record.value is None:
            values.pop(record.name, None)
        else:
            values[record.name] = ConfigValue(record.name, record.value, offset)
        if not values:
            del self.by_topic[record.resource_name]

    def take_from_batch(self, topic: str) -> list[ConfigRecord]:
        """Remove and return the configs that the present batch has for this topic."""
        values = self.by_topic.pop(topic, {}).values()
        if earlier := {value.key: value for value in values if value.offset < self.batch_offset}:
            self.by_topic[topic] = earlier
        return [ConfigRecord(TOPIC_CONFIG, topic, one.key, one.value) for one in values if one.key not in earlier]

    def records(self, start_offset: int = -1) -> Iterator[ConfigRecord]:
        """The configs that were written from `start_offset` on, in the order of their topics and keys."""
        for topic, values in sorted(self.by_topic.items()):
            for key in sorted(values):
                if values[key].offset >= start_offset:
                    yield ConfigRecord(TOPIC_CONFIG, topic, key, values[key].value)
