"""Logs each new leader. Also logs, once each: why there is no leader, why this node has no vote, and any other problem
that needs an operator."""

import trio

from yakt.ids import Epoch, Instant, NodeId
from yakt.logger import logger
from yakt.metadata.reasons import Reason
from yakt.net.log_limiter import LogLimiter
from yakt.node.quorum.explain import Explainer
from yakt.node.replica.driver import Driver
from yakt.queries.degraded import degraded_reasons

CHECK_S = 1.0
NO_LEADER_S = 3.0
"""Seconds without a leader before a warning is logged. A normal election takes less time."""


class LeaderLog:
    """The log lines of one node about its leader."""

    def __init__(self, driver: Driver, explainer: Explainer) -> None:
        self._driver = driver
        self._explainer = explainer
        self._leader: tuple[NodeId, Epoch] | None = None
        """The leader and epoch that were logged last; None while there is no leader."""
        self._lost_at: float | None = None
        self._is_loss_logged = False
        self._is_observer_logged = False
        self._stepped_down_in: Epoch | None = None
        self._troubles: list[Reason] = []
        self._log_limiter = LogLimiter()

    async def run(self) -> None:
        """Check for changes once a second, until cancelled."""
        while True:
            self.check(trio.current_time())
            await trio.sleep(CHECK_S)

    def check(self, now: float) -> None:
        """Log what has changed."""
        troubles = self._explainer.troubles()
        stepped_down_in = self._explainer.statistics().verdicts.stepped_down_in
        if self._driver.loader.active is not None:
            troubles += degraded_reasons(self._driver.loader.image)
            troubles += self._explainer.stuck_brokers()
            troubles += self._explainer.voter_id_troubles()
            troubles += self._explainer.address_troubles()
        for trouble in troubles:
            if trouble not in self._troubles:
                _warn(trouble)

        # Any client can change these reasons by claiming another id, so they are logged at a limited rate.
        for trouble in self._explainer.joining_troubles():
            if trouble in self._troubles:
                troubles.append(trouble)
            elif self._log_limiter.admit(trouble.code, Instant(now)) is not None:
                troubles.append(trouble)
                _warn(trouble)

        if stepped_down_in != self._stepped_down_in:
            logger.warning("this node resigned, because a sync of its disk took too long", epoch=stepped_down_in)
        self._troubles, self._stepped_down_in = troubles, stepped_down_in
        leader_id = self._driver.leader_id
        if leader_id is not None:
            leader = (leader_id, self._driver.core.epoch)
            if leader != self._leader or self._is_loss_logged:
                logger.info("leader", node=leader_id, epoch=leader[1])
            self._leader, self._lost_at, self._is_loss_logged = leader, None, False
            if self._driver.core.is_voter:
                self._is_observer_logged = False
            elif not self._is_observer_logged:
                self._is_observer_logged = True
                _warn(self._explainer.no_vote())
        elif self._lost_at is None:
            self._lost_at = now
        elif now - self._lost_at >= NO_LEADER_S and not self._is_loss_logged:
            self._is_loss_logged = True
            _warn(self._explainer.no_leader())


def _warn(reason: Reason) -> None:
    logger.warning(reason.text, code=reason.code.value)
