"""One partition with the logs of its replicas: copying, the high watermark, and the ISR that its leader wants. Pure.

The controller decides who leads and who is in sync; `Partition.update` takes its decisions. Copying takes no time:
after each change, every follower that can copy has the log of its leader.
"""

from collections.abc import Callable, Collection

import attrs

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import ProducedBatch
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import Log, RecordMemory
from yakt.lab.broker.segments import KEEP_ALL
from yakt.metadata.rows import RECOVERED, PartitionRow


@attrs.define
class BrokerStates:
    """What replication depends on, for all brokers."""

    simulated: Collection[int]
    """Other brokers may be registered too, for example by hand. They never copy."""
    running: set[int] = attrs.Factory(set)
    """The brokers that are serving and are not paused."""
    lagging: set[int] = attrs.Factory(set)
    active: set[int] = attrs.Factory(set)
    """The controller lets them join an ISR: they are neither fenced nor shutting down."""

    def copies(self, broker_id: int) -> bool:
        """Whether its replicas follow their leaders."""
        return broker_id in self.running and broker_id not in self.lagging

    def is_behind(self, broker_id: int) -> bool:
        """Whether leaders remove it from their ISRs. One that is down or paused stays until it is fenced."""
        return broker_id in self.lagging or broker_id not in self.simulated


class Partition:
    """`watchers` are called whenever a request that waits for this partition should look again."""

    def __init__(self, row: PartitionRow, min_isr: int, brokers: BrokerStates, memory: RecordMemory) -> None:
        self.row = row
        self.logs: dict[int, Log] = {}
        self.policy = KEEP_ALL
        self.watchers: set[Callable[[], None]] = set()
        self._brokers = brokers
        self._memory = memory
        self._min_isr = min_isr
        self._leadership = (-1, -1)
        """The leader and the leader epoch."""
        self._leads_since = -1
        """The first epoch of the present leader."""
        self.epoch_start_offset = 0
        """The offset at which the leader epoch begins."""
        self._copied: dict[int, int] = {}
        """How far each follower has copied from this leader. The end of its log may be from an earlier one."""
        self._joining: tuple[int, ...] = ()
        """Replicas that the leader has asked to add to the ISR. The controller may have done so already."""
        self.update(row, min_isr)

    def update(self, row: PartitionRow, min_isr: int) -> None:
        """Take the partition as the controller has it now. Also call this when the state of a broker has changed."""
        if row.partition_epoch != self.row.partition_epoch:
            self._joining = ()
        self.row, self._min_isr = row, min(min_isr, len(row.replicas))
        for broker_id in self.logs.keys() - set(row.replicas):
            self.logs.pop(broker_id).clear()
            self._copied.pop(broker_id, None)
        for broker_id in set(row.replicas) - self.logs.keys():
            self.logs[broker_id] = Log(self._memory)
        if (row.leader, row.leader_epoch) != self._leadership:
            if row.leader != self._leadership[0]:
                self._leads_since, self._copied = row.leader_epoch, {}
            self._leadership = row.leader, row.leader_epoch
            if row.leader in self.logs:
                self.log.begin_epoch(row.leader_epoch)
                self.epoch_start_offset = self.log.end_offset
        self._replicate()

    @property
    def log(self) -> Log:
        """The log of the leader."""
        return self.logs[self.row.leader]

    @property
    def is_served(self) -> bool:
        """Whether it has a leader that runs."""
        return self.row.leader in self._brokers.running

    @property
    def has_enough_replicas(self) -> bool:
        """Whether its ISR is large enough for writes with acks=all."""
        return len(self.row.isr) >= self._min_isr

    def check_leader(self, broker_id: int, leader_epoch: int = -1) -> None:
        """Raise RequestError unless this broker leads, and in this epoch if a client names one (KIP-320)."""
        self.check_replica(broker_id, leader_epoch)
        if broker_id != self.row.leader:
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def check_replica(self, broker_id: int, leader_epoch: int = -1) -> None:
        """Like `check_leader`, for a request that a follower answers too."""
        if broker_id not in self.logs:
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if leader_epoch not in (-1, self.row.leader_epoch):
            is_old = leader_epoch < self.row.leader_epoch
            raise RequestError(ErrorCode.FENCED_LEADER_EPOCH if is_old else ErrorCode.UNKNOWN_LEADER_EPOCH)

    # --- records

    def append(self, sent: ProducedBatch, *, needs_isr: bool, now_ms: int = 0) -> ProducedBatch:
        """Append at the leader; see `Log.append`. `needs_isr` stands for acks=all. Raises RequestError."""
        if needs_isr and not self.has_enough_replicas:
            why = f"The ISR of {self.row.name} is {list(self.row.isr)}, but min.insync.replicas is {self._min_isr}."
            raise RequestError(ErrorCode.NOT_ENOUGH_REPLICAS, why)
        batch = self.log.append(sent, self.policy, now_ms)
        self._replicate()
        return batch

    def acknowledgement(self, batch: ProducedBatch, leader_epoch: int) -> ErrorCode | None:
        """The answer to acks=all for a batch that was appended in this epoch; None while it has to wait."""
        if self._leads_since > leader_epoch:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        if self.log.high_watermark < batch.end_offset:
            return None
        return ErrorCode.NONE if self.has_enough_replicas else ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND

    def delete_records(self, offset: int) -> None:
        """Remove the records below an offset, which is at most the high watermark."""
        self.log.trim(offset)
        self._replicate()

    def independent_logs(self, *, with_stopped: bool = False) -> list[Log]:
        """The logs that do not copy from a leader now, and so have to be cleaned one by one."""
        found = []
        for broker_id, log in self.logs.items():
            follows = self.is_served and broker_id != self.row.leader and self._brokers.copies(broker_id)
            if not follows and (with_stopped or broker_id in self._brokers.running):
                found.append(log)
        return found

    def take_cleaning(self) -> None:
        """Retention or compaction has changed one of `independent_logs`: let followers and waiting fetches see that."""
        self._replicate()

    def _replicate(self) -> None:
        row = self.row
        if self.is_served:
            log = self.log
            followers = [one for one in row.replicas if one != row.leader and self._brokers.copies(one)]
            self._copied.update(dict.fromkeys((row.leader, *followers), log.end_offset))
            if self.has_enough_replicas:  # otherwise the high watermark stands still (KIP-966)
                copied_by_all = min(self._copied.get(one, 0) for one in (*row.isr, *self._joining))
                log.high_watermark = max(log.high_watermark, copied_by_all)
            for follower in followers:
                self.logs[follower].copy(log)
        self.wake_watchers()

    def wake_watchers(self) -> None:
        """Let the requests that wait for this partition look again."""
        for watcher in self.watchers:
            watcher()

    # --- the ISR

    def wanted_isr(self) -> tuple[int, ...] | None:
        """The ISR that the leader has to ask the controller for; None if there is nothing to ask.

        A leader that was elected uncleanly first reports that it has recovered, with the ISR as it is (KIP-704).
        """
        row, brokers = self.row, self._brokers
        if row.leader not in brokers.running:
            return None
        if row.recovery != RECOVERED:
            return row.isr
        staying = [one for one in row.isr if one == row.leader or not brokers.is_behind(one)]
        joining = [one for one in row.replicas if one not in row.isr and brokers.copies(one) and one in brokers.active]
        wanted = (*staying, *joining)
        return None if wanted == row.isr else wanted

    def begin_isr_change(self, isr: tuple[int, ...]) -> None:
        """The leader asks for this ISR. From now on, the high watermark waits for its new members too."""
        self._joining = tuple({*self._joining, *isr} - set(self.row.isr))

    def end_isr_change(self) -> None:
        """The controller has answered, and `update` has been called with whatever it has changed."""
        self._joining = ()
        self._replicate()
