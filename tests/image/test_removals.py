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


def test_a_broker_leaves_the_index_with_its_last_partition():
    image = MetadataImage()
    for broker_id in range(2, 10):
        topic_id = broker_id.to_bytes(16)
        replicas = (1, broker_id)
        partition = r.PartitionRecord(0, topic_id, replicas, replicas, (), (), 1, 0, 0, ())
        image.replay(image.end_offset, 1, 1, [r.TopicRecord(f"t{broker_id}", topic_id), partition])
        if broker_id != 5:
            image.replay(image.end_offset, 1, 1, [r.RemoveTopicRecord(topic_id)])
    table = image.partition_table
    assert {*table._by_broker, *table._stale} == {1, 5}
    assert [table.count_of(broker_id) for broker_id in (1, 4, 5)] == [1, 0, 1]
