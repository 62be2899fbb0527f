"""Brokers and replica lists as values. Pure code may import this module, unlike the rest of the package."""

from typing import NamedTuple

Replicas = tuple[int, ...]
"""The ids of the brokers of a partition. The first one is the preferred leader."""


class Broker(NamedTuple):
    """A registered broker. One that is fenced, or whose log directories are all cordoned, gets no new replicas."""

    id: int
    rack: str | None = None
    is_fenced: bool = False
    is_cordoned: bool = False
