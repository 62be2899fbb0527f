"""Tables that forget their oldest rows, and so stay bounded: remembered requests and unregistered brokers."""

from collections import OrderedDict, deque
from collections.abc import Iterable

from yakt.image.tables import Change, Journal, Table
from yakt.metadata.rows import ClosedBroker, RememberedRequest, RequestKey

REQUEST_AGE_MAX_MS = 600_000
REQUESTS_MAX = 200_000
REQUESTS_OF_CLIENT_MAX = 1024
CLOSED_BROKERS_MAX = 1000


class RequestTable(Table[RequestKey, RememberedRequest]):
    """Request ids with the answers that were given, oldest first.

    A request is remembered for ten minutes, unless its client has sent 1024 others as the same user since, or all
    clients 200,000. Ages are measured on the image's clock, which is derived from the log alone: every node forgets the
    same requests.
    """

    __slots__ = ("_by_client", "_in_order", "clock_ms")

    def __init__(self, journal: Journal) -> None:
        super().__init__("request", journal)
        self._in_order: OrderedDict[RequestKey, int] = OrderedDict()
        self._by_client: dict[tuple[str | None, str], deque[str]] = {}
        self.clock_ms = 0
        """The image's clock; the image sets it before it applies a batch."""

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            self._apply(change)

    def _apply(self, change: Change) -> None:
        key: RequestKey = change.key
        row: RememberedRequest = change.row
        if key in self.items:  # the request was repeated after the leader had forgotten it
            self._forget(key)
        if not row.time_ms:
            row.time_ms = self.clock_ms
        self.items[key] = row
        self._order = None
        self._in_order[key] = row.time_ms
        of_client = self._by_client.setdefault(key[:2], deque())
        of_client.append(row.id)
        if len(of_client) > REQUESTS_OF_CLIENT_MAX:
            self._forget((*key[:2], of_client[0]))
        if len(self.items) > REQUESTS_MAX:
            self._forget(next(iter(self._in_order)))
        self.expire()

    def expire(self) -> None:
        """Forget the requests that are older than ten minutes."""
        oldest_ms = self.clock_ms - REQUEST_AGE_MAX_MS
        while self._in_order:
            key, time_ms = next(iter(self._in_order.items()))
            if time_ms >= oldest_ms:
                return
            self._forget(key)

    def _forget(self, key: RequestKey) -> None:
        client, request_id = key[:2], key[2]
        del self.items[key]
        self._order = None
        del self._in_order[key]
        of_client = self._by_client[client]
        if of_client[0] == request_id:  # true for all but repeated requests
            of_client.popleft()
        else:
            of_client.remove(request_id)
        if not of_client:
            del self._by_client[client]


class ClosedBrokerTable(Table[int, ClosedBroker]):
    """The 1000 most recently unregistered brokers."""

    __slots__ = ("timestamp_ms",)

    def __init__(self, journal: Journal) -> None:
        super().__init__("closed", journal)
        self.timestamp_ms = 0
        """The timestamp of the batch that is being applied; set by the image."""

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            self._apply(change)

    def _apply(self, change: Change) -> None:
        row: ClosedBroker | None = change.row
        self._order = None  # `sorted_keys` sorts the keys again when it needs them.
        self.items.pop(change.key, None)  # a broker that is unregistered again moves to the end
        if row is None:
            return
        if not row.time_ms:
            row.time_ms = self.timestamp_ms
        self.items[change.key] = row
        if len(self.items) > CLOSED_BROKERS_MAX:
            del self.items[next(iter(self.items))]
