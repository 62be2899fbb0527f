"""Placement spreads replicas over racks and brokers, whatever the random numbers are."""

import random
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.controller.cluster import Cluster
from tests.controller.placement import Broker
from yakt.controller.placement import Racks, place
from yakt.errors import RefusedError
from yakt.metadata import commands as c

BROKERS = (
    st.lists(
        st.builds(Broker, st.integers(0, 50), st.sampled_from([None, "a", "b", "c"]), st.booleans()),
        min_size=1,
        max_size=12,
        unique_by=lambda broker: broker.id,
    )
    .map(lambda brokers: sorted(brokers, key=lambda broker: broker.id))
    .filter(lambda brokers: any(not broker.fenced for broker in brokers))
)


@given(BROKERS, st.integers(1, 40), st.integers(0, 2**32), st.data())
def test_every_placement_is_sound(brokers: list[Broker], partitions: int, seed: int, data: st.DataObject) -> None:
    replication = data.draw(st.integers(1, len(brokers)))
    placed = place(Racks(brokers), partitions, replication, random.Random(seed).random)
    fenced = {broker.id for broker in brokers if broker.fenced}
    racks = {broker.id: broker.rack for broker in brokers}
    assert len(placed) == partitions
    for replicas in placed:
        assert len(replicas) == len(set(replicas)) == replication
        assert set(replicas) <= set(racks)
        assert replicas[0] not in fenced


@given(st.integers(0, 2**32), st.integers(1, 3))
def test_as_many_racks_as_replicas_hold_one_each(seed: int, replication: int) -> None:
    brokers = [Broker(number, "abc"[number % 3], False) for number in range(9)]
    for replicas in place(Racks(brokers), 30, replication, random.Random(seed).random):
        assert len({"abc"[broker_id % 3] for broker_id in replicas}) == replication


@given(BROKERS, st.integers(1, 40), st.integers(0, 2**32), st.data())
def test_as_many_racks_as_there_can_be_hold_a_replica(
    brokers: list[Broker], partitions: int, seed: int, data: st.DataObject
) -> None:
    replication = data.draw(st.integers(1, len(brokers)))
    racks = {broker.id: broker.rack for broker in brokers}
    for replicas in place(Racks(brokers), partitions, replication, random.Random(seed).random):
        assert len({racks[broker_id] for broker_id in replicas}) == min(replication, len(set(racks.values())))


@given(BROKERS, st.integers(1, 40), st.integers(0, 2**32), st.data())
def test_within_a_rack_the_unfenced_come_first(
    brokers: list[Broker], partitions: int, seed: int, data: st.DataObject
) -> None:
    replication = data.draw(st.integers(1, len(brokers)))
    by_id = {broker.id: broker for broker in brokers}
    for replicas in place(Racks(brokers), partitions, replication, random.Random(seed).random):
        for broker in (by_id[broker_id] for broker_id in replicas):
            if broker.fenced:
                same = {one.id for one in brokers if one.rack == broker.rack and not one.fenced}
                assert same <= set(replicas[: replicas.index(broker.id)])


@given(st.integers(2, 12), st.integers(1, 5), st.integers(0, 2**32))
def test_everybody_leads_once_before_anybody_leads_again(brokers: int, rounds: int, seed: int) -> None:
    placed = place(
        Racks([Broker(n, None, False) for n in range(brokers)]), brokers * rounds, 1, random.Random(seed).random
    )
    for start in range(0, brokers * rounds, brokers):
        assert sorted(replicas[0] for replicas in placed[start : start + brokers]) == list(range(brokers))


def test_leaders_and_replicas_are_spread_evenly() -> None:
    brokers = [Broker(number, None, False) for number in range(4)]
    placed = place(Racks(brokers), 40, 2, random.Random(5).random)
    leaders = Counter(replicas[0] for replicas in placed)
    assert leaders == dict.fromkeys(range(4), 10)
    every = Counter(broker_id for replicas in placed for broker_id in replicas)
    assert max(every.values()) - min(every.values()) <= 8


def drawn_layout(chance: random.Random) -> list[Broker]:
    """One to five racks of one to eight brokers. One rack may be that of brokers without a rack."""
    names = chance.sample([None, "a", "b", "c", "d"], chance.randint(1, 5))
    racks = [name for name in names for _ in range(chance.randint(1, 8))]
    chance.shuffle(racks)
    share_fenced = chance.choice([0, 0.25])
    return [Broker(number, rack, number > 0 and chance.random() < share_fenced) for number, rack in enumerate(racks)]


def spread(counts: Counter[int], brokers: list[Broker]) -> int:
    return max(counts[broker.id] for broker in brokers) - min(counts[broker.id] for broker in brokers)


@pytest.mark.parametrize("racks", range(1, 7))
@pytest.mark.parametrize("size", range(1, 7))
def test_with_equal_racks_every_broker_leads_once_in_each_round_and_has_as_many_replicas(racks: int, size: int) -> None:
    brokers = [Broker(number, f"r{number % racks}", False) for number in range(racks * size)]
    replication = min(3, len(brokers))
    for seed in range(5):
        placed = place(Racks(brokers), 3 * len(brokers), replication, random.Random(seed).random)
        for start in range(0, len(placed), len(brokers)):
            one_round = placed[start : start + len(brokers)]
            assert sorted(replicas[0] for replicas in one_round) == [broker.id for broker in brokers]
            every = Counter(broker_id for replicas in one_round for broker_id in replicas)
            assert every == {broker.id: replication for broker in brokers}


def test_the_brokers_of_a_rack_share_its_leaders_and_replicas_evenly_in_any_layout() -> None:
    """Racks get equal shares whatever their sizes, as in Kafka. A rack without unfenced brokers passes its turn on.

    Followers are less even than leaders, because a rack has none in some partitions.
    """
    for seed in range(500):
        chance = random.Random(seed)
        brokers = drawn_layout(chance)
        unfenced = [broker for broker in brokers if not broker.fenced]
        partitions = chance.randint(1, len(unfenced))
        placed = place(Racks(brokers), partitions, chance.randint(1, min(3, len(brokers))), chance.random)

        leaders = Counter(replicas[0] for replicas in placed)
        every = Counter(broker_id for replicas in placed for broker_id in replicas)
        leading_racks = {broker.rack for broker in unfenced}
        are_turns_passed_on = leading_racks != {broker.rack for broker in brokers}
        for rack in leading_racks:
            members = [broker for broker in unfenced if broker.rack == rack]
            assert spread(leaders, members) <= 1 + are_turns_passed_on, (seed, rack)
            assert spread(every, members) <= 3, (seed, rack)


@pytest.mark.parametrize("seed", range(3))
def test_nine_brokers_in_three_racks_all_lead_in_each_topic_and_in_added_partitions(seed: int) -> None:
    cluster = Cluster(seed=seed)
    for broker_id in range(1, 10):
        cluster.broker(broker_id, rack="abc"[broker_id % 3])
    for name in ("t", "u", "v"):
        _, *created = cluster.records_of(c.CreateTopic(name, 9, 3))
        added = cluster.records_of(c.AddPartitions(name, 18))
        for records in (created, added):
            assert sorted(record.leader for record in records) == list(range(1, 10))


def test_the_fenced_are_last() -> None:
    brokers = [Broker(1, None, True), Broker(2, None, False), Broker(3, None, False)]
    for replicas in place(Racks(brokers), 10, 3, random.Random(1).random):
        assert replicas[2] == 1


@pytest.mark.parametrize(("replication", "fenced", "hint"), [(3, False, "BROKER LIST"), (1, True, "EXPLAIN broker/1")])
def test_refusals(replication: int, fenced: bool, hint: str) -> None:
    brokers = [Broker(1, None, fenced), Broker(2, None, fenced)]
    with pytest.raises(RefusedError) as refused:
        place(Racks(brokers), 1, replication, random.Random(1).random)
    assert (refused.value.code, refused.value.hint) == ("INVALID_REPLICATION_FACTOR", hint)


def test_topics_are_created_and_enlarged_during_a_rolling_restart() -> None:
    cluster = Cluster()
    for broker_id, rack in ((1, "a"), (2, "b"), (3, "c"), (4, "a")):
        cluster.broker(broker_id, rack=rack)
    cluster.topic("led", (3, 1))
    assert not cluster.do(c.HeartbeatBroker(3, shutdown=True))["fenced"]
    with pytest.raises(RefusedError, match="needs 4 brokers"):
        cluster.do(c.CreateTopic("while-it-stops", 1, 4))
    assert cluster.do(c.HeartbeatBroker(3, shutdown=True))["fenced"]
    cluster.do(c.CreateTopic("t", 6, 3))
    cluster.do(c.AddPartitions("t", 12))
    for row in cluster.image.partitions_of(cluster.image.topics.get("t")):
        assert {2, 3} < set(row.replicas), "each rack has one replica"
        assert set(row.isr) == set(row.replicas) - {3}
