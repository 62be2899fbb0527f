"""/metrics: the state of the quorum, the metadata and the listeners in Prometheus' text format."""

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Protocol

from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from yakt.controller.crashes import CrashDetector
from yakt.image.demotion import degraded_brokers, demotion_of
from yakt.line.declarations import COMMANDS
from yakt.metadata.answers import Pairs
from yakt.metadata.demotion import Demotion
from yakt.node.interface import MetadataService, Traffic
from yakt.queries.broker_certificates import expiring_certificates

ROLES = ("unattached", "prospective", "candidate", "leader", "follower", "resigned")


class HistogramView(Protocol):
    """The numbers of a histogram."""

    @property
    def bounds(self) -> Sequence[float]:
        """The upper bounds of the buckets, inclusive. The last bucket has none."""
        ...

    @property
    def counts(self) -> Sequence[int]:
        """The values in each bucket, not cumulated; one more than there are bounds."""
        ...

    @property
    def total(self) -> float:
        """The sum of all values."""
        ...


class Measurements(Protocol):
    """Measurements of the node that its service does not report."""

    @property
    def elections(self) -> int:
        """How many times this node saw a new leader."""
        ...

    @property
    def commit_seconds(self) -> HistogramView | None:
        """The time from a proposal to its commit, at the leader."""
        ...

    @property
    def fsync_seconds(self) -> HistogramView | None:
        """How long each sync of the log took."""
        ...

    @property
    def disk_bytes(self) -> tuple[int, int] | None:
        """The size of the file system with the data directory, and what is free for this node; None if unknown."""
        ...

    @property
    def certificate_expires_at(self) -> float | None:
        """When the first certificate in the chain of this node expires, in seconds since 1970; None without TLS."""
        ...

    @property
    def crashes(self) -> CrashDetector | None:
        """The crash detection, if it is enabled and this node is the active controller."""
        ...

    @property
    def last_fetch_seconds(self) -> float | None:
        """The time since Kafka's leader answered a fetch of `yakt follow`; None at any other node."""
        ...


class MetricsPage(Collector):
    """Writes the page that /metrics shows."""

    def __init__(self, service: MetadataService, measurements: Measurements, traffic: Mapping[str, Traffic]) -> None:
        self._service = service
        self._measurements = measurements
        self._traffic = traffic
        self._ready = False
        self._tolerates: int | None = None
        self._codes: Sequence[str] = ()
        self._voters: Sequence[Pairs] = ()
        self._below_min_isr = 0
        self._registry = CollectorRegistry()
        ProcessCollector(registry=self._registry)
        PlatformCollector(registry=self._registry)
        self._registry.register(self)

    def text(
        self, *, ready: bool, tolerates: int | None, codes: Sequence[str], voters: Sequence[Pairs], below_min_isr: int
    ) -> bytes:
        """The whole page. `ready`: whether a write sent to this node would commit.

        `tolerates`: how many more voters may fail before writes stop; None if the leader did not say.
        `codes`: as in HEALTH. `voters`: the rows of QUORUM SHOW at `yakt follow`. `below_min_isr`: as in SUMMARY.
        """
        self._ready = ready
        self._tolerates = tolerates
        self._codes = codes
        self._voters = voters
        self._below_min_isr = below_min_isr
        return generate_latest(self._registry)

    def collect(self) -> Iterator[Metric]:
        """YAKt's own metrics."""
        yield from self._quorum()
        yield from self._round_trips()
        yield from self._load()
        yield from self._disk()
        yield from self._certificate()
        yield from self._following()
        yield from self._metadata()
        yield from self._degraded_brokers()
        yield from self._crash_detection()
        yield from self._listener()

    def _quorum(self) -> Iterator[Metric]:
        statistics = self._service.progress()
        leader = self._service.leader_id
        yield _gauge(
            "yakt_quorum_leader_id",
            "Node id of the active controller (the quorum leader), or -1 if there is none.",
            -1 if leader is None else leader,
        )
        yield _gauge("yakt_quorum_epoch", "Current leader epoch of the quorum.", statistics.epoch)
        role = GaugeMetricFamily(
            "yakt_quorum_role", "1 for the current role of this node, 0 for the others.", labels=["role"]
        )
        for name in ROLES:
            role.add_metric([name], statistics.role == name)
        yield role
        yield CounterMetricFamily(
            "yakt_quorum_elections",
            "Number of leader changes that this node has seen.",
            value=self._measurements.elections,
        )
        lag = GaugeMetricFamily(
            "yakt_quorum_voter_lag_records",
            "Replication lag of each voter, in records. Reported by the active controller and by yakt follow.",
            labels=["voter"],
        )
        silence = GaugeMetricFamily(
            "yakt_quorum_voter_last_fetch_seconds",
            "Seconds since each voter last fetched from the active controller, or +Inf if it has not "
            "fetched. Reported by the active controller and by yakt follow.",
            labels=["voter"],
        )
        if statistics.role == "leader":
            for voter in statistics.voters:
                if voter.end_offset is not None:
                    lag.add_metric([str(voter.id)], max(0, statistics.log_end_offset - voter.end_offset))
                silent_s = inf if voter.last_fetch is None else statistics.now - voter.last_fetch
                silence.add_metric([str(voter.id)], silent_s)
        for row in self._voters:
            if isinstance(records := row["lag"], int):
                lag.add_metric([str(row["id"])], records)
            silent_ms = 0 if row["role"] == "leader" else row["last_fetch_ms"]
            silence.add_metric([str(row["id"])], silent_ms / 1000 if isinstance(silent_ms, int) else inf)
        yield lag
        yield silence
        yield _gauge("yakt_quorum_voters", "Number of voters.", len(self._voters or statistics.voters))
        yield _gauge("yakt_log_start_offset", "First offset in the log.", statistics.log_start_offset)
        yield _gauge("yakt_log_end_offset", "Offset after the last record in the log.", statistics.log_end_offset)
        yield _gauge("yakt_high_watermark_offset", "Offset after the last committed record.", statistics.high_watermark)
        yield _gauge(
            "yakt_applied_offset",
            "Offset after the last record that this node has applied.",
            self._service.applied_end_offset,
        )
        yield _gauge(
            "yakt_ready",
            "1 if a write sent to this node would commit. On a read-only node, 1 if reads are served.",
            int(self._ready),
        )
        yield _gauge("yakt_health_reasons", "Number of problems that HEALTH reports.", len(self._codes))
        by_code = GaugeMetricFamily(
            "yakt_health_codes", "Number of problems that HEALTH reports, by code.", labels=["code"]
        )
        for code, count in Counter(self._codes).items():
            by_code.add_metric([code], count)
        yield by_code
        foreign = GaugeMetricFamily(
            "yakt_foreign_broker",
            "1 for each broker that is refused, because it has metadata that this cluster never committed.",
            labels=["broker"],
        )
        for broker_id in self._service.foreign_brokers():
            foreign.add_metric([str(broker_id)], 1)
        yield foreign
        text = (
            "1 for each voter whose configuration omits other voters, so that it could bootstrap a new "
            "cluster from an empty disk (split brain)."
        )
        unsafe = GaugeMetricFamily("yakt_quorum_voter_file_unsafe", text, labels=["voter"])
        for voter in statistics.voters:
            unsafe.add_metric([str(voter.id)], int(voter.id in statistics.unsafe_files))
        yield unsafe
        if self._tolerates is not None:
            yield _gauge(
                "yakt_quorum_tolerates",
                "Number of additional voters that can fail without quorum loss.",
                self._tolerates,
            )
        view = self._measurements.commit_seconds
        if view is not None:
            yield _histogram(
                "yakt_commit_seconds",
                "Histogram of the time from proposal to commit on the active controller, in seconds.",
                view,
            )

    def _round_trips(self) -> Iterator[Metric]:
        round_trips = GaugeMetricFamily(
            "yakt_quorum_round_trip_seconds",
            "Round trip from this node to each connected node: the shortest of the last three pings.",
            labels=["peer"],
        )
        for peer, seconds in self._service.progress().round_trips.items():
            round_trips.add_metric([str(peer)], seconds)
        yield round_trips

    def _load(self) -> Iterator[Metric]:
        waiting = GaugeMetricFamily(
            "yakt_waiting",
            "Number of items that are waiting for this node to process them, by kind of work.",
            labels=["work"],
        )
        waited = GaugeMetricFamily(
            "yakt_waiting_seconds",
            "Time for which the oldest item of each kind of work has waited, in seconds.",
            labels=["work"],
        )
        for backlog in self._service.backlogs():
            waiting.add_metric([backlog.work], backlog.waiting)
            waited.add_metric([backlog.work], backlog.seconds)
        yield waiting
        yield waited
        text = "Number of controller decisions on this node that failed because of a bug in YAKt."
        yield CounterMetricFamily("yakt_decisions_failed", text, value=self._service.failed_decisions)

    def _disk(self) -> Iterator[Metric]:
        text = "Number of damaged files that this node has repaired, while starting or running."
        yield CounterMetricFamily("yakt_storage_repairs", text, value=self._service.repairs)
        view = self._measurements.fsync_seconds
        if view is not None:
            yield _histogram("yakt_fsync_seconds", "Histogram of log sync (fsync) times, in seconds.", view)
        sizes = self._measurements.disk_bytes
        if sizes is not None:
            yield _gauge(
                "yakt_disk_size_bytes", "Size of the file system that holds the data directory, in bytes.", sizes[0]
            )
            yield _gauge(
                "yakt_disk_free_bytes",
                "Free space on the file system that holds the data directory, in bytes.",
                sizes[1],
            )

    def _certificate(self) -> Iterator[Metric]:
        expires_at = self._measurements.certificate_expires_at
        if expires_at is not None:
            text = (
                "Earliest expiry time of this node's certificate and of the CAs in its chain, as a Unix "
                "timestamp in seconds."
            )
            yield _gauge("yakt_certificate_expires_timestamp_seconds", text, expires_at)
        of_brokers = GaugeMetricFamily(
            "yakt_broker_certificate_expires_timestamp_seconds",
            "For each broker whose certificate chain expires soon or has expired, that time as a Unix timestamp.",
            labels=["broker"],
        )
        for certificate in expiring_certificates(self._service.image, time.time()):
            of_brokers.add_metric([str(certificate.id)], certificate.validity.expires_at)
        yield of_brokers

    def _following(self) -> Iterator[Metric]:
        seconds = self._measurements.last_fetch_seconds
        if seconds is not None:
            yield _gauge(
                "yakt_follow_last_fetch_seconds",
                "Seconds since Kafka's active controller last answered a fetch from yakt follow.",
                seconds,
            )

    def _metadata(self) -> Iterator[Metric]:
        image = self._service.image
        states = Counter({"unfenced": 0, "fenced": 0, "shutting_down": 0})
        for row in image.brokers.rows():
            states["fenced" if row.fenced else "shutting_down" if row.shutting_down else "unfenced"] += 1
        brokers = GaugeMetricFamily("yakt_brokers", "Registered brokers.", labels=["state"])
        for state, count in states.items():
            brokers.add_metric([state], count)
        yield brokers
        counts = image.partition_table.counts
        yield _gauge("yakt_topics", "Number of topics.", len(image.topics))
        yield _gauge("yakt_partitions", "Number of partitions.", counts.existing)
        yield _gauge(
            "yakt_partitions_leaderless", "Number of offline partitions, which have no leader.", counts.total_leaderless
        )
        yield _gauge(
            "yakt_partitions_under_replicated",
            "Number of under-replicated partitions. Replicas that a reassignment is adding are not counted.",
            counts.total_under_replicated,
        )
        text = "Number of partitions under min ISR (min.insync.replicas), which refuse writes with acks=all."
        yield _gauge("yakt_partitions_below_min_isr", text, self._below_min_isr)
        text = "Partitions that PARTITION DELETE has removed, and to which Kafka's clients still try to write."
        yield _gauge("yakt_partitions_deleted", text, counts.total_deleted)
        text = "Number of partitions that are not led by their preferred replica."
        yield _gauge("yakt_partitions_not_preferred", text, counts.not_preferred)
        yield _gauge("yakt_partitions_reassigning", "Partitions that are being reassigned.", counts.reassigning)
        text = "Number of unclean leader elections, which can lose acknowledged records, since this node started."
        yield CounterMetricFamily("yakt_unclean_leader_elections", text, value=self._service.unclean_elections)

    def _degraded_brokers(self) -> Iterator[Metric]:
        image = self._service.image
        text = "1 for each sign that a broker sends heartbeats but does not serve: stalled, unreachable or dropped."
        shown = GaugeMetricFamily("yakt_broker_signs", text, labels=["broker", "sign"])
        for signs in degraded_brokers(image):
            for sign in signs.names:
                shown.add_metric([str(signs.id), sign.value], 1)
        yield shown
        demotions = Counter(demotion_of(image, broker_id) for broker_id in image.broker_ids())
        demoted = GaugeMetricFamily("yakt_brokers_demoted", "Number of demoted brokers.", labels=["how"])
        demoted.add_metric(["manual"], demotions[Demotion.MANUAL])
        demoted.add_metric(["automatic"], demotions[Demotion.AUTOMATIC])
        yield demoted

    def _crash_detection(self) -> Iterator[Metric]:
        crashes = self._measurements.crashes
        if crashes is None:
            return
        unfenced = crashes.unfenced_brokers()
        covered = sum(bool(crashes.watched_ports(one)) for one in unfenced) if len(unfenced) > 1 else 0
        text = "Unfenced brokers, by whether crash detection works for them. Reported by the active controller."
        brokers = GaugeMetricFamily("yakt_crash_detection_brokers", text, labels=["state"])
        brokers.add_metric(["covered"], covered)
        brokers.add_metric(["uncovered"], len(unfenced) - covered)
        yield brokers
        text = "Number of broker crashes that this node has detected since it became the active controller."
        yield CounterMetricFamily("yakt_broker_crashes", text, value=crashes.crash_count)

    def _listener(self) -> Iterator[Metric]:
        connections = GaugeMetricFamily("yakt_connections", "Open connections.", labels=["listener"])
        for listener, traffic in self._traffic.items():
            connections.add_metric([listener], traffic.connections)
        yield connections
        requests = CounterMetricFamily("yakt_requests", "Requests answered.", labels=["listener", "command", "result"])
        for listener, traffic in self._traffic.items():
            answered = traffic.requests + Counter({(asked, "OK"): count for asked, count in traffic.done.items()})
            for (asked, result), count in answered.items():
                requests.add_metric([listener, _name_of(asked), result], count)
        yield requests
        reached = CounterMetricFamily(
            "yakt_limits_reached",
            "Number of clients that were disconnected because they reached a limit.",
            labels=["limit"],
        )
        for traffic in self._traffic.values():
            for limit, count in traffic.limits_reached.items():
                reached.add_metric([limit], count)
        yield reached
        refused = CounterMetricFamily(
            "yakt_logins_refused", "Number of failed logins, on all listeners.", labels=["reason"]
        )
        for reason, count in self._service.refused_logins.items():
            refused.add_metric([reason], count)
        yield refused


_NAMES = {spec.command: spec.name for spec in reversed(list(COMMANDS))}  # FetchChanges is FETCH, not VIEW


def _name_of(command: object) -> str:
    """The name of a command's line, or of its class if no line stands for it."""
    if isinstance(command, type):
        return _NAMES.get(command, command.__name__)
    return str(command)


def _gauge(name: str, text: str, value: float) -> GaugeMetricFamily:
    return GaugeMetricFamily(name, text, value=value)


def _histogram(name: str, text: str, view: HistogramView) -> HistogramMetricFamily:
    buckets: list[tuple[str, float]] = []
    below = 0
    for bound, count in zip(view.bounds, view.counts, strict=False):
        below += count
        buckets.append((str(bound), below))
    buckets.append(("+Inf", below + view.counts[-1]))
    return HistogramMetricFamily(name, text, buckets=buckets, sum_value=view.total)
