"""How many more voters the quorum can lose, and what to do about the voters that do not count now.

It is computed from the rows of QUORUM SHOW, which a node gets from the leader, so that it is the same at every node.
"""

import math
from collections.abc import Sequence

import attrs

from yakt.metadata.answers import Pairs, Row
from yakt.queries.explain import duration


@attrs.frozen
class QuorumHealth:
    """`tolerates` is how many more voters may be lost before writes stop. `problems` are sentences for people."""

    tolerates: int
    problems: tuple[str, ...]


def assess(rows: Sequence[Row], fetch_timeout_ms: float) -> QuorumHealth:
    """Judge a quorum by the leader's rows. A voter counts while it fetches from the leader."""
    voters = [row.pairs for row in rows if row.kind == "voter"]
    observers = {row.pairs["id"]: row.pairs for row in rows if row.kind == "observer"}
    majority = len(voters) // 2 + 1
    problems = [
        _problem(voter, has_other_directory=voter["id"] in observers)
        for voter in voters
        if not _counts(voter, observers.get(voter["id"]), fetch_timeout_ms)
    ]
    count = len(voters) - len(problems)
    if count < majority:
        problems.append(f"writes need {majority} of {len(voters)} voters")
    elif problems and count == majority:
        problems.append(f"no further voter may be lost: writes need {majority} of {len(voters)} voters")
    return QuorumHealth(max(0, count - majority), tuple(problems))


def _counts(voter: Pairs, observer: Pairs | None, fetch_timeout_ms: float) -> bool:
    """Whether the voter counts; `observer` is the node with its id and another directory, which it may have become."""
    if voter["role"] == "leader":
        return True
    if observer is not None and _silence_ms(observer) < _silence_ms(voter):
        return False
    return _silence_ms(voter) <= fetch_timeout_ms and not voter.get("fell_back")


def _silence_ms(replica: Pairs) -> float:
    """The time since its last fetch; infinity if it has not fetched from this leader."""
    silent_ms = replica.get("last_fetch_ms")
    return silent_ms if isinstance(silent_ms, int) else math.inf


def _problem(voter: Pairs, *, has_other_directory: bool) -> str:
    """Why a voter does not count, and what to do."""
    name = name_of(voter["id"], voter["address"])
    if has_other_directory:
        return f"{name} is an observer and does not vote: {other_directory(voter['id'])}"
    if voter.get("fell_back"):
        return f"{name} has lost records that it had confirmed, and counts again once it has caught up"
    silent_ms = voter["last_fetch_ms"]
    since = f"for {duration(silent_ms / 1000)}" if isinstance(silent_ms, int) else "in this epoch"
    return (
        f"{name} has not fetched from the leader {since}: start it, or check why it cannot reach the leader; if its "
        f"disk is lost, start it with an empty directory, then QUORUM REPLACE id={voter['id']}"
    )


def other_directory(node_id: object) -> str:
    """Why a node with a voter's id does not vote, and what to do."""
    return (
        "its data directory is not the one that the quorum knows for it; "
        f"QUORUM REPLACE id={node_id} lets it vote with this one"
    )


def name_of(node_id: object, address: object) -> str:
    """`node 2 (10.0.0.2:7101)`."""
    return f"node {node_id}" + (f" ({address})" if address else "")
