"""Converts Kafka's DescribeQuorum response into the answer to QUORUM SHOW, and finds unhealthy voters. Pure."""

from collections.abc import Sequence

from yakt.ids import ZERO_UUID, format_uuid
from yakt.kafka.messages.cluster import DescribeQuorumReplicaState, DescribeQuorumResponse
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.address import Address
from yakt.node.quorum.health import name_of
from yakt.queries.explain import duration
from yakt.queries.quorum_outlook import Reports, tolerance

SILENT_MS = 2000
"""Kafka's default for controller.quorum.fetch.timeout.ms. A voter that works fetches at least every 500 ms."""
BEHIND_MS = 3 * SILENT_MS
"""A voter is lagging if it has not been fully caught up for this many milliseconds."""


def quorum_answer(response: DescribeQuorumResponse, wall_ms: int, kraft_version: int) -> Answer:
    """The response must have one partition without an error. Ages are by the leader's clock, if it tells its time."""
    quorum = response.topics[0].partitions[0]
    addresses = {node.node_id: str(Address(at.host, at.port)) for node in response.nodes for at in node.listeners[:1]}
    end_offset = max((voter.log_end_offset for voter in quorum.current_voters), default=0)
    now_ms = max((voter.last_fetch_timestamp for voter in quorum.current_voters), default=-1)

    def row(kind: str, replica: DescribeQuorumReplicaState) -> Row:
        end = None if replica.log_end_offset < 0 else replica.log_end_offset
        role = None if end is None else "follower" if kind == "voter" else "observer"
        fetched_ms, directory_id = replica.last_fetch_timestamp, replica.replica_directory_id
        pairs: Pairs = {
            "id": replica.replica_id,
            "role": "leader" if kind == "voter" and replica.replica_id == quorum.leader_id else role,
            "end": end,
            "lag": None if end is None else max(0, end_offset - end),
            "last_fetch_ms": None if fetched_ms < 0 else max(0, now_ms - fetched_ms),
            "address": addresses.get(replica.replica_id),
            "directory": None if directory_id == ZERO_UUID else format_uuid(directory_id),
        }
        is_late = replica.log_end_offset < end_offset and now_ms - replica.last_caught_up_timestamp > BEHIND_MS
        if kind == "voter" and is_late and now_ms - fetched_ms <= SILENT_MS:
            pairs["trouble"] = "behind"
        return Row(kind, pairs)

    rows = [*(row("voter", one) for one in quorum.current_voters), *(row("observer", one) for one in quorum.observers)]
    return Answer(
        {
            "leader": quorum.leader_id,
            "epoch": quorum.leader_epoch,
            "high_watermark": quorum.high_watermark,
            "time": wall_ms,
            "tolerates": tolerance(voter_reports(rows))[0],
            "kraft_version": kraft_version,
        },
        rows,
    )


def voter_reports(rows: Sequence[Row]) -> Reports:
    """For each voter in these rows, why it does not count as healthy, or None."""
    return {int(str(row.pairs["id"])): _problem(row.pairs) for row in rows if row.kind == "voter"}


def _problem(voter: Pairs) -> Reason | None:
    name, silent_ms = name_of(voter["id"], voter["address"]), voter["last_fetch_ms"]
    if voter["role"] == "leader":
        return None
    if not isinstance(silent_ms, int) or silent_ms > SILENT_MS:
        since = f"for {duration(silent_ms / 1000)}" if isinstance(silent_ms, int) else "in this epoch"
        return Reason(
            ReasonCode.VOTER_SILENT,
            f"{name} has not fetched from Kafka's leader {since}: start that controller, or read its log",
        )
    if voter.get("trouble"):
        return Reason(
            ReasonCode.VOTER_BEHIND,
            f"{name} is lagging, and counts towards the majority again once it has caught up: "
            "QUORUM SHOW shows its lag",
        )
    return None
