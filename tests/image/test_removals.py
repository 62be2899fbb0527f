"""What an image remembers of rows that are gone."""

import tracemalloc

from yakt.image.image import MetadataImage
from yakt.metadata import records as r


def test_the_partitions_of_deleted_topics_are_freed():
    image = MetadataImage()
    image.recent_changes.recording = False

    def create_and_delete(numbers):
        for number in numbers:
            topic_id = number.to_bytes(16)
            partitions = [r.PartitionRecord(one, topic_id, (1,), (1,), (), (), 1, 0, 0, ()) for one in range(100)]
            image.replay(image.end_offset, 1, 1, [r.TopicRecord("t", topic_id), *partitions])
            image.replay(image.end_offset, 1, 1, [r.RemoveTopicRecord(topic_id)])

    create_and_delete(range(2, 5))
    tracemalloc.start()
    try:
        create_and_delete(range(5, 55))
        kept = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert kept < 5000 * 50
    assert image.topic_changed_offset("t") == image.end_offset - 1
