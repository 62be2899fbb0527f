"""Which records the brokers delete when their memory is full."""

from itertools import chain, cycle, islice

import pytest

from tests.lab.broker.cleaned_scene import CleanedScene
from tests.lab.broker.records import batch, keyed
from yakt.lab.broker.batches import read_batch

MEMORY = 100_000
VALUE = bytes(300)
"""A batch with this value uses about one percent of the memory."""


def limited_scene(is_strict=True, **policy):
    scene = CleanedScene(is_strict, **policy)
    scene.memory.limit = MEMORY
    return scene


async def fill(scene, partitions, count):
    for partition in islice(cycle(partitions), count):
        partition.append(batch(VALUE), needs_isr=False, now_ms=scene.now_ms)
        await scene.cleaner.make_room()
        assert scene.memory.used <= MEMORY


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(("topics", "partitions"), [(1, 1), (1, 200), (10, 1)])
async def test_a_large_test_deletes_no_records_of_a_small_topic(is_strict, topics, partitions):
    scene = limited_scene(is_strict)
    await fill(scene, [scene.partition], 3)
    large = [scene.add_topic(f"large{number}", partitions) for number in range(topics)]
    await fill(scene, list(chain(*large)), 300)
    assert scene.visible() == [0, 1, 2]


async def test_a_large_test_does_not_compact_a_small_topic():
    scene = limited_scene(is_compacted=True)
    scene.write("a=1", "a=2")
    await fill(scene, scene.add_topic("large"), 150)
    assert scene.visible() == [0, 1]


async def test_a_full_memory_runs_no_retention():
    scene = limited_scene(retention_ms=1)
    scene.write("a=1")
    scene.now_ms += 1000
    await fill(scene, scene.add_topic("large"), 150)
    assert scene.visible() == [0]
    await scene.cleaner.clean_logs()
    assert scene.partition.log.start_offset == 1


async def test_the_small_topics_of_earlier_tests_leave_room_for_a_larger_one():
    scene = limited_scene()
    for number in range(150):
        await fill(scene, scene.add_topic(f"earlier{number}"), 1)
    await fill(scene, [scene.partition], 30)
    assert scene.visible() == list(range(30))


async def test_a_compacted_topic_is_spared_although_smaller_topics_use_half_of_the_memory():
    scene = limited_scene(is_compacted=True)
    for number in range(30):
        scene.write(f"{number}=1")
    for number in range(150):
        await fill(scene, scene.add_topic(f"later{number}"), 1)
    assert scene.visible() == list(range(30))


async def put(scene, partition, record):
    partition.append(read_batch(keyed(record), 2**20), needs_isr=False, now_ms=scene.now_ms)
    await scene.cleaner.make_room()


async def test_small_and_compacted_topics_keep_their_records_when_both_use_their_share():
    scene = limited_scene()
    await fill(scene, [scene.partition], 3)
    for number in range(8):
        await fill(scene, scene.add_topic(f"small{number}"), 5)
    [compacted] = scene.add_topic("compacted", is_compacted=True)
    while scene.memory.used_by([compacted.log]) < 0.48 * MEMORY:
        await put(scene, compacted, f"{compacted.log.end_offset}=1")

    await fill(scene, scene.add_topic("large"), 50)
    assert (scene.visible(), compacted.log.start_offset) == ([0, 1, 2], 0)


async def test_the_old_values_of_a_small_compacted_topic_cost_another_no_current_ones():
    scene = limited_scene(is_compacted=True)
    for key in range(50):
        scene.write(f"{key}=1")
    [updated] = scene.add_topic("updated", is_compacted=True)
    for value in range(40):
        await put(scene, updated, f"k={value}")

    await fill(scene, scene.add_topic("large"), 100)
    assert len(scene.visible()) == 50
