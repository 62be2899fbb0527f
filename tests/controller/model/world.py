"""A controller and its brokers: carries out the steps of a history, and heals the cluster at its end."""

from itertools import count

from tests.controller.model.broker import ALL_FAULTS, HEALTHY, Broker
from tests.controller.model.controller import MIN_ISR, TICK_S, UNCLEAN_INTERVAL_S, YaktController
from tests.controller.model.history import ViolationError
from tests.controller.model.losses import Ledger
from tests.controller.model.move_referee import MoveReferee, check_min_isr
from tests.controller.model.referee import Referee
from tests.controller.model.sign_referee import SignReferee
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.records import NO_LEADER

UNFLUSHED_RECORDS = 4
HEALING_S = 200
ROUNDS_MAX = 30


class World:
    """`trace` is called with a line for each step and each change of a partition."""

    def __init__(self, setup, controller_class=YaktController, trace=None):
        self.setup = setup
        self.trace = None
        self.now = 0
        self.configured_min_isr = setup.min_isr
        self.lag_check_s = max(1, setup.lag_s // 2 // TICK_S) * TICK_S
        """Kafka's leaders look for lagging followers twice in the lag time. This is rounded down to whole ticks."""
        self.versions = []
        """Each version of the metadata so far."""
        # With a method, the controller's context would close a cycle that the garbage collector does not track.
        self.new_uuid = (b"model%11d" % number for number in count()).__next__
        self._serial = 0
        self.ledgers = [Ledger() for _ in range(setup.partitions)]
        self.referees = []
        self.move_referees = []
        self.sign_referee = SignReferee(self)
        self.brokers = {one: Broker(one, self) for one in setup.broker_ids}
        self.controller = controller_class(self)
        self.do = self.controller.do
        for broker in self.brokers.values():
            broker.start()
        configs = (("unclean.leader.election.enable", "true" if setup.unclean else "false"),)
        if setup.inherits:
            self._store_min_isr()
        else:
            configs = ((MIN_ISR, str(setup.min_isr)), *configs)
        self.do(c.CreateTopic("t", assignment=setup.assignment, configs=configs))
        if controller_class is YaktController:
            self.referees = [Referee(self, row) for row in self.versions[-1].rows]
            self.move_referees = [MoveReferee(self, row) for row in self.versions[-1].rows]
        self._tick()
        self._react()
        self.trace = trace

    def publish(self, metadata, changed_rows, command):
        """The controller has made these changes, because of `command` or, with None, by itself."""
        self.versions.append(metadata)
        if self.trace:
            self._trace_changes(*self.versions[-2:])
        self.sign_referee.note_operation(command)
        for number, referee in (*enumerate(self.move_referees), *enumerate(self.referees)):
            referee.note_operation([row for row in changed_rows if row.partition == number], command)

    def run(self, steps):
        for step in steps:
            if self.trace:
                self.trace(f"{self.now:4} s  {step}")
            for referee in self.move_referees:
                referee.has_new_move = False
            if step.name in ALL_FAULTS:
                self.brokers[step.number].fault = ALL_FAULTS[step.name]
            elif step.name in ("wait", "load", "min_isr", "move", "move_last"):
                getattr(self, step.name)(step.number)
            elif step.number is None:
                getattr(self, step.name)()
            else:
                getattr(self, step.name)(self.brokers[step.number])
            if not step.is_hurried:
                self._react()
                for referee in self.move_referees:
                    referee.check_new_move()
        self._heal()

    # --- steps: processes and disks. A step that does not apply does nothing, so that any step can be left out.

    def stop(self, broker):
        """A controlled shutdown. The broker does not wait for a controller that withholds its consent."""
        was_leader = any(row.leader == broker.id for row in self.versions[-1].rows)
        broker.heartbeat(shutdown=True)
        if broker.epoch is not None:
            if was_leader:
                self._confirm_new_leaders()
            broker.heartbeat(shutdown=True)
            broker.clean_epoch = -1 if broker.failed_directories else broker.epoch
        if broker.failed_directories:
            self._note_damage(broker)  # Without the proof in each directory, a shutdown counts as a crash.
        broker.exit()

    def kill(self, broker):
        if broker.epoch is not None:
            self._note_damage(broker)
        broker.exit()

    def power_off(self, broker):
        if broker.epoch is not None:
            for replica in broker.replicas:
                replica.destroy_from(-UNFLUSHED_RECORDS)
        self.kill(broker)

    def start(self, broker):
        if broker.incarnation is None:
            broker.start()

    def new_id(self, broker):
        """Start with a new directory id beside intact logs."""
        if broker.incarnation is None:
            self._note_damage(broker)
            broker.directory = self.new_uuid()
            broker.start()

    def wipe(self, broker):
        """Start with an empty directory. The proof of a clean shutdown remains, as it does after `rm -rf *`."""
        if broker.incarnation is None:
            for replica in broker.replicas:
                replica.destroy_from(0)
            self.new_id(broker)

    def lose_disk(self, broker):
        """Like `wipe`, but the broker creates its empty replicas in the directory that has survived."""
        if broker.incarnation is None:
            for replica in broker.replicas:
                replica.destroy_from(0)
            self._note_damage(broker)
            broker.directory = broker.other_directory
            broker.other_directory = self.new_uuid()
            broker.start()

    def register_late(self, broker):
        """The broker's next registration is lost, so its other requests come first even if the old session is over."""
        broker.is_registration_late = True

    def copy_id(self, broker):
        """A process with a copy of the broker's id, and with a disk of its own, sends its report.

        If the broker runs and the copy gets metadata, the copy also fetches the next record from the leaders. Beside
        a fenced broker, it would register instead, and so be a restart with an empty disk.
        """
        self.controller.note_new_fetcher(broker.id)
        broker.heartbeat()
        broker.heartbeat()
        before = self.versions[-1]
        broker.report_with_registered_epoch(self.new_uuid())
        if self.referees and self.versions[-1] is not before:
            raise ViolationError("a process with a copied id has changed a partition")

        is_running = broker.epoch is not None and broker.id in self.versions[-1].active
        if is_running and self.controller.serves_empty_log(broker.id):
            self.write()
            broker.fetch_as_copy()

    def fail_directory(self, broker):
        """The directory with the replicas is offline until the next start. Without another, the broker would exit."""
        if broker.metadata is not None and self.setup.disks > 1:
            broker.failed_directories = (broker.directory,)
            for replica in broker.replicas:
                replica.close()
            broker.heartbeat()

    def repair(self, broker):
        broker.fault = HEALTHY
        broker.heartbeat()

    def reconnect(self, broker):
        """Like `repair`, but the broker's next heartbeat is not due yet."""
        broker.fault = HEALTHY

    # --- steps: single messages, which also get through a fault

    def write(self):
        """Each broker that takes itself for a leader appends a record."""
        self._serial += 1
        for leader in self.leaders():
            if leader.broker.fault.appends:
                leader.append(self._serial, self.now)

    def learn(self, broker):
        """The broker applies only the next version of the metadata."""
        if broker.metadata not in (None, self.versions[-1]):
            broker.learn(self.versions[self.versions.index(broker.metadata) + 1])

    def fetch(self, broker):
        broker.fetch(is_slow=False)

    def send(self, broker):
        if broker.outbox:
            broker.send()

    def lose_response(self, broker):
        """The oldest request arrives, but the broker will repeat it."""
        if broker.outbox:
            self.do(broker.outbox[0])

    def retry(self, broker):
        """The broker repeats its oldest request on a new connection, and so overtakes the first copy."""
        if broker.outbox:
            broker.copy_in_transit = broker.outbox[0]
            broker.send()

    def late_heartbeat(self, broker):
        """One more heartbeat of a process that has ended arrives within its session."""
        if broker.epoch is None and broker.last_heartbeat and broker.id in self.versions[-1].active:
            self.do(broker.last_heartbeat)
            broker.last_heartbeat = None

    def deliver_copy(self, broker):
        if broker.copy_in_transit:
            self.do(broker.copy_in_transit)
            broker.copy_in_transit = None

    # --- steps: the controller and the operator

    def wait(self, seconds):
        for _ in range(seconds // TICK_S):
            self._tick()

    def load(self, seconds):
        """Wait while producers write a record in each tick, and count the time in which none is acknowledged."""
        for _ in range(seconds // TICK_S):
            self._tick()
            self.write()
            self._exchange()
            for ledger in self.ledgers:
                ledger.note_attempt(self._serial, TICK_S)

    def failover(self):
        for referee in self.referees:
            referee.restart_wait()
        self.controller.fail_over()

    def fence(self, broker):
        """End the session early, as crash detection does, rightly or not."""
        self.do(c.FenceBroker(broker.id))

    def demote(self, broker):
        self.do(c.DemoteBroker(broker.id))

    def demote_by_config(self, broker):
        if self.versions[-1].demoted.get(broker.id) != "true":
            self.do(c.SetConfigs(Entity("broker", str(broker.id)), (("yakt.demoted", "true"),)))

    def promote(self, broker):
        self.do(c.PromoteBroker(broker.id))

    def elect(self):
        self.do(c.ElectPreferredLeaders())

    def min_isr(self, value):
        if value != self.configured_min_isr and value <= len(self.brokers):
            self.configured_min_isr = value
            self._store_min_isr()

    def _store_min_isr(self):
        entity = Entity("broker", "") if self.setup.inherits else Entity("topic", "t")
        self.do(c.SetConfigs(entity, ((MIN_ISR, str(self.configured_min_isr)),)))

    def enable_elr(self):
        """Without a stored default of min ISR, the controller would refuse the feature."""
        if self.setup.inherits and not self.setup.elr:
            self.setup = self.setup._replace(elr=1)
            answer = self.do(c.SetFeatures((c.FeatureChange(ELR_VERSION, 1),)))
            assert answer is not None

    def move(self, replicas):
        """Reassign the first partition. That replaces a move in progress, and can grow or shrink the partition."""
        self.do(c.ReassignPartition("t", 0, replicas))

    def move_last(self, replicas):
        self.do(c.ReassignPartition("t", self.setup.partitions - 1, replicas))

    def cancel(self):
        self.do(c.CancelReassignment("t", 0))

    # --- what happens by itself

    def _note_damage(self, broker):
        for referee in self.referees:
            if broker.id in referee.row.replicas:
                referee.promise.note_damage(broker.id)

    def leaders(self):
        return [replica for broker in self.brokers.values() for replica in broker.replicas if replica.is_leader]

    def _confirm_new_leaders(self):
        """The active brokers apply the metadata, and say so. A leader's controlled shutdown waits for that."""
        for broker in self.brokers.values():
            latest = self.versions[-1]
            if broker.fault.learns and broker.epoch is not None and broker.id in latest.active:
                broker.learn(latest)
                broker.heartbeat()

    def _react(self):
        self._exchange()
        self.write()
        self._exchange()

    def _exchange(self):
        """The brokers do all that their faults allow, until the metadata stays the same."""
        running = [broker for broker in self.brokers.values() if broker.epoch is not None]
        for _ in range(ROUNDS_MAX):
            latest = self.versions[-1]
            for broker in self.brokers.values():
                broker.report_early()
            for broker in running:
                if broker.metadata is not latest and broker.fault.learns:
                    broker.learn(latest)
            for broker in running:
                if broker.fault.fetches:
                    broker.fetch(not broker.fault.keeps_up)
            for broker in running:
                while broker.outbox and broker.fault.sends:
                    broker.send()
            if latest is self.versions[-1]:
                return
        raise ViolationError("the metadata never stops changing")

    def _tick(self):
        self.now += TICK_S
        self.before_tick = self.versions[-1]
        self.controller.begin_tick()
        for broker in self.brokers.values():
            broker.heartbeat()
        self.controller.end_tick()
        self.sign_referee.check()
        check_min_isr(self)
        after_controller = self.versions[-1]
        if self.now % self.lag_check_s == 0:
            for leader in self.leaders():
                leader.drop_lagging(self.now)
        self._exchange()
        for referee in self.referees:
            referee.check_progress()
        if self.versions[-1] is after_controller:  # Otherwise the controller reacts in the next tick.
            for referee in self.move_referees:
                referee.check_writes()

    def _heal(self):
        """End all faults. Manual demotions stay, and the operator acts only where the manual says so."""
        if self.trace:
            self.trace(f"{self.now:4} s  healing")
        for broker in self.brokers.values():
            self.deliver_copy(broker)
            self.repair(broker)
            if broker.failed_directories:
                self.stop(broker)
            self.start(broker)
        self._react()
        may_await_election = self.setup.spare and self.setup.unclean
        operator_acts_at = self.now + (UNCLEAN_INTERVAL_S + TICK_S if may_await_election else 0)
        deadline = operator_acts_at + HEALING_S
        while problem := self._find_problem():
            if self.now >= deadline:
                raise ViolationError(f"after healing, {problem}")
            self._tick()
            are_active = self.versions[-1].active == {one: broker.epoch for one, broker in self.brokers.items()}
            have_reported = not any(broker.refused_reports for broker in self.brokers.values())
            if are_active and have_reported and self.now >= operator_acts_at:
                self._elect_by_hand()

    def _elect_by_hand(self):
        for number, row in enumerate(self.versions[-1].rows):
            if row.leader == NO_LEADER:
                if self.referees:
                    self.referees[number].check_needs_operator()
                logs = {
                    one: broker.replicas[number].log[-1:] for one, broker in self.brokers.items() if one in row.replicas
                }
                self.do(c.ElectLeader("t", number, unclean=True, to=max(logs, key=logs.get)))

    def _find_problem(self):
        metadata = self.versions[-1]
        if metadata.signs or "auto" in metadata.demoted.values():
            return "a sign or an automatic demotion remains"
        if any(broker.metadata is not metadata for broker in self.brokers.values()):
            return "a broker is not registered"
        if metadata.min_isr != self.configured_min_isr:
            return "the topic has not got its min ISR back"
        for number, row in enumerate(metadata.rows):
            is_recovering = row.recovery and len(row.replicas) > 1  # A leader reports its recovery only with a new ISR.
            if row.leader == NO_LEADER or len(row.isr) < len(row.replicas) or row.elr or is_recovering:
                return "a partition is not fully in sync"
            if row.adding or row.removing:
                return "a move has not ended"
            if row.leader in metadata.demoted and not metadata.demoted.keys() >= set(row.replicas):
                return "a demoted broker still leads"
            leader = self.brokers[row.leader].replicas[number]
            for broker in map(self.brokers.get, row.replicas):
                if row.directory_on(broker.id) != broker.directory:
                    return "the metadata has a wrong directory"
                if broker.replicas[number].log != leader.log[: leader.high_watermark]:
                    return "a log differs from the committed records"
        return None

    def _trace_changes(self, before, after):
        if (before.demoted, before.signs) != (after.demoted, after.signs):
            signs = {one: "+".join(names) for one, names in after.signs.items()}
            self.trace(f"{self.now:4} s      demoted={after.demoted} signs={signs}")
        if before.min_isr != after.min_isr:
            self.trace(f"{self.now:4} s      min ISR={after.min_isr}")
        for old, row in zip(before.rows, after.rows, strict=True):
            if (old.replicas, old.adding, old.removing) != (row.replicas, row.adding, row.removing):
                move = f"replicas={list(row.replicas)} adding={list(row.adding)} removing={list(row.removing)}"
                self.trace(f"{self.now:4} s      {row.name} {move}")
            if (old.leader_epoch, old.isr, old.elr) != (row.leader_epoch, row.isr, row.elr):
                ends = {one: len(broker.replicas[row.partition].log) for one, broker in self.brokers.items()}
                state = f"leader={row.leader} epoch={row.leader_epoch} isr={list(row.isr)} elr={list(row.elr)}"
                self.trace(f"{self.now:4} s      {row.name} {state} log ends={ends}")
