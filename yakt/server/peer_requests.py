"""Handles what the links to the other nodes report: Raft's messages, and commands that nodes forward for their
clients."""

from collections.abc import Callable

import attrs

from yakt.errors import ReadError, RemoteProtocolError
from yakt.ids import NodeId, Offset, OffsetAndEpoch
from yakt.logger import logger
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.node.replica.driver import Driver
from yakt.node.service import NodeService
from yakt.peer.messages import ForwardRequest, ForwardResponse, Identity
from yakt.raft import events
from yakt.raft.foreign_logs import ForeignLogsReport
from yakt.raft.messages import FetchResponse, Message
from yakt.raft.roles import Follower
from yakt.server import forwarded
from yakt.server.registration import differences, peer_met_event, registration_of


@attrs.define(eq=False)
class PeerEventHandler:
    """Implements `yakt.peer.local_end.PeerEvents`: passes messages on to the driver, and commands to the service."""

    me: Identity
    driver: Driver
    service: NodeService

    def peer_met(self, peer: Identity) -> bool:
        self._compare(peer)
        self.driver.take(peer_met_event(peer))
        self.driver.register_controller(registration_of(peer))
        return self.driver.core.recognizes_voter(peer.key)

    def stranger_met(self, peer: Identity) -> None:
        assert peer.standing is not None
        self.driver.take(events.StrangerMet(peer.key, peer.standing))

    def bytes_arrived(self, source: NodeId) -> None:
        self.driver.take(events.BytesArrived(source))

    def round_trip_measured(self, peer: NodeId, seconds: float) -> None:
        self.driver.take(events.RoundTripMeasured(peer, seconds))

    def _compare(self, peer: Identity) -> None:
        known, found = self.service.node.differences, differences(self.me, peer)
        for reason in found:
            if reason not in known.get(peer.node_id, ()):
                logger.warning(reason.text, code=reason.code.value)
        duplicates = [one for one in known.get(peer.node_id, ()) if one.code is ReasonCode.DUPLICATE_DIRECTORY]
        self._set_reasons(peer.node_id, (*found, *duplicates))

    def duplicate_changed(self, node: NodeId, reason: Reason | None) -> None:
        known = self.service.node.differences.get(node, ())
        others = tuple(one for one in known if one.code is not ReasonCode.DUPLICATE_DIRECTORY)
        self._set_reasons(node, others if reason is None else (*others, reason))

    def _set_reasons(self, node: NodeId, reasons: tuple[Reason, ...]) -> None:
        if reasons:
            self.service.node.differences[node] = reasons
        else:
            self.service.node.differences.pop(node, None)

    def dialled(self, peer: NodeId, progress: events.DialProgress) -> None:
        self.driver.take(events.Dialled(peer, progress))

    def link_opened(self, peer: NodeId, recognized_as_voter: bool) -> None:
        self.driver.take(events.LinkOpened(peer, recognized_as_voter))
        self.service.observers.foreign.keeper.send_soon()

    def link_lost(self, peer: NodeId) -> None:
        self.driver.link_lost(peer)
        self.service.node.leadership.link_lost(peer)

    def received(self, source: NodeId, message: Message, correlation: int) -> None:
        if type(message) is FetchResponse and message.diverging is not None:
            self._check_divergence(source, message.diverging, correlation)
        self.driver.take(events.Received(source, message, correlation))

    def _check_divergence(self, source: NodeId, point: OffsetAndEpoch, correlation: int) -> None:
        """Raise RemoteProtocolError if the leader would have this node truncate its log inside a batch.

        The core does not know where batches start, and a truncation that the store refuses ends the node. Nodes copy
        whole batches, so the two logs differ within one epoch, and removing the whole batch would only hide that.
        """
        quorum = self.driver.core.quorum
        inflight = quorum.role.inflight if isinstance(quorum.role, Follower) else None
        if inflight is None or (inflight.to, inflight.correlation) != (source, correlation):
            return  # The core ignores a late response, which may be about an earlier log.
        offset = quorum.log.find_truncation(point)
        if not quorum.high_watermark <= offset < quorum.log.end_offset:
            return  # The core truncates nothing.

        try:
            batch = self.driver.disk.read(offset, Offset(offset + 1), 1)[0]
        except ReadError:
            return  # The damage is this node's own, and the truncation may remove it.
        if batch.base_offset != offset:
            raise RemoteProtocolError(
                f"it says that the logs diverge at offset {offset}, which is inside the batch that starts at "
                f"{batch.base_offset} here; this node keeps its log, so compare both nodes' records with `yakt log`"
            )

    def forwarded(self, source: NodeId, request: ForwardRequest, reply: Callable[[ForwardResponse], None]) -> None:
        forwarded.take_request(self.service, request, reply)

    def forward_answered(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        forwarded.take_response(self.service, source, response, correlation)

    def foreign_logs_reported(self, source: NodeId, report: ForeignLogsReport) -> None:
        self.service.observers.foreign.keeper.receive(source, report)

    def turn_ended(self) -> None:
        self.service.end_turn()
