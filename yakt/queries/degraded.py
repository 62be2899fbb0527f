"""Describes the signs of degraded brokers, for HEALTH, EXPLAIN and WHATIF. `yakt.controller.signs` finds them."""

from collections.abc import Iterator, Mapping

from yakt.controller.downloads import Response
from yakt.image.demotion import degraded_brokers, is_demoted, may_serve_while_stalled
from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.rows import BrokerSigns
from yakt.queries.in_words import brokers, numbers

BROKERS_MAX = 5
"""A reply names at most this many brokers. BROKER LIST has the signs of all."""
SLOW_LINK_TIMEOUT_MS = 15_000
"""A topic with 10,000 partitions is a batch of about a megabyte, which takes 8 s at 1 Mbit/s."""


def describe_signs(signs: BrokerSigns) -> Iterator[Reason]:
    """What was seen and what to check, for each sign. The text follows the broker's name."""
    if signs.is_stalled:
        text = (
            "is stalled: it sends heartbeats, but no longer fetches the metadata log, so check whether its disk hangs"
        )
        yield Reason(ReasonCode.BROKER_STALLED, text)
    if ports := signs.unreachable_ports:
        text = (
            "is unreachable: it sends heartbeats, but the active controller can no longer connect to its "
            f"port{'s'[: len(ports) != 1]} {numbers(ports)}, so check its listeners and the firewall"
        )
        yield Reason(ReasonCode.BROKER_UNREACHABLE, text)
    if signs.dropped_by:
        text = (
            f"was dropped from the ISRs of {brokers(signs.dropped_by)}, which kept other followers: check its data "
            "disks, its load, and its network to the other brokers"
        )
        yield Reason(ReasonCode.BROKER_DROPPED, text)


def degraded_reasons(state: State) -> Iterator[Reason]:
    """HEALTH's reasons about degraded brokers."""
    for signs in degraded_brokers(state)[:BROKERS_MAX]:
        effect = _effect(state, signs.id)
        for found in describe_signs(signs):
            yield Reason(found.code, f"broker {signs.id} {found.text}; {effect}; see EXPLAIN broker/{signs.id}")


def _effect(state: State, broker_id: int) -> str:
    if is_demoted(state, broker_id):
        return "it is demoted"
    if may_serve_while_stalled(state, broker_id):
        return "it may still serve, and then a demotion would lose records with acks=1"
    return "the partitions that it leads may take no writes"


def describe_stuck(batch: Response) -> str:
    """Why a broker is stuck (see `yakt.controller.downloads`), and what to do. The text follows the broker's name."""
    return (
        f"gets no new metadata: its fetches of the batch at offset {batch.position.offset} keep timing out, so its "
        f"link seems too slow for {batch.size // 1024:,} KiB at once; set "
        f"controller.quorum.request.timeout.ms={SLOW_LINK_TIMEOUT_MS} and "
        f"controller.quorum.fetch.timeout.ms={SLOW_LINK_TIMEOUT_MS} in its properties file, or higher values if the "
        "file already has these, and restart it. These timeouts have a cost: if the active controller hangs or "
        "vanishes, the broker needs longer than its session to find the next one, and can be fenced for about 10 s"
    )


def stuck_reasons(state: State, stuck: Mapping[int, Response]) -> Iterator[Reason]:
    """HEALTH's reasons about stuck brokers. A broker fetches before it registers, so it may be unknown."""
    for node_id in sorted(stuck)[:BROKERS_MAX]:
        is_controller = state.brokers.get(node_id) is None and state.controllers.get(node_id) is not None
        kind = "Kafka controller" if is_controller else "broker"
        yield Reason(ReasonCode.BROKER_LINK_SLOW, f"{kind} {node_id} {describe_stuck(stuck[node_id])}")
    if len(stuck) > BROKERS_MAX:
        text = f"{len(stuck)} brokers in all cannot fetch a batch in time: QUORUM SHOW has the lag of each"
        yield Reason(ReasonCode.BROKER_LINK_SLOW, text)


def forecast_warning(state: State) -> Pairs:
    """WHATIF's warning while a broker is degraded. The verdict itself follows from the ISRs alone."""
    degraded = [signs.id for signs in degraded_brokers(state)[:BROKERS_MAX]]
    if not degraded:
        return {}
    return {
        "warning": f"This forecast counts on all in-sync replicas, but {brokers(degraded)} may not serve: see HEALTH."
    }
