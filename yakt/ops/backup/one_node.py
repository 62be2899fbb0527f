"""Builds the snapshot for `--one-node`, which the other voters fetch after starting with empty directories. Pure.

The snapshot names no voters. They are those of the configuration, and kraft.version is 0, which every broker can read.
No second node has to compute the same snapshot, so the new counters are derived from the clock, and the lineage gets a
unique id. Nobody has to count earlier restores: `restored_state` explains why.

The ordinary rules of elections do the rest, in whichever order the nodes start. A node without a log needs the votes of
all voters, and the restored node refuses it, so the empty nodes cannot bootstrap an empty cluster. The restored node
needs all votes too, because a vote from an empty disk counts only together with all others (`yakt.raft.trust.rules`).
So the cluster starts when every voter runs, and the restored node is its first leader.
"""

from collections.abc import Collection

from yakt.ids import NodeId, OffsetAndEpoch, Uuid
from yakt.image.image import MetadataImage
from yakt.ops.backup.only_voter import name_of_lineage
from yakt.ops.backup.restored_state import RestoredState, jump_counters
from yakt.raft.trust.rules import RESTORED


def one_node_state(
    image: MetadataImage, end: OffsetAndEpoch, voters: Collection[NodeId], chance: bytes, now_ms: int, again: int = 0
) -> RestoredState:
    """Change the image of a source that ends at `end` to that of a cluster of `voters`, and say where its log starts.

    `chance` is at least six random bytes. The other arguments and the errors are those of `jump_counters`.
    """
    start = jump_counters(image, end, again, now_ms)
    image.timestamp_ms = max(image.timestamp_ms, now_ms)  # The next jump must not find the counters ahead of the clock.
    if len(voters) == 1:  # If two sole voters meet, they compare their lineage ids to find out which repair came later.
        return RestoredState(start, start.epoch, name_of_lineage(now_ms, chance))
    return RestoredState(start, start.epoch, Uuid((RESTORED + now_ms.to_bytes(6, "big") + chance)[:16]))
