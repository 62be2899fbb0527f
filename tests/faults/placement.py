"""Chooses the replicas of the test's partitions. With sites, each partition always has one in each site. Pure."""

from collections.abc import Mapping, Sequence

from tests.faults.schedule import BROKERS, site_of
from yakt.metadata.recommended import REPLICAS

_RINGS = [order[first:] + order[:first] for order in (BROKERS, BROKERS[::-1]) for first in range(len(BROKERS))]


def first_replicas(partition: int, has_sites: bool) -> list[int]:
    """Each broker leads two of eight partitions, with different followers or another order of them."""
    return _choose(_RINGS[partition], has_sites)


def moves(broker: int, replicas: Mapping[int, Sequence[int]], has_sites: bool) -> dict[int, list[int]]:
    """Move one partition off the broker, and one onto it, so that it keeps its share of the replicas."""
    if has_sites and all(site_of(other) != site_of(broker) for other in BROKERS if other != broker):
        broker = BROKERS[0]  # The only broker of a site must keep all partitions, but this one has a neighbour.

    with_it = [partition for partition in replicas if broker in replicas[partition]]
    without = [partition for partition in replicas if broker not in replicas[partition]]
    off_it = {partition: [other for other in BROKERS if other != broker] for partition in with_it[:1]}
    onto_it = {partition: _choose([broker, *replicas[partition]], has_sites) for partition in without[-1:]}
    return off_it | onto_it


def _choose(candidates: Sequence[int], has_sites: bool) -> list[int]:
    chosen: list[int] = []
    for broker in candidates:
        if not has_sites or site_of(broker) not in map(site_of, chosen):
            chosen.append(broker)
    return chosen[:REPLICAS]
