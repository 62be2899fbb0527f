"""Random images, of any records that replay accepts."""

from typing import Any

from hypothesis import strategies as st

from yakt.errors import ReplayError
from yakt.ids import Uuid
from yakt.image.image import MetadataImage
from yakt.metadata import records as r
from yakt.metadata.codec import TYPES
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import Record
from yakt.wire.schema import UUID, Array, Fixed, String, Struct, Type

NAMES = ("t", "1", "", "User:ann", "min.insync.replicas")


def related_values(kind: Type, version: int) -> st.SearchStrategy[Any]:
    """Values of a declared type, of which there are only a few."""
    match kind:
        case Fixed(code="d"):
            return st.sampled_from((0.0, 1.5))
        case Fixed(code="?"):
            return st.booleans()
        case Fixed():
            if kind is UUID:
                return st.integers(0, 3).map(lambda number: bytes([0] * 15 + [number]))
            return st.integers(-1 if kind.code.islower() else 0, 3)
        case String():
            names = st.sampled_from(NAMES)
            return st.none() | names if kind.nullable else names
        case Array():
            found = st.lists(related_values(kind.of, version), max_size=3).map(tuple)
            return st.none() | found if kind.nullable else found
        case Struct():
            fields = {one.name: related_values(one.type, version) for one in kind.fields if one.is_in(version)}
            return st.builds(kind.cls, **fields)
    return st.just(b"")


RECORDS = {
    one.declared.cls: related_values(one.declared, one.version_max)
    for one in TYPES
    if isinstance(one.written, int | dict)
}
OFTEN = (r.RegisterBrokerRecord, r.TopicRecord, r.PartitionRecord, r.PartitionChangeRecord)
TOPIC_ID = Uuid(bytes(15) + b"\1")
BEFORE: list[Record] = [
    r.FeatureLevelRecord(METADATA_VERSION, 30),
    *(
        r.RegisterBrokerRecord(
            number,
            Uuid(bytes(15) + bytes([number])),
            number,
            (),
            (),
            None,
            log_dirs=(Uuid(b"d" * 15 + bytes([number])),),
        )
        for number in (1, 2)
    ),
    r.TopicRecord("t", TOPIC_ID),
    r.PartitionRecord(0, TOPIC_ID, (1, 2), (1,), (), (), 1, 0, 0),
]


def image_of(records: list[Record]) -> MetadataImage:
    image = MetadataImage()
    for record in records:
        image.replay(image.end_offset, 1, 1000, [record])
    return image


def accepted_image(records: list[Record]) -> MetadataImage:
    """The image of those records that replay accepts, after those in `BEFORE`."""
    accepted = list(BEFORE)
    image = image_of(accepted)
    for record in records:
        try:
            image.replay(image.end_offset, 1, 1000, [record])
            accepted.append(record)
        except ReplayError:
            image = image_of(accepted)
    return image


IMAGES = st.lists(
    st.one_of(st.one_of([RECORDS[one] for one in OFTEN]), st.one_of(list(RECORDS.values()))), max_size=20
).map(accepted_image)
