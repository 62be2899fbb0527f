"""Decides about the registrations of Kafka controllers that follow the log as observers (KIP-919).

Nodes of the quorum do not send this command: the leader registers them by what they tell their peers
(`ActiveController.register_controllers`).
"""

from yakt.controller.decision import Decision, DecisionContext
from yakt.errors import RefusedError
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.commands import RegisterController, UnregisterController
from yakt.metadata.features import UNREGISTER_CONTROLLER_LEVEL
from yakt.metadata.records import RegisterControllerRecord, UnregisterControllerRecord

CONTROLLER_ID_NOT_REGISTERED = 136


def register(state: State, command: RegisterController, context: DecisionContext) -> Decision:
    """ControllerRegistration. An unchanged registration is not written again."""
    if command.id < 0:
        raise errors.invalid_request(f"controller id {command.id} is not valid: it must be 0 or more")
    if command.id in context.settings.controller_ids:
        raise errors.invalid_request(
            f"controller id {command.id} is taken by a voter of this quorum; use another node.id"
        )
    record = RegisterControllerRecord(command.id, command.incarnation, False, command.end_points, command.features)
    row = state.controllers.get(command.id)
    return Decision(
        [] if row is not None and row.record == record else [record],
        {},
        lambda _last_offset: context.controllers_met.add(command.id),
    )


def unregister(state: State, command: UnregisterController, context: DecisionContext) -> Decision:
    """UnregisterController. A voter stays registered: without its registration, no feature could be changed."""
    if state.metadata_version < UNREGISTER_CONTROLLER_LEVEL:
        raise errors.unsupported_version("The current metadata.version is too old to unregister controllers.")
    if command.id == context.settings.node_id:
        raise errors.invalid_request("Controller cannot unregister itself while it is active.")
    if state.controllers.get(command.id) is None:
        message = f"Controller ID {command.id} is not currently registered."
        raise RefusedError("INVALID_REQUEST", message, kafka=CONTROLLER_ID_NOT_REGISTERED)
    voters = context.settings.controller_ids if state.voters is None else {one.id for one in state.voters.voters}
    if command.id in voters:
        raise errors.invalid_request(f"controller {command.id} is a voter: remove it from the quorum first")
    return Decision([UnregisterControllerRecord(command.id)], {})
