"""An image forgets the changes that the log no longer has, and the brokers that they describe."""

import pytest

from yakt.errors import RefusedError
from yakt.image import recent_changes
from yakt.image.image import MetadataImage
from yakt.image.recent_changes import TRIMMED_KEPT_MS
from yakt.metadata import records as r


def come_and_go(image, broker_id):
    """Returns the offset of the registration."""
    epoch = image.end_offset
    image.replay(epoch, 1, 1, [r.RegisterBrokerRecord(broker_id, b"i" * 16, epoch, (), (), None)])
    image.replay(epoch + 1, 1, 1, [r.UnregisterBrokerRecord(broker_id, epoch)])
    return epoch


def trim_after(image, passed_ms, log_start):
    image.set_clock(image.clock_ms + passed_ms)
    image.forget_removals(log_start)


def test_brokers_are_forgotten_some_time_after_their_records():
    image = MetadataImage()
    circumstances = image._journal.circumstances
    first, _, last = (come_and_go(image, broker_id) for broker_id in (1, 2, 3))

    trim_after(image, TRIMMED_KEPT_MS, last)
    trim_after(image, TRIMMED_KEPT_MS - 1, last)
    assert len(image.recent_changes.since(first)) == 6, "a slow watch may still need them"
    assert circumstances.broker_at(1, first)[0].id == 1

    trim_after(image, 1, image.end_offset)
    assert list(circumstances._before) == [3]
    assert circumstances.broker_at(3, last)[0].id == 3
    assert len(image.recent_changes.since(last)) == 2
    with pytest.raises(RefusedError):
        image.recent_changes.since(last - 1)


def test_a_client_that_has_seen_the_last_change_can_resume_after_any_trim():
    image = MetadataImage()
    come_and_go(image, 1)
    seen_end = image.end_offset
    image.replay(seen_end, 1, 1, [r.NoOpRecord()] * 5)
    for _ in range(3):
        trim_after(image, TRIMMED_KEPT_MS, image.end_offset)
    assert not image.recent_changes.changes
    assert image.recent_changes.since(seen_end) == []


def test_broker_ids_are_bounded_even_if_the_log_is_never_trimmed(monkeypatch):
    monkeypatch.setattr(recent_changes, "CHANGES_MAX", 20)
    image = MetadataImage()
    for broker_id in range(200):
        come_and_go(image, broker_id)
    assert len(image._journal.circumstances._before) <= 11
