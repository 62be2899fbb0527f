"""Sends a line to a `Cluster` together with its options, such as override-policy."""

from typing import Any

from tests.controller.cluster import Cluster
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.ids import Instant


def send(cluster: Cluster, line: str) -> dict[str, Any]:
    """Decide and commit; the answer's pairs. Raises RefusedError."""
    decided = cluster.active.submit(parse(line), Instant(cluster.now), cluster.now_ms)
    assert decided is not None
    cluster.commit()
    if isinstance(decided.result, RefusedError):
        raise decided.result
    return dict(decided.result.pairs)
