"""A leader that cannot read what followers or brokers fetch hands the leadership to a voter that has the whole log.

Only the leader serves fetches, so a replica that needs an unreadable file would otherwise stay behind for ever. The
other voters may have the same fault. Each node therefore makes only as many attempts as there are voters, and tries a
different successor each time.
"""

from yakt.ids import NodeId
from yakt.logger import logger
from yakt.node.replica.driver import Driver
from yakt.node.replica.voter_plans import VoterPlanner
from yakt.raft.events import TransferRequested

FAILING_ROUNDS = 3
"""A handover is due after fetches have failed in this many rounds in a row. A round takes about a second."""
FORGET_ROUNDS = 3600
"""After this many rounds without a failed fetch, earlier attempts no longer count."""


class FailedFetches:
    """Watches a driver's count of the fetches that it could not read from the disk."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._seen = driver.failed_fetches
        self._failing_rounds = 0
        self._quiet_rounds = 0
        self._attempts = 0

    def end_round(self) -> None:
        """Note whether a fetch has failed since the last call."""
        has_failed = self._driver.failed_fetches != self._seen
        self._seen = self._driver.failed_fetches
        self._failing_rounds = self._failing_rounds + 1 if has_failed else 0
        self._quiet_rounds = 0 if has_failed else self._quiet_rounds + 1
        if self._quiet_rounds >= FORGET_ROUNDS:
            self._attempts = 0

    @property
    def is_handover_due(self) -> bool:
        """Whether fetches keep failing, and this node has an attempt left."""
        return self._failing_rounds >= FAILING_ROUNDS and self._attempts < len(self._driver.core.voter_ids)

    def hand_over(self) -> None:
        """Ask a voter to take over, if this node leads and another has all committed records."""
        candidates = self._candidates()
        if not candidates:
            return
        successor = candidates[self._attempts % len(candidates)]
        self._attempts += 1
        self._failing_rounds = 0
        logger.warning("handing over the leadership, because this node cannot read its log", to=successor)
        self._driver.take(TransferRequested(successor))
        self._driver.end_turn()

    def _candidates(self) -> list[NodeId]:
        driver = self._driver
        if not driver.core.is_leader:
            return []
        now = driver.environment.now()
        ends = {voter.id: voter.end_offset or 0 for voter in driver.core.statistics(now).voters}
        alive = VoterPlanner(driver.core).possible_successors(now)
        # Each node starts with the next higher id, so that two failing nodes do not choose only each other.
        alive.sort(key=lambda voter: (voter < driver.core.me.id, voter))
        return [voter for voter in alive if ends[voter] >= driver.high_watermark]
