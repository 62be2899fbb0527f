"""WHATIF predicts what the controller does when the brokers are really fenced."""

import contextlib
import random
from collections import Counter
from typing import Any

import attrs
import pytest
from msgspec.structs import replace

from tests.controller.cluster import SETTINGS, Cluster
from yakt.errors import RefusedError
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION
from yakt.metadata.queries import WhatIfDown, WhatIfEach
from yakt.metadata.records import NO_LEADER, PartitionChangeRecord
from yakt.metadata.rows import RECOVERING, PartitionRow
from yakt.queries import what_if
from yakt.queries.what_if import Circumstances, Forecast, Question

BROKERS = (11, 12, 13, 14, 15, 16)
MIN_ISR, UNCLEAN = "min.insync.replicas", "unclean.leader.election.enable"


def ask(image: MetadataImage, question: Question, viewer: Viewer = UNRESTRICTED, **known: Any) -> Answer:
    forecast = Forecast(image, question)
    for _ in forecast.work_out(image, image.topics.sorted_keys(), SETTINGS):
        pass
    return what_if.answer(forecast, question, Circumstances(image.end_offset, **{"voters": (1,), **known}), viewer)


def new_cluster(*, has_elr: bool = False) -> Cluster:
    """Six brokers in three racks: 11 and 14 in r2, 12 and 15 in r0, 13 and 16 in r1."""
    cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset((SETTINGS.node_id,))))
    if has_elr:
        cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, ELR_LEVEL), c.FeatureChange(ELR_VERSION, 1))))
    for broker_id in BROKERS:
        cluster.broker(broker_id, rack=f"r{broker_id % 3}")
    return cluster


def configure(cluster: Cluster, entity: str, key: str, value: object) -> None:
    cluster.do(c.SetConfigs(Entity(*entity.split("/")), ((key, str(value)),)))


def isr_change(cluster: Cluster, row: PartitionRow, isr: tuple[int, ...]) -> c.AlterIsr:
    leader = cluster.image.brokers.get(row.leader)
    return c.AlterIsr(row.topic, row.partition, row.leader, leader.epoch if leader else -1, row.leader_epoch, isr)


# --- against the controller


def random_cluster(chance: random.Random, least: dict[str, int]) -> Cluster:
    """A cluster after a rough day. `least` gets the min.insync.replicas that are set, by entity."""
    has_elr = chance.random() < 0.5
    cluster = new_cluster(has_elr=has_elr)
    if has_elr:
        least["broker/"] = SETTINGS.min_insync_replicas
    topics = ["a", "b", "c", "d"]
    for name in topics:
        count = chance.randint(1, 4)
        cluster.topic(name, *(chance.sample(BROKERS, count) for _ in range(4)))
    for entity in ("broker/", *(f"topic/{name}" for name in topics)):
        if chance.random() < 0.5:
            least[entity] = chance.randint(1, 4)
            configure(cluster, entity, MIN_ISR, least[entity])
        if chance.random() < 0.4:
            configure(cluster, entity, UNCLEAN, chance.choice(["true", "true", "false"]))
    for _ in range(chance.randint(0, 25)):
        row, broker_id = chance.choice(list(cluster.image.partitions.rows())), chance.choice(BROKERS)
        isr = tuple(member for member in row.replicas if member == row.leader or chance.random() < 0.6)
        commands = {
            isr_change(cluster, row, isr): 8,
            c.ReassignPartition(row.topic, row.partition, tuple(chance.sample(BROKERS, chance.randint(1, 4)))): 4,
            c.FenceBroker(broker_id): 1,
            c.HeartbeatBroker(broker_id): 3,
            c.HeartbeatBroker(broker_id, shutdown=True): 0.5,
        }
        with contextlib.suppress(RefusedError):  # such as an ISR with a fenced broker
            cluster.do(chance.choices(list(commands), list(commands.values()))[0])
    return cluster


def check_one_outage(seed: int, seen: Counter[str]) -> None:
    chance, least = random.Random(seed), dict[str, int]()
    cluster = random_cluster(chance, least)
    image, fallback = cluster.image, chance.randint(1, 3)
    if chance.random() < 0.3:
        rack = chance.randrange(3)
        away, question = [one for one in BROKERS if one % 3 == rack], WhatIfDown(rack=f"r{rack}", min_isr=fallback)
    else:
        away = chance.sample(BROKERS, chance.randint(1, 4))
        question = WhatIfDown(tuple(away), min_isr=fallback)
    before, hash_before = list(image.partitions.rows()), image.hash
    predicted = ask(image, question)
    assert image.hash == hash_before
    check_each(image, fallback)
    seen["shutting down"] += any(row.status == "SHUTTING_DOWN" for row in image.brokers.rows())

    unclean = {
        (record.topic_id, record.partition_id)
        for broker_id in sorted(away)
        for record in cluster.records_of(c.FenceBroker(broker_id))
        if isinstance(record, PartitionChangeRecord) and record.leader_recovery_state == RECOVERING
    }
    rows, moved, assumed = [], 0, None
    for old in sorted(before, key=lambda row: (row.topic, row.partition)):
        new = image.partitions.get(old.key)
        assert new is not None
        if old.leader == NO_LEADER or set(away).isdisjoint(old.isr):
            continue
        moved += new.leader not in (NO_LEADER, old.leader)
        min_isr = least.get(f"topic/{old.topic}", least.get("broker/"))
        if min_isr is None:
            min_isr = assumed = fallback
        min_isr = min(min_isr, len(new.replicas))
        seen["reassigning"] += bool(old.adding or old.removing)
        seen["led by an eligible replica"] += new.leader in old.elr
        if new.leader == NO_LEADER:
            effect = "offline"
        elif old.key in unclean or new.leader not in (*old.isr, *old.elr):
            effect = "unclean"
        elif len(new.isr) < min_isr:
            effect = "below_min_isr"
        else:
            continue
        after = {"effect": effect, "leader": new.leader, "isr": new.isr, "min_isr": min_isr}
        rows.append({"topic": old.topic, "partition": old.partition, **after})
    effects = Counter(row["effect"] for row in rows)
    seen.update(effects)
    seen["safe"] += not rows
    assert [row.pairs for row in predicted.rows] == rows, seed
    assert predicted.pairs == {
        **predicted.pairs,
        **{effect: effects[effect] for effect in ("offline", "unclean", "below_min_isr")},
        "safe": not rows,
        "brokers": sorted(away),
        "moved": moved,
        "assumed_min_isr": assumed,
        "count": len(rows),
    }, seed


def check_each(image: MetadataImage, fallback: int) -> None:
    """Each row of WHATIF EACH is the OK of a WHATIF DOWN."""
    for unit, count in (("broker", 6), ("rack", 3)):
        each = ask(image, WhatIfEach(unit, fallback))
        assert len(each.rows) == count
        assert each.pairs["safe"] == all(row.pairs["safe"] for row in each.rows)
        for row in each.rows:
            pairs: dict[str, Any] = dict(row.pairs)
            down = WhatIfDown((pairs.pop("id"),)) if unit == "broker" else WhatIfDown(rack=pairs.pop("name"))
            assert pairs.items() <= ask(image, replace(down, min_isr=fallback)).pairs.items()


@pytest.mark.parametrize("seeds", [range(40), pytest.param(range(40, 600), marks=pytest.mark.slow)], ids=str)
def test_each_prediction_comes_true(seeds: range) -> None:
    seen = Counter[str]()
    for seed in seeds:
        check_one_outage(seed, seen)
    cases = {
        "offline",
        "unclean",
        "below_min_isr",
        "safe",
        "reassigning",
        "shutting down",
        "led by an eligible replica",
    }
    assert set(+seen) == cases


def test_an_eligible_replica_leads_without_loss_although_unclean_elections_are_allowed() -> None:
    """Were 12 fenced before 11 is removed, no replica in sync could lead, and 14 would be elected."""
    cluster = new_cluster(has_elr=True)
    cluster.topic("t", (11, 12, 14, 13))
    configure(cluster, "topic/t", MIN_ISR, 3)
    configure(cluster, "topic/t", UNCLEAN, "true")
    for isr in ((11, 12, 13), (11, 12)):
        cluster.do(isr_change(cluster, *cluster.image.partitions.rows(), isr))
    [row] = ask(cluster.image, WhatIfDown((11, 12))).rows
    assert (row.pairs["effect"], row.pairs["leader"]) == ("below_min_isr", 13)
    for broker_id in (11, 12):
        cluster.do(c.FenceBroker(broker_id))
    assert [row.leader for row in cluster.image.partitions.rows()] == [13]


# --- the answer


@pytest.fixture(scope="module")
def image() -> MetadataImage:
    cluster = new_cluster()
    for name in ("a", "hidden", "z"):
        cluster.topic(name, *[(11,)] * 11)
    return cluster.image


@pytest.mark.parametrize(
    ("voters", "quorum"),
    [((12, 13, 14), "lost"), ((12, 14, 15), "kept"), ((12, 14), "lost"), ((1,), "kept"), (None, "unknown")],
)
def test_the_quorum_is_lost_without_a_majority(image: MetadataImage, voters: Any, quorum: str) -> None:
    pairs = ask(image, WhatIfDown((12, 13)), voters=voters).pairs
    assert (pairs["quorum"], pairs["safe"], pairs["count"]) == (quorum, quorum != "lost", 0)


def test_nothing_is_safe_once_records_were_skipped(image: MetadataImage) -> None:
    down = ask(image, WhatIfDown((12,)), skipped=2)
    assert (down.pairs["safe"], down.pairs["skipped"], down.rows) == (False, 2, [])
    assert not any(row.pairs["safe"] for row in ask(image, WhatIfEach("rack"), skipped=2).rows)
    assert ask(MetadataImage(), WhatIfEach("broker"), skipped=2).pairs["safe"] is False


class NotHidden(Viewer):
    def sees_topic(self, name: str) -> bool:
        return name != "hidden"


@pytest.mark.parametrize(
    ("question", "count"), [(WhatIfDown((11,)), 22), (WhatIfEach("broker"), 6), (WhatIfEach("rack"), 3)]
)
@pytest.mark.parametrize("limit", [1, 2, 11])
def test_pages_have_each_row_once_and_the_verdict_of_all(
    image: MetadataImage, question: Question, count: int, limit: int
) -> None:
    pages = [ask(image, replace(question, limit=limit), NotHidden())]
    while "next" in pages[-1].pairs:
        pages.append(ask(image, replace(question, limit=limit, after=pages[-1].pairs["next"]), NotHidden()))
    assert [row for page in pages for row in page.rows] == ask(image, question, NotHidden()).rows
    assert sum(len(page.rows) for page in pages) == count
    assert all(page.rows and page.pairs["safe"] is False for page in pages)
    assert "hidden" not in str(pages)


def test_hidden_topics_are_counted(image: MetadataImage) -> None:
    pairs = ask(image, WhatIfDown((11,)), NotHidden()).pairs
    assert (pairs["offline"], pairs["count"]) == (33, 22)


def test_brokers_and_a_rack_add_up(image: MetadataImage) -> None:
    assert ask(image, WhatIfDown((16, 12, 16), "r0")).pairs["brokers"] == [12, 15, 16]


def test_each_rack_is_not_safe_for_lack_of_racks() -> None:
    cluster = Cluster()
    cluster.broker(11)
    with pytest.raises(RefusedError, match="no broker has a rack"):
        ask(cluster.image, WhatIfEach("rack"))
    cluster.broker(99, rack="a")
    with pytest.raises(RefusedError, match="has no rack, so no answer would cover it"):
        ask(cluster.image, WhatIfEach("rack"))
