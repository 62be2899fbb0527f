"""Groups with `group.protocol=consumer`: members that do everything in any order, the assignors, and patterns."""

import random
import re

import attrs
import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from yakt.ids import Uuid
from yakt.lab.broker.assignors import by_range, uniform
from yakt.lab.broker.consumer_group import ConsumerGroup, ConsumerRules, Topic, by_topic
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import Joiner
from yakt.lab.broker.messages import groups as wire
from yakt.lab.broker.patterns import Pattern

RULES = ConsumerRules(session_ms=40_000, heartbeat_ms=500)
A, B = Uuid(b"a" * 16), Uuid(b"b" * 16)


@attrs.define(eq=False)
class Client:
    """It works on `owned`. It gives up partitions some time after it is told to, and sends only what has changed."""

    id: str
    instance: str | None
    names: tuple[str, ...]
    epoch: int = 0
    owned: frozenset = frozenset()
    told: frozenset = frozenset()
    reported: frozenset | None = None

    def beat(self, group: ConsumerGroup, now: float, *, is_lost: bool = False) -> None:
        listed = tuple(wire.TopicPartitions(*one) for one in by_topic(self.owned).items())
        is_full = self.reported is None
        request = wire.ConsumerGroupHeartbeatRequest(
            "g", self.id, self.epoch, self.instance, None, 30_000 if is_full else -1, self.names if is_full else None,
            topic_partitions=None if self.reported == self.told == self.owned else listed,
        )  # fmt: skip
        self.reported = None
        try:
            response = group.heartbeat(now, request, Joiner("c", "/h", 1, ""), RULES)
        except RequestError:
            self.epoch, self.owned, self.told = 0, frozenset(), frozenset()
            return
        if not is_lost:
            self.epoch, self.reported = response.member_epoch, self.owned
            if response.assignment is not None:
                topics = response.assignment.topic_partitions
                self.told = frozenset((one.topic_id, number) for one in topics for number in one.partitions)
                self.owned |= self.told


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("seed", range(20))
def test_no_partition_has_two_owners_and_in_the_end_each_has_one(seed: int) -> None:
    chance, topics, now = random.Random(seed), {}, 0.0
    group, clients, moves = ConsumerGroup(topics), [], 0
    for step in range(600):
        now += chance.choice((0, 0, 0.5, 2))
        group.expire(now)
        for client in clients:
            if client.id not in group.members:  # a real one has stopped when its own timer ran out
                client.owned = client.told = frozenset()
        client, names = clients and chance.choice(clients), tuple(chance.sample("abc", chance.randint(1, 3)))
        match chance.choice(("new", "end", "topic", "subscribe", "lose", "move", *["release"] * 4, *["beat"] * 12)):
            case "new" if len(clients) < 6:
                clients.append(Client(f"m{step}", chance.choice((None, None, "i", "j")), names))
            case "end" if client:
                clients.remove(client)
                client.epoch, client.owned = -2 if client.instance else -1, frozenset()
                if chance.random() < 0.7:
                    client.beat(group, now)
            case "topic":
                topic_id = next(
                    (key for key, one in topics.items() if one.name == names[0]), Uuid(chance.randbytes(16))
                )
                before = topics.pop(topic_id, Topic("", 0)).partitions
                if before < 9:
                    topics[topic_id] = Topic(names[0], before + chance.randint(1, 4))
                group.take_topics({topic_id})
            case "subscribe" if client:
                client.names, client.reported = names, None
            case "move":
                group.change_coordinator(now)
            case "release" if client:
                moves += len(client.owned - client.told)
                client.owned = client.told
            case "beat" | "lose" as action if client:
                client.beat(group, now, is_lost=action == "lose")
        owned = [key for client in clients for key in client.owned]
        assert len(owned) == len(set(owned))
    clients = list({client.instance or client.id: client for client in clients}.values())
    for _ in range(30):
        group.expire(now := now + 5)
        for client in clients:
            client.owned = client.told
            client.beat(group, now)
    wanted = {name for client in clients for name in client.names}
    partitions = [
        (key, number) for key, one in topics.items() if one.name in wanted for number in range(one.partitions)
    ]
    assert sorted(key for client in clients for key in client.owned) == sorted(partitions)
    assert all(topics[key].name in client.names for client in clients for key, _ in client.owned)
    assert (group.state_name, moves > 10) == ("Stable" if clients else "Empty", True)


def test_uniform_moves_only_what_a_new_member_gets() -> None:
    target, sizes = {}, {A: 7, B: 17}
    for count in range(1, 30):
        before, target = target, uniform({f"m{number}": sizes for number in range(count)}, sizes, target)
        assert {len(keys) for keys in target.values()} <= {24 // count, -(-24 // count)}
        assert all(set(target[member]) <= set(keys) for member, keys in before.items())


def test_a_second_member_of_a_large_group_does_not_stop_the_brokers() -> None:
    class Counted(tuple):
        looks = 0

        def __getitem__(self, index):
            Counted.looks += 1
            return super().__getitem__(index)

    sizes = {A: 2000}
    target = uniform({"x": sizes, "y": sizes}, sizes, {"x": [Counted((A, number)) for number in range(2000)]})
    assert (len(target["x"]), len(target["y"])) == (1000, 1000)
    assert Counted.looks < 10 * 2000


def test_range_keeps_equal_numbers_together() -> None:
    target = by_range({"x": (A, B), "y": (B, A)}, {A: 3, B: 3}, {})
    assert [by_topic(target[member]) for member in "xy"] == [{A: (0, 1), B: (0, 1)}, {A: (2,), B: (2,)}]


ATOMS = st.sampled_from(("a", "b", ".", "[ab]", "[^a]", r"\.", r"\d", "^", "$", "", "(?i:A)"))
PATTERNS = st.recursive(
    ATOMS,
    lambda inner: st.builds(
        str.format,
        st.sampled_from(("{}{}", "{}|{}", "({})*{}", "(?:{})+?", "({})?{}", "({}){{2}}", "({}){{1,2}}", "({}){{2,}}")),
        inner,
        inner,
    ),
    max_leaves=6,
)


@seed(1)
@settings(max_examples=150)
@given(PATTERNS, st.lists(st.text("ab.1", max_size=4), min_size=5, max_size=5))
def test_patterns_match_what_re_matches(pattern: str, names: list[str]) -> None:
    assert list(map(Pattern(pattern).matches, names)) == [re.fullmatch(pattern, name) is not None for name in names]


def test_no_pattern_takes_exponential_time_or_much_memory() -> None:
    assert not Pattern("((a*)*)*b").matches("a" * 249)
    assert Pattern(r"(?i)\Qa.b\E[[:digit:]]\pL").matches("A.B1x")
    for huge in ("((a{1000}){1000}){1000}", "(" * 5000, "((()){1000}){1000}", "[" * 9000, "a" * 30_000):
        with pytest.raises(RequestError, match="INVALID_REGULAR_EXPRESSION"):
            Pattern(huge)


def test_a_pattern_with_repeated_empty_alternatives_does_not_stop_the_brokers() -> None:
    with pytest.raises(RequestError, match="too large"):
        Pattern(f"({'|' * 9000}){{1000}}")
    assert Pattern("|".join(f"orders-of-region-{number}" for number in range(200))).matches("orders-of-region-199")


def test_patterns_count_against_the_memory_of_groups() -> None:
    group = ConsumerGroup({})
    request = wire.ConsumerGroupHeartbeatRequest("g", "m", subscribed_topic_regex="a{1000}", topic_partitions=())
    group.heartbeat(0, request, Joiner("c", "/h", 1, ""), RULES)
    assert group.size > 100_000
