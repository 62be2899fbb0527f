"""Counts the seconds without writes that the faults did not force. Pure.

A second is *avoidable* if a quorum and min ISR replicas of the partition were running and connected, and none of those
was still starting. Leaders and ISRs do not matter here, because a controller must not excuse itself by its decisions.
So even a perfect controller has avoidable seconds, such as those in which a timeout runs.

A broker counts as starting until it is unfenced. So a late unfencing adds to the total, but not to these seconds.
"""

import itertools
from collections.abc import Sequence

from tests.faults.availability import faults_of, outages
from tests.faults.history import PARTITIONS, TOPIC, Event, History
from tests.faults.schedule import BROKERS, CLIENTS, CONTROLLERS, LINK_FAULTS, Kind
from yakt.metadata.recommended import MIN_ISR


def avoidable_seconds(history: History) -> float:
    """Summed over the partitions, like all seconds without writes."""
    return sum(
        _avoidable_part(history, partition, *outage)
        for partition in PARTITIONS
        for outage in outages(history, partition)
    )


def _avoidable_part(history: History, partition: int, start: float, end: float) -> float:
    changes = {at for event in history.events for at in (event.start, event.end)}
    changes |= {state.since for state in history.metadata.partitions[f"{TOPIC}:{partition}"]}
    edges = [start, *sorted(at for at in changes if start < at < end), end]

    seconds = 0.0
    for since, until in itertools.pairwise(edges):
        faults = faults_of(history, (*CONTROLLERS, *BROKERS), (since, until))
        if _could_write(history.metadata.state_at(partition, since).replicas, faults):
            seconds += until - since
    return seconds


def _could_write(replicas: Sequence[int], faults: Sequence[Event]) -> bool:
    """Whether any choice of an active controller and of a leader would have worked."""

    def reaches(source: int, target: int) -> bool:
        return not any(_prevents_requests(fault, source, target) for fault in faults)

    for active, voter in itertools.permutations(CONTROLLERS, 2):
        if not (reaches(active, voter) and reaches(voter, active)):
            continue
        unfenced = [broker for broker in replicas if reaches(broker, active)]
        for leader, *followers in itertools.permutations(unfenced, MIN_ISR):
            if all(reaches(source, leader) for source in (CLIENTS, *followers)):
                return True
    return False


def _prevents_requests(fault: Event, source: int, target: int) -> bool:
    if fault.kind not in (*LINK_FAULTS, Kind.CUT_SITE):
        return fault.server in (source, target)  # The server is stopped or still starting, or its disk hangs.
    if fault.kind is Kind.DELAY:
        return False  # New connections work.

    is_inbound = fault.server == target and source in fault.peers
    is_outbound = fault.server == source and target in fault.peers
    if fault.kind is Kind.BLOCK_PORT:
        return is_inbound
    return is_inbound or is_outbound  # TCP needs both directions.
