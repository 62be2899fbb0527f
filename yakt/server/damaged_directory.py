"""What `yakt serve` advises when its data directory is damaged."""

import itertools
import os
from pathlib import Path

from yakt.config.settings import Config
from yakt.errors import DamagedDirectoryError
from yakt.quoting import shell_path

_MOST_RECENT = "whose log ends in the highest epoch, and among those at the highest offset"
"""The rule of `yakt snapshot verify`, for the logs that it leaves out. A leader that was cut off can have the longest
log, and still lack what its successor has acknowledged."""


def with_advice(error: DamagedDirectoryError, config: Config, file: Path | None) -> DamagedDirectoryError:
    """Add the repair commands to the error. Which one is right depends on the other voters, which are unknown here.

    What is intact in the node's own directory is usually much newer than any backup, so that source comes first.
    """
    aside = shell_path(_unused_name(config.node.data.absolute()))
    configuration = "CONFIGURATION" if file is None else shell_path(file)
    restore = (
        f"move the directory to {aside}, and run `yakt snapshot restore {aside} --config {configuration} --one-node "
        "--partial`. That keeps the records before the damage, and says which offsets it gives up: writes that were "
        "acknowledged may be lost. If the command refuses, or if a broker's directory or a backup ends later (yakt "
        "snapshot verify PATH), restore that instead"
    )
    if [voter.id for voter in config.cluster.voters] == [config.node.id]:
        advice = (
            f"If this is still the only voter, {restore}. If others were added since, restore nothing: name them in "
            "`voters`, and start this node again for further advice"
        )
    else:
        advice = (
            "If a majority of the voters is healthy, move the directory away, start this node with an empty one, and "
            f"run: yakt quorum replace id={config.node.id}. If a majority is lost (quorum loss), use yakt recover on "
            "one that is not damaged; of several, choose the one that `yakt snapshot verify DIRECTORY...` names as "
            f"most recent. If all are damaged, stop all nodes, and choose the one {_MOST_RECENT}. Move "
            f"the directories of the others away, so that they start empty. At the chosen node, {restore}"
        )
    escaped = advice.replace("{", "{{").replace("}", "}}")  # The advice of a StorageError is a format string.
    return DamagedDirectoryError(error.fault, f". Nothing was changed. {escaped}")


def advice_for_unreplayable(directory: Path, file: Path | None) -> str:
    """What to do about a committed record that cannot be replayed. No repair helps if all copies have it."""
    aside = shell_path(_unused_name(directory.absolute()))
    configuration = "CONFIGURATION" if file is None else shell_path(file)
    return (
        "If a newer release of YAKt or Kafka has written this record, upgrade YAKt. "
        "If another voter can replay this record, restore nothing, and see docs/troubleshooting.md. If none can, stop "
        f"all nodes and brokers, and choose the node {_MOST_RECENT}. Move the directories of the other nodes away, "
        f"so that they start empty. At the chosen node, move the directory to {aside}, and run `yakt snapshot restore "
        f"{aside} --config {configuration} --one-node --partial`. That skips and names the records that cannot be "
        "replayed"
    )


def _unused_name(directory: Path) -> Path:
    """A name that is not in use, to move the directory to. If the name were taken, `mv` would put the directory inside
    an older one, and that one would be restored.
    """
    suffixes = itertools.chain([""], (f"-{number}" for number in itertools.count(2)))
    return next(path for suffix in suffixes if not os.path.lexists(path := Path(f"{directory}.damaged{suffix}")))
