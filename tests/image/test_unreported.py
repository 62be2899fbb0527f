"""Replay that tells nobody of its changes takes a shortcut, which must lead to the same image."""

from hypothesis import given
from hypothesis import strategies as st

from tests.controller.cluster import rows_of
from yakt.errors import ReplayError
from yakt.ids import Uuid
from yakt.image.image import MetadataImage
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.records import Record
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.metadata.tags import OriginTag, with_origin

CLIENT_METRICS = 16
TOPIC = r.TopicRecord("a", Uuid(b"1" * 16))
CONFIGS = st.builds(
    r.ConfigRecord,
    st.sampled_from([TOPIC_CONFIG, CLIENT_METRICS, CLIENT_METRICS]),
    st.sampled_from("aaab"),
    st.sampled_from("klm"),
    st.sampled_from(["1", "2", "3", None]),
    st.just(()),
)
RECORDS = CONFIGS | CONFIGS.map(lambda record: with_origin(record, OriginTag(count=1, client="c")))


def replay(image: MetadataImage, records: list[Record]) -> None:
    image.replay(image.end_offset, 1, 0, records, [encode(record) for record in records])


def outcome(batches: list[list[Record]], reported_from: int) -> object:
    image = MetadataImage()
    image.reported_from = reported_from
    try:
        for records in [[TOPIC], *batches]:
            replay(image, list(records))
    except ReplayError as exc:
        return str(exc)
    keys = [(kind, name) for kind in (TOPIC_CONFIG, CLIENT_METRICS) for name in "ab"]
    return rows_of(image), image.hash, [image.configs.changed_offset(key) for key in keys]


@given(st.lists(st.lists(RECORDS, min_size=1, max_size=6), max_size=4))
def test_the_image_and_the_errors_are_the_same(batches: list[list[Record]]) -> None:
    assert outcome(batches, 100) == outcome(batches, 0)


def test_recent_changes_begin_after_the_last_batch_that_was_not_reported() -> None:
    image = MetadataImage()
    image.reported_from = 1
    for names in ("ab", "c"):
        replay(image, [r.ConfigRecord(CLIENT_METRICS, name, "k", "v") for name in names])
    assert image.recent_changes.start_offset == 2
    assert [change.name for change in image.recent_changes.since(2)] == ["client-metrics/c"]


def test_a_pinned_version_and_the_order_of_keys_stay_true() -> None:
    image = MetadataImage()
    image.reported_from = 100
    with image.pin() as pinned:
        replay(image, [r.ConfigRecord(CLIENT_METRICS, "b", "k", "v")])
        assert not pinned.configs.all_keys()
    assert image.configs.sorted_keys() == [(CLIENT_METRICS, "b")]
    replay(image, [r.ConfigRecord(CLIENT_METRICS, "a", "k", "v")])
    assert image.configs.sorted_keys() == [(CLIENT_METRICS, "a"), (CLIENT_METRICS, "b")]
