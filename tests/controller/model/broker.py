"""A broker: its process, its log directories, its fault, and its requests to the controller."""

from typing import NamedTuple

from tests.controller.model.controller import CLUSTER_ID, PORT
from tests.controller.model.replica import INELIGIBLE_REPLICA, Replica
from yakt.controller.registrations import FEATURES
from yakt.metadata import commands as c
from yakt.metadata.records import BrokerEndpoint

END_POINTS = (BrokerEndpoint("PLAINTEXT", "broker", PORT, 0),)


class Fault(NamedTuple):
    """What a broker still does. A fault lasts until the next fault or the repair, also across restarts."""

    heartbeats: bool = True
    learns: bool = True
    """Whether it fetches metadata."""
    sends: bool = True
    """Whether its AlterPartition and AssignReplicasToDirs requests arrive without delay."""
    appends: bool = True
    serves: bool = True
    """Whether followers can fetch from it."""
    fetches: bool = True
    keeps_up: bool = True
    copies_committed: bool = False
    """Whether it reaches the high watermark, although it does not keep up."""
    accepts_probes: bool = True


HEALTHY = Fault()
FAULTS = {
    "pause": Fault(heartbeats=False, learns=False, sends=False, appends=False, serves=False, fetches=False),
    "isolate": Fault(heartbeats=False, learns=False, sends=False, accepts_probes=False),  # from the controller
    "cut": Fault(serves=False, fetches=False),  # from the other brokers
    "hang": Fault(learns=False, sends=False, appends=False, serves=False, fetches=False),  # all disks
    "hang_data": Fault(appends=False, serves=False, fetches=False),
    "stall": Fault(learns=False),  # the disk with the metadata log
    "block": Fault(appends=False, serves=False, accepts_probes=False),  # its port
    "hide": Fault(accepts_probes=False),
    "delay": Fault(sends=False),
    "slow": Fault(keeps_up=False),
}
MOVE_FAULTS = {"trail": Fault(keeps_up=False, copies_committed=True)}
"""A new replica that is `slow` never joins the ISR. One that trails does, without the uncommitted records."""
ALL_FAULTS = FAULTS | MOVE_FAULTS


class Broker:
    def __init__(self, broker_id, world):
        self.id = broker_id
        self.world = world
        self.replicas = [Replica(self, ledger) for ledger in world.ledgers]
        self.directory = world.new_uuid()
        """The directory with all replicas. The other one lets the broker outlive a failure of this one."""
        self.other_directory = world.new_uuid()
        self.fault = HEALTHY
        self.fetched_metadata_at = 0
        self.accepted_probe_at = 0
        self.clean_epoch = -1
        """The content of the file that proves a clean shutdown."""
        self.copy_in_transit = None
        """A request that has timed out, but can still arrive."""
        self.registered_epoch = None
        """The epoch in the metadata log, which may be that of an earlier process."""
        self.is_registration_late = False
        self.last_heartbeat = None
        self.exit()

    def exit(self):
        self.incarnation = None
        self.epoch = None
        self.metadata = None
        self.applied_offset = -1
        self.outbox = []
        self.refused_reports = []
        self.reports_paused_until = 0
        self.failed_requests = []
        """The AlterPartition requests that have failed as a whole. Kafka repeats them."""
        self.fetching_from = None
        self.failed_directories = ()
        for replica in self.replicas:
            replica.close()

    def start(self):
        self.incarnation = self.world.new_uuid()
        self.heartbeat()

    def heartbeat(self, shutdown=False):
        """Register if necessary, which fails while the previous process has a session, and send a heartbeat."""
        if self.incarnation is None or not self.fault.heartbeats:
            return
        if self.epoch is None and not self._register():
            return
        if self.fault.learns:
            self._connect()
            self.fetched_metadata_at = self.world.now
            self.world.controller.note_fetch(self.id)
            # A broker that is starting catches up at once. Some records, such as a failover's, make no new version.
            if self.metadata is None or self.metadata is self.world.versions[-1]:
                self.applied_offset = self.world.controller.offset
        command = c.HeartbeatBroker(self.id, self.epoch, self.applied_offset, False, shutdown, self.failed_directories)
        self.world.do(command)
        self.last_heartbeat = None if shutdown else command
        self.outbox += self.failed_requests
        self.failed_requests = []
        if self.world.now >= self.reports_paused_until:
            self.outbox += self.refused_reports
            self.refused_reports = []

    def _connect(self):
        """Begin to fetch the metadata log, at the start and after each failover."""
        controller = self.world.controller
        if self.fetching_from != controller.epoch:
            self.fetching_from = controller.epoch
            controller.note_new_fetcher(self.id)

    def report_early(self):
        """A process that has not registered yet reads the metadata too, and reports with the epoch that it finds.

        The process ignores its pause here, so that an early report is tried in every state.
        """
        if self.incarnation is not None and self.epoch is None and self.fault.learns and self.fault.sends:
            self._connect()
            if not self.report_with_registered_epoch(self.directory):
                self._pause_reports()

    def _pause_reports(self):
        """As in Kafka's AssignmentsManager, the pause also holds back new reports, and outlasts the registration."""
        self.reports_paused_until = self.world.now + self.world.setup.report_pause_s

    def report_with_registered_epoch(self, directory):
        """Returns False if the report was refused."""
        rows = [row for row in self.world.versions[-1].rows if self.id in row.replicas]
        assigned = tuple((directory, *row.key) for row in rows if row.directory_on(self.id) != directory)
        return not assigned or self.world.do(c.AssignDirectories(self.id, self.registered_epoch, assigned)) is not None

    def _register(self):
        if self.is_registration_late:
            self.is_registration_late = False
            return False
        directories = (self.directory, self.other_directory)[: self.world.setup.disks]
        command = c.RegisterKafkaBroker(
            self.id, CLUSTER_ID, self.incarnation, END_POINTS, FEATURES, None, directories,
            previous_epoch=self.clean_epoch,
        )  # fmt: skip
        if answer := self.world.do(command):
            self.epoch = self.registered_epoch = answer["epoch"]
            self.clean_epoch = -1
        return answer is not None

    def learn(self, metadata):
        """Apply the partitions that have changed, and report each changed directory that is not the actual one."""
        self._connect()
        known = self.metadata.rows if self.metadata else ()
        self.metadata = metadata
        self.applied_offset = max(self.applied_offset, metadata.offset)
        assigned = []
        for row in () if self.failed_directories else metadata.rows:
            before = known[row.partition] if known else None
            if row is before:
                continue
            if self.id not in row.replicas:
                self.replicas[row.partition].delete()
                continue
            self.replicas[row.partition].apply(row, self.world.now)
            directory = row.directory_on(self.id)
            is_new = before is None or self.id not in before.replicas
            if directory != self.directory and (is_new or directory != before.directory_on(self.id)):
                assigned.append((self.directory, *row.key))
        if assigned:
            queue = self.refused_reports if self.world.now < self.reports_paused_until else self.outbox
            queue.append(c.AssignDirectories(self.id, self.epoch, tuple(assigned)))

    def fetch(self, is_slow):
        for number, replica in enumerate(self.replicas):
            row = replica.row
            if row is None or replica.is_leader or (source := self.world.brokers.get(row.leader)) is None:
                continue
            leader = source.replicas[number]
            is_served = leader.is_leader and source.fault.serves and self.id in leader.followers
            if is_served and leader.row.leader_epoch == row.leader_epoch:
                replica.fetch(leader, self.world.now, is_slow)

    def fetch_as_copy(self):
        """A second process with this broker's id and epoch has copied all records. The leaders credit this broker."""
        for leader in self.world.leaders():
            if self.id in leader.followers and leader.broker.fault.serves:
                copy = Replica(self, leader.ledger)
                copy.log = list(leader.log)
                leader.note_fetch(copy, self.world.now)

    def request_isr(self, change):
        """As in Kafka's AlterPartitionManager, the unsent changes of different partitions share a request."""
        changes = (change,)
        match self.outbox[-1:]:
            case [c.AlterPartitions(changes=unsent)] if all(one.partition != change.partition for one in unsent):
                self.outbox.pop()
                changes = (*unsent, change)
        self.outbox.append(c.AlterPartitions(self.id, self.epoch, changes))

    def send(self):
        """Deliver the oldest request, and its response."""
        request = self.outbox.pop(0)
        answer = self.world.do(request)
        if answer is None and isinstance(request, c.AssignDirectories):
            self.refused_reports.append(request)
            self._pause_reports()
        if answer is None and isinstance(request, c.AlterPartitions):
            self.failed_requests.append(request)
        if answer and isinstance(request, c.AlterPartitions):
            for change, response in zip(request.changes, answer["partitions"], strict=True):
                self.replicas[change.partition].note_response(change, response, self.world.now)
                if self.world.referees and response["error"] == INELIGIBLE_REPLICA:
                    self.world.referees[change.partition].note_refusal(change)
