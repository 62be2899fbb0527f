"""The memory of images that are no longer used."""

import gc
import weakref

import pytest

from yakt.errors import ReplayError
from yakt.image.image import MetadataImage
from yakt.image.old_images import PIECE_ROWS, OldImages
from yakt.image.snapshot import SnapshotLoader
from yakt.metadata.records import ConfigRecord, RemoveTopicRecord


def image_of(count: int) -> MetadataImage:
    image = MetadataImage()
    image.replay(0, 1, 1, [ConfigRecord(16, f"r{number}", "metrics", "") for number in range(count)])
    return image


def test_an_image_that_was_replaced_does_not_stay_in_memory_for_ever() -> None:
    gc.disable()  # as for all that a node has made before it serves
    try:
        image = weakref.ref(image_of(1))
        assert image() is None
    finally:
        gc.enable()


def test_rows_are_freed_in_pieces_once_nobody_can_read_them() -> None:
    image, old = image_of(2 * PIECE_ROWS + 1), OldImages()
    rows, pinned = image.configs.base.items, image.pin()
    old.add(image)
    del image
    assert not old.free_slice()
    assert len(pinned.configs) == 2 * PIECE_ROWS + 1
    pinned.close()
    del pinned
    assert [(old.free_slice(), len(rows)) for _ in range(3)] == [(True, PIECE_ROWS + 1), (True, 1), (False, 0)]


@pytest.mark.slow
def test_an_image_whose_replay_failed_does_not_stay_in_memory_for_ever() -> None:
    records = [ConfigRecord(16, "fine", "metrics", ""), RemoveTopicRecord(bytes(range(16)))]
    image, loader = MetadataImage(), SnapshotLoader(2, 1)
    tables = [weakref.ref(one.configs) for one in (image, loader.image)]
    with pytest.raises(ReplayError, match="offset 1,"):
        image.replay(0, 1, 1, records)
    with pytest.raises(ReplayError, match="record 1 of"):
        loader.add(records)
    del image, loader
    gc.collect()
    assert [table() for table in tables] == [None, None]
