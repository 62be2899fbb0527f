"""What a leader knows of a small quorum, for tests of handlers that ask for it."""

from typing import Any

from yakt.ids import Epoch, Instant, NodeId, Offset, ReplicaKey, Uuid
from yakt.raft.statistics import ReplicaStatistics, Statistics

ME, FOLLOWER, UNHEARD, BROKER = NodeId(1), NodeId(2), NodeId(3), NodeId(11)
DIRECTORIES = {node: Uuid(bytes([node]) * 16) for node in (ME, FOLLOWER, BROKER)}
NOW, WALL_MS = Instant(100.0), 1_700_000_000_000


def replica(node: NodeId, end: int | None, fetched: float | None, caught_up: float | None) -> ReplicaStatistics:
    """A replica. `fetched` and `caught_up` are in seconds before now."""
    ago = [None if age is None else Instant(NOW - age) for age in (fetched, caught_up)]
    return ReplicaStatistics(node, DIRECTORIES.get(node), None if end is None else Offset(end), *ago)


def statistics(**other: Any) -> Statistics:
    """The statistics of a leader whose last record is not on its disk yet."""
    given: dict[str, Any] = {
        "now": NOW,
        "me": ReplicaKey(ME, DIRECTORIES[ME]),
        "role": "leader",
        "epoch": Epoch(5),
        "leader_id": ME,
        "hears_leader": False,
        "is_voter": True,
        "kraft_version": 1,
        "kraft_version_waits_for": (),
        "high_watermark": Offset(7),
        "is_high_watermark_current": True,
        "log_start_offset": Offset(0),
        "log_end_offset": Offset(10),
        "durable_end_offset": Offset(9),
        "newest_snapshot": None,
        "voters": (replica(ME, 9, 0, 0), replica(FOLLOWER, 8, 0.5, 2.0), replica(UNHEARD, None, None, None)),
        "observers": (replica(BROKER, 7, 0.25, 0.75),),
        "parked_fetches": 0,
        "transfer_to": None,
        "is_handing_over": False,
    }
    return Statistics(**given | other)
