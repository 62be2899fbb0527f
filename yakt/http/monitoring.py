"""What monitors and operators ask of one node: /status, /livez, /readyz, /voterz and /metrics."""

from collections.abc import Mapping

import trio

from yakt.http.api_request import ApiRequest
from yakt.http.metrics import Measurements, MetricsPage
from yakt.metadata.answers import Answer
from yakt.metadata.printable import printable
from yakt.metadata.queries import ShowHealth, ShowQuorum, ShowStatus, ShowSummary
from yakt.metadata.reasons import ReasonCode
from yakt.node.interface import MetadataService, Traffic


class Monitoring:
    """Answers about the node that it runs on."""

    def __init__(
        self,
        service: MetadataService,
        measurements: Measurements,
        traffic: Mapping[str, Traffic],
        stopping: trio.Event,
    ) -> None:
        self._metrics = MetricsPage(service, measurements, traffic)
        self._stopping = stopping

    async def status(self, request: ApiRequest) -> dict[str, object]:
        """The state of the node and of the quorum, as JSON values."""
        status = await request.run(ShowStatus())
        quorum = await request.run_related(ShowQuorum())
        replicas = [{"kind": row.kind, **row.pairs} for row in quorum.rows]
        return {**status.pairs, "quorum": {**quorum.pairs, "replicas": replicas}}

    async def readiness(self, request: ApiRequest, *, verbose: bool, as_voter: bool) -> tuple[bool, str]:
        """Whether a write sent to this node would commit, as the leader and a majority confirm, and a text saying so.

        `verbose`: the text also has the reasons and their codes, also if the node is ready. Only that needs a
        permission.
        `as_voter`: the node must also vote and have caught up.
        """
        command = ShowHealth(voter=as_voter)
        health = await (request.run(command) if verbose else request.run_for_node(command))
        is_ready = health.pairs["ready"] is True
        reasons, codes = _texts(health, "reasons"), _texts(health, "codes")
        if self._stopping.is_set():
            is_ready, reasons, codes = False, [*reasons, "this node is shutting down"], [*codes, ReasonCode.STOPPING]
        text = "ok\n" if is_ready else "not ready\n"
        if verbose:
            promise = "reads are answered" if health.pairs.get("read_only") else "a write would commit"
            lines = [f"[+] {promise}\n"] if is_ready else []
            mark = "!" if is_ready else "-"
            lines += [f"[{mark}] {printable(reason)}\n" for reason in reasons]
            lines += [f"codes: {' '.join(codes)}\n"] if codes else []
            text = "".join(lines) + text
        return is_ready, text

    async def metrics(self, request: ApiRequest) -> bytes:
        """The metrics in Prometheus' text format."""
        health = await request.run(ShowHealth())
        tolerates = health.pairs.get("tolerates")
        # A read-only node is never the leader, so it asks what the leader knows of the voters.
        is_monitor = health.pairs.get("read_only") and tolerates is not None
        replicas = (await request.run_related(ShowQuorum())).rows if is_monitor else ()
        summary = await request.look_up(ShowSummary())
        return self._metrics.text(
            ready=health.pairs["ready"] is True,
            tolerates=tolerates if isinstance(tolerates, int) else None,
            codes=_texts(health, "codes"),
            voters=[row.pairs for row in replicas if row.kind == "voter"],
            below_min_isr=int(str(summary.pairs["below_min_isr"])),
        )


def _texts(answer: Answer, key: str) -> list[str]:
    values = answer.pairs.get(key, [])
    assert isinstance(values, list)
    return [str(value) for value in values]
