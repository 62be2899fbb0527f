"""ZooKeeper's four-letter words, in ZooKeeper's format, for the monitors that know them.

The formats follow the "Four Letter Words" in ZooKeeper's administrator's guide. Telegraf gives up at a line of `mntr`
whose key does not start with `zk_`, and Datadog compares the version with numbers.
"""

from collections.abc import Sequence

import attrs

from yakt.errors import RefusedError
from yakt.metadata.answers import Answer, Result, Value
from yakt.metadata.printable import printable
from yakt.metadata.queries import ShowHealth, ShowQuorum, ShowStatus, ShowSummary
from yakt.metadata.request import THIS_NODE, Options, Origin, Request

NOT_SERVING = "This ZooKeeper instance is not currently serving requests\n"
FORMAT_VERSION = "3.9.2"
"""The release of ZooKeeper whose formats these are. Monitors expect a version to start with such a number."""
IN_SYNC_MS = 2000
"""A follower that has fetched within this time is counted as in sync."""
_MODES = ("leader", "follower", "observer")


@attrs.define
class ClientStatistics:
    """What the listener has counted since it started. Latencies are in ms."""

    received: int = 0
    sent: int = 0
    connections: int = 0
    outstanding: int = 0
    watches: int = 0
    latency_min: float = 0.0
    latency_max: float = 0.0
    latency_total: float = 0.0
    answered: int = 0

    def answer(self, seconds: float) -> None:
        """Count an answer that took this long."""
        latency = seconds * 1000
        self.latency_total += latency
        self.answered += 1
        if latency > self.latency_max:
            self.latency_max = latency
        if latency < self.latency_min or self.answered == 1:
            self.latency_min = latency

    @property
    def latency_average(self) -> float:
        """The mean of all answers."""
        return self.latency_total / self.answered if self.answered else 0.0


def requests_for(word: str, origin: Origin) -> list[Request]:
    """The requests that the answer to a word needs. `format_word` takes their results."""
    local = Options(read="local")
    if word in ("ruok", "isro"):
        # Any client gets a yes or a no. Only clients that are allowed to run STATUS get the reasons.
        return [Request(ShowHealth(), THIS_NODE), Request(ShowStatus(), origin, local)]
    return [
        Request(ShowStatus(), origin),
        Request(ShowSummary(), origin, local),
        Request(ShowQuorum(), origin, Options(forward=False, timeout_ms=1000)),
    ]


def format_word(word: str, results: Sequence[Result], server: str, statistics: ClientStatistics) -> str:
    """The answer to a word. `server` is the name and version of the program, `yakt/0.1.0`."""
    if word == "ruok":
        return _ruok(results[0], has_reasons=isinstance(results[1], Answer))
    if word == "isro":
        return "rw" if _is_ready(results[0]) else "ro"
    status, summary, quorum = results
    if not isinstance(status, Answer) or status.pairs.get("role") not in _MODES or not isinstance(summary, Answer):
        return NOT_SERVING
    version = f"{FORMAT_VERSION}-{server.replace('/', '-')}"
    entities = sum(_integer(summary.pairs.get(key)) for key in ("brokers", "topics", "partitions"))
    if word == "mntr":
        return _mntr(status, quorum, version, entities, statistics)
    return _srvr(status, version, entities, statistics, has_clients=word == "stat")


def _is_ready(health: Result) -> bool:
    return isinstance(health, Answer) and health.pairs.get("ready") is True


def _ruok(health: Result, *, has_reasons: bool) -> str:
    """`imok` if a write would commit, otherwise the reasons why not."""
    if _is_ready(health):
        return "imok"
    if not has_reasons:
        return "not ready\n"
    reasons = health.message if isinstance(health, RefusedError) else health.pairs.get("reasons")
    words = "; ".join(map(str, reasons)) if isinstance(reasons, list | tuple) else str(reasons)
    return f"not ready: {printable(words)}\n"


def _srvr(status: Answer, version: str, entities: int, statistics: ClientStatistics, *, has_clients: bool) -> str:
    pairs = status.pairs
    latencies = statistics.latency_min, statistics.latency_average, statistics.latency_max
    lines = [
        f"Zookeeper version: {version}, built on unknown",
        *(["Clients:", ""] if has_clients else []),  # always empty: not everybody may see the addresses of clients
        f"Latency min/avg/max: {'/'.join(f'{latency:.4g}' for latency in latencies)}",
        f"Received: {statistics.received}",
        f"Sent: {statistics.sent}",
        f"Connections: {statistics.connections}",
        f"Outstanding: {statistics.outstanding}",
        f"Zxid: {_zxid(pairs.get('epoch'), pairs.get('high_watermark')):#x}",
        f"Mode: {pairs['role']}",
        f"Node count: {entities}",
    ]
    return "".join(f"{line}\n" for line in lines)


def _mntr(status: Answer, quorum: Result, version: str, entities: int, statistics: ClientStatistics) -> str:
    """A key, a tab and a value on each line. All values are numbers, except for the version and the state."""
    values: dict[str, Value] = {
        "zk_version": f"{version}, built on unknown",
        "zk_server_state": status.pairs.get("role"),
        "zk_avg_latency": round(statistics.latency_average, 4),
        "zk_max_latency": round(statistics.latency_max),
        "zk_min_latency": round(statistics.latency_min),
        "zk_packets_received": statistics.received,
        "zk_packets_sent": statistics.sent,
        "zk_num_alive_connections": statistics.connections,
        "zk_outstanding_requests": statistics.outstanding,
        "zk_znode_count": entities,
        "zk_watch_count": statistics.watches,
    }
    if isinstance(quorum, Answer) and status.pairs.get("role") == "leader":
        followers = [row.pairs for row in quorum.rows if row.kind == "voter" and row.pairs.get("role") == "follower"]
        values["zk_followers"] = len(followers)
        values["zk_synced_followers"] = sum(_integer(pairs.get("last_fetch_ms")) <= IN_SYNC_MS for pairs in followers)
    for key, value in status.pairs.items():
        if isinstance(value, int) and not isinstance(value, bool):
            values[f"zk_yakt_{key}"] = value
    return "".join(f"{key}\t{value}\n" for key, value in values.items())


def _integer(value: Value) -> int:
    return value if isinstance(value, int) else 0


def _zxid(epoch: Value, offset: Value) -> int:
    """ZooKeeper's id of a state: the epoch in the upper 32 bits, a counter in the lower ones."""
    return (_integer(epoch) << 32) | (_integer(offset) & 0xFFFFFFFF)
