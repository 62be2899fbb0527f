"""What HEALTH says about links between voters that are too slow for the timeouts. Pure."""

import math
from collections.abc import Iterator, Sequence

from yakt.metadata.answers import Row
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.raft.distances import Timeouts
from yakt.raft.statistics import Statistics


def slow_links(own: Statistics, leader_rows: Sequence[Row], configured: Timeouts) -> Iterator[Reason]:
    """Judge this node's links to the voters, and the leader's.

    A slow link may be the reason why there is no leader, so this node's own measurements do not need one.
    """
    round_trips: dict[tuple[int, ...], float] = {}
    voters = [row.pairs for row in leader_rows if row.kind == "voter"]
    leader = next((voter["id"] for voter in voters if voter["role"] == "leader"), None)
    for voter in voters:
        follower, milliseconds = voter["id"], voter.get("round_trip_ms")
        if isinstance(leader, int) and isinstance(follower, int) and isinstance(milliseconds, int | float):
            round_trips[tuple(sorted((leader, follower)))] = milliseconds / 1000
    for replica in own.voters:
        if replica.id in own.round_trips:
            round_trips[tuple(sorted((own.me.id, replica.id)))] = own.round_trips[replica.id]

    for (first, second), seconds in sorted(round_trips.items()):
        if not configured.suffice_for(seconds):
            yield _reason(first, second, seconds, configured)


def _reason(first: int, second: int, round_trip: float, configured: Timeouts) -> Reason:
    needed_s = math.ceil(2 * round_trip)
    election_ms = round(1000 * max(needed_s, configured.election))
    fetch_ms = round(1000 * max(2 * needed_s, configured.fetch))
    return Reason(
        ReasonCode.LINK_TOO_SLOW,
        f"a round trip between node {first} and node {second} takes {round_trip * 1000:.0f} ms, so elections and "
        "fetches may time out: check whether the link is congested or a node is overloaded; if not, set "
        f"election_timeout_ms = {election_ms} and fetch_timeout_ms = {fetch_ms} in [quorum] on every node",
    )
