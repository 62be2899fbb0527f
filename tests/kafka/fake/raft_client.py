"""How a broker replicates the metadata log: its requests, and its reaction to every response.

The rules are those of Kafka's `KafkaRaftClient` for observers, checked in its order. A response on which a broker exits
raises ExitedError. `BrokerHealth` records those that it ignores, and those that are wrong although it accepts them.
"""

from collections.abc import Mapping

import attrs
import google_crc32c

from tests.kafka.fake.health import BrokerHealth, ExitedError
from tests.kafka.fake.metadata_loader import MetadataLoader
from yakt.batch import HEAD_SIZE, RecordBatch, Voters
from yakt.errors import CodecError
from yakt.ids import Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID
from yakt.kafka.messages import fetch as wire
from yakt.net.address import Address
from yakt.wire.batch import batch_size, read_batch, split

LISTENER = "CONTROLLER"
MAX_BYTES = 8 << 20
WAIT_MS = 500
_RECORD_COUNT_AT, _LAST_DELTA_AT = 57, 23


@attrs.define(eq=False)
class RaftClient:
    """One broker's metadata log, and what it knows of the quorum.

    `static` is `controller.quorum.voters`, by id. Without it, the broker has `bootstrap` servers, and looks up the
    voters in the log.
    """

    broker_id: int
    cluster_id: str
    directory_id: Uuid
    loader: MetadataLoader
    static: Mapping[int, Address] = attrs.Factory(dict)
    bootstrap: tuple[Address, ...] = ()
    listener: str = LISTENER
    version: int = 17
    epoch: int = 0
    leader_id: int | None = None
    leader_address: Address | None = None
    start_offset: int = 0
    snapshot_epoch: int = 0
    batches: list[RecordBatch] = attrs.Factory(list)
    loaded: int = 0
    """How many batches the loader has applied."""
    high_watermark: int = -1
    voters: dict[int, Address] | None = None
    """The voters in the newest VotersRecord, which override the static ones."""
    snapshot_voters: dict[int, Address] | None = None
    fetching: tuple[int, int] | None = None
    """The end offset and epoch of the snapshot that it is fetching."""
    snapshot_part: bytearray = attrs.Factory(bytearray)
    snapshots_fetched: int = 0
    truncated: int = 0

    @property
    def health(self) -> BrokerHealth:
        return self.loader.health

    @property
    def end_offset(self) -> int:
        return self.batches[-1].end_offset if self.batches else self.start_offset

    @property
    def last_epoch(self) -> int:
        return self.batches[-1].leader_epoch if self.batches else self.snapshot_epoch

    @property
    def controller(self) -> Address | None:
        """The address for everything but Fetch. A broker looks up the leader's id in the voter set for it."""
        known = self.static if self.voters is None else self.voters
        return None if self.leader_id is None else known.get(self.leader_id)

    # --- Requests

    def request(self) -> wire.FetchRequest | wire.FetchSnapshotRequest:
        """The next request."""
        if self.fetching is not None:
            end, epoch = self.fetching
            snapshot_part = wire.FetchSnapshotPartition(
                0, self.epoch, wire.FetchedSnapshotId(end, epoch), len(self.snapshot_part), self.directory_id
            )
            return wire.FetchSnapshotRequest(
                self.cluster_id, self.broker_id, MAX_BYTES, (wire.FetchSnapshotTopic(METADATA_TOPIC, (snapshot_part,)),)
            )
        partition = wire.FetchPartition(
            current_leader_epoch=self.epoch,
            fetch_offset=self.end_offset,
            last_fetched_epoch=self.last_epoch,
            replica_directory_id=self.directory_id,
            high_watermark=self.high_watermark if self.version >= 18 else wire.FetchPartition().high_watermark,
        )
        return wire.FetchRequest(
            cluster_id=self.cluster_id,
            replica_state=wire.FetchReplicaState(self.broker_id),
            max_wait_ms=WAIT_MS,
            max_bytes=MAX_BYTES,
            topics=(wire.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),),
        )

    # --- Responses

    def on_fetch(self, answer: wire.FetchResponse) -> bool:
        """Handle the response to a Fetch. Returns False if the request counts as failed, so that the next Fetch goes
        to another node. Raises ExitedError."""
        if answer.error_code:
            return self._handle_error(answer.error_code)
        if len(answer.responses) != 1 or answer.responses[0].topic_id != METADATA_TOPIC_ID:
            return self._ignore("a response for another topic is ignored")
        partitions = answer.responses[0].partitions
        if len(partitions) != 1 or partitions[0].partition_index != 0:
            return self._ignore("a response for another partition is ignored")
        [found] = partitions
        endpoints = {node.node_id: Address(node.host, node.port) for node in answer.node_endpoints}
        leader = found.current_leader
        handled = self._handle_leader(found.error_code, leader.leader_id, leader.leader_epoch, endpoints)
        if handled is not None:
            return handled
        if found.error_code:
            return False
        if self.leader_id is None:
            raise ExitedError("IllegalStateException: records without a known leader")
        if found.diverging_epoch.epoch >= 0:
            self._truncate(found.diverging_epoch.epoch, found.diverging_epoch.end_offset)
        elif found.snapshot_id.epoch >= 0 or found.snapshot_id.end_offset >= 0:
            if found.snapshot_id.epoch < 0 or found.snapshot_id.end_offset < 0:
                return self._ignore(f"half a snapshot id: {found.snapshot_id}")
            self._begin_snapshot(found.snapshot_id.end_offset, found.snapshot_id.epoch)
        elif not self._append(found.records or b""):
            return True
        else:
            self._advance(found.high_watermark)
        self.health.stuck = None
        return True

    def _handle_error(self, error: int) -> bool:
        if error == 31:
            raise ExitedError("ClusterAuthorizationException")
        return (
            self._ignore(f"error {error} for the whole request")
            if error == ErrorCode.INCONSISTENT_CLUSTER_ID
            else False
        )

    def _handle_leader(self, error: int, leader: int, epoch: int, endpoints: Mapping[int, Address]) -> bool | None:
        """`KafkaRaftClient.maybeHandleCommonResponse`. None: the records of the response are handled."""
        if epoch < self.epoch or error == 75:
            return self._ignore(f"a response of epoch {epoch}, error {error}, in epoch {self.epoch}", handled=True)
        if epoch > self.epoch or error in (74, 6):
            if epoch == self.epoch and leader >= 0 and self.leader_id not in (None, leader):
                raise ExitedError(f"IllegalStateException: leaders {self.leader_id} and {leader} of epoch {epoch}")
            if epoch > self.epoch:
                self.epoch, self.leader_id, self.leader_address, self.fetching = epoch, None, None, None
            if leader >= 0 and self.leader_id is None:
                self._follow(leader, endpoints)
            return True
        if leader >= 0 and self.leader_id is None:
            self._follow(leader, endpoints)
            return None if error == 0 else True
        if error == 8:
            return False
        if error == 42:
            raise ExitedError("IllegalStateException: invalid request")
        if leader >= 0 and leader != self.leader_id:
            self.health.undetected.append(f"leaders {self.leader_id} and {leader} of epoch {epoch}")
        return None

    def _follow(self, leader: int, endpoints: Mapping[int, Address]) -> None:
        address = endpoints.get(leader) or (self.static if self.voters is None else self.voters).get(leader)
        if address is None:
            raise ExitedError(f"IllegalArgumentException: leader {leader} without an endpoint")
        self.leader_id, self.leader_address = leader, address

    def _ignore(self, why: str, *, handled: bool = False) -> bool:
        self.health.stuck = why
        return handled

    def _truncate(self, epoch: int, end_offset: int) -> None:
        """`ReplicatedLog.truncateToEndOffset`."""
        if end_offset < self.high_watermark:
            raise ExitedError(f"KafkaException: truncation to {end_offset}, below high watermark {self.high_watermark}")
        at = end_offset
        if epoch:
            before = [batch for batch in self.batches if batch.leader_epoch <= epoch]
            own_end = before[-1].end_offset if before else self.start_offset
            at = min(own_end, end_offset) if before and before[-1].leader_epoch == epoch else own_end
        while self.batches and self.batches[-1].end_offset > at:
            if self.batches[-1].base_offset < self.high_watermark:
                raise ExitedError(f"a batch below high watermark {self.high_watermark} truncated")
            self.batches.pop()
        self.voters = self.snapshot_voters  # truncated VotersRecords no longer count
        for batch in self.batches:
            self._update_voters(batch)
        self.truncated += 1

    # --- Records

    def _append(self, data: bytes) -> bool:
        """Append the records of a response. Returns False if the broker ignores them."""
        position = 0
        while position < len(data):
            at = int.from_bytes(data[position : position + 8], signed=True)
            try:
                size = batch_size(data, position)
            except CodecError:
                return self._ignore(f"no batch at {position}")
            if size is None or position + size > len(data):
                break  # an incomplete last batch is ignored
            body = data[position + HEAD_SIZE : position + size]
            crc = int.from_bytes(data[position + 17 : position + HEAD_SIZE])
            if google_crc32c.value(body) != crc:
                return self._ignore(f"CorruptRecordException: the CRC of the batch at {at}")
            count = int.from_bytes(data[position + _RECORD_COUNT_AT : position + _RECORD_COUNT_AT + 4])
            delta = int.from_bytes(data[position + _LAST_DELTA_AT : position + _LAST_DELTA_AT + 4])
            if count != delta + 1:
                return self._ignore(f"the batch at {at} has {count} records, but {delta + 1} offsets")
            try:
                batch = read_batch(data, position)
            except CodecError as exc:
                raise ExitedError(f"SerializationException: {exc}") from None
            assert batch is not None
            if batch.leader_epoch > self.epoch:
                return self._ignore(f"a batch of epoch {batch.leader_epoch} in epoch {self.epoch}")
            if batch.base_offset < self.end_offset:
                raise ExitedError(f"UnexpectedAppendOffsetException: {batch.base_offset}, end {self.end_offset}")
            if batch.base_offset > self.end_offset:
                self.health.undetected.append(f"a gap: {batch.base_offset} after {self.end_offset}")
            if batch.leader_epoch < self.last_epoch:
                self.health.undetected.append(f"epoch {batch.leader_epoch} after {self.last_epoch}")
            self.batches.append(batch)
            self._update_voters(batch)
            position += size
        return True

    def _update_voters(self, batch: RecordBatch) -> None:
        for record in batch.control:
            if isinstance(record, Voters):
                self.voters = {
                    voter.id: Address(point.host, point.port)
                    for voter in record.voters
                    for point in voter.endpoints
                    if point.name.upper() == self.listener
                }

    def _advance(self, told: int) -> None:
        if told < 0:
            return  # the leader does not know it yet
        new = min(self.end_offset, told)
        if new < self.high_watermark:
            raise ExitedError(f"IllegalArgumentException: high watermark {new} after {self.high_watermark}")
        self.high_watermark = new
        while self.loaded < len(self.batches) and self.batches[self.loaded].end_offset <= new:
            self.loader.load(self.batches[self.loaded])
            self.loaded += 1

    # --- Snapshots

    def _begin_snapshot(self, end_offset: int, epoch: int) -> None:
        if (end_offset, epoch) == (0, 0):
            self.health.undetected.append("the snapshot 0-0 must not be served")
        self.fetching = (end_offset, epoch)
        self.snapshot_part.clear()

    def on_fetch_snapshot(self, answer: wire.FetchSnapshotResponse) -> bool:
        """Handle the response to a FetchSnapshot, as `on_fetch` does."""
        if answer.error_code:
            return self._handle_error(answer.error_code)
        partitions = [
            snapshot_part
            for topic in answer.topics
            if topic.name == METADATA_TOPIC
            for snapshot_part in topic.partitions
        ]
        if not partitions:
            return self._ignore("a response for another topic is ignored")
        found = partitions[0]
        endpoints = {node.node_id: Address(node.host, node.port) for node in answer.node_endpoints}
        leader = found.current_leader
        handled = self._handle_leader(found.error_code, leader.leader_id, leader.leader_epoch, endpoints)
        if handled is not None:
            return handled
        if found.error_code == 98 or found.snapshot_id.end_offset < 0 or found.snapshot_id.epoch < 0:
            self.fetching = None  # the next Fetch names a newer one
            return True
        if self.fetching is None or (found.snapshot_id.end_offset, found.snapshot_id.epoch) != self.fetching:
            raise ExitedError(f"IllegalStateException: snapshot {found.snapshot_id}, asked for {self.fetching}")
        if found.position != len(self.snapshot_part):
            raise ExitedError(f"IllegalStateException: position {found.position}, asked for {len(self.snapshot_part)}")
        self.snapshot_part += found.unaligned_records or b""
        if len(self.snapshot_part) > found.size:
            raise ExitedError(f"IllegalStateException: {len(self.snapshot_part)} bytes of a snapshot of {found.size}")
        if len(self.snapshot_part) == found.size:
            self._install(*self.fetching)
        self.health.stuck = None
        return True

    def _install(self, end_offset: int, epoch: int) -> None:
        if (epoch, end_offset) <= (self.last_epoch, self.end_offset):
            raise ExitedError(f"IllegalStateException: snapshot {end_offset}-{epoch} is not ahead of its log")
        try:
            batches = split(bytes(self.snapshot_part))
        except CodecError as exc:
            raise ExitedError(f"the snapshot is invalid: {exc}") from None
        if not batches or not batches[0].control or not batches[-1].control:
            raise ExitedError("IllegalStateException: a snapshot without header or footer")
        self.fetching = None
        self.snapshots_fetched += 1
        self.batches.clear()
        self.loaded = 0
        self.start_offset, self.snapshot_epoch = end_offset, epoch
        self.loader.reset()
        for batch in batches:
            self._update_voters(batch)
            self.loader.load(batch)
        self.snapshot_voters = self.voters
        self.loader.end_offset = end_offset
        self.high_watermark = max(self.high_watermark, end_offset)
