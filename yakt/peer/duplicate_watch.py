"""Sends the pings that `yakt.peer.duplicates` asks for, and passes what it finds on to HEALTH and to the log."""

import trio

from yakt.ids import NodeId
from yakt.logger import logger
from yakt.metadata.reasons import Reason
from yakt.peer.local_end import LocalEnd

CHECK_S = 1.0
LOG_AGAIN_S = 60.0
"""Seconds after which the warning is repeated. Lines about lost connections would soon bury a single warning."""


async def watch_duplicates(end: LocalEnd, logged: dict[NodeId, tuple[Reason, float]]) -> None:
    """Check the open connections once a second, until cancelled.

    `logged` has what was last reported of each node, and when. The caller keeps it, so that a report is also withdrawn
    if the links were restarted after a failure.
    """
    while True:
        await trio.sleep(CHECK_S)
        for member in end.members.values():
            for connection in (member.accepted, member.dialled):
                if connection is not None:
                    end.look_for_duplicate(connection)
        now = trio.current_time()
        end.duplicates.forget_old(now)
        found = end.duplicates.reasons(now)
        for node in logged.keys() - found.keys():
            del logged[node]
            logger.info("directory id is no longer used by two processes", node=node)
            end.events.duplicate_changed(node, None)
        for node, reason in found.items():
            if node not in logged or logged[node][0] != reason or now - logged[node][1] >= LOG_AGAIN_S:
                logged[node] = reason, now
                logger.warning(reason.text, code=reason.code.value)
                end.events.duplicate_changed(node, reason)
