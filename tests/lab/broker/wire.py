"""A client that sends single requests, so that tests see exactly what a broker answers."""

import socket
import ssl
from pathlib import Path
from typing import Any, Self

from tests.lab.broker.records import committed, decoded
from tests.support.polling import eventually
from yakt.kafka import codec
from yakt.kafka.apis import Api
from yakt.kafka.messages import fetch
from yakt.lab.broker import apis
from yakt.lab.broker.messages import descriptions, groups, logs, offsets
from yakt.lab.dev.configs import dev_configs
from yakt.net.address import Address

WAIT_S = 120.0


class Wire:
    """One connection. Partition 0 is meant wherever a topic is named."""

    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection(Address.parse(address), WAIT_S)
        self._input = self.socket.makefile("rb")
        self._sent: list[tuple[Api, int]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc: object) -> None:
        self._input.close()
        self.socket.close()

    def start_tls(self, context: ssl.SSLContext) -> None:
        self._input.close()
        self.socket = context.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self._input = self.socket.makefile("rb")

    def send_frame(self, frame: bytes) -> None:
        self.socket.sendall(len(frame).to_bytes(4) + frame)

    def receive_frame(self) -> bytes | None:
        """The next frame; None if the broker has closed the connection."""
        try:
            size = self._input.read(4)
        except ConnectionResetError:
            return None
        return self._input.read(int.from_bytes(size)) if size else None

    def send(self, api: Api, body: Any, version: int | None = None) -> None:
        """Send a request, by default of the highest version. `receive` returns the response."""
        version = api.max_version if version is None else version
        self.send_frame(codec.encode_request(api, version, 7, "wire", codec.at_version(api.request, body, version)))
        self._sent.append((api, version))

    def receive(self) -> Any:
        """The response to the last request; None if the broker has closed the connection."""
        frame = self.receive_frame()
        return None if frame is None else codec.decode_response(*self._sent.pop(), frame)[1]

    def ask(self, api: Api, body: Any, version: int | None = None) -> Any:
        self.send(api, body, version)
        return self.receive()

    def ask_together(self, api: Api, bodies: list[Any]) -> list[Any]:
        """Send these requests in one write, and return their responses."""
        frames = [codec.encode_request(api, api.max_version, 7, "wire", body) for body in bodies]
        self.socket.sendall(b"".join(len(frame).to_bytes(4) + frame for frame in frames))
        self._sent += [(api, api.max_version)] * len(bodies)
        return [self.receive() for _ in bodies]

    def metadata(self, *topics: str, creates: bool = False) -> descriptions.MetadataResponse:
        asked = tuple(descriptions.MetadataRequestTopic(name=name) for name in topics)
        return self.ask(apis.METADATA, descriptions.MetadataRequest(asked, creates))

    def send_records(self, topic: str, records: bytes, acks: int = -1, timeout_ms: int = 100_000) -> None:
        data = logs.ProduceTopic(topic, partition_data=(logs.ProducePartition(0, records),))
        self.send(apis.PRODUCE, logs.ProduceRequest(None, acks, timeout_ms, (data,)), 12)

    def produced(self) -> tuple[int, int]:
        """The error code and offset in the response to `send_records`."""
        result = self.receive().responses[0].partition_responses[0]
        return result.error_code, -1 if result.error_code else result.base_offset

    def produce(self, topic: str, records: bytes, acks: int = -1, timeout_ms: int = 100_000) -> tuple[int, int]:
        self.send_records(topic, records, acks, timeout_ms)
        return self.produced()

    def send_fetch(
        self, topic: str, offset: int = 0, wait_ms: int = 0, min_bytes: int = 1, isolation: int = 0, **more: int
    ) -> None:
        asked = fetch.FetchPartition(**{"fetch_offset": offset, "partition_max_bytes": 2**24, **more})
        topics = (fetch.FetchTopic(topic, partitions=(asked,)),)
        self.send(
            apis.FETCH,
            fetch.FetchRequest(max_wait_ms=wait_ms, min_bytes=min_bytes, isolation_level=isolation, topics=topics),
            12,
        )

    def fetch(self, topic: str, offset: int = 0, **more: int) -> fetch.FetchPartitionResult:
        self.send_fetch(topic, offset, **more)
        return self.receive().responses[0].partitions[0]

    def values(self, topic: str, offset: int = 0) -> list[bytes]:
        result = self.fetch(topic, offset)
        assert result.error_code == 0
        return [value for _, value in decoded(result.records)]

    def stable_values(self, topic: str, offset: int = 0) -> list[bytes]:
        """What a consumer with read_committed sees."""
        values = []
        while (result := self.fetch(topic, offset, isolation=1)).records:  # a real broker reads one segment at a time
            aborted = [(one.producer_id, one.first_offset) for one in result.aborted_transactions or ()]
            values += [value for _, value in committed(result.records, aborted)]
            offset = decoded(result.records)[-1][0] + 1
        return values

    def list_offset(self, topic: str, timestamp: int = -1, isolation: int = 0) -> logs.ListOffsetsPartitionResponse:
        topics = (logs.ListOffsetsTopic(topic, (logs.ListOffsetsPartition(0, -1, timestamp),)),)
        return (
            self.ask(apis.LIST_OFFSETS, logs.ListOffsetsRequest(-1, isolation, topics, 30_000)).topics[0].partitions[0]
        )

    def end_of_epoch(self, topic: str, epoch: int) -> tuple[int, int, int]:
        """The error code, epoch and end offset."""
        topics = (logs.OffsetForLeaderTopic(topic, (logs.OffsetForLeaderPartition(0, -1, epoch),)),)
        [found] = (
            self.ask(apis.OFFSET_FOR_LEADER_EPOCH, logs.OffsetForLeaderEpochRequest(-1, topics)).topics[0].partitions
        )
        return found.error_code, found.leader_epoch, found.end_offset

    def log_size(self, topic: str) -> int:
        """The bytes of this broker's replica, with those above the high watermark."""
        request = logs.DescribeLogDirsRequest((logs.DescribableLogDirTopic(topic, (0,)),))
        directories = self.ask(apis.DESCRIBE_LOG_DIRS, request).results
        return sum(one.partition_size for each in directories for found in each.topics for one in found.partitions)

    def coordinator(self, group: str, key_type: int = 0) -> int:
        """The broker that coordinates a group, or with type 1 a transactional id, as soon as there is one."""
        request = groups.FindCoordinatorRequest(key_type=key_type, coordinator_keys=(group,))
        found = eventually(
            lambda: self.ask(apis.FIND_COORDINATOR, request).coordinators[0], lambda one: not one.error_code
        )
        return found.node_id

    def commit(
        self, group: str, topic: str, offset: int, member: str = "", generation: int = -1, text: str = ""
    ) -> int:
        """The error code."""
        partitions = (offsets.OffsetCommitRequestPartition(0, offset, -1, text),)
        topics = (offsets.OffsetCommitRequestTopic(topic, partitions=partitions),)
        request = offsets.OffsetCommitRequest(group, generation, member, topics=topics)
        return self.ask(apis.OFFSET_COMMIT, request, 9).topics[0].partitions[0].error_code

    def committed(self, group: str, topic: str) -> tuple[int, int]:
        """The error code and the offset, in the version that exporters use."""
        topics = (offsets.OffsetFetchRequestTopic(topic, partition_indexes=(0,)),)
        [found] = self.ask(apis.OFFSET_FETCH, offsets.OffsetFetchRequest(group, topics), 1).topics[0].partitions
        return found.error_code, found.committed_offset

    def group(self, group: str, version: int | None = None) -> groups.DescribedGroup:
        return self.ask(apis.DESCRIBE_GROUPS, groups.DescribeGroupsRequest((group,)), version).groups[0]


def connect_early(port: int) -> Wire:
    """Connect as soon as a port accepts, as a script does that waits with `nc -z`."""

    def connect() -> Wire | None:
        try:
            return Wire(f"127.0.0.1:{port}")
        except ConnectionRefusedError:
            return None

    return eventually(connect, pause_s=0.005)


def free_ports(count: int) -> int:
    """The first of some consecutive ports that no other test process is given."""
    assert count < 50
    [node] = dev_configs(Path(), nodes=1, base_port=0)
    return node.peer.listen.port + 449
