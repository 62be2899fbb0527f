"""A broker as the placement of replicas sees it."""

import attrs


@attrs.frozen
class Broker:
    id: int
    rack: str | None
    fenced: bool
