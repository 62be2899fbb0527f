"""The responses to observers' fetches. Each is read from the log and encoded once, and shared by equal requests."""

from collections.abc import Callable, Hashable
from typing import Any, TypeAlias, cast

from msgspec.structs import replace

from yakt.node.interface import SharedResult
from yakt.raft.core import RaftCore
from yakt.raft.messages import Error, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, Message

KEPT_BYTES = 32 * 1024 * 1024
KEPT_RESPONSES = 256
"""The limits of the cache, in bytes of records and in responses. The encoded copies take as much memory again."""

Request: TypeAlias = FetchRequest | FetchSnapshotRequest


class SharedResponses:
    """A cache of responses. `ask_core` returns the response to a request, with its records or snapshot bytes."""

    def __init__(self, ask_core: Callable[[Request], Message]) -> None:
        self.size = 0
        """The total size of the cached responses, in bytes."""
        self._ask_core = ask_core
        self._is_used = False
        self._empty: SharedResult[FetchResponse] | None = None
        self._kept: dict[Hashable, SharedResult[Any]] = {}
        """The cached responses, by request, oldest first."""

    def get(self, request: Request, core: RaftCore, size_max: int) -> SharedResult[Any]:
        """The response to a request that the core has admitted, with the current high watermark.

        A replica may get an older high watermark if that already lies beyond the response's last record. The replica
        can only use it up to that record, and encoding a megabyte again after each commit would take longer than
        sending it.
        """
        self._is_used, committed = True, core.leader_high_watermark
        size_max = min(size_max, request.max_bytes)
        if isinstance(request, FetchRequest):
            key: Hashable = (request.epoch, request.fetch_offset, size_max)
        else:
            key = replace(request, replica=None, max_bytes=size_max)
        kept = self._kept.get(key) if committed is not None and request.epoch == core.epoch else None
        earlier = None if kept is None else kept.message
        if kept is not None and isinstance(earlier, FetchResponse) and earlier.high_watermark != committed:
            if not _is_full(earlier):
                kept = None
            elif request.replica is None:
                return SharedResult(replace(earlier, high_watermark=committed), kept.size)
        if kept is None:  # The core has noted this fetch already, so it is asked without the replica.
            return self._keep(key, self._ask_core(replace(request, replica=None, max_bytes=size_max)))
        return kept

    def get_empty(self, request: FetchRequest, core: RaftCore) -> SharedResult[FetchResponse]:
        """An empty response to a request that the core has admitted, even if there are records to fetch."""
        if not core.is_leader or core.epoch != request.epoch:
            return SharedResult(cast(FetchResponse, self._ask_core(request)))
        committed, start_offset = core.leader_high_watermark, core.quorum.log.start_offset
        response = FetchResponse(core.me.id, core.epoch, Error.NONE, committed, start_offset)
        if self._empty is None or self._empty.message != response:
            self._empty = SharedResult(response)
        return self._empty

    def drop_if_unused(self) -> None:
        """Empty the cache if it has not been used since the last call."""
        if not self._is_used:
            self.clear()
        self._is_used = False

    def clear(self) -> None:
        """Empty the cache."""
        self._kept.clear()
        self.size = 0

    def _keep(self, key: Hashable, response: Message) -> SharedResult[Any]:
        assert isinstance(response, FetchResponse | FetchSnapshotResponse)
        made = SharedResult(response, _size_of(response))
        self._drop(key)
        if response.error is Error.NONE and (isinstance(response, FetchSnapshotResponse) or not response.snapshot_id):
            self._kept[key] = made
            self.size += made.size
        while self.size > KEPT_BYTES or len(self._kept) > KEPT_RESPONSES:
            self._drop(next(iter(self._kept)))
        return made

    def _drop(self, key: Hashable) -> None:
        if key in self._kept:
            self.size -= self._kept.pop(key).size


def _is_full(response: FetchResponse) -> bool:
    """Whether the size limit kept committed records out of the response. If so, later commits add nothing to it."""
    records = response.records
    assert isinstance(records, list | tuple)
    return bool(records) and records[-1].end_offset < (response.high_watermark or 0)


def _size_of(response: FetchResponse | FetchSnapshotResponse) -> int:
    if isinstance(response, FetchSnapshotResponse):
        assert isinstance(response.data, bytes)
        return len(response.data)
    assert isinstance(response.records, list | tuple)
    return sum(batch.size for batch in response.records)
