"""Tells the live page whether its answers are outdated, so that it need not ask an expensive question to find out.

The end of the log cannot tell that, because the leader writes NoOps. Neither can the stream of events, which omits the
topics that a user may not see, although a forecast counts their partitions.
"""

from itertools import islice

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION
from yakt.image.image import MetadataImage
from yakt.image.tables import Change
from yakt.metadata.rows import BROKER_CONFIG

SEARCHED_MAX = 1000
"""How many changes are searched for one that affects forecasts."""

_KINDS_WITHOUT_EFFECT = frozenset({"producer", "quota", "scram", "token"})


def last_changes(image: MetadataImage) -> tuple[int, int]:
    """The end offset of the last change, and of the last one that affects forecasts.

    If such a change is not found, the offset is that of the oldest change that was searched. So an offset can move
    without need, but never stands still when it should move.
    """
    recent = image.recent_changes
    last = recent.changes[-1].offset + 1 if recent.changes else recent.start_offset
    for change in islice(reversed(recent.changes), SEARCHED_MAX):
        if _affects_forecasts(change):
            return last, change.offset + 1
    is_cut = len(recent.changes) > SEARCHED_MAX
    return last, recent.changes[-SEARCHED_MAX].offset if is_cut else recent.start_offset


def _affects_forecasts(change: Change) -> bool:
    """Whether WHATIF may have another answer after this change. ACLs decide which rows a user gets."""
    if change.kind != "config":
        return change.kind not in _KINDS_WITHOUT_EFFECT
    resource_type, _ = change.key
    return resource_type == BROKER_CONFIG or change.part in (None, MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION)
