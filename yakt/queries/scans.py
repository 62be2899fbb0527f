"""Which queries have too many rows to look at without a pause, and the scans that answer them."""

from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage, PinnedImage
from yakt.metadata import queries as q
from yakt.queries import changes, partition_list, security, topic_list
from yakt.queries.pages import Scan, needs_pieces

MAY_SCAN = frozenset((q.FetchChanges, q.ListTopics, q.ListPartitions, q.ListAcls, q.ListTokens))


def is_scan(image: MetadataImage, query: object, viewer: Viewer) -> bool:
    """Whether a node must answer the query with `start_scan`."""
    match query:
        case q.FetchChanges():
            return changes.is_scan(image, query, viewer)
        case q.ListTopics():
            return topic_list.is_scan(image, query, viewer)
        case q.ListPartitions():
            return partition_list.is_scan(image, query, viewer)
        case q.ListAcls():
            return image.acl_table.needs_pieces(query.filter)
        case q.ListTokens():
            is_filtered = viewer is not UNRESTRICTED or query.owner is not None
            return is_filtered and needs_pieces(len(image.tokens))
    return False


def start_scan(pinned: PinnedImage, query: object, viewer: Viewer, min_isr: int) -> Scan:
    """The scan of a version that was pinned just now. A scan copies and raises nothing before its first piece."""
    match query:
        case q.FetchChanges():
            return changes.whole_state(pinned, query, viewer, changes.why_unknown(pinned.image, query))
        case q.ListTopics():
            return topic_list.scan(pinned, query, viewer, min_isr)
        case q.ListPartitions():
            return partition_list.scan(pinned, query, viewer, min_isr)
        case q.ListAcls():
            return security.scan_acls(pinned, query)
    assert isinstance(query, q.ListTokens)
    return security.scan_tokens(pinned, query, viewer)
