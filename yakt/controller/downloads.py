"""Fits the size of fetch responses to each broker's link, and knows which brokers that cannot help.

Theory of operation. A Kafka server gives a fetch 2 s (controller.quorum.request.timeout.ms). It then drops what has
arrived, and asks for the same position again, usually on a new connection. On a narrow link it would do so for ever. So
the position of each large response is remembered by node id, and the broker's next request tells what became of it:

- If the broker has not moved on, the response was *lost*, and the broker's limit becomes a quarter of its size.
- If the broker has moved on quickly, it may have twice that size. The limit also doubles after RAISE_S without a loss,
  because on a long link no response is quick. A broker that is back at SIZE_MAX is forgotten.

A restart or a pause loses a response too, which costs the broker a few more round trips. A broker that waits at the
end of the log repeats its position after empty responses, which are never remembered. Brokers that share a link each
find their share. Limits are powers of two, so that such brokers still share the encoded responses.

A batch of the log cannot be divided. A broker that keeps losing a single batch is *stuck* until somebody raises its
timeouts, so HEALTH and EXPLAIN report it. A slow download also fills the link and delays the next fetch, which looks
like a degraded broker, so `signs` asks here for an excuse.

Nothing is stored: the next controller finds the same within a few fetches. Times are those of the sessions' clock.
"""

import math
from typing import NamedTuple

import attrs

SIZE_MIN, SIZE_MAX = 4 * 1024, 1024 * 1024
"""The bounds of a limit, in bytes."""
SMALL_SIZE = 16 * 1024
"""A response up to this size is remembered only for a broker that has a limit, so ordinary commits cost nothing here.
TCP sends about as much in its first round trip."""
QUICK_S = 0.7
"""After a response that took less than this, one of twice the size still arrives within the broker's 2 s."""
QUICK_SNAPSHOT_S = 0.25
"""Snapshots get a wider margin and no raise by time, because after one timeout a broker may start them anew."""
RAISE_S = 30.0
SLOW_S = 1.0
"""A download that takes longer is slow. A broker that asks again sooner has not run into its timeout."""
STUCK_TIMEOUTS = 3
SLOWEST_BYTES_PER_S, DOWNLOAD_MAX_S = 16 * 1024, 60.0
"""How long a response can be under way. After that, the link no longer explains the broker's silence.

So a disk that hangs just when a large response arrives is found that much later."""
AFTERMATH_S = 10.0
"""How long a slow download still counts after its end. The next probe of the broker's ports finishes in that time."""
BROKERS_MAX = 10_000
"""Clients choose their ids, so beyond this number the oldest entry is dropped."""


class Position(NamedTuple):
    """What a request asks for: the log at `offset`, or a byte of the snapshot that ends there.

    Positions compare in the order in which a broker passes them, so giving up a snapshot is a step back.
    """

    offset: int
    snapshot_byte: float = math.inf

    @property
    def is_in_snapshot(self) -> bool:
        return self.snapshot_byte < math.inf


class Response(NamedTuple):
    """A response with `size` bytes of records."""

    position: Position
    size: int
    is_one_batch: bool
    sent_at: float


@attrs.define
class _Download:
    """What is known about one broker."""

    last: Response
    is_under_way: bool = True
    """Whether the broker has sent no request since the last response."""
    limit: int = SIZE_MAX
    limit_since: float = -math.inf
    timeouts: int = 0
    """How often the broker has timed out on the single batch of `last`."""
    slow_at: float = -math.inf
    """When a slow download last ended, with or without success."""

    def set_limit(self, limit: int, clock: float) -> None:
        self.limit = max(SIZE_MIN, min(limit, SIZE_MAX))
        self.limit_since = clock


class Downloads:
    """The downloads from the Kafka port during one leadership. Kafka's controllers count as brokers here."""

    def __init__(self) -> None:
        self.watched: dict[int, _Download] = {}
        """By node id. The requests and the small responses of other brokers need not be reported."""

    def limit_of(self, broker_id: int) -> int:
        """How many bytes the broker may get in one response, unless a single batch is larger."""
        download = self.watched.get(broker_id)
        return SIZE_MAX if download is None else download.limit

    def note_response(self, broker_id: int, response: Response) -> None:
        """A response is being sent."""
        download = self.watched.get(broker_id)
        has_limit = download is not None and download.limit < SIZE_MAX
        if response.size <= (SIZE_MIN // 2 if has_limit else SMALL_SIZE):
            return

        if download is None:
            if len(self.watched) >= BROKERS_MAX:
                del self.watched[next(iter(self.watched))]
            self.watched[broker_id] = _Download(response)
        else:
            download.last = response
            download.is_under_way = True

    def note_request(self, broker_id: int, position: Position, clock: float) -> None:
        """A request has arrived. Reporting it twice does no harm."""
        download = self.watched.get(broker_id)
        if download is None:
            return

        if download.is_under_way:
            _judge_last_response(download, position, clock)
        if position != download.last.position:
            download.timeouts = 0
        if clock - download.limit_since >= RAISE_S and not position.is_in_snapshot:
            download.set_limit(2 * download.limit, clock)

        is_ordinary = download.limit == SIZE_MAX and clock - download.slow_at >= AFTERMATH_S
        if is_ordinary:
            del self.watched[broker_id]

    def is_slow(self, broker_id: int, clock: float) -> bool:
        """Whether the broker may be in a slow download, or has just been."""
        download = self.watched.get(broker_id)
        if download is None:
            return False

        longest_s = min(download.last.size / SLOWEST_BYTES_PER_S, DOWNLOAD_MAX_S)
        may_be_receiving = download.is_under_way and SLOW_S <= clock - download.last.sent_at < longest_s
        return may_be_receiving or clock - download.slow_at < AFTERMATH_S

    def loses_responses(self, broker_id: int) -> bool:
        """Whether the broker's limit has yet to recover from a lost response, which takes a few minutes at most."""
        return self.limit_of(broker_id) < SIZE_MAX

    def stuck(self, clock: float) -> dict[int, Response]:
        """The brokers that are stuck and still trying, each with the response that it cannot receive."""
        return {
            broker_id: download.last
            for broker_id, download in self.watched.items()
            if download.timeouts >= STUCK_TIMEOUTS and self.is_slow(broker_id, clock)
        }


def _judge_last_response(download: _Download, next_position: Position, clock: float) -> None:
    """Adjust the limit to what the broker's next request says about the response."""
    response = download.last
    download.is_under_way = False
    taken_s = clock - response.sent_at
    if taken_s >= SLOW_S:
        download.slow_at = clock

    # The size counts, and not the limit: a response that was far below the limit says nothing about that.
    rounded_size = 1 << (response.size - 1).bit_length()
    is_lost = next_position <= response.position
    is_quick = taken_s < (QUICK_SNAPSHOT_S if response.position.is_in_snapshot else QUICK_S)
    if is_lost:
        download.set_limit(min(download.limit, rounded_size // 4), clock)
        if response.is_one_batch and taken_s >= SLOW_S:
            download.timeouts += 1
    elif is_quick and rounded_size >= download.limit:
        download.set_limit(2 * download.limit, clock)
