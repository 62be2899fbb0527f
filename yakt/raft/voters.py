"""The voter set, and which directory id each voter is known by.

At kraft.version 0, the configuration names the first voters by node id alone, and the data directory keeps them: an
edit of the file changes nothing after an election. In Kafka, a voter that lost its disk could then vote twice in an
epoch, or elect a leader without records that it once acknowledged. YAKt therefore stores the directory id with which
each voter connects for the first time, or last before the first election. From then on, a node with that voter's id but
another directory id is an observer.

At kraft.version 1, the newest VotersRecord in the log names each voter's node id and directory id. The record counts as
soon as it is in the log, whether it is committed or not, until it is truncated (KIP-853). `yakt.raft.voter_records` has
the rules for writing such records.
"""

from collections.abc import Iterable, Mapping
from typing import TypeAlias

from yakt.batch import ControlRecord, Endpoint, KRaftVersion, Voters
from yakt.ids import ZERO_UUID, NodeId, Offset, ReplicaKey, Uuid

BOOTSTRAP_OFFSET = Offset(-1)
"""The offset of records that were read from the 0-0 checkpoint. They are not part of the log, and never truncated."""

VoterRecord: TypeAlias = KRaftVersion | Voters


class VoterSet:
    """The voter set in force, and the records that apply again when later ones are truncated.

    `configured` are the voters of kraft.version 0, and `directories` the directory ids stored so far.
    """

    def __init__(self, me: ReplicaKey, configured: Iterable[NodeId], directories: Mapping[NodeId, Uuid]) -> None:
        self.me = me
        self.configured = tuple(sorted(configured))
        self.known_directories = {me.id: me.directory_id}
        self.replaced_disk: ReplicaKey | None = None
        """This node's earlier disk, if it has stored that the other voters still know it by that one; otherwise
        None."""
        self.history: list[tuple[Offset, VoterRecord]] = []
        for voter, directory_id in directories.items():
            self.remember(ReplicaKey(voter, directory_id))
        self._update()

    def _update(self) -> None:
        """Compute the attributes that are read often from `history`, the voter records of the log."""
        self.kraft_version = 0
        self.record: Voters | None = None
        self.record_offset = BOOTSTRAP_OFFSET
        self.included_me_before = False
        """Whether the voter set before the one in force included this node, and this one does not."""
        for offset, record in self.history:
            match record:
                case KRaftVersion(level=level):
                    self.kraft_version = level
                case Voters():
                    self.included_me_before = self._names_me(self.record)
                    self.record = record
                    self.record_offset = offset
        if self.record is None:
            self.ids = self.configured
            known = self.known_directories
            self._directories = {voter: known[voter] for voter in self.configured if voter in known}
        else:
            self.ids = tuple(sorted(voter.id for voter in self.record.voters))
            self._directories = {voter.id: voter.directory_id for voter in self.record.voters}
        self.others = tuple(voter for voter in self.ids if voter != self.me.id)
        self.majority = len(self.ids) // 2 + 1
        self.includes_me = self.includes(self.me)
        self.included_me_before &= self.me.id not in self.ids

    def _names_me(self, record: Voters | None) -> bool:
        if record is None:
            return self.me.id in self.configured
        return any((voter.id, voter.directory_id) == self.me for voter in record.voters)

    @property
    def is_in_log(self) -> bool:
        """Whether the log names the voters. Otherwise they are those of `configured`."""
        return self.record is not None

    def key(self, voter: NodeId) -> ReplicaKey | None:
        """The voter with its directory id; None if that is unknown, or if the node is not a voter."""
        directory_id = self._directories.get(voter)
        return None if directory_id is None else ReplicaKey(voter, directory_id)

    def endpoints(self, voter: NodeId) -> tuple[Endpoint, ...]:
        """The voter's listeners for brokers, as the VotersRecord in force has them."""
        found = [one.endpoints for one in self.record.voters if one.id == voter] if self.record is not None else []
        return found[0] if found else ()

    def can_remember(self, voter: NodeId, *, again: bool = False) -> bool:
        """Whether `voter` is another configured voter whose disk is unknown.

        With `again`, a known disk may be replaced too.
        """
        return self.record is None and voter in self.others and (again or voter not in self.known_directories)

    def includes(self, replica: ReplicaKey) -> bool:
        """Whether the node is a voter, and has the voter's directory id."""
        return self._directories.get(replica.id) == replica.directory_id

    def remember(self, replica: ReplicaKey) -> None:
        """Know a configured voter by this directory id from now on, or by none if it is zero."""
        if replica.id == self.me.id:
            self.replaced_disk = None if replica == self.me else replica
        elif replica.directory_id == ZERO_UUID:
            self.known_directories.pop(replica.id, None)
        else:
            self.known_directories[replica.id] = replica.directory_id
        self._update()

    def configure(self, voters: tuple[NodeId, ...]) -> None:
        """Replace the voters of kraft.version 0 by these, which are ascending."""
        self.configured = voters
        self._update()

    def read(self, offset: Offset, record: ControlRecord) -> None:
        """Take in a control record of the log. Records that say nothing about the voters are ignored."""
        if isinstance(record, KRaftVersion | Voters):
            assert not self.history or self.history[-1][0] <= offset
            self.history.append((offset, record))
            self._update()

    def restart(self, start_offset: Offset, control: Iterable[ControlRecord]) -> None:
        """The log restarts at the end of a snapshot with these control records. They replace all earlier ones."""
        self.history.clear()
        self._update()
        for record in control:
            self.read(Offset(start_offset - 1), record)

    def truncate(self, end_offset: Offset) -> None:
        """Forget the records from `end_offset` on."""
        if self.history and self.history[-1][0] >= end_offset:
            self.history = [entry for entry in self.history if entry[0] < end_offset]
            self._update()

    def forget_formatted(self) -> None:
        """Forget the records of the 0-0 checkpoint, because this node joins a log that does not start with them.

        Otherwise this node would tell the real voters that it knows them by other disks, and they would stop voting.
        """
        self.history = [entry for entry in self.history if entry[0] != BOOTSTRAP_OFFSET]
        self._update()

    def forget_before(self, high_watermark: Offset) -> None:
        """Drop the records that a newer, committed one has replaced: no truncation can bring them back."""
        committed: dict[type[VoterRecord], tuple[Offset, VoterRecord]] = {}
        for entry in self.history:
            if entry[0] < high_watermark:
                committed[type(entry[1])] = entry
        kept = sorted(committed.values(), key=lambda entry: entry[0])
        self.history = kept + [entry for entry in self.history if entry[0] >= high_watermark]
