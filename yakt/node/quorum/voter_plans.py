"""Whether the voters can be changed as somebody asks, and if not, why and what to do. The leader's core knows."""

import attrs

from yakt.batch import Voters
from yakt.controller.decision import QuorumRecords, VoterChange
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, Instant, NodeId, ReplicaKey, Uuid, format_uuid
from yakt.metadata import errors
from yakt.metadata.commands import AddVoter, RemoveVoter
from yakt.raft.core import RaftCore
from yakt.raft.voter_changes import Obstacle


@attrs.frozen
class VoterPlanner:
    """Implements `yakt.controller.decision.QuorumView` for the core of the leader."""

    core: RaftCore

    def missing_voters(self, kraft_version: int) -> tuple[NodeId, ...]:
        """See `QuorumView`."""
        return self.core.voters_not_ready_for(kraft_version)

    def plan(self, command: AddVoter | RemoveVoter, now: Instant) -> QuorumRecords:
        """See `QuorumView`."""
        change = self._addition(command, now) if isinstance(command, AddVoter) else self._removal(command, now)
        return QuorumRecords(max(1, self.core.voters.kraft_version), self.core.voter_change_records, change)

    def find_change(self, offset: int) -> int | None:
        """See `QuorumView`."""
        following = [(at, record) for at, record in self.core.voters.history if at > offset]
        if following and following[0][0] == offset + 1:  # with a KRaftVersionRecord before the first VotersRecord
            return next(at + 1 for at, record in following if isinstance(record, Voters))
        is_in_snapshot = offset < self.core.quorum.log.start_offset
        return offset + 1 if is_in_snapshot else None

    def _addition(self, command: AddVoter, now: Instant) -> VoterChange:
        node, core = NodeId(command.id), self.core
        newcomer = core.find_newcomer(node)
        asked = newcomer if command.directory is None else ReplicaKey(node, command.directory)
        voter = asked or ReplicaKey(node, Uuid(ZERO_UUID))
        obstacle = core.obstacle_to_adding(voter, now)
        if obstacle is not None:
            raise self._refusal(obstacle, voter, now)
        self._check_releases(node)
        return VoterChange(voter, True, tuple(sorted((*core.voter_ids, node))), command.address or "")

    def _check_releases(self, node: NodeId) -> None:
        """Raise RefusedError if a voter runs a release that refuses all nodes that its configuration does not name.

        Such a release does not say where its node is reached. This node does, unless it is simulated.
        """
        core = self.core
        known = {replica: info.peer_address for replica, info in core.quorum.peer_info.items()}
        older = [one for one in core.voter_ids if (key := core.voters.key(one)) in known and not known[key]]
        if older and known.get(core.me):
            raise errors.unready_voter(
                f"voter {older[0]} runs an earlier release, which would refuse node {node}: upgrade it, then repeat "
                "this",
                older[0],
                hint="HEALTH",
            )

    def _removal(self, command: RemoveVoter, now: Instant) -> VoterChange:
        node, core = NodeId(command.id), self.core
        known = core.voters.key(node) or ReplicaKey(node, Uuid(ZERO_UUID))
        voter = known if command.directory is None else ReplicaKey(node, command.directory)
        obstacle = core.obstacle_to_removing(voter, now)
        if obstacle is not None and not (obstacle is Obstacle.NO_MAJORITY and command.force):
            raise self._refusal(obstacle, voter, now)
        return VoterChange(voter, False, tuple(one for one in core.voter_ids if one != node))

    def _refusal(self, obstacle: Obstacle, voter: ReplicaKey, now: Instant) -> RefusedError:
        """The obstacle in words, with what to type."""
        node, core = voter.id, self.core
        voters = core.voter_ids
        match obstacle:
            case Obstacle.NOT_LEADER | Obstacle.NOTHING_COMMITTED | Obstacle.CHANGE_IN_PROGRESS:
                return errors.change_in_progress()
            case Obstacle.IS_VOTER:
                has_new_disk = core.find_newcomer(node) is not None
                return errors.duplicate_voter(node, f"QUORUM REPLACE id={node}" if has_new_disk else None)
            case Obstacle.IS_NO_VOTER:
                known = core.voters.key(node) or ReplicaKey(node, Uuid(ZERO_UUID))
                is_other = node in voters
                why = _other_directory("voter", known, voter) if is_other else f"node {node} is not a voter"
                return errors.voter_not_found(why, node, voters)
            case Obstacle.NOT_CONNECTED:
                return self._unknown_node(voter, now)
            case Obstacle.UNSUPPORTED:
                return errors.invalid_request(
                    f"node {node} cannot read this log: start it with this release", node=node
                )
            case Obstacle.NOT_CAUGHT_UP:
                return errors.unready_voter(
                    f"node {node} does not have the whole log yet: repeat this when QUORUM SHOW says lag=0 for it",
                    node,
                    hint="QUORUM SHOW",
                )
            case Obstacle.VOTER_UNKNOWN:
                unknown = [one for one in voters if core.voters.key(one) is None and one != node]
                return errors.unready_voter(
                    f"voter {unknown[0]} has never connected to the leader: start it, or remove it first",
                    unknown[0],
                    hint=f"QUORUM REMOVE id={unknown[0]}",
                )
            case Obstacle.LAST_VOTER:
                return errors.conflict(
                    f"node {node} is the only voter: add another before you remove it", hint="QUORUM SHOW"
                )
            case Obstacle.NO_MAJORITY:
                return errors.conflict(
                    f"without node {node}, too few of the remaining voters are alive to commit anything, this change "
                    f"included: start them first, or add force=true to QUORUM REMOVE if you will",
                    hint="QUORUM SHOW",
                )

    def _unknown_node(self, voter: ReplicaKey, now: Instant) -> RefusedError:
        """Why a replica that has not connected as a node does cannot vote."""
        node, newcomer = voter.id, self.core.find_newcomer(voter.id)
        if newcomer is not None:
            return errors.unready_voter(_other_directory("node", newcomer, voter), node, hint="QUORUM SHOW")
        if any(one.id == node for one in self.core.statistics(now).observers):
            return errors.invalid_request(
                f"node {node} is not a node of YAKt: it can follow the log, but only nodes of YAKt can vote", node=node
            )
        return errors.unready_voter(
            f"the leader has never met node {node}: start it with this cluster's id, the addresses of its nodes "
            "and an empty data directory, and repeat this",
            node,
            hint="QUORUM SHOW",
        )


def _other_directory(noun: str, known: ReplicaKey, asked: ReplicaKey) -> str:
    there, given = format_uuid(known.directory_id), format_uuid(asked.directory_id)
    return f"{noun} {known.id} has the directory id {there}, not {given}"
