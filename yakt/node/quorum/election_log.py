"""Logs why each election starts: at the node that stops leading, and at each node that stands for election."""

from yakt.logger import logger
from yakt.node.replica.driver import Driver
from yakt.raft import events
from yakt.raft.messages import FetchRequest
from yakt.raft.roles import Candidate, Follower, Leader, LeaderContact, Prospective, Resigned, Role


class ElectionLog:
    """Watches the role changes of one driver, and logs their causes."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._cause = "there has been no leader since this node started"
        """Why this node would stand for election now."""

    def note(self, before: Role, after: Role, event: events.Event) -> None:
        """Log what the change of role that `event` caused says about an election."""
        epoch = self._driver.core.epoch
        if isinstance(before, Leader):
            self._cause = self._why_not_leading(before, after, event)
            logger.info("this node no longer leads", epoch=epoch, because=self._cause)
        elif isinstance(before, Follower) and before.leader_contact is not LeaderContact.LOST:
            self._cause = _why_not_following(before, after)
        elif isinstance(before, Candidate) and isinstance(after, Prospective):
            self._cause = f"the election in epoch {epoch} had no winner"
        if isinstance(after, Candidate):
            logger.info("this node begins an election", epoch=epoch, because=self._cause)

    def _why_not_leading(self, before: Leader, after: Role, event: events.Event) -> str:
        core = self._driver.core
        if not isinstance(after, Resigned):
            return _source_of_later_epoch(event)
        if isinstance(event, events.ShutdownRequested):
            return "it is being stopped"
        if not core.is_voter:
            return "it is no longer a voter"
        if core.statistics(self._driver.environment.now()).verdicts.stepped_down_in == core.epoch:
            return "a sync of its disk took too long"
        if before.transfer is not None and after.preferred_successors[:1] == (before.transfer.to,):
            handovers = self._driver.loader.image.handovers.get(0)
            if handovers is not None and handovers.silent[-1:] == (core.me.id,):
                return f"no broker has reached it, so it hands over to node {before.transfer.to}"
            return f"it was asked to hand over to node {before.transfer.to}"
        return "too few voters have fetched from it in time: they are down, cut off, or short of CPU time"


def _source_of_later_epoch(event: events.Event) -> str:
    """Name the node from which a leader has learnt of a later epoch. That node need not have started the epoch."""
    cause = "another node has started a later epoch"
    match event:
        case events.Received(source=int(node_id), message=FetchRequest()):  # A voter's fetch never deposes a leader.
            return f"{cause}: node {node_id}, an observer, is in that epoch and cannot follow without a new election"
        case events.Received(source=int(node_id)):
            return f"{cause}, as a message from node {node_id} shows"
        case _:
            return cause


def _why_not_following(before: Follower, after: Role) -> str:
    leader = f"node {before.leader_id}"
    if before.has_leader_resigned:
        return f"{leader} has resigned, and its log says why"
    if not isinstance(after, Prospective):
        return f"a later epoch than that of {leader} has started, and has no leader"
    if before.leader_contact is LeaderContact.UNCONFIRMED:
        return f"the connection to {leader} was lost, or it has never answered"
    return f"{leader} has answered no fetch within fetch_timeout_ms: it hangs, is cut off, or is short of CPU time"
