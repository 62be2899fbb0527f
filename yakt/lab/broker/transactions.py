"""The transaction coordinators of all brokers, in version 1 of Kafka's transactions (KIP-98, KIP-360). Pure.

A transactional id belongs to a partition of `__transaction_state`, whose leader is its coordinator. The state is kept
here and not in that topic, but it changes only while the partition could take a write.

A transaction ends in two steps. First the outcome is decided (PrepareCommit or PrepareAbort), and the client is
answered. Then a marker is written to each of its partitions, again and again if leaders fail. When all markers are
below their high watermarks, the transaction is complete, and the producer may begin the next one.

A transaction that times out is aborted with a higher epoch, which fences its producer. A default Kafka 4 cluster has
version 2 of transactions (KIP-890), and is more lenient to producers that use it: they may abort the timed-out
transaction, learn the new epoch from the response, and continue. Version 1 cannot tell a producer its new epoch. So a
producer that `survives_timeouts` keeps its epoch here, and may do nothing but abort until it has done so. Its late
records are still refused, because after the marker each partition asks `verify` again.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from math import ceil, inf

import attrs

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import NO_PRODUCER, Marker, ProducedBatch, marker_batch
from yakt.lab.broker.coordinator import hash_of
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.partition import Partition
from yakt.metadata.rows import PartitionKey

EPOCH_MAX = 2**15 - 2
"""A producer that would reach the next epoch gets a new id. That epoch is kept for the marker that fences it."""
MEMORY = 64 * 1024 * 1024
"""The memory for transactional ids, in bytes. Beyond that, the oldest ids without an open transaction expire."""
ID_OVERHEAD = 1000


class TransactionState(Enum):
    """The values are Kafka's names."""

    EMPTY = "Empty"
    ONGOING = "Ongoing"
    PREPARE_COMMIT = "PrepareCommit"
    PREPARE_ABORT = "PrepareAbort"
    COMPLETE_COMMIT = "CompleteCommit"
    COMPLETE_ABORT = "CompleteAbort"


_PREPARED = {True: TransactionState.PREPARE_COMMIT, False: TransactionState.PREPARE_ABORT}
_COMPLETE = {True: TransactionState.COMPLETE_COMMIT, False: TransactionState.COMPLETE_ABORT}
"""The keys say whether the transaction commits."""


@attrs.define(eq=False)
class Transaction:
    """A transactional id, with its producer and its last transaction."""

    id: str
    hash: int
    producer_id: int
    epoch: int = -1
    bumped_from: tuple[int, int] | None = None
    """The id and epoch that the producer sent in its last InitProducerId, so that a retry gets the same response."""
    timeout_ms: int = 0
    state: TransactionState = TransactionState.EMPTY
    started_ms: int = -1
    expires_at: float = inf
    survives_timeouts: bool = False
    """Whether the producer would use version 2 of transactions with Kafka 4. See the module's docstring."""
    must_abort: bool = False
    """Whether the coordinator has aborted the transaction without fencing its producer, which has yet to abort it."""
    partitions: dict[PartitionKey, tuple[ProducedBatch, int] | None] = attrs.Factory(dict)
    """The partitions that still need a marker. Once it is appended, the value is the marker and the leader epoch."""

    @property
    def is_ending(self) -> bool:
        return self.state in _PREPARED.values()


class Transactions:
    """The state of all transactional ids. `now` is in seconds.

    A method that raises RequestError has changed nothing, unless it says so. `on_marker` is called for each marker that
    is committed. `wall_ms` returns the time of day. Timeouts are checked every `check_s` seconds.
    """

    def __init__(
        self,
        partitions: Mapping[PartitionKey, Partition],
        on_marker: Callable[[Partition, ProducedBatch], None],
        wall_ms: Callable[[], int],
        check_s: float,
    ) -> None:
        self.by_id: dict[str, Transaction] = {}
        self.homes: Sequence[Partition] = ()
        """The partitions of `__transaction_state`. Call `advance` after any change of a partition or a broker."""
        self.deadline = inf
        """When to call `advance` at the latest."""
        self._partitions, self._on_marker, self._wall_ms, self._check_s = partitions, on_marker, wall_ms, check_s
        self._unfinished: dict[Transaction, None] = {}
        self._used = 0

    def home(self, id_hash: int) -> Partition | None:
        """The partition whose leader coordinates an id, if that leader runs."""
        home = self.homes[id_hash % len(self.homes)] if self.homes else None
        return home if home is not None and home.is_served else None

    def find(self, broker_id: int, transactional_id: str) -> Transaction | None:
        """The transactional id, if it exists. Raises RequestError if this broker is not its coordinator."""
        if not transactional_id:
            raise RequestError(ErrorCode.INVALID_REQUEST)
        home = self.home(hash_of(transactional_id))
        if home is None or home.row.leader != broker_id:
            raise RequestError(ErrorCode.NOT_COORDINATOR)
        return self.by_id.get(transactional_id)

    # --- requests, which have passed `find`

    def init(
        self, now: float, transactional_id: str, timeout_ms: int, had: tuple[int, int], new_id: Callable[[], int]
    ) -> Transaction:
        """InitProducerId, from a producer that `had` this id and epoch, or -1 for both. Raises RequestError.

        An open transaction is aborted, which fences its producer. The caller is then told to ask again.
        """
        found = self.by_id.get(transactional_id)
        is_new = found is None or had[0] == NO_PRODUCER
        if found is not None:
            if not is_new and had[0] != found.producer_id and had != found.bumped_from:
                raise RequestError(ErrorCode.PRODUCER_FENCED)
            if found.state is TransactionState.ONGOING:
                self._check_writable(found.hash)
                self._fence(found)
                self.advance(now)
                raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)
            if found.is_ending:
                raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)
            if not is_new and had not in ((found.producer_id, found.epoch), found.bumped_from):
                raise RequestError(ErrorCode.PRODUCER_FENCED)
        self._check_writable(hash_of(transactional_id))
        found = found or self._create(transactional_id, new_id())
        if is_new or had != found.bumped_from:
            if found.epoch >= EPOCH_MAX:
                found.producer_id, found.epoch = new_id(), -1
            found.epoch += 1
            found.bumped_from = None if is_new else had
        found.state, found.timeout_ms, found.started_ms = TransactionState.EMPTY, timeout_ms, -1
        found.must_abort = False
        return found

    def add(self, now: float, transactional_id: str, producer: tuple[int, int], keys: Iterable[PartitionKey]) -> None:
        """AddPartitionsToTxn and AddOffsetsToTxn. The first of them begins a transaction. Raises RequestError."""
        found = self._of_producer(transactional_id, producer)
        if found.is_ending:
            raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)
        if found.must_abort:  # otherwise the producer could commit the second half of its transaction
            raise RequestError(ErrorCode.TRANSACTION_ABORTABLE)
        added = {key: None for key in keys if key not in found.partitions}
        if added or found.state is not TransactionState.ONGOING:
            self._check_writable(found.hash)
        found.partitions.update(added)
        if found.state is not TransactionState.ONGOING:
            found.state, found.started_ms = TransactionState.ONGOING, self._wall_ms()
            found.expires_at = ceil((now + found.timeout_ms / 1000) / self._check_s) * self._check_s
            self._unfinished[found] = None
            self.deadline = min(self.deadline, found.expires_at)

    def end(self, now: float, transactional_id: str, producer: tuple[int, int], *, is_commit: bool) -> None:
        """EndTxn, which may be repeated. Raises RequestError."""
        found = self._of_producer(transactional_id, producer)
        if found.state is TransactionState.ONGOING:
            self._check_writable(found.hash)
            found.state = _PREPARED[is_commit]
            self.advance(now)
        elif found.state is _PREPARED[is_commit]:
            raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)
        elif found.state is not _COMPLETE[is_commit]:
            raise RequestError(ErrorCode.INVALID_TXN_STATE)
        found.must_abort = False

    def verify(self, transactional_id: str, producer: tuple[int, int], key: PartitionKey) -> None:
        """Raise RequestError unless the partition is in the producer's open transaction (KIP-890, part 1).

        A leader asks this before the first write of a transaction, so that no record can come after its marker.
        """
        if self.home(hash_of(transactional_id)) is None:
            raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        found = self._of_producer(transactional_id, producer)
        if found.is_ending:
            raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)
        if key not in found.partitions:
            raise RequestError(ErrorCode.TRANSACTION_ABORTABLE, "Partition was not added to the transaction")

    # --- injected errors

    def fence(self, now: float, transactional_id: str, producer: tuple[int, int]) -> None:
        """Fence a producer and abort its open transaction, as a successor would. Raises RequestError."""
        found = self._of_producer(transactional_id, producer)
        self._check_writable(found.hash)
        if found.state is TransactionState.ONGOING:
            self._fence(found)
            self.advance(now)
        else:
            found.epoch += 1
            found.bumped_from = None

    def abort(self, now: float, transactional_id: str, producer: tuple[int, int]) -> None:
        """Abort a producer's open transaction. The producer may continue once it aborts too. Raises RequestError."""
        found = self._of_producer(transactional_id, producer)
        self._check_writable(found.hash)
        if found.state is TransactionState.ONGOING:
            found.state = TransactionState.PREPARE_ABORT
            found.must_abort = True
            self.advance(now)

    # --- time and markers

    def advance(self, now: float) -> None:
        """Abort the transactions that have timed out, and write the markers whose partitions are available."""
        self.deadline = inf
        for found in list(self._unfinished):
            home = self.home(found.hash)
            if home is None:
                continue
            if not found.is_ending and found.expires_at > now:
                self.deadline = min(self.deadline, found.expires_at)
            elif not found.is_ending and home.has_enough_replicas:
                self._time_out(found)
            if found.is_ending:
                is_commit = found.state is TransactionState.PREPARE_COMMIT
                for key in list(found.partitions):
                    if self._mark(found, key, Marker(is_commit, home.row.leader_epoch)):
                        del found.partitions[key]
                if not found.partitions and home.has_enough_replicas:
                    found.state = _COMPLETE[is_commit]
                    del self._unfinished[found]

    def _mark(self, found: Transaction, key: PartitionKey, marker: Marker) -> bool:
        """Write a marker to a partition, as a producer with acks=all would. Returns whether it is committed."""
        partition, written = self._partitions.get(key), found.partitions[key]
        if partition is None:
            return True
        if not partition.is_served:
            return False
        if written is None or partition.acknowledgement(*written) not in (None, ErrorCode.NONE):
            batch = marker_batch(found.producer_id, found.epoch, marker, self._wall_ms())
            try:
                written = found.partitions[key] = partition.append(batch, needs_isr=True), partition.row.leader_epoch
            except RequestError as exc:  # any other error says that a later marker was written by hand
                found.partitions[key] = None
                return exc.code is not ErrorCode.NOT_ENOUGH_REPLICAS
        if partition.acknowledgement(*written) is not ErrorCode.NONE:
            return False
        self._on_marker(partition, written[0])
        return True

    def _time_out(self, found: Transaction) -> None:
        if found.survives_timeouts:
            found.state, found.must_abort = TransactionState.PREPARE_ABORT, True
        else:
            self._fence(found)

    def _fence(self, found: Transaction) -> None:
        """Abort with a higher epoch. Each partition refuses the old producer as soon as it has the marker."""
        found.state, found.epoch, found.bumped_from = TransactionState.PREPARE_ABORT, found.epoch + 1, None

    def _of_producer(self, transactional_id: str, producer: tuple[int, int]) -> Transaction:
        found = self.by_id.get(transactional_id)
        if found is None or found.producer_id != producer[0]:
            raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
        if found.epoch != producer[1] or found.epoch > EPOCH_MAX:
            raise RequestError(ErrorCode.PRODUCER_FENCED)
        return found

    def _check_writable(self, id_hash: int) -> None:
        home = self.home(id_hash)
        if home is None or not home.has_enough_replicas:
            raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

    def _create(self, transactional_id: str, producer_id: int) -> Transaction:
        while self._used >= MEMORY:
            oldest = next((one for one in self.by_id.values() if one not in self._unfinished), None)
            if oldest is None:
                raise RequestError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
            self._used -= ID_OVERHEAD + len(self.by_id.pop(oldest.id).id)
        self._used += ID_OVERHEAD + len(transactional_id)
        made = self.by_id[transactional_id] = Transaction(transactional_id, hash_of(transactional_id), producer_id)
        return made
