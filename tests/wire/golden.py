"""The golden bytes of record batches, and the values in them."""

from pathlib import Path

from yakt.batch import (
    Endpoint,
    LeaderChange,
    Voter,
    Voters,
)
from yakt.ids import NodeId, Uuid

GOLDEN = Path(__file__).parents[1] / "golden" / "kafka"
TIMESTAMP_MS = 1_700_000_000_000


def golden(name: str) -> bytes:
    return bytes.fromhex((GOLDEN / f"{name}.hex").read_text())


LEADER_CHANGE = LeaderChange(NodeId(3000), (NodeId(3000), NodeId(3001), NodeId(3002)), (NodeId(3000), NodeId(3001)))
VOTERS = Voters(
    tuple(
        Voter(
            NodeId(3000 + index),
            Uuid(bytes.fromhex(f"a5e6f0aa1c7b4b6e9d0e00000000000{index + 1}")),
            (Endpoint("CONTROLLER", "127.0.0.1", 19093 + index),),
        )
        for index in range(3)
    )
)
FEATURE_LEVEL = golden("05-record-feature-level")
