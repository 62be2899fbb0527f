"""Which cluster a data directory belongs to: its lineage, its voters and their directory ids, as found at a start.

`yakt.raft.trust` owns these values while a node runs. This module loads them, and brings them up to date with a log
that was written without it: by an earlier release, which lacked the files, or by Kafka's controllers.

That cannot be left to the core. Opening the directory destroys the evidence that Kafka was there (it removes Kafka's
index files), so the correction must be durable first, and `yakt recover` opens directories without any core.
"""

from collections.abc import Mapping

from yakt.ids import ZERO_UUID, NodeId, Uuid
from yakt.storage import format as fmt
from yakt.storage.directory import parsed
from yakt.storage.disk import FailStopDisk
from yakt.storage.format import QuorumState
from yakt.storage.recovery import RecoveredLog


class Membership:
    """The contents of `yakt.history`, `yakt.voters` and `yakt.voter-directories`.

    `configured` are the voters of the configuration, with their addresses. Raises DamagedDirectoryError if one of the
    files is corrupt.
    """

    def __init__(self, disk: FailStopDisk, configured: Mapping[NodeId, str]) -> None:
        self._disk = disk
        self.configured = configured
        self.directories = parsed(disk, fmt.VOTER_DIRECTORIES, fmt.parse_voter_directories) or {}
        self.voters = parsed(disk, fmt.VOTERS, fmt.parse_voters) or {}
        self._stored_lineage = parsed(disk, fmt.LINEAGE, fmt.parse_lineage)

    @property
    def lineage_id(self) -> Uuid:
        """The lineage of the log; zero if Kafka or an earlier release bootstrapped the cluster."""
        return self._stored_lineage or ZERO_UUID

    def reconcile(
        self, me: NodeId, election: QuorumState, log: RecoveredLog, notes: list[str], *, has_kafka_indexes: bool
    ) -> None:
        """Make the three files agree with the recovered log, durably. Messages for the operator go to `notes`."""
        kafka_had_directory = has_kafka_indexes or (self.lineage_id != ZERO_UUID and log.is_last_epoch_new)
        if kafka_had_directory and not log.is_last_epoch_ours and log.voters != (me,):
            self._reset_after_kafka(log, notes, has_kafka_indexes=has_kafka_indexes)
        self._choose_voters(election, log)
        if self._stored_lineage is None and log.lineage_id != ZERO_UUID:
            self._save_lineage(log.lineage_id)

    def _reset_after_kafka(self, log: RecoveredLog, notes: list[str], *, has_kafka_indexes: bool) -> None:
        """Forget what may be out of date, because Kafka's controllers have led since this node last ran.

        Kafka replaces disks and voters without a trace in these files. A disk that Kafka has filled has no lineage id,
        so this node drops its own too: otherwise it could take such a disk for one of another cluster.
        """
        if self.directories:
            notes.append(
                "Kafka has led this log since this node last ran: the stored directory ids of the voters are discarded"
            )
            self._disk.replace(fmt.VOTER_DIRECTORIES, fmt.format_voter_directories({}))
        if has_kafka_indexes and (self.lineage_id != ZERO_UUID or log.lineage_id != ZERO_UUID):
            self._save_lineage(ZERO_UUID)
        self.directories, self.voters = {}, {}

    def _choose_voters(self, election: QuorumState, log: RecoveredLog) -> None:
        """Store the voters. Once the node has taken part in an election, the configuration only supplies addresses."""
        stored, configured = self.voters, self.configured
        has_taken_part = log.log.end_offset or (election.epoch and stored)
        known = (list(stored) or log.voters or election.voters) if has_taken_part else ()
        self.voters = {voter: configured.get(voter) or stored.get(voter, "") for voter in sorted(known or configured)}
        if self.voters != stored:
            self._disk.replace(fmt.VOTERS, fmt.format_voters(self.voters))

    def _save_lineage(self, lineage_id: Uuid) -> None:
        self._stored_lineage = lineage_id
        self._disk.replace(fmt.LINEAGE, fmt.format_lineage(lineage_id))
