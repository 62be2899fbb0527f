"""Where the records of a node that only reads come from: files (`yakt open`), or Kafka's controllers (`yakt follow`).

Such a node is an ordinary one with the id -1, a lenient image, and a `Source`. It refuses whatever would change the
cluster, and asks its source what it cannot learn from a quorum of its own.
"""

from typing import Literal, Protocol

from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.image.image import MetadataImage
from yakt.image.unsupported_features import feature_levels
from yakt.metadata.answers import Answer, Result
from yakt.metadata.features import OFF, SUPPORTED

READER_ID = NodeId(-1)
"""The id of every node that only reads."""
_READS_INSTEAD = {"BROKER REGISTER": "BROKER LIST", "FEATURE SET": None, "ACL ADD": None}
"""The writes that the hint of a read can name, and what to hint at where they would be refused."""


class Source(Protocol):
    """What a node that only reads knows of the place that its records come from."""

    @property
    def role(self) -> Literal["reader", "observer"]:
        """The `role` of STATUS: a reader has files, and an observer follows a quorum."""
        ...

    @property
    def name(self) -> str:
        """The path, or the addresses separated by commas."""
        ...

    @property
    def confirms_reads(self) -> bool:
        """Whether there is a leader to ask what is committed. If not, the log never grows."""
        ...

    def voter_ids(self) -> tuple[int, ...] | None:
        """The voters of the quorum that writes the log; None if they are not known."""
        ...

    def seconds_since_fetch(self) -> float | None:
        """The time since the leader last answered a fetch, or since the start; None if nothing is fetched."""
        ...

    def troubles(self) -> list[str]:
        """What is wrong with the source, in words for HEALTH."""
        ...

    async def show_quorum(self) -> Answer:
        """The answer to QUORUM SHOW. Raises RefusedError."""
        ...


def doubts_about(image: MetadataImage) -> list[str]:
    """Why the answers from a lenient image may be wrong, a sentence for each reason."""
    found = [
        f"{name} is at level {level}, which this release of YAKt does not know: use a newer release if answers look "
        "wrong"
        for name, level in sorted(feature_levels(image).items())
        if level > SUPPORTED.get(name, OFF).most
    ]
    if image.skipped:
        records = "1 record was" if image.skipped == 1 else f"{image.skipped} records were"
        found.append(
            f"{records} skipped as unknown or not fitting, so answers may be wrong, no snapshot is written and nothing "
            "is trimmed: use a newer release of YAKt"
        )
    return found


def drop_write_hint(result: Result) -> None:
    """Let the result of a read suggest no command that a node which only reads would refuse."""
    hint = result.hint if isinstance(result, RefusedError) else result.pairs.get("hint")
    for write, read in _READS_INSTEAD.items():
        if isinstance(hint, str) and hint.startswith(write):
            if isinstance(result, RefusedError):
                result.hint = read
            else:
                del result.pairs["hint"]
