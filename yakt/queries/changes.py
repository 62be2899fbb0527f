"""Answers FETCH and VIEW: what changed since an offset, each entity once as it is now, or the whole state."""

from collections.abc import Iterator

import msgspec

from yakt.image import describe
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage
from yakt.image.tables import Change
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.queries import FetchChanges
from yakt.metadata.rows import TOPIC_CONFIG, TopicRow

VIEW_KINDS = frozenset(("broker", "topic", "partition"))


def fetch(image: MetadataImage, query: FetchChanges, viewer: Viewer = UNRESTRICTED) -> Answer:
    """Answer with the changes since `query.since`, or with the whole state if the image does not know them.

    `next=` is the offset from which the next query goes on. `snapshot=true` marks the whole state.
    """
    since = query.since
    if since is None:
        return whole_state(image, query, viewer, None)
    assert isinstance(since, int), "the node has turned a time into an offset"
    if since > image.end_offset:
        return whole_state(image, query, viewer, "ahead")
    if since < image.recent_changes.start_offset:
        return whole_state(image, query, viewer, "compacted")
    rows: list[Row] = []
    next_offset = image.end_offset
    changes = image.recent_changes.changes
    last_offset = -1
    for position in range(image.recent_changes.position(since), len(changes)):
        change = changes[position]
        # An answer ends between two offsets, since the next query can only start at an offset.
        if len(rows) >= query.limit and change.offset != last_offset:
            next_offset = last_offset + 1
            break
        if (query.view and change.kind not in VIEW_KINDS) or not is_shown(image, change, since):
            continue
        pairs = _describe_present(change)
        if viewer.sees(change.kind, pairs):
            rows.append(Row(change.kind, {"offset": change.offset, **pairs}))
            last_offset = change.offset
    return Answer({"next": next_offset, "high_watermark": image.end_offset}, rows)


def _describe_present(change: Change) -> Pairs:
    """The entity as it is now. A topic may have more partitions than after its last change."""
    if not change.removed and change.part is None:
        change = msgspec.structs.replace(change, row=change.table.items[change.key])
    return describe.describe(change)


def is_shown(image: MetadataImage, change: Change, since: int) -> bool:
    """Whether this is the last change of its entity. Earlier ones are left out of the answer."""
    table, key = change.table, change.key
    row = table.items.get(key)
    if not change.removed:
        if change.part is not None:
            return any(value.key == change.part and value.offset == change.offset for value in row or ())
        return row is not None and row.offset == change.offset
    if change.implied:
        return False  # the removal of the topic is shown
    if change.part is not None:
        if key[0] == TOPIC_CONFIG and image.topics.get(key[1]) is None:
            return False
        if any(value.key == change.part for value in row or ()):
            return False
    elif row is not None:
        # The topic was created again, which makes it another one: a client that knew the old topic must learn that this
        # one was deleted.
        return isinstance(row, TopicRow) and change.old.created_offset < since
    return table.removed_offset(key, change.part) in (change.offset, None)


def whole_state(image: MetadataImage, query: FetchChanges, viewer: Viewer, reason: str | None) -> Answer:
    """Answer with the whole state. `reason` says why the changes are not known: `compacted` or `ahead`; None if none
    were asked for.
    """
    rows = [
        Row(kind, pairs)
        for kind, pairs in _describe_all(image)
        if (not query.view or kind in VIEW_KINDS) and viewer.sees(kind, pairs)
    ]
    pairs: Pairs = {"snapshot": True, "next": image.end_offset, "high_watermark": image.end_offset}
    if reason is not None:
        pairs["reason"] = reason
    return Answer(pairs, rows)


def _describe_all(image: MetadataImage) -> Iterator[tuple[str, Pairs]]:
    for broker in image.brokers.rows():
        yield "broker", {"offset": broker.offset, **describe.broker(broker)}
    for topic in image.topics.rows():
        yield "topic", {"offset": topic.offset, **describe.topic(topic)}
        for row in image.partitions_of(topic):
            if not row.is_deleted:
                yield "partition", {"offset": row.offset, **describe.partition(row)}
    for key in image.configs.sorted_keys():
        for value in image.configs.get(key) or ():
            yield "config", {"offset": value.offset, **describe.config(key, value)}
    for feature in image.features.rows():
        yield "feature", {"offset": feature.offset, **describe.feature(feature)}
    for producer in image.producers.rows():
        yield "producer", {"offset": producer.offset, **describe.producer(producer)}
    for quota in image.quotas.rows():
        yield "quota", {"offset": quota.offset, **describe.quota(quota.record)}
    for credential in image.scram.rows():
        yield "scram", {"offset": credential.offset, **describe.scram(credential.record)}
    for acl in image.acls.rows():
        yield "acl", {"offset": acl.offset, **describe.acl(acl.record)}
    for token in image.tokens.rows():
        yield "token", {"offset": token.offset, **describe.token(token.record)}
