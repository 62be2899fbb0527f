"""HEALTH's descriptions of the work that is queued at an overloaded node."""

from collections.abc import Iterable

from yakt import budget
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.queries.explain import duration

OVERLOADED_S = 1.0
"""HEALTH reports work that has been queued for at least this many seconds."""
SLOTS = "places"
"""The name of the backlog of observers that wait for a catch-up slot. The other names come from `yakt.budget`. The
value is a metric label, so it must not change."""
_WAITING = {
    budget.HEARTBEATS.name: "heartbeats are waiting to be read",
    budget.REQUESTS.name: "requests are waiting to be read",
    budget.BROKER_REQUESTS.name: "broker registrations and replica changes are waiting to be read",
    budget.COMMANDS.name: "commands are waiting to be processed",
    budget.FETCH_REQUESTS.name: "fetch requests are waiting to be read",
    budget.FETCHES.name: "brokers are waiting for new records",
    budget.CATCHING_UP.name: "brokers are waiting to download the log or a snapshot",
    budget.CONNECTIONS.name: "clients are waiting to connect or to log in",
    budget.BULK.name: "lists and other large requests are waiting",
    budget.WATCHES.name: "watches are waiting for their events",
    SLOTS: "brokers are waiting for a slot to catch up with the log",
}


def describe_overload(backlogs: Iterable[budget.Backlog]) -> list[Reason]:
    """A reason for each kind of work that has waited for too long."""
    found = []
    for work, waiting, seconds in backlogs:
        if seconds < OVERLOADED_S or work == budget.BACKGROUND.name:
            continue
        if work == budget.OWN_WORK.name:
            what = (
                f"the leader's background work, such as fencing brokers, has been overdue for {duration(seconds)}, "
                "so a dead broker may still be a partition leader"
            )
        elif work == budget.FAN_OUT.name:  # One task stands for all of these brokers.
            what = f"brokers that have caught up have waited for new records for {duration(seconds)}"
        else:
            what = f"{waiting} {_WAITING[work]}, the oldest for {duration(seconds)}"
        found.append(Reason(ReasonCode.OVERLOADED, f"this node is overloaded: {what}"))
    return found
