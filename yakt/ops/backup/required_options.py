"""The choices that a restore leaves to the operator, because a wrong guess would lose records or undo a lock-out.
Pure.

One refusal names all options that are missing, so that the next attempt has them all.
"""

from collections.abc import Iterable
from pathlib import Path

from yakt.errors import RefusedError

HOW_TO_JOIN = (
    "The configuration has several voters, but a backup is restored on only ONE node. Add --one-node, and start the "
    "other nodes with empty data directories. To let this node serve before the others run, add --only-voter instead."
)
"""A script may run the command on every voter. If --one-node were implied, each would start a lineage of its own."""

HOW_OFTEN = (
    "Add --again N, where N says how often the cluster was restored or recovered since this metadata was written: "
    "--again 0 if never. If N is too low, producer ids are given out twice, and brokers drop acknowledged records as "
    "duplicates. If you are in doubt, choose a higher number (docs/backups.md#repeated-restores)."
)


def which_source(backup: Path) -> str:
    """The choice between a backup with a newer log, and the backup alone."""
    return (
        f"The cluster has Kafka brokers. With {backup} alone, they would delete every partition that was created or "
        "moved since, and could lose other records. Add --newer PATH, where PATH is the data directory of the broker "
        "whose log ends last, or a later backup. If nothing newer is left, add --backup-alone instead "
        "(docs/backups.md#3-choose-the-source)."
    )


def whose_access(differences: Iterable[str]) -> str:
    """The choice between the newer access and the backup's. Neither is safe: the mistake to undo can be a lock-out."""
    choice = (
        "The backup would undo changes that can have locked somebody out. Add --access newer to keep ACLs, users, "
        "tokens and logins as they are now. If these changes are the mistake that you want to undo, add --access "
        "backup instead, which has these effects:"
    )
    return "\n  ".join([choice, *differences])


def refuse_missing(choices: Iterable[str]) -> None:
    """Raise RefusedError if there are any choices that the operator has not made."""
    if lines := [f"- {choice}" for choice in choices]:
        raise RefusedError("BAD_ARGUMENT", "\n".join(["nothing was changed: this restore needs more options:", *lines]))
