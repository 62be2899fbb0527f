"""Counts and logs unclean elections, for the operator's monitoring.

Every node reports an election when it applies the committed record. If only the active controller did, the count would
miss an election that the next one commits, and `yakt follow` could not report those of Kafka's controllers.
"""

from yakt.image.unclean_elections import UncleanElections
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter
from yakt.node.replica.driver import Driver


class UncleanElectionLog:
    """`count` is the number of unclean elections since this node started."""

    def __init__(self, driver: Driver) -> None:
        self.count = 0
        self._driver = driver
        self._started_ms = driver.environment.wall_ms()
        self._log_limiter = LogLimiter()
        driver.loader.image.partition_table.unclean_elections.clear()

    def note_applied(self) -> None:
        """Report the elections in the batch that has just been applied."""
        image = self._driver.loader.image
        elections = image.partition_table.unclean_elections
        if not elections.count:
            return

        # A node that restarts or joins replays old batches, which must not raise an alert again. The active
        # controller's batches are new even if its clock was set back.
        is_new = image.timestamp_ms >= self._started_ms or self._driver.loader.active is not None
        if is_new:
            self.count += elections.count
            self._log(elections)
        elections.clear()

    def _log(self, elections: UncleanElections) -> None:
        """Log one message for a whole batch, and only a few such messages in a row."""
        offset = elections.examples[0].offset
        suppressed = self._log_limiter.admit("", self._driver.environment.now(), reason=offset)
        if suppressed is None:
            return

        details = {
            "partitions": elections.count,
            "examples": ", ".join(f"{row.name} on broker {row.leader}" for row in elections.examples),
            "offset": offset,
        }
        if suppressed:
            details["suppressed"] = suppressed
        logger.warning("unclean leader election: acknowledged records may be lost", **details)
