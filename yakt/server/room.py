"""Tells the core when the data directory runs out of disk space, and when space is available again."""

import trio

from yakt.logger import logger
from yakt.node.replica.driver import Driver
from yakt.raft.events import RoomChanged
from yakt.storage.disk import FileSystem
from yakt.storage.room import why_no_room

CHECK_S = 1.0


async def watch_room(files: FileSystem, driver: Driver) -> None:
    """Check the free space once per second, until cancelled."""
    had_room = not driver.core.statistics(driver.environment.now()).verdicts.lacks_room
    while True:
        reason = await trio.to_thread.run_sync(why_no_room, files, abandon_on_cancel=True)
        if (reason is None) != had_room:
            had_room = reason is None
            if had_room:
                logger.info("the data directory has free space again")
            else:
                logger.warning("the data directory has no free space", path=files.path(""), reason=reason)
            driver.take(RoomChanged(had_room))
            driver.end_turn()
        await trio.sleep(CHECK_S)
