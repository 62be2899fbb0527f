"""The name of the listener through which brokers reach the nodes.

A broker looks the leader up in the VotersRecord by the first name of its own `controller.listener.names`, and finds
no controller if that name is missing. Users choose the name, so a leader writes the name that it is configured
with, or else keeps those that the log has. A controller of Kafka's may have had several listeners: all their names
then point to the node's one address.
"""

from collections.abc import Iterator

from yakt.image.state import State

DEFAULT_NAME = "CONTROLLER"


def listener_names(state: State, node_id: int | None) -> tuple[str, ...]:
    """The names that the log has for this node, or else for another one; none if it has none."""
    return next(filter(None, _candidates(state, node_id)), ())


def _candidates(state: State, node_id: int | None) -> Iterator[tuple[str, ...]]:
    voters = () if state.voters is None else state.voters.voters
    for voter in sorted(voters, key=lambda voter: voter.id != node_id):
        yield tuple(point.name for point in voter.endpoints)
    for row in sorted(state.controllers.rows(), key=lambda row: (row.record.controller_id != node_id, -row.offset)):
        yield tuple(point.name for point in row.record.end_points)
