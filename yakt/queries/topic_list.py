"""TOPIC LIST: at once from the image, or in pieces from a pinned version if many topics may be left out."""

import re
from operator import attrgetter

from yakt.image import describe
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage, PinnedImage
from yakt.image.min_isr import Minimums
from yakt.image.partition_counts import PartitionCounts
from yakt.image.partition_table import PinnedPartitions
from yakt.metadata.answers import Answer, Pairs
from yakt.metadata.queries import ListTopics
from yakt.metadata.rows import TopicRow
from yakt.queries.pages import Scan, keys_after, matcher, names_starting_with, needs_pieces, page, scan_page
from yakt.queries.partition_list import names_of

_NAME = attrgetter("name")
_WILDCARD = re.compile(r"[*?\[]")


def list_topics(image: MetadataImage, query: ListTopics, viewer: Viewer, min_isr: int) -> Answer:
    """Answer without a pause."""
    matches = matcher(query.match)
    counts = image.partition_table.counts
    minimums = Minimums(image, min_isr)

    def describe_topic(row: TopicRow) -> Pairs:
        return _with_counts(row, counts, minimums) if query.counts else describe.topic(row)

    def is_wanted(row: TopicRow) -> bool:
        return (not query.problems or _has_problem(row, counts, minimums)) and viewer.sees_topic(row.name)

    if query.match is not None and not _WILDCARD.search(query.match):
        keys = [query.match]
    else:
        known = (
            names_of(image, {*counts.leaderless, *counts.under_replicated, *counts.deleted}) if query.problems else None
        )
        keys = _candidates(image.topics.sorted_keys() if known is None else known, query, viewer)
    names = filter(matches, keys_after(keys, query.after))
    found = (row for row in map(image.topics.get, names) if row is not None and is_wanted(row))
    return page(image, "topic", found, query.limit, describe_topic, _NAME, full=query.full)


def is_scan(image: MetadataImage, query: ListTopics, viewer: Viewer) -> bool:
    """Whether the glob or the ACLs may leave out too many topics for `list_topics`."""
    glob = "*" if query.match is None else query.match
    if not needs_pieces(len(image.topics)) or not _WILDCARD.search(glob):
        return False
    if viewer is UNRESTRICTED and not _WILDCARD.search(glob.rstrip("*")):
        return False  # Every candidate matches, so the limit bounds the work.
    counts = image.partition_table.counts
    if query.problems and not needs_pieces(len(counts.leaderless) + len(counts.under_replicated) + len(counts.deleted)):
        return False
    return needs_pieces(len(_candidates(image.topics.sorted_keys(), query, viewer)))


def scan(pinned: PinnedImage, query: ListTopics, viewer: Viewer, min_isr: int) -> Scan:
    """The answer of `list_topics`, in pieces."""
    matches = matcher(query.match)
    minimums = Minimums(pinned, min_isr)
    assert isinstance(pinned.partitions, PinnedPartitions)
    counts_for = pinned.partitions.counts_for

    def describe_topic(row: TopicRow) -> Pairs:
        return _with_counts(row, counts_for(row), minimums) if query.counts else describe.topic(row)

    def if_wanted(name: str) -> TopicRow | None:
        if not matches(name) or not viewer.sees_topic(name) or (row := pinned.topics.get(name)) is None:
            return None
        return row if not query.problems or _has_problem(row, counts_for(row), minimums) else None

    names = pinned.topics.keys_among([_candidates(pinned.image.topics.sorted_keys(), query, viewer)], query.after)
    yield from scan_page(pinned, "topic", map(if_wanted, names), query.limit, describe_topic, _NAME, full=query.full)


def _candidates(names: list[str], query: ListTopics, viewer: Viewer) -> list[str]:
    names = names_starting_with(names, _WILDCARD.split(query.match or "")[:1])
    return names_starting_with(names, viewer.topic_prefixes())


def _with_counts(row: TopicRow, counts: PartitionCounts, minimums: Minimums) -> Pairs:
    deleted = counts.deleted.get(row.id)
    return {
        **describe.topic(row),
        "leaderless": len(counts.leaderless.get(row.id, ())),
        "under_replicated": counts.count_under_replicated(row.id),
        "below_min_isr": minimums.count_below(counts.under_replicated.get(row.id, {}).values()),
        **({"deleted_partitions": len(deleted)} if deleted else {}),
    }


def _has_problem(row: TopicRow, counts: PartitionCounts, minimums: Minimums) -> bool:
    if row.id in counts.leaderless or row.id in counts.deleted or counts.count_under_replicated(row.id):
        return True
    return minimums.count_below(counts.catching_up.get(row.id, {}).values()) > 0
