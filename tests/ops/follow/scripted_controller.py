"""A leader of Kafka's whose log a test sets. It answers by Kafka's rules, and sends records that are not committed."""

import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import attrs
import trio

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import OffsetAndEpoch
from yakt.kafka import apis, codec
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID
from yakt.kafka.messages import cluster, connections, fetch
from yakt.metadata.codec import encode_version
from yakt.metadata.records import TopicRecord
from yakt.raft.log import Diverges, LogState, NeedsSnapshot, RaftLog
from yakt.wire.batch import encode, seal, seal_control
from yakt.wire.frame import FrameDecoder, encode_frame
from yakt.wire.snapshot import SnapshotEncoder

TIME_MS = 4_000_000_000_000
"""Late enough for no retention to end."""


def _topic(name: str) -> bytes:
    return encode_version(TopicRecord(name, hashlib.sha256(name.encode()).digest()[:16]), 0)


@attrs.define
class ScriptedController:
    """`log` has an epoch and a topic's name for each offset; "" is a LeaderChange. It leads the last epoch."""

    log: list[tuple[int, str]]
    high_watermark: int
    start_offset: int = 0
    snapshots: list[int] = attrs.Factory(list)
    """Their end offsets."""
    fetch_version: int = 17
    address: str = ""
    requests: list[tuple[str, Any]] = attrs.Factory(list)

    async def serve(self, stream: trio.SocketStream) -> None:
        frames = FrameDecoder(1 << 20)
        with suppress(trio.BrokenResourceError):
            async for data in stream:
                for frame in frames.feed(data):
                    header = codec.decode_header(frame)
                    body = codec.decode_body(header, frame)
                    self.requests.append((header.api.name, body))
                    response = codec.encode_response(header, await self._answer(header.api, body))
                    await stream.send_all(b"".join(encode_frame((response,))))

    async def _answer(self, api: apis.Api, body: Any) -> Any:
        match api:
            case apis.API_VERSIONS:
                newest = {key: one.max_version for key, one in apis.APIS.items()} | {1: self.fetch_version, 52: 0}
                offered = tuple(connections.ApiVersion(key, 0, version) for key, version in newest.items())
                return connections.ApiVersionsResponse(api_keys=offered)
            case apis.DESCRIBE_CLUSTER:
                return cluster.DescribeClusterResponse(cluster_id="scripted")
            case apis.DESCRIBE_QUORUM:
                return cluster.DescribeQuorumResponse(error_code=31)
            case apis.FETCH:
                asked = body.topics[0].partitions[0]
                if asked.fetch_offset == len(self.log):
                    await trio.sleep(min(body.max_wait_ms, 50) / 1000)
                return fetch.FetchResponse(
                    responses=(fetch.FetchTopicResult("", METADATA_TOPIC_ID, (self._fetch(asked),)),)
                )
        asked = body.topics[0].partitions[0]
        data = self._snapshot_files().get((asked.snapshot_id.epoch, asked.snapshot_id.end_offset))
        if data is None:
            return fetch.FetchSnapshotResponse(error_code=-1)
        part = data[asked.position :][: min(body.max_bytes, 100)]
        result = fetch.FetchSnapshotPartitionResult(size=len(data), position=asked.position, unaligned_records=part)
        return fetch.FetchSnapshotResponse(topics=(fetch.FetchSnapshotTopicResult(METADATA_TOPIC, (result,)),))

    def _fetch(self, asked: fetch.FetchPartition) -> fetch.FetchPartitionResult:
        epoch = self.log[-1][0]
        known = {"current_leader": fetch.FetchLeader(1, epoch), "log_start_offset": self.start_offset}
        if asked.current_leader_epoch != epoch:
            return fetch.FetchPartitionResult(error_code=74 if asked.current_leader_epoch < epoch else 75, **known)
        known["high_watermark"] = self.high_watermark
        starts = {self.log[offset][0]: offset for offset in reversed(range(self.start_offset, len(self.log)))}
        epochs = tuple(sorted(OffsetAndEpoch(*start) for start in starts.items()))
        snapshots = tuple((snapshot_id, 1) for snapshot_id in self._snapshot_files())
        log = RaftLog(LogState(self.start_offset, len(self.log), epochs, snapshots))
        match log.find_mismatch(asked.fetch_offset, asked.last_fetched_epoch):
            case Diverges(point=point):
                return fetch.FetchPartitionResult(diverging_epoch=fetch.FetchDivergingEpoch(*point), **known)
            case NeedsSnapshot(snapshot_id=newest):
                return fetch.FetchPartitionResult(snapshot_id=fetch.FetchSnapshotReference(*newest[::-1]), **known)
        batches = [encode(self._batch(offset)) for offset in range(asked.fetch_offset, len(self.log))]
        cut_short = batches[3][:30] if len(batches) > 3 else b""
        return fetch.FetchPartitionResult(records=b"".join(batches[:3]) + cut_short, **known)

    def _batch(self, offset: int) -> RecordBatch:
        epoch, name = self.log[offset]
        sealed = seal([_topic(name)], TIME_MS) if name else seal_control([LeaderChange(1, (1,), (1,))], TIME_MS)
        return RecordBatch(offset, epoch, 1, *sealed)

    def _snapshot_files(self) -> dict[OffsetAndEpoch, bytes]:
        files = {}
        for end in self.snapshots:
            epoch = self.log[end - 1][0]
            encoder, values = SnapshotEncoder(epoch, TIME_MS), [_topic(name) for _, name in self.log[:end] if name]
            files[OffsetAndEpoch(epoch, end)] = encoder.header() + encoder.data(values) + encoder.footer()
        return files


def log_of(text: str) -> list[tuple[int, str]]:
    """From `1: a b 3: c`: the epochs, each followed by its topics."""
    log: list[tuple[int, str]] = []
    for word in text.split():
        log.append((int(word[:-1]), "") if word.endswith(":") else (log[-1][0], word))
    return log


@asynccontextmanager
async def scripted(text: str, **more: Any) -> AsyncIterator[ScriptedController]:
    """A controller that listens. All of its log is committed, unless `high_watermark` is given."""
    controller = ScriptedController(log_of(text), **{"high_watermark": len(log_of(text)), **more})
    async with trio.open_nursery() as nursery:
        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        controller.address = f"127.0.0.1:{listeners[0].socket.getsockname()[1]}"
        await nursery.start(trio.serve_listeners, controller.serve, listeners)
        yield controller
        nursery.cancel_scope.cancel()
