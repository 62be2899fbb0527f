"""WHATIF predicts what the controller does when the brokers are really fenced."""

import random
from collections import Counter
from typing import Any

import pytest
from msgspec.structs import replace

from tests.controller.cluster import SETTINGS, Cluster
from tests.queries.clusters import BROKERS, MIN_ISR, UNCLEAN, configure, isr_change, new_cluster, random_cluster
from yakt.controller.partition_change import Completion
from yakt.errors import RefusedError
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage
from yakt.metadata import commands as c
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.queries import WhatIfDown, WhatIfEach
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.records import (
    NO_LEADER,
    ConfigRecord,
    ControllerFeature,
    PartitionChangeRecord,
    RegisterControllerRecord,
)
from yakt.metadata.rows import RECOVERING
from yakt.queries import what_if
from yakt.queries.quorum_outlook import survey
from yakt.queries.what_if import Circumstances, Forecast, Question, completions_of


def ask(image, question, viewer=UNRESTRICTED, *, voters=(1,), reports=None, is_present=False, rules=None, **known):
    quorum = survey(image, voters, reports, is_present=is_present)
    forecast = Forecast(image, question)
    for _ in forecast.work_out(image, image.topics.sorted_keys(), SETTINGS, rules or (Completion.ADDED_OR_ALL,)):
        pass
    return what_if.answer(forecast, question, Circumstances(image.end_offset, quorum, **known), viewer)


# --- against the controller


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
        min_isr = least.get(f"topic/{old.topic}", least.get(f"broker/{new.leader}", least.get("broker/")))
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


@pytest.mark.parametrize("seeds", [range(40), pytest.param(range(40, 600), marks=pytest.mark.before_release)], ids=str)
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
    assert (pairs["quorum"], pairs["safe"], pairs["count"]) == (quorum, quorum == "kept", 0)
    assert ("reasons" in pairs) == (quorum != "kept")


def test_nothing_is_safe_once_records_were_skipped(image: MetadataImage) -> None:
    down = ask(image, WhatIfDown((12,)), skipped=2)
    assert (down.pairs["safe"], down.pairs["skipped"], down.rows) == (False, 2, [])
    assert not any(row.pairs["safe"] for row in ask(image, WhatIfEach("rack"), skipped=2).rows)


def test_nothing_is_safe_while_the_state_is_in_doubt(image: MetadataImage) -> None:
    down = ask(image, WhatIfDown((12,)), doubts=["the log is damaged"])
    assert (down.pairs["safe"], down.pairs["reasons"], down.rows) == (False, ["the log is damaged"], [])
    assert not any(row.pairs["safe"] for row in ask(image, WhatIfEach("rack"), doubts=["the log is damaged"]).rows)


def test_a_broker_that_is_down_is_named_with_the_partitions_that_are_offline() -> None:
    cluster = new_cluster()
    cluster.topic("a", (11,))
    cluster.topic("b", (11, 12), (12, 13))
    assert "already_down" not in ask(cluster.image, WhatIfDown((11,))).pairs
    cluster.records_of(c.FenceBroker(11))
    for question in (WhatIfDown((11,)), WhatIfDown((11, 13)), WhatIfEach("broker")):
        pairs = ask(cluster.image, question).pairs
        assert (pairs["already_down"], pairs["already_offline"]) == ([11], 1)
    assert not {"already_down", "already_offline"} & set(ask(cluster.image, WhatIfDown((13,))).pairs)


def test_a_state_without_brokers_is_not_safe_for_each_of_them() -> None:
    with pytest.raises(RefusedError, match="no broker is registered"):
        ask(MetadataImage(), WhatIfEach("broker"))


# --- the quorum


def register_controllers(cluster, levels):
    """`levels` has the highest metadata.version of each controller."""
    for node, level in levels.items():
        features = (ControllerFeature(METADATA_VERSION, 7, level),)
        cluster.write(RegisterControllerRecord(node, cluster.new_uuid(), False, (), features))


def verdict(answer):
    return answer.pairs["safe"], answer.pairs["quorum"]


def test_a_silent_voter_does_not_count(image: MetadataImage) -> None:
    reports = {12: None, 13: None, 14: Reason(ReasonCode.VOTER_SILENT, "node 14 is silent")}
    down = ask(image, WhatIfDown((12,)), reports=reports, is_present=True)
    assert verdict(down) == (False, "lost")
    assert down.pairs["reasons"] == [
        "node 14 is silent",
        "the quorum needs 2 of 3 voters, and only voter 13 would be left",
    ]
    for harmless in (14, 15):
        assert verdict(ask(image, WhatIfDown((harmless,)), reports=reports, is_present=True)) == (True, "kept")


@pytest.mark.parametrize("command", [c.FenceBroker(14), c.HeartbeatBroker(14, shutdown=True)])
@pytest.mark.parametrize("reports", [None, dict.fromkeys((12, 13, 14))])
def test_a_voter_that_is_no_active_broker_does_not_count(command, reports) -> None:
    cluster = new_cluster()
    cluster.do(command)
    down = ask(cluster.image, WhatIfDown((12,)), voters=(12, 13, 14), reports=reports, is_present=bool(reports))
    assert verdict(down) == (False, "lost")
    assert down.pairs["reasons"][0].startswith("voter 14 does not count, because its broker is ")


@pytest.mark.parametrize(("voters", "is_present"), [((12, 13, 14), True), ((12, 13, 3000), False)])
def test_a_voter_of_which_nothing_is_known_does_not_count(image: MetadataImage, voters, is_present) -> None:
    down = ask(image, WhatIfDown((12,)), voters=voters, is_present=is_present)
    assert verdict(down) == (False, "unknown")
    assert f"whether voter {voters[2]} " in down.pairs["reasons"][-1]
    assert verdict(ask(image, WhatIfDown((15,)), voters=voters, is_present=is_present)) == (True, "kept")


def test_the_registered_controllers_stand_for_the_voters() -> None:
    cluster = new_cluster()
    register_controllers(cluster, {11: 21, 12: 21, 13: 21})
    both = ask(cluster.image, WhatIfDown((11, 12)), voters=None)
    assert (*verdict(both), both.pairs["assumed_voters"]) == (False, "lost", [11, 12, 13])


def test_a_broker_whose_controller_has_not_registered_is_not_taken_for_no_voter() -> None:
    cluster = new_cluster()
    register_controllers(cluster, {11: 21})
    assert verdict(ask(cluster.image, WhatIfDown((12, 13)), voters=(11, 12, 13))) == (False, "lost")
    assert verdict(ask(cluster.image, WhatIfDown((12, 13)), voters=None)) == (False, "unknown")


def test_brokers_are_no_voters_where_all_registered_controllers_are_separate() -> None:
    cluster = new_cluster()
    register_controllers(cluster, {3000: 21, 3001: 21, 3002: 21})
    assert verdict(ask(cluster.image, WhatIfDown((14, 15)), voters=None)) == (True, "kept")


def test_a_voter_that_never_registered_does_not_make_an_outage_safe() -> None:
    cluster = new_cluster()
    register_controllers(cluster, {11: 21, 12: 21, 13: 21})
    assert not ask(cluster.image, WhatIfDown((11,)), voters=(11, 12, 13, 3000, 3001), is_present=False).pairs["safe"]
    assumed = ask(cluster.image, WhatIfDown((11,)), voters=None, is_present=False)
    assert verdict(assumed) == (False, "unknown")
    assert "has never started" in assumed.pairs["reasons"][-1]


# --- partitions


def test_the_minimum_of_the_broker_that_leads_afterwards_counts() -> None:
    cluster = new_cluster()
    cluster.topic("t", (11, 12, 13))
    configure(cluster, "broker/", MIN_ISR, 1)
    configure(cluster, "broker/12", MIN_ISR, 3)
    [row] = ask(cluster.image, WhatIfDown((11,))).rows
    assert (row.pairs["effect"], row.pairs["leader"], row.pairs["min_isr"]) == ("below_min_isr", 12, 3)
    assert ask(cluster.image, WhatIfDown((13,))).pairs["safe"]
    configure(cluster, "topic/t", MIN_ISR, 2)
    assert ask(cluster.image, WhatIfDown((11,))).pairs["safe"]


@pytest.mark.parametrize(
    ("levels", "isr", "assumed"),
    [
        ({1: 21, 2: 27}, None, None),
        ({1: 29, 2: 30}, (14,), None),
        ({1: 21, 2: 30}, (14,), "4.2"),
        ({1: 21}, (14,), "4.2"),
        ({}, (14,), "4.2"),
    ],
)
def test_a_reassignment_ends_by_the_rule_of_the_controllers_release(levels, isr, assumed) -> None:
    """It moves from [11,12,13] to [11,12,14], and has waited for 12 as Kafka 3.9 does."""
    cluster = new_cluster()
    topic_id = cluster.topic("t", (11, 12, 13))
    cluster.write(PartitionChangeRecord(0, topic_id, (11, 13, 14), -2, (11, 12, 14, 13), (13,), (14,)))
    register_controllers(cluster, levels)
    down = ask(cluster.image, WhatIfDown((11,), min_isr=2), rules=completions_of(cluster.image, (1, 2)))
    assert [row.pairs["isr"] for row in down.rows] == ([] if isr is None else [isr])
    assert (down.pairs["safe"], down.pairs.get("assumed_release")) == (isr is None, assumed)


def test_topics_can_be_left_out_by_name(image: MetadataImage) -> None:
    some = ask(image, WhatIfDown((11,), except_topics=("a", "z", "other"))).pairs
    assert (some["safe"], some["offline"], some["left_out"], some["left_out_topics"]) == (False, 11, 22, 2)
    each = ask(image, WhatIfEach("broker", except_topics=("a", "hidden", "z")))
    assert (each.pairs["safe"], each.pairs["left_out"], each.rows[0].pairs["left_out"]) == (True, 33, 33)


def test_only_the_harm_that_no_waiting_avoids_is_left_out() -> None:
    cluster = new_cluster()
    cluster.topic("one", (11,))
    cluster.topic("two", (11, 12))
    cluster.topic("three", (11, 12, 13))

    def harmed(*away):
        answer = ask(cluster.image, WhatIfDown(away, min_isr=2, except_unavoidable=True))
        return [row.pairs["topic"] for row in answer.rows], answer.pairs["left_out"]

    assert harmed(11) == ([], 2)
    assert harmed(11, 12) == (["three", "two"], 1)
    cluster.do(c.FenceBroker(12))
    assert harmed(11) == (["three", "two"], 1)


# --- with less information


@pytest.mark.slow
def test_taking_information_away_never_makes_an_outage_safe() -> None:
    """The state is that of a running cluster whose quorum works. tests/ops/open has the same for damaged files."""
    seen = Counter[str]()
    for seed in range(60):
        chance, least = random.Random(seed), {}
        cluster = random_cluster(chance, least)
        voters = chance.sample((*BROKERS, 1, 2), chance.choice((3, 5)))
        silent = chance.sample(voters, chance.randint(0, len(voters) // 2))
        reports = {
            voter: Reason(ReasonCode.VOTER_SILENT, "it is silent") if voter in silent else None for voter in voters
        }
        unregistered = cluster.reload()
        register_controllers(cluster, {voter: chance.choice((21, 21, 30)) for voter in voters})
        if survey(cluster.image, voters, reports, is_present=True).fate(()) == "lost":
            continue
        lessened = {
            "reports": {"reports": None},
            "voters": {"reports": None, "voters": None},
            "releases": {"image": unregistered},
            "controllers": {"image": unregistered, "reports": None, "voters": None},
            "records": {"image": random_cluster(chance, {}).image, "skipped": 1},
        }
        whole = {"image": cluster.image, "voters": voters, "reports": reports, "is_present": True}
        for away in [*((one,) for one in BROKERS), tuple(chance.sample(BROKERS, 2))]:
            question = WhatIfDown(away, except_topics=tuple(chance.sample("abcd", chance.randint(2, 4))))

            def judge(known, question=question, voters=voters):
                return ask(question=question, rules=completions_of(known["image"], voters), **known).pairs

            judged = judge(whole)
            seen["safe" if judged["safe"] else judged["quorum"]] += 1
            if not judged["safe"]:
                for what, change in lessened.items():
                    assert not judge(whole | change)["safe"], (seed, away, what)
    assert min(seen["safe"], seen["lost"], seen["kept"]) >= 20, seen


def test_an_unknown_minimum_is_not_safe_where_it_matters() -> None:
    cluster = new_cluster()
    cluster.topic("two", (11, 12))
    cluster.topic("three", (13, 14, 15))

    def judge(*away, **options):
        return ask(cluster.image, WhatIfDown(away, **options), knows_min_isr=False).pairs

    for away in ((11,), (13,), (13, 14)):
        pairs = judge(*away)
        assert (pairs["safe"], pairs["at_risk"], pairs["reasons"]) == (False, 1, [what_if.UNKNOWN_MIN_ISR])
        assert judge(*away, min_isr=1)["safe"]
        assert judge(*away, except_topics=("two", "three"))["safe"]
    assert judge(16)["safe"]
    assert judge(13, except_unavoidable=True)["safe"]
    assert judge(11, except_unavoidable=True)["safe"]
    assert not judge(13, 14, except_unavoidable=True)["safe"]
    each = ask(cluster.image, WhatIfEach("broker"), knows_min_isr=False)
    assert [row.pairs["id"] for row in each.rows if not row.pairs["safe"]] == [11, 12, 13, 14, 15]
    configure(cluster, "broker/", MIN_ISR, 1)
    assert judge(11, 13, 14)["safe"]


@pytest.mark.slow
def test_moving_the_configs_from_the_log_to_the_files_never_makes_an_outage_safe() -> None:
    seen = Counter[str]()
    for seed in range(60):
        chance = random.Random(seed)
        cluster = random_cluster(chance, {})
        whole = cluster.reload()
        for resource, values in whole.configs.each():
            for value in values:
                cluster.write(ConfigRecord(*resource, value.key, None))
        for away in [*((one,) for one in BROKERS), tuple(chance.sample(BROKERS, 2))]:
            question = WhatIfDown(away, except_topics=tuple(chance.sample("abcd", 3)))
            if ask(whole, question).rows:
                assert not ask(cluster.image, question, knows_min_isr=False).pairs["safe"], (seed, away)
                seen["needs the configs"] += ask(cluster.image, question).pairs["safe"]
    assert seen["needs the configs"] >= 20, seen


# --- pages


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
