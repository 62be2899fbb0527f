"""Says in words what waits at a node that has more work than time, for HEALTH."""

from collections.abc import Iterable

from yakt import budget
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.queries.explain import duration

OVERLOADED_S = 1.0
"""HEALTH names work that has waited for so long."""
SLOTS = "places"
"""The work of observers that wait for a place to catch up, beside the kinds of `yakt.budget`."""
_WAITING = {
    budget.HEARTBEATS.name: "heartbeats wait to be read",
    budget.REQUESTS.name: "requests wait to be read",
    budget.BROKER_REQUESTS.name: "registrations and changes of replicas wait to be read",
    budget.COMMANDS.name: "commands wait to be decided",
    budget.FETCH_REQUESTS.name: "fetches of brokers wait to be read",
    budget.FETCHES.name: "brokers wait for new records",
    budget.CATCHING_UP.name: "brokers wait for a piece of the log",
    budget.CONNECTIONS.name: "clients wait to connect or to log in",
    budget.BULK.name: "lists and other large requests wait",
    budget.WATCHES.name: "watches wait for their events",
    SLOTS: "brokers wait for a place to catch up with the log",
}


def describe_overload(backlogs: Iterable[budget.Backlog]) -> list[Reason]:
    """A reason for each kind of work that has waited for too long."""
    found = []
    for work, waiting, seconds in backlogs:
        if seconds < OVERLOADED_S or work == budget.BACKGROUND.name:
            continue
        if work == budget.OWN_WORK.name:
            what = f"the leader's own work has been due for {duration(seconds)}, so a dead broker may still lead"
        elif work == budget.FAN_OUT.name:  # One task stands for all of these brokers.
            what = f"brokers that have caught up have waited for new records for {duration(seconds)}"
        else:
            what = f"{waiting} {_WAITING[work]}, the first for {duration(seconds)}"
        found.append(Reason(ReasonCode.OVERLOADED, f"this node is overloaded: {what}"))
    return found
