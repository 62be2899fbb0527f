"""Decides about adding and removing voters (KIP-853).

The quorum itself knows whether a change is possible, and writes the new set of voters. An otherwise empty record
precedes it, and holds who asked for the change and why, and the request id.
"""

from yakt.controller.decision import Decision, DecisionContext
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.answers import Pairs
from yakt.metadata.commands import AddVoter, RemoveVoter
from yakt.metadata.features import KRAFT_VERSION
from yakt.metadata.records import NoOpRecord


def change(state: State, command: AddVoter | RemoveVoter, context: DecisionContext) -> Decision:
    """QUORUM ADD, QUORUM REMOVE. At kraft.version 0 this raises the level, so that the log names the voters."""
    if context.has_quorum_records:
        raise errors.change_in_progress()
    if isinstance(command, AddVoter):
        _check_id(state, command.id)
    assert context.quorum is not None
    records = context.quorum.plan(command, context.now)
    assert records.change is not None
    pairs: Pairs = {"voters": list(records.change.voters)}
    if records.kraft_version != state.kraft_version:
        check_brokers(state, records.kraft_version)
        pairs["kraft_version"] = records.kraft_version
    if records.change.warning:
        pairs["warning"] = records.change.warning
    return Decision([NoOpRecord()], pairs, quorum=records)


def _check_id(state: State, node: int) -> None:
    """Raise RefusedError if a Kafka broker has this id, because that broker could not start again."""
    broker = state.brokers.get(node)
    if broker is not None and broker.features:
        raise errors.conflict(
            f"id {node} is taken by a broker, and a broker with a voter's node.id does not start; start the node with "
            f"another id, or, if that broker is gone for good, run BROKER UNREGISTER {node}",
            hint=f"BROKER SHOW {node}",
        )


def check_brokers(state: State, kraft_version: int) -> None:
    """Raise RefusedError if a Kafka broker could no longer read the log. Other kinds of broker do not read it."""
    for broker in state.brokers.rows():
        known = {feature.name: feature for feature in broker.features}
        level = known.get(KRAFT_VERSION)
        if known and (level is None or level.max_supported_version < kraft_version):
            raise errors.unsupported_version(
                f"the voters would be stored in the log, at kraft.version {kraft_version}, which broker {broker.id} "
                "cannot read: upgrade it to Kafka 3.9 or later",
                broker=broker.id,
            )
