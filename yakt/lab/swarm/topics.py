"""The topics of a swarm: where their replicas are, and the requests that create and delete them. Pure.

Replicas are placed here and not by the controller, so that they are only on brokers of the swarm, and on the same ones
whenever the seed is the same.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import chain

from yakt.errors import RefusedError
from yakt.ids import NEVER, Instant
from yakt.lab.sessions.settings import RandomFloat, SwarmRequest, SwarmSettings, TopicChange
from yakt.metadata.answers import Result

CREATED_TOGETHER_MAX = 1000
"""The maximum number of partitions in one TOPIC CREATE, which keeps a node busy. The rest are added one by one."""
ASSIGNMENT_SIZE_MAX = 60_000
"""The maximum length of an `assignment=`, because a line has at most 64 KiB."""
PARTITIONS_UNDER_WAY_MAX = 2000
"""Partitions requested and not answered yet: a node creates as many in a fraction of a second."""
TIMEOUT_MS = 20_000
RETRY_S = 0.5
TEMPORARY = ("INVALID_REPLICA_ASSIGNMENT", "INVALID_PARTITIONS")
"""Refusals after which a retry may succeed: all brokers of a partition are fenced, or the partition before it is not
there yet."""


def place(settings: SwarmSettings, random: RandomFloat) -> Iterator[Sequence[int]]:
    """The replicas of one partition after the other, without end: leaders in turn, random followers in other racks."""
    ids, replication = settings.ids, min(settings.replication, settings.brokers)
    racks = [ids[rack :: settings.racks] for rack in range(settings.racks)]
    first = int(random() * len(ids))
    while True:
        replicas = [ids[first]]
        while len(replicas) < replication:
            rack = racks[(first + len(replicas)) % len(racks)]
            start = int(random() * len(rack))
            in_turn = chain(rack[start:], rack[:start], ids)  # the last for a rack without further brokers
            replicas.append(next(broker for broker in in_turn if broker not in replicas))
        yield replicas
        first = (first + 1) % len(ids)


class SwarmTopics:
    """Creates the swarm's topics and, when the swarm leaves, deletes them; never more than PARTITIONS_UNDER_WAY_MAX at
    a time.
    """

    def __init__(self, settings: SwarmSettings, random: RandomFloat) -> None:
        self._settings = settings
        self._waiting: deque[SwarmRequest] = deque()
        self._creations = self._create(place(settings, random))
        self._under_way = 0
        self._paused_until = Instant(-NEVER)
        self.made = 0
        """Partitions that exist."""
        self.failure = ""
        """Why the topics cannot be created."""
        self.is_removing = False

    @property
    def wanted(self) -> int:
        """The total number of partitions to create."""
        return self._settings.topics * self._settings.partitions

    @property
    def is_made(self) -> bool:
        """Whether all topics exist, or no more will be created."""
        return self.made >= self.wanted or bool(self.failure) or self.is_removing

    @property
    def is_removed(self) -> bool:
        """Whether all topics are deleted."""
        return self.is_removing and not self._under_way and not self._waiting

    @property
    def wakes_at(self) -> Instant:
        """When to call `act` next: when a temporary refusal may be over."""
        return self._paused_until if self._waiting and self._paused_until > 0 else NEVER

    def remove(self) -> None:
        """Create no more topics, and delete those that exist."""
        self.is_removing = True
        self._waiting = deque(
            SwarmRequest(
                f"TOPIC DELETE {self._settings.topic(number)} timeout={TIMEOUT_MS}",
                TopicChange(self._settings.partitions, True),
            )
            for number in range(1, self._settings.topics + 1)
        )
        self._creations = iter(())

    def act(self, now: Instant) -> Iterator[SwarmRequest]:
        """The requests that are due."""
        if self.failure and not self.is_removing:
            return
        while now >= self._paused_until:
            request = self._waiting.popleft() if self._waiting else next(self._creations, None)
            if request is None:
                return
            assert isinstance(request.purpose, TopicChange)
            if self._under_way and self._under_way + request.purpose.partitions > PARTITIONS_UNDER_WAY_MAX:
                self._waiting.appendleft(request)
                return
            self._under_way += request.purpose.partitions
            yield request

    def complete(self, now: Instant, request: SwarmRequest, change: TopicChange, result: Result | None) -> None:
        """Take the result of a request. It is fine if a topic already exists, or if one to delete does not."""
        self._under_way -= change.partitions
        if change.is_removal is not self.is_removing:
            return  # requested before the swarm began to leave
        if result is None or (isinstance(result, RefusedError) and (result.retry or result.code in TEMPORARY)):
            self._waiting.append(request)
            self._paused_until = Instant(now + RETRY_S)
        elif isinstance(result, RefusedError) and not change.is_removal and not _already_exists(result):
            self.failure = f"{request.line[:60]}…: {result.code}: {result.message}"
        elif not change.is_removal:
            self.made += change.partitions

    def _create(self, placed: Iterator[Sequence[int]]) -> Iterator[SwarmRequest]:
        settings = self._settings
        for number in range(1, settings.topics + 1):
            name = settings.topic(number)
            replicas = [next(placed) for _ in range(settings.partitions)]
            texts = [f"[{','.join(map(str, ids))}]" for ids in replicas]
            together = min(CREATED_TOGETHER_MAX, ASSIGNMENT_SIZE_MAX // (max(map(len, texts)) + 1))
            yield SwarmRequest(
                f"TOPIC CREATE {name} assignment=[{','.join(texts[:together])}] timeout={TIMEOUT_MS}",
                TopicChange(len(texts[:together])),
            )
            for partition, text in enumerate(texts[together:], together):
                yield SwarmRequest(
                    f"PARTITION CREATE {name} partition={partition} replicas={text} timeout={TIMEOUT_MS}",
                    TopicChange(1),
                )


def _already_exists(refused: RefusedError) -> bool:
    return refused.code == "TOPIC_EXISTS" or (
        refused.code == "CONFLICT" and refused.details.get("partition") is not None
    )
