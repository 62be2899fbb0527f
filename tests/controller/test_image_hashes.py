"""When the active controller reports the hash of its image."""

import math

from tests.controller.cluster import Cluster
from yakt.controller.delta import MetadataDelta
from yakt.controller.image_hashes import INTERVAL_S, ImageHashes
from yakt.metadata.records import ConfigRecord
from yakt.metadata.rows import BROKER_CONFIG


def reported_at_zero():
    delta = MetadataDelta(Cluster().image)
    hashes = ImageHashes(delta, 0.0)
    hashes.report(delta.end_offset, 0.0)
    assert hashes.deadline == math.inf
    return delta, hashes


def set_retention(delta, value):
    delta.replay(delta.end_offset, [ConfigRecord(BROKER_CONFIG, "", "log.retention.ms", value)])


def test_a_change_is_reported_once_and_not_before_the_interval_has_passed():
    delta, hashes = reported_at_zero()
    set_retention(delta, "1")
    assert not hashes.is_due(INTERVAL_S / 2)
    assert hashes.deadline == INTERVAL_S
    assert hashes.is_due(INTERVAL_S)
    hashes.report(delta.end_offset, INTERVAL_S)
    assert hashes.deadline == math.inf
    set_retention(delta, "2")
    assert hashes.deadline == 2 * INTERVAL_S


def test_a_change_that_was_undone_is_not_reported_and_leaves_no_deadline():
    delta, hashes = reported_at_zero()
    set_retention(delta, "1")
    assert hashes.deadline == INTERVAL_S
    set_retention(delta, None)
    assert not hashes.is_due(INTERVAL_S)
    assert hashes.deadline == math.inf  # A deadline in the past would make the driver spin.
