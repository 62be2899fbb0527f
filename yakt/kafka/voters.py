"""AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter (KIP-853), with the checks of Kafka's leader in its order.

What only the quorum knows is checked when the commands are decided, as for QUORUM ADD and QUORUM REMOVE. Unlike these,
the requests do not raise kraft.version: Kafka's clients expect UNSUPPORTED_VERSION at level 0, where they are not told
the directory ids either.
"""

from collections.abc import Callable, Sequence
from typing import TypeVar

from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, NodeId, ReplicaKey, Uuid
from yakt.kafka.cluster import listener_name
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import voters as wire
from yakt.kafka.plan import Plan, attempt, error_of, message_of, refusal
from yakt.kafka.request_context import RequestContext
from yakt.metadata import errors
from yakt.metadata.answers import Result
from yakt.metadata.commands import AddVoter, RemoveVoter

T = TypeVar("T")

TIMEOUT_MS = 10_000
"""How long a change may take. Kafka's tools repeat a request after 30 seconds, and the second one would be refused if
the first was carried out after all. Kafka's leader ignores the timeout of the request, too."""


def add_raft_voter(request: wire.AddRaftVoterRequest, context: RequestContext) -> Plan | wire.AddRaftVoterResponse:
    """Add a voter. The request's listeners are only validated; those in the log come from the node itself."""

    def command() -> AddVoter:
        _check_cluster(request.cluster_id, context)
        _check_leader(context)
        _check_voter(request.voter_id, request.voter_directory_id)
        _check_listeners(request.listeners, context)
        _check_kraft_version("adding", context)
        return AddVoter(request.voter_id, request.voter_directory_id)

    return _change(command, wire.AddRaftVoterResponse, waits_for_commit=request.ack_when_committed)


def remove_raft_voter(
    request: wire.RemoveRaftVoterRequest, context: RequestContext
) -> Plan | wire.RemoveRaftVoterResponse:
    """Remove a voter. The voter may be this node, which resigns when the change is committed."""

    def command() -> RemoveVoter:
        _check_cluster(request.cluster_id, context)
        _check_leader(context)
        _check_voter(request.voter_id, request.voter_directory_id)
        _check_kraft_version("removing", context)
        _check_not_joining(request.voter_id, context)
        return RemoveVoter(request.voter_id, request.voter_directory_id)

    return _change(command, wire.RemoveRaftVoterResponse)


def _change(
    make: Callable[[], AddVoter | RemoveVoter], response: Callable[..., T], *, waits_for_commit: bool = True
) -> Plan | T:
    """The plan for the command that `make` returns, or the response if it raises RefusedError."""

    def respond(results: Sequence[Result]) -> T:
        [result] = results
        return response(error_code=error_of(result), error_message=message_of(result))

    command = attempt(make)
    if isinstance(command, RefusedError):
        return respond([command])
    return Plan([command], respond, timeout_ms=TIMEOUT_MS, waits_for_commit=waits_for_commit)


def update_raft_voter(request: wire.UpdateRaftVoterRequest, context: RequestContext) -> wire.UpdateRaftVoterResponse:
    """Kafka's voters send this when they have moved to another address. YAKt's voters report their addresses when they
    connect, so nothing is written here: a new address can only come from a process that is not a YAKt node.
    """
    refused = attempt(_check_update, request, context)
    epoch, leader_id = context.statistics().epoch, context.leader_id
    address = None if leader_id is None else context.find_address(leader_id)
    return wire.UpdateRaftVoterResponse(
        error_code=ErrorCode.NONE if refused is None else error_of(refused),
        current_leader=wire.RaftVoterLeader(leader_epoch=epoch)
        if leader_id is None or address is None
        else wire.RaftVoterLeader(leader_id, epoch, address.host, address.port),
    )


def _check_update(request: wire.UpdateRaftVoterRequest, context: RequestContext) -> None:
    """Validate an UpdateRaftVoter request. Raises RefusedError, of which only the code is sent."""
    quorum = context.statistics()
    _check_cluster(request.cluster_id, context)
    if request.current_leader_epoch < quorum.epoch:
        raise refusal(ErrorCode.FENCED_LEADER_EPOCH, f"This node is in epoch {quorum.epoch}.")
    if request.current_leader_epoch > quorum.epoch:
        raise refusal(ErrorCode.UNKNOWN_LEADER_EPOCH, f"This node is in epoch {quorum.epoch}.")
    _check_leader(context)
    _check_voter(request.voter_id, request.voter_directory_id)
    _check_listeners(request.listeners, context)
    levels = request.k_raft_version_feature
    lowest, highest = levels.min_supported_version, levels.max_supported_version
    if not 0 <= lowest <= highest:
        raise errors.invalid_request(f"The range {lowest} to {highest} of kraft.version is not valid.")
    _check_kraft_version("updating", context)
    if not lowest <= quorum.kraft_version <= highest:
        raise errors.invalid_request(f"The voter does not support kraft.version {quorum.kraft_version}.")
    voter = ReplicaKey(NodeId(request.voter_id), request.voter_directory_id)
    if voter not in [(one.id, one.directory_id) for one in quorum.voters]:
        raise refusal(ErrorCode.VOTER_NOT_FOUND, f"Node {request.voter_id} does not vote with this directory id.")
    if context.find_address(voter.id) not in [(one.host, one.port) for one in request.listeners]:
        raise errors.invalid_request(f"Voter {request.voter_id} itself says that it has another address.")


def _check_cluster(cluster_id: str | None, context: RequestContext) -> None:
    if cluster_id not in (None, context.cluster_id):
        raise errors.inconsistent_cluster_id(cluster_id, context.cluster_id)


def _check_leader(context: RequestContext) -> None:
    if not context.is_controller:
        raise refusal(ErrorCode.NOT_LEADER_OR_FOLLOWER, "This node is not the leader of the metadata partition.")


def _check_voter(node: int, directory: Uuid) -> None:
    if node < 0 or directory == ZERO_UUID:
        raise errors.invalid_request("The request needs the voter's node id, 0 or more, and its directory id.")


def _check_not_joining(node: int, context: RequestContext) -> None:
    """Refuse the first step of an automatic join, whose second step would be refused.

    With controller.quorum.auto.join.enable, one of Kafka's controllers takes a voter with its own id for its lost disk.
    It removes that voter, and then asks to be added. No tool has the client id of a Raft client.
    """
    if context.caller.client_id == f"raft-client-{node}":
        raise errors.invalid_request(
            f"Only a YAKt node can replace voter {node}: give this controller another node.id."
        )


def _check_listeners(listeners: Sequence[wire.RaftVoterListener], context: RequestContext) -> None:
    name = listener_name(context)
    if not any(listener.name == name for listener in listeners):
        names = ", ".join(listener.name[:64] for listener in listeners[:3]) or "none"
        raise errors.invalid_request(
            f"The voter needs a listener named {name}, but the request has {names}: set "
            f"controller.listener.names={name} in the properties file."
        )


def _check_kraft_version(what: str, context: RequestContext) -> None:
    if context.statistics().kraft_version < 1:
        raise refusal(
            ErrorCode.UNSUPPORTED_VERSION,
            f"Cluster doesn't support {what} voter because the kraft.version feature is 0. Raise it to 1 first: "
            "kafka-features.sh upgrade --feature kraft.version=1",
        )
