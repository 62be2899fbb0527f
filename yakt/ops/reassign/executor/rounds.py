"""The pace at which `apply` and `cancel` poll the cluster, and what they read each time."""

from collections.abc import Collection

from yakt.ops.brokers.admin import Admin
from yakt.ops.reassign.executor.states import Observation

ROUND_S = 1.0
FIRST_PAUSE_S = 0.1
"""The pause after a round that made progress, since small partitions move at once. It doubles up to `ROUND_S`."""


async def observe(admin: Admin, topics: Collection[str]) -> Observation:
    """Read the reassignments first: a move that ends between the two reads is then seen as running, not as changed."""
    return Observation(await admin.list_reassignments(), await admin.metadata(topics))
