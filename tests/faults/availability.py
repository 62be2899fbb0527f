"""Checks that the cluster served during the faults as far as the manual promises, and healed afterwards. Pure.

Every outage counts towards the figure. An outage is also a violation if it lasts through OUTAGE_MAX_S in which the
cluster could have ended it: no new fault began, the quorum worked, and at most one broker or the brokers of one site
had faults, all of which the controller can notice.
"""

import itertools
from collections.abc import Iterator

from tests.faults.history import ACKS_1, PARTITIONS, TOPIC, Event, History, Metadata
from tests.faults.schedule import BROKERS, CLIENTS, CONTROLLERS, ENDS_PROCESS, OPERATIONS, Kind, site_of

GAP_S = 2.0
"""A shorter time between two acknowledgements is no outage."""
OUTAGE_MAX_S = 45.0
SESSION_S = 9.0
EARLY_S = SESSION_S / 2
"""A session cannot end this soon after a fault began, even if the last heartbeat before it was late."""
RECOVERY_S = 15.0
"""A broker counts as healthy this long after its fault, when its session and its attempts to connect have timed out."""
DROP_S = 15.0
"""A leader drops a follower that hangs within 1.5 times replica.lag.time.max.ms."""

Span = tuple[float, float]


def outages(history: History, partition: int) -> list[Span]:
    """The times in which the partition acknowledged no record with acks=all."""
    times = (one.at for one in history.answers.writes if one.partition == partition and one.producer != ACKS_1)
    edges = [history.start, *sorted(at for at in times if history.start < at < history.end), history.end]
    return [(start, end) for start, end in itertools.pairwise(edges) if end - start >= GAP_S]


def seconds_without_writes(history: History) -> float:
    return sum(end - start for partition in PARTITIONS for start, end in outages(history, partition))


def violations(history: History) -> Iterator[str]:
    metadata = history.metadata
    reporters = (*CONTROLLERS, *BROKERS) if history.options.dropped else CONTROLLERS
    decisions = {"fenced": (metadata.fencings, CONTROLLERS), "demoted": (metadata.demotions, reporters)}
    for verb, (moments, observers) in decisions.items():
        for at, broker in moments:
            if _is_healthy(history, broker, at, observers) and _quorum_works(history, (at - SESSION_S, at)):
                yield f"the healthy broker {broker} was {verb} at {at - history.start:.0f} s"
            elif verb == "fenced" and _is_early(history, broker, at):
                yield f"the running broker {broker} was fenced at {at - history.start:.0f} s, before its session ended"
    for partition in PARTITIONS:
        for outage in outages(history, partition):
            if any(_could_serve(history, partition, outage, span) for span in _calm_spans(history, outage)):
                start, end = (at - history.start for at in outage)
                yield f"{TOPIC}:{partition} took no writes from {start:.0f} s to {end:.0f} s, although it could have"


def fencings_without_quorum(history: History) -> int:
    """How often a healthy broker was fenced while two controllers had faults."""
    return _count_without_quorum(history, history.metadata.fencings)


def demotions_without_quorum(history: History) -> int:
    """How often a healthy broker was demoted while two controllers had faults."""
    return _count_without_quorum(history, history.metadata.demotions)


def _count_without_quorum(history: History, decisions: list[tuple[float, int]]) -> int:
    return sum(
        _is_healthy(history, broker, at) and not _quorum_works(history, (at - SESSION_S, at))
        for at, broker in decisions
    )


def unhealed(metadata: Metadata, *, any_leader: bool = False) -> Iterator[str]:
    yield from (f"broker {one} is fenced" for one in sorted(metadata.fenced))
    yield from (f"broker {one} is demoted" for one in sorted(metadata.demoted))
    for name, (*_, state) in metadata.partitions.items():
        if set(state.isr) != set(state.replicas):
            yield f"{name} has the replicas {state.replicas}, but the ISR {state.isr}"
        elif state.is_moving:
            yield f"{name} is still being reassigned"
        elif state.leader != state.replicas[0] and not any_leader:
            yield f"{name} is not led by its preferred replica"


def faults_of(history: History, servers: tuple[int, ...], span: Span) -> list[Event]:
    """The faults of these servers. A voter that is removed is as useless to the quorum as one that is down."""
    events = (one for one in history.events if one.server in servers and one.overlaps(*span))
    return [one for one in events if one.kind not in OPERATIONS or _may_have_removed_voter(one)]


def _may_have_removed_voter(event: Event) -> bool:
    return event.kind is Kind.REMOVE_VOTER and not event.had_no_effect


def _is_healthy(history: History, broker: int, at: float, observers: tuple[int, ...] = CONTROLLERS) -> bool:
    """A controller that has lost all brokers is at fault, but a single link may as well be broken at the broker."""
    span = (at - RECOVERY_S, at)
    links = [one for one in faults_of(history, observers, span) if one.peers == (broker,)]
    return not links and all(one.peers == (CLIENTS,) for one in faults_of(history, (broker,), span))


def _is_early(history: History, broker: int, at: float) -> bool:
    """Whether the broker's process ran, and all faults that could keep its heartbeats away had only just begun."""
    faults = faults_of(history, (broker, *CONTROLLERS), (at - RECOVERY_S, at))
    has_ended = any(fault.server == broker and fault.kind in ENDS_PROCESS for fault in faults)
    return not has_ended and all(fault.start > at - EARLY_S for fault in faults)


def _quorum_works(history: History, span: Span) -> bool:
    """Whether at most one controller had a fault at each moment."""
    pairs = itertools.combinations(faults_of(history, CONTROLLERS, span), 2)
    return not any(one.server != other.server and one.overlaps(other.start, other.end) for one, other in pairs)


def _calm_spans(history: History, outage: Span) -> Iterator[Span]:
    """The parts of an outage that last OUTAGE_MAX_S, and in which no step begins and no broker returns."""
    returns = [one.end for one in faults_of(history, BROKERS, outage)]
    disturbances = [*(one.start for one in history.events), *returns]
    for start in (outage[0], *disturbances, *(one.end for one in history.events)):
        end = start + OUTAGE_MAX_S
        if outage[0] <= start and end <= outage[1] and not any(start < at < end for at in disturbances):
            yield start, end


def _could_serve(history: History, partition: int, outage: Span, span: Span) -> bool:
    faults = faults_of(history, BROKERS, span)
    faulty = {one.server for one in faults}
    # No partition has two replicas in one site.
    failure_domains = set(map(site_of, faulty)) if history.options.has_sites else faulty
    if len(failure_domains) > 1 or not _quorum_works(history, span):
        return False
    if any(_shows_no_sign(one, faults, history.options.dropped) for one in faults):
        return False
    if any(fault.kind is Kind.HANG_DISK and _lacks_witness(history, fault) for fault in faults):
        return False
    if not faults:
        return True
    # Failures of the other brokers may have left the faulty one as the only replica that is sure to have all records.
    state = history.metadata.state_at(partition, span[1])
    since = min(outage[0], *(one.start for one in faults)) - RECOVERY_S
    others = tuple(set(state.replicas) - faulty)
    return bool({*state.isr, *state.elr} - faulty) or not faults_of(history, others, (since, span[0]))


def _lacks_witness(history: History, hang: Event) -> bool:
    """Whether other steps left no leader that could show, by dropping it, that a stalled broker no longer copies."""
    span = (hang.start - GAP_S, hang.start + DROP_S)
    steps = (event for event in history.events if event is not hang and event.server in BROKERS)
    if not any(step.overlaps(hang.start - RECOVERY_S, span[1]) for step in steps):
        return False
    if any(broker == hang.server and span[0] < at < span[1] for at, broker in history.metadata.fencings):
        return True  # The controller itself has removed it from the ISRs.
    return not any(_has_witness(history, partition, hang.server, span) for partition in PARTITIONS)


def _has_witness(history: History, partition: int, follower: int, span: Span) -> bool:
    """Whether the follower began the span in an ISR with two healthy replicas, whose leader then stayed."""
    first, last = (history.metadata.state_at(partition, at) for at in span)
    has_stayed = (first.leader, first.replicas) == (last.leader, last.replicas) and not last.is_moving
    healthy = [member for member in first.isr if not faults_of(history, (member,), span)]
    return follower in first.isr and has_stayed and first.leader in healthy and len(healthy) >= 2


def _shows_no_sign(fault: Event, faults: list[Event], acts_on_dropped: bool) -> bool:
    """Whether a fault stops a leader's writes, while its heartbeats, its fetches and the probes go on."""
    alike = (one for one in faults if one.kind is fault.kind and one.overlaps(fault.start, fault.end))
    peers = {peer for one in alike for peer in one.peers}
    if fault.kind in (Kind.HANG_DATA_DISK, Kind.HANG_SYNCS):
        return not acts_on_dropped
    if fault.kind is Kind.DELAY or not peers.isdisjoint(CONTROLLERS):
        return False
    if CLIENTS in peers:
        return True
    return len(peers) > 1 and (fault.kind is Kind.BLOCK_PORT or not acts_on_dropped)
