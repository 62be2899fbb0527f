"""Describes voters whose configuration files name too few of the other voters, for HEALTH and for voter changes."""

from collections.abc import Callable, Sequence
from typing import TypeAlias

from yakt.ids import NodeId
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.quoting import shell_path, shell_word
from yakt.raft.statistics import Statistics
from yakt.raft.trust.rules import is_unsafe_file

PeerAddress: TypeAlias = Callable[[NodeId], str | None]


def unsafe_files(node: Statistics, voters: Sequence[NodeId], address_of: PeerAddress, file: str = "") -> list[Reason]:
    """Return a reason for each voter whose configuration omits other voters, with the command that corrects it."""
    found = []
    for voter in voters:
        named = node.verdicts.files.get(voter, ())
        if not is_unsafe_file(voter, named, voters):
            continue
        danger = f"names only the voters {list(named)}, so with empty disks these nodes would bootstrap a new cluster"
        if len(named) == 1:
            danger = "names no other voter, so with an empty disk it would bootstrap a new cluster"
        path = shell_path(file) if file and voter == node.me.id else "FILE"
        lacking = ",".join(f"{one}@{address_of(one) or 'HOST:PORT'}" for one in voters if one not in named)
        text = (
            f"the configuration of node {voter} {danger}: on its machine, run `yakt example-config --update {path} "
            f"--voters {shell_word(lacking)}`. Leaving a voter out of the file does not remove it; "
            "only QUORUM REMOVE and yakt recover remove voters"
        )
        found.append(Reason(ReasonCode.VOTERS_UNSAFE, text))
    return found
