"""A cluster runs with the smallest and the largest value that a setting may have."""

from pathlib import Path
from typing import Any, get_args, get_type_hints

import pytest

from tests.http.nodes import PATIENT, open_nodes
from yakt.config.settings import Between, ControllerConfig, LogConfig, QuorumConfig

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def limits_of(table: type, end: str) -> dict[str, Any]:
    """The `least` or `most` of each number in a table."""
    hints = get_type_hints(table, include_extras=True)
    hints |= {name: get_args(hint)[0] for name, hint in hints.items() if type(None) in get_args(hint)}
    ranges = {name: getattr(hint, "__metadata__", [None])[0] for name, hint in hints.items()}
    return {name: getattr(between, end) for name, between in ranges.items() if isinstance(between, Between)}


@pytest.mark.parametrize(
    ("end", "quorum"),
    [
        ("least", PATIENT),  # a busy machine could not keep shorter times
        ("most", {**limits_of(QuorumConfig, "most"), "election_timeout_ms": 300}),  # or nobody would ever be elected
    ],
)
def test_a_cluster_serves_with_every_number_at_its_limit(tmp_path: Path, end: str, quorum: dict[str, Any]) -> None:
    tables = {"controller": limits_of(ControllerConfig, end), "log": limits_of(LogConfig, end), "quorum": quorum}
    with open_nodes(tmp_path, 3, **tables) as nodes:
        for node in nodes.all:
            node.lines(
                "BROKER REGISTER 11 host=h port=1 alive=true",
                "TOPIC CREATE t check=true",
                f"CONFIG SET broker/ a={'b' * 10_000}",
                "FEATURE SET metadata.version=30 eligible.leader.replicas.version=1",
                "SNAPSHOT CREATE wait=true",
                "EXPLAIN broker/11",
                "EXPLAIN write",
                "HEALTH",
            )
            assert node.get("/metrics").status == 200
            assert node.lines("CONFIG SET broker/ a=1 timeout=60000")[-1]["_"] == "ok"
        for node in nodes.all:
            assert node.stop() == 0
            assert "Traceback" not in "".join(node.log), "".join(node.log)
