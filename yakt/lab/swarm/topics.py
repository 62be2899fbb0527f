"""The topics of a swarm: where their replicas are, and the requests that create and delete them. Pure.

Replicas are placed here and not by the controller, so that they are only on brokers of the swarm, and on the same ones
whenever the seed is the same.

A topic with one of the swarm's names may be somebody else's. So the swarm enlarges and deletes a topic only if it has
created that topic, or has found it on its own brokers, where an earlier swarm of the same name has left it.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from yakt.errors import RefusedError
from yakt.ids import NEVER, Instant
from yakt.lab.sessions.settings import RandomFloat, SwarmRequest, SwarmSettings, TopicChange
from yakt.metadata.answers import Answer, Pairs, Result

CREATED_TOGETHER_MAX = 1000
"""The maximum number of partitions in one TOPIC CREATE, which keeps a node busy. The rest are added one by one."""
ASSIGNMENT_SIZE_MAX = 60_000
"""The maximum length of an `assignment=`, because a line has at most 64 KiB."""
PARTITIONS_UNDER_WAY_MAX = 2000
"""Partitions requested and not answered yet: a node creates as many in a fraction of a second."""
INSPECTED_MAX = 100
"""How many partitions of an existing topic must be on the swarm's brokers for it to count as the swarm's."""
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


def is_on_own_brokers(settings: SwarmSettings, partitions: Iterable[Pairs]) -> bool:
    """Whether these rows of PARTITION LIST have replicas, and all of those are on brokers of the swarm."""
    replicas: list[object] = []
    for partition in partitions:
        listed = partition["replicas"]
        assert isinstance(listed, list | tuple)
        replicas += listed
    return bool(replicas) and all(replica in settings.ids for replica in replicas)


def describe_foreign(topic: str) -> str:
    """What the user is told about somebody else's topic that has one of the swarm's names."""
    return f"the topic {topic} exists, and is not on this swarm's brokers; use another --name"


class SwarmTopics:
    """Creates the swarm's topics and, when the swarm leaves, deletes them; never more than PARTITIONS_UNDER_WAY_MAX at
    a time.
    """

    def __init__(self, settings: SwarmSettings, random: RandomFloat) -> None:
        self._settings = settings
        self._waiting: deque[SwarmRequest] = deque()
        self._creations = self._create(place(settings, random))
        self._is_own: dict[str, bool] = {}
        """Whether each topic is the swarm's, as far as that is known."""
        self._enlargements: dict[str, list[SwarmRequest]] = {}
        """The requests that wait until their topic is known to be the swarm's."""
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
        """Create no more topics, and delete those that are the swarm's."""
        self.is_removing = True
        self._creations = iter(())
        self._enlargements.clear()
        self._waiting.clear()
        for number in range(1, self._settings.topics + 1):
            name = self._settings.topic(number)
            if name not in self._is_own:
                self._waiting.append(self._inspection(name, self._settings.partitions))
            elif self._is_own[name]:
                self._waiting.append(self._deletion(name))

    def topic_deleted(self, name: str) -> None:
        """A topic that gets this name later is somebody else's."""
        if name in self._is_own:
            self._is_own[name] = False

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
        """Take the result of a request. It is fine if a partition already exists, or if a topic to delete does not."""
        self._under_way -= change.partitions
        if change.is_removal is not self.is_removing:
            return  # requested before the swarm began to leave

        if result is None or (isinstance(result, RefusedError) and (result.retry or result.code in TEMPORARY)):
            self._waiting.append(request)
            self._paused_until = Instant(now + RETRY_S)
        elif isinstance(result, RefusedError):
            self._take_refusal(request, change, result)
        elif change.step == "inspect":
            self._take_inspection(change, result)
        elif change.step == "create":
            self._take_over(change)
        elif change.step == "enlarge":
            self.made += change.partitions

    def _take_refusal(self, request: SwarmRequest, change: TopicChange, refused: RefusedError) -> None:
        if change.is_removal:
            return
        has_partition = refused.code == "CONFLICT" and refused.details.get("partition") is not None
        if refused.code == "TOPIC_EXISTS":
            self._waiting.append(self._inspection(change.topic, change.partitions))
        elif has_partition:
            self.made += change.partitions
        else:
            self.failure = f"{request.line[:60]}…: {refused.code}: {refused.message}"

    def _take_inspection(self, change: TopicChange, answer: Answer) -> None:
        if not is_on_own_brokers(self._settings, (row.pairs for row in answer.rows)):
            self._is_own[change.topic] = False
            if not change.is_removal:
                self.failure = describe_foreign(change.topic)
        elif change.is_removal:
            self._waiting.append(self._deletion(change.topic))
        else:
            self._take_over(change)

    def _take_over(self, change: TopicChange) -> None:
        self._is_own[change.topic] = True
        self.made += change.partitions
        self._waiting += self._enlargements.pop(change.topic, ())

    def _inspection(self, name: str, partitions: int) -> SwarmRequest:
        change = TopicChange(name, "inspect", partitions, self.is_removing)
        return SwarmRequest(f"PARTITION LIST topic={name} limit={INSPECTED_MAX}", change)

    def _deletion(self, name: str) -> SwarmRequest:
        change = TopicChange(name, "delete", self._settings.partitions, is_removal=True)
        return SwarmRequest(f"TOPIC DELETE {name} timeout={TIMEOUT_MS}", change)

    def _create(self, placed: Iterator[Sequence[int]]) -> Iterator[SwarmRequest]:
        settings = self._settings
        for number in range(1, settings.topics + 1):
            name = settings.topic(number)
            replicas = [next(placed) for _ in range(settings.partitions)]
            texts = [f"[{','.join(map(str, ids))}]" for ids in replicas]
            together = min(CREATED_TOGETHER_MAX, ASSIGNMENT_SIZE_MAX // (max(map(len, texts)) + 1))
            self._enlargements[name] = [
                SwarmRequest(
                    f"PARTITION CREATE {name} partition={partition} replicas={text} timeout={TIMEOUT_MS}",
                    TopicChange(name, "enlarge", 1),
                )
                for partition, text in enumerate(texts[together:], together)
            ]
            yield SwarmRequest(
                f"TOPIC CREATE {name} assignment=[{','.join(texts[:together])}] timeout={TIMEOUT_MS}",
                TopicChange(name, "create", len(texts[:together])),
            )
