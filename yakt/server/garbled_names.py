"""Warns of permissions for the garbled name that releases up to 0.11.0 gave a certificate; see `yakt.net.subjects`."""

import attrs
import trio

from yakt.ids import Instant
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter
from yakt.server.running_node import RunningNode

_SHOWN_MAX = 500


@attrs.define(eq=False)
class GarbledNames:
    """A garbled name can look like any other, so it is recognized only when its certificate logs in."""

    _node: RunningNode
    _limiter: LogLimiter = attrs.Factory(LogLimiter)

    def warn(self, garbled: str, principal: str) -> None:
        """A client has logged in as `principal`, which is empty if its certificate no longer gives a user."""
        places = []
        if garbled in self._node.config.super_users:
            places.append("super_users")
        if self._node.service.image.acl_table.has_principal(garbled):
            places.append("ACLs")
        if not places:
            return

        if principal:
            remedy = "repeat them for the new name, including every DENY"
        else:
            remedy = "issue its certificate again with a subject in UTF-8, and repeat them for that name"
        self._limiter.log(
            logger.warning,
            principal or garbled,
            Instant(trio.current_time()),
            "permissions no longer apply to a certificate, because releases up to 0.11.0 have garbled its name",
            old_name=garbled[:_SHOWN_MAX],
            new_name=principal[:_SHOWN_MAX] or "none",
            found_in=" and ".join(places),
            advice=f"Only if these permissions were meant for this client, {remedy}. Otherwise, the client has had "
            "another user's permissions: look for its changes with `yakt history cluster`",
        )
