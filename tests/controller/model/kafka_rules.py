"""A controller with the rules of Kafka's ReplicationControlManager and PartitionChangeBuilder.

It shares no logic with YAKt's controller. It has no signs, demotions or marks, and never waits for a catch-up.
"""

from msgspec.structs import replace

from tests.controller.model.controller import MIN_ISR, Metadata
from tests.controller.model.replica import INELIGIBLE_REPLICA
from yakt.metadata import commands as c
from yakt.metadata.directories import UNASSIGNED
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow

SESSION_S = 9
INVALID_UPDATE_VERSION = 95
NEW_LEADER_ELECTED = 108


class KafkaController:
    """Has the methods of `YaktController`."""

    def __init__(self, world):
        self.world = world
        self.rows = []
        self.offset = 0
        self.epoch = 0
        self.epochs = {}
        self.active = {}
        self.directories = {}
        self.shutdown_offsets = {}
        """For each broker in a controlled shutdown, the offset that the active ones must apply before it may stop."""
        self.fail_over()

    def fail_over(self):
        self.heartbeat_at = dict.fromkeys([*self.active, *self.shutdown_offsets], self.world.now)
        self.applied_offsets = dict.fromkeys(self.active, -1)
        self.balanced_at = self.world.now

    def note_fetch(self, broker_id):
        """Kafka draws no conclusion from a fetch."""

    def note_new_fetcher(self, broker_id):
        """Nor does Kafka draw one from a new connection."""

    def serves_empty_log(self, broker_id):
        """Kafka gives its metadata to any process."""
        return True

    def begin_tick(self):
        """Kafka's sessions use the plain clock."""

    def end_tick(self):
        now = self.world.now
        for _, broker_id in sorted((at, broker_id) for broker_id, at in self.heartbeat_at.items()):
            if not self._has_session(broker_id):
                self.do(c.FenceBroker(broker_id))
        if now - self.balanced_at >= self.world.setup.preferred_interval_s:
            self.balanced_at = now
            self.do(c.ElectPreferredLeaders())

    def do(self, command):
        answer = self._decide(command)
        min_isr = self.world.configured_min_isr
        metadata = Metadata(self.offset, tuple(self.rows), min_isr, dict(self.active), dict(self.directories), {}, {})
        if isinstance(command, c.RegisterKafkaBroker) or metadata != self.world.versions[-1]:
            self.offset += 1
            self.world.publish(metadata._replace(offset=self.offset), (), command)
        return answer

    def _decide(self, command):
        match command:
            case c.RegisterKafkaBroker():
                return self._register(command)
            case c.AlterPartitions() | c.AssignDirectories() if command.epoch != self.epochs[command.broker]:
                return None
            case c.AlterPartitions():
                return {"partitions": [self._alter(change) for change in command.changes]}
            case c.AssignDirectories():
                for directory, _, number in command.assigned:
                    if command.broker in self.rows[number].replicas:
                        self._assign(command, directory, self.rows[number])
            case c.ReassignPartition():
                self._reassign(self.rows[command.partition], command.replicas)
            case c.CancelReassignment():
                self._cancel(self.rows[command.partition])
            case c.FenceBroker():
                self._fence(command.id)
            case c.HeartbeatBroker(shutdown=True):
                self._shut_down(command.id)
            case c.HeartbeatBroker():
                self._heartbeat(command)
            case c.CreateTopic():
                for number, ids in enumerate(command.assignment):
                    directories = (UNASSIGNED,) * len(ids)
                    self.rows.append(PartitionRow("t", b"t", number, ids, ids, (), (), ids[0], 0, 0, 0, directories, 0))
            case c.SetConfigs() if command.values[0][0] == MIN_ISR:
                for row in self.rows:
                    self._store(replace(row, elr=(), last_known_elr=()))
            case c.ElectPreferredLeaders():
                for row in self.rows:
                    self._change(row, row.isr, first=row.replicas[0])
            case c.ElectLeader(unclean=True):
                row = self.rows[command.partition]
                self._change(row, row.isr, may_be_unclean=True)
        return {}

    def _has_session(self, broker_id):
        return broker_id in self.heartbeat_at and self.world.now - self.heartbeat_at[broker_id] <= SESSION_S

    def _fence(self, broker_id, crashed=None):
        self.active.pop(broker_id, None)
        self.heartbeat_at.pop(broker_id, None)
        self.shutdown_offsets.pop(broker_id, None)
        self._remove(broker_id, self.rows, crashed)

    def _shut_down(self, broker_id):
        self.heartbeat_at[broker_id] = self.world.now
        if any(row.leader == broker_id for row in self.rows):
            del self.active[broker_id]
            self._remove(broker_id, self.rows)
            self.shutdown_offsets[broker_id] = self.offset + 1
        elif all(self.applied_offsets[one] >= self.shutdown_offsets.get(broker_id, -1) for one in self.active):
            self._fence(broker_id)

    def _register(self, command):
        if self._has_session(command.id):
            return None
        is_clean = command.previous_epoch == self.epochs.get(command.id)
        self._fence(command.id, crashed=None if is_clean else command.id)
        self.epochs[command.id] = self.offset
        self.directories[command.id] = command.log_dirs
        return {"epoch": self.offset}

    def _heartbeat(self, command):
        broker_id = command.id
        self.heartbeat_at[broker_id] = self.world.now
        self.applied_offsets[broker_id] = command.at
        self.directories[broker_id] = tuple(one for one in self.directories[broker_id] if one not in command.offline)
        hosted = (row for row in self.rows if broker_id in row.replicas)
        self._remove(broker_id, [row for row in hosted if row.directory_on(broker_id) in command.offline])
        if broker_id not in self.active and command.at >= command.epoch:
            self.active[broker_id] = command.epoch
            for row in self.rows:
                self._change(row, row.isr)

    def _alter(self, change):
        row = self.rows[change.partition]
        if change.partition_epoch != row.partition_epoch:
            return {"error": INVALID_UPDATE_VERSION}
        if any(one not in self.active or epoch not in (-1, self.active[one]) for one, epoch in change.isr):
            return {"error": INELIGIBLE_REPLICA}
        self._change(row, tuple(one for one, _ in change.isr))
        if self.rows[change.partition].leader != row.leader:
            return {"error": NEW_LEADER_ELECTED}
        row = self.rows[change.partition]
        return {"error": 0, "isr": row.isr, "leader_epoch": row.leader_epoch, "partition_epoch": row.partition_epoch}

    def _assign(self, command, directory, row):
        directories = tuple(directory if one == command.broker else row.directory_on(one) for one in row.replicas)
        row = replace(row, directories=directories)
        if directory in self.directories[command.broker]:
            self._change(row, row.isr)
        else:
            self._remove(command.broker, [row])

    def _reassign(self, row, wanted):
        removing = tuple(sorted({*row.replicas} - {*wanted}))
        adding = tuple(sorted({*wanted} - ({*row.replicas} - {*row.adding})))
        self._change(_with_replicas(row, (*wanted, *removing), adding, removing), row.isr)

    def _cancel(self, row):
        replicas = tuple(one for one in row.replicas if one not in row.adding)
        isr = tuple(one for one in row.isr if one in replicas)
        if (row.adding or row.removing) and (isr or self.world.setup.unclean):
            self._change(_with_replicas(row, replicas), isr or replicas[:1])

    def _remove(self, broker_id, rows, crashed=None):
        for row in rows:
            self._change(row, tuple(one for one in row.isr if one != broker_id), crashed=crashed)

    def _change(self, row, isr, *, first=NO_LEADER, crashed=None, may_be_unclean=False):
        """Give the partition this ISR, and elect a leader."""
        setup = self.world.setup
        if _is_move_complete(row, isr):
            row = _with_replicas(row, tuple(one for one in row.replicas if one not in row.removing))
            isr = tuple(one for one in isr if one in row.replicas)
        elr = ()
        if setup.elr and len(isr) < min(self.world.configured_min_isr, len(row.replicas)):
            elr = tuple(sorted({*row.isr, *row.elr}.intersection(row.replicas) - {*isr, crashed}))
        available = [one for one in (first, row.leader, *row.replicas) if self._is_available(row, one)]
        ranking = [one for one in available if one in (isr or elr or row.last_known_elr)]
        if setup.unclean or may_be_unclean:
            ranking += available
        leader = ranking[0] if ranking else NO_LEADER
        last_leader = ()
        if leader == NO_LEADER and not setup.elr:
            isr = isr or row.isr
        elif leader == NO_LEADER:
            last_leader = row.last_known_elr if row.leader == NO_LEADER else (row.leader,)
        elif leader not in isr:
            isr = (leader,)
            elr = tuple(one for one in elr if one != leader) if leader in elr else ()
        loses_replica = not {*self.rows[row.partition].replicas} <= {*row.replicas}
        epoch = row.leader_epoch + (leader != row.leader or loses_replica)
        self._store(replace(row, leader=leader, leader_epoch=epoch, isr=isr, elr=elr, last_known_elr=last_leader))

    def _is_available(self, row, broker_id):
        is_active_replica = broker_id in self.active and broker_id in row.replicas
        return is_active_replica and row.directory_on(broker_id) in (UNASSIGNED, *self.directories[broker_id])

    def _store(self, row):
        if row != self.rows[row.partition]:
            self.rows[row.partition] = replace(row, partition_epoch=row.partition_epoch + 1)


def _with_replicas(row, replicas, adding=(), removing=()):
    directories = tuple(row.directory_on(one) if one in row.replicas else UNASSIGNED for one in replicas)
    return replace(row, replicas=replicas, directories=directories, adding=adding, removing=removing)


def _is_move_complete(row, isr):
    """The rule of Kafka 4.2: the new replicas are in sync, and all others that stay if the partition shrinks."""
    staying = {*row.replicas} - {*row.removing}
    needed = staying if len(row.adding) < len(row.removing) else {*row.adding}
    return bool(row.adding or row.removing) and needed <= {*isr}
