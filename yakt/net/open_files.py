"""How many files this process may have open, and how many of them may be connections of clients.

A node that cannot open a file of its own (a log segment, a snapshot, `quorum-state`) has to stop, so some are reserved.
"""

import resource
from collections.abc import Mapping

MOST = 65_536
"""The limit that is set where the system allows any number."""
OWN = 256
"""Reserved for the node itself: its segments and snapshots, the links to its peers, and its listeners."""


def raise_limit() -> int:
    """Raise the limit of this process as far as the system allows; returns the new limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = MOST if hard == resource.RLIM_INFINITY else min(hard, MOST)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return MOST if soft == resource.RLIM_INFINITY else soft
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    except (ValueError, OSError):
        return soft
    return wanted


def share(files: int, wanted: Mapping[str, int]) -> dict[str, int]:
    """How many connections each listener may have. If the limit is too low for all, listeners with small demands get
    what they want, and the others share the rest equally.
    """
    room = max(files - min(OWN, files // 2), len(wanted))
    shared: dict[str, int] = {}
    for name, most in sorted(wanted.items(), key=lambda one: one[1]):
        shared[name] = min(most, (room - sum(shared.values())) // (len(wanted) - len(shared)))
    return shared
