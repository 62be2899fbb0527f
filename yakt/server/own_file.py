"""Tells the core when `voters` in the node's file has changed, so that HEALTH judges the file as it is now."""

from pathlib import Path

import trio

from yakt.config.file import parse_config, read_text
from yakt.errors import ConfigError
from yakt.ids import NodeId
from yakt.logger import logger
from yakt.node.replica.driver import Driver
from yakt.raft.events import FileChanged

CHECK_S = 1.0


async def watch_file(path: Path, named: set[NodeId], driver: Driver) -> None:
    """Look once a second, until cancelled. `named` are the voters that the file named at the start."""
    seen, untold, is_readable = "", list[NodeId](), True
    while True:
        await trio.sleep(CHECK_S)
        try:
            text = await trio.to_thread.run_sync(_read, path, abandon_on_cancel=True)
            is_readable = True
            if text != seen:
                seen = text
                voters = {voter.id for voter in parse_config(text, str(path), driver.core.me.id).cluster.voters}
                if voters != named:
                    named = voters
                    driver.take(FileChanged(tuple(voters)))
                    driver.end_turn()
                    untold = list(driver.core.statistics(driver.environment.now()).verdicts.files)
                    untold.remove(driver.core.me.id)
        except ConfigError:
            pass  # Somebody may be editing it. A start would say what is wrong.
        except OSError as exc:
            if is_readable:
                logger.warning("the configuration file cannot be read", path=str(path), reason=exc.strerror)
            is_readable = False
        if untold:  # A new hello tells them. One at a time, so that a leader keeps its majority.
            driver.environment.disconnect(untold.pop())


def _read(path: Path) -> str:
    return read_text(path) if path.is_file() else ""  # A pipe can be read only once.
