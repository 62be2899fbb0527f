"""The commands about the quorum at a node that only reads, and so is no part of it."""

from yakt.errors import RefusedError
from yakt.metadata import queries
from yakt.metadata.answers import Answer, Row
from yakt.metadata.request import Options
from yakt.node.local_node import LocalNode
from yakt.node.quorum.commands import HEALTH_S, show_figures
from yakt.node.source import Source, doubts_about
from yakt.queries.explain import type_


async def answer(node: LocalNode, source: Source, command: object) -> Answer | None:
    """The answer to a command about the quorum; None for any other. Raises RefusedError."""
    match command:
        case queries.ShowHealth(voter=as_voter):
            return await _show_health(node, source, as_voter=as_voter)
        case queries.Explain(at=None):
            return _explain_write(node, source)
        case queries.ShowQuorum():
            return await source.show_quorum()
        case queries.ShowFigures(history=history):
            return show_figures(node, history)
    return None


async def _show_health(node: LocalNode, source: Source, *, as_voter: bool) -> Answer:
    """HEALTH. Such a node is ready if it answers reads."""
    reasons = []
    try:
        await node.leadership.confirm(Options(timeout_ms=int(HEALTH_S * 1000)))
    except RefusedError:
        reasons.append(f"no leader at {source.name} confirms reads; read=local shows what this node has")
    if as_voter:
        reasons.append("this node only reads, and never votes")
    return Answer(
        {"ready": not reasons, "reasons": reasons + _troubles(node, source), "tolerates": None, "read_only": True}
    )


def _explain_write(node: LocalNode, source: Source) -> Answer:
    lines = [
        f"A write sent here would be refused: this node only reads from {source.name}.",
        "Send changes to the cluster itself.",
        *(f"Warning: {trouble}." for trouble in _troubles(node, source)),
        type_("QUORUM SHOW"),
    ]
    return Answer({"offset": node.driver.loader.end_offset}, [Row("text", {"text": line}) for line in lines])


def _troubles(node: LocalNode, source: Source) -> list[str]:
    return [
        *source.troubles(),
        *doubts_about(node.driver.loader.image),
        *node.explainer.disk_troubles(),
        *node.certificate_troubles(),
    ]
