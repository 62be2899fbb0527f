"""Tells the core when the data directory runs out of disk space or leaves its path, and when that is over."""

import trio

from yakt.logger import logger
from yakt.node.replica.driver import Driver
from yakt.raft.events import RoomChanged
from yakt.storage.disk import FileSystem
from yakt.storage.lock import MOVED
from yakt.storage.room import why_no_room

CHECK_S = 1.0


async def watch_room(files: FileSystem, driver: Driver) -> None:
    """Check the free space once per second, until cancelled."""
    verdicts = driver.core.statistics(driver.environment.now()).verdicts
    known = RoomChanged(not verdicts.lacks_room, verdicts.is_displaced)
    while True:
        reason = await trio.to_thread.run_sync(why_no_room, files, abandon_on_cancel=True)
        found = RoomChanged(has_room=reason is None, is_displaced=reason == MOVED)
        if found != known:
            if found.is_displaced:
                logger.warning("the data directory has left its path", path=files.path(""), reason=reason)
            elif not found.has_room:
                logger.warning("the data directory has no free space", path=files.path(""), reason=reason)
            elif known.is_displaced:
                logger.info("the data directory is back at its path")
            else:
                logger.info("the data directory has free space again")
            known = found
            driver.take(found)
            driver.end_turn()
        await trio.sleep(CHECK_S)
