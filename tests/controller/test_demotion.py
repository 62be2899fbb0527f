"""BROKER DEMOTE and BROKER PROMOTE, and the rank of a demoted broker in every kind of election."""

import pytest

from tests.controller.degraded import Fleet
from yakt.controller import demotion
from yakt.controller.auto_demotion import REPEAT_S
from yakt.controller.catch_up import CATCH_UP_S
from yakt.controller.partition_jobs import PIECE_PARTITIONS
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.records import ConfigRecord
from yakt.metadata.rows import BROKER_CONFIG, RECOVERED
from yakt.queries import explain
from yakt.queries.in_words import in_words
from yakt.queries.what_if import after_loss

WAYS = ["BROKER DEMOTE 0", "CONFIG SET broker/0 yakt.demoted=TRUE"]


@pytest.fixture
def fleet():
    return Fleet(on=())


@pytest.mark.parametrize("line", WAYS)
def test_a_demotion_moves_leaderships_and_nothing_else_until_the_promotion(fleet, line):
    before = [(row.replicas, row.isr) for row in fleet.rows]
    assert "acks=1" in fleet.do(line, check=True)["warning"]
    fleet.wait(1)
    assert (fleet.leaders, fleet.demoted) == ([0, 1, 2], set())
    fleet.do(line)
    fleet.wait(1)
    assert fleet.leaders == [1, 1, 2]
    assert [(row.replicas, row.isr) for row in fleet.rows] == before
    assert fleet.do("PARTITION ELECT")["elected"] == 0
    with pytest.raises(RefusedError, match="is demoted") as refused:
        fleet.do("PARTITION LEADER t:0")
    assert refused.value.code == "ELECTION_NOT_NEEDED"
    fleet.do(fleet.do("BROKER PROMOTE 0")["hint"])
    assert fleet.leaders == [0, 1, 2]
    assert {"broker 0 was demoted", "broker 0 was promoted"} <= {*map(in_words, fleet.cluster.told)}


@pytest.mark.parametrize("way", [*WAYS, "AlterConfigs", "interrupted"])
def test_a_demotion_reaches_partitions_beyond_the_first_piece(fleet, way):
    fleet.cluster.topic("many", *[(0, 1)] * (PIECE_PARTITIONS + 1))
    if way == "interrupted":
        fleet.cluster.write(ConfigRecord(BROKER_CONFIG, "0", "yakt.demoted", "true"))
        fleet.fail_over()
        fleet.run(CATCH_UP_S + REPEAT_S)
    elif way == "AlterConfigs":
        change = c.ConfigChange(key="yakt.demoted", operation="set", value="true")
        fleet.cluster.do(c.Batch((c.AlterConfigs(Entity("broker", "0"), (change,), is_forwarded=True),)))
    else:
        fleet.do(way)
    fleet.cluster.wait(1)
    assert fleet.cluster.image.partition_table.counts.led[0] == 0


def test_a_demoted_broker_leads_only_while_nobody_else_can(fleet):
    fleet.do("BROKER DEMOTE 0")
    assert after_loss(fleet.cluster.image, fleet.cluster.settings, fleet.rows[2], 2, ())[0].leader == 1
    fleet.do("BROKER FENCE 2")
    assert fleet.leaders == [1, 1, 1]
    fleet.do("BROKER FENCE 1")
    assert fleet.leaders == [0, 0, 0]
    fleet.beat(fleet.brokers[2])
    assert fleet.change_isr(0, 0, 2) == 0
    fleet.run(CATCH_UP_S + REPEAT_S, replicates=False)
    assert fleet.leaders == [2, 0, 0]


def test_new_partitions_and_unclean_elections_rank_a_demoted_broker_last(fleet):
    fleet.do("BROKER DEMOTE 0")
    topic_id = fleet.cluster.topic("new", (0, 2))
    fleet.do("PARTITION CREATE new replicas=[0,1]")
    fleet.do("PARTITION CREATE new replicas=[0]")
    assert [fleet.cluster.image.partitions.get((topic_id, n)).leader for n in range(3)] == [2, 1, 0]
    fleet.change_isr(0, 1)
    fleet.do("BROKER FENCE 1")
    assert fleet.do("PARTITION LEADER t:0 unclean=true")["leader"] == 2


def test_a_demotion_causes_no_unclean_election_and_says_what_stays(fleet):
    fleet.do("CONFIG SET topic/t unclean.leader.election.enable=true")
    fleet.change_isr(0, 0)
    for check in (True, False):
        answer = fleet.do("BROKER DEMOTE 0", check=check)
        assert (answer["moved"], answer["staying"], answer["hint"]) == (0, 1, "PARTITION LIST leader=0")
        assert "can lose acknowledged records" in answer["warning"]
    assert fleet.leaders[0] == 0
    assert "losing records: t:0." in fleet.explain("broker/0")


@pytest.mark.parametrize("line", [*WAYS, "PARTITION LEADER t:0 to=2"])
def test_only_an_eligible_replica_takes_over_from_a_lone_leader(line):
    fleet = Fleet(on=(), has_elr=True)
    fleet.change_isr(0, 0, 2)
    fleet.change_isr(0, 0)
    with pytest.raises(RefusedError, match="out of sync"):
        fleet.do("PARTITION LEADER t:0 to=1")
    assert "from outside the ISR" in fleet.do("BROKER DEMOTE 0", check=True)["warning"]
    assert "acks=1" in fleet.do(line)["warning"]
    fleet.wait(1)
    row = fleet.rows[0]
    assert (row.leader, row.isr, row.elr, row.recovery) == (2, (2,), (0,), RECOVERED)
    assert fleet.do("BROKER DEMOTE 0")["moved"] == fleet.do("BROKER DEMOTE 2")["staying"] - 1 == 0


def test_an_eligible_replica_does_not_replace_an_isr_of_several_members():
    fleet = Fleet(on=(), has_elr=True, least=3)
    fleet.change_isr(0, 0, 1)
    with pytest.raises(RefusedError):
        fleet.do("PARTITION LEADER t:0 to=2")


def test_a_failover_does_not_hand_a_lone_demoted_leaders_partition_to_a_replica_that_is_behind():
    fleet = Fleet(on=(), has_elr=True)
    fleet.change_isr(0, 0)
    fleet.cluster.write(ConfigRecord(BROKER_CONFIG, "0", "yakt.demoted", "true"))
    fleet.fail_over()
    fleet.run(CATCH_UP_S + REPEAT_S, replicates=False)
    assert fleet.leaders[0] == 0


def rejoining(is_demoted=True, **options):
    """Broker 0 has led t:1 alone, and broker 1, which is preferred there, has just joined that ISR."""
    fleet = Fleet(**{"on": (), "preferred_election_interval_s": 7} | options)
    fleet.run(56)  # Soon after min ISR was set, every new member would count as catching up.
    if is_demoted:
        fleet.do("BROKER DEMOTE 0")
    fleet.do("BROKER FENCE 2")
    fleet.do("BROKER FENCE 1")
    fleet.run(6, replicates=False)
    assert fleet.change_isr(1, 0, 1) == 0
    return fleet


SECOND_EVENTS = {
    "none": (30, lambda fleet: None),
    "a reassignment": (30, lambda fleet: fleet.do("PARTITION REASSIGN t:1 replicas=[1,0]")),
    "min ISR is lowered": (30, lambda fleet: fleet.do("CONFIG SET topic/t min.insync.replicas=1")),
    "a failover": (50, lambda fleet: fleet.fail_over()),
    "a pause of the controller": (28, lambda fleet: setattr(fleet.cluster, "now", fleet.now + 40)),
    "the follower is dropped, and rejoins": (50, lambda fleet: (fleet.change_isr(1, 0), fleet.change_isr(1, 0, 1))),
}
"""What happens 20 s into a catch-up, and the seconds for which the leader must stay after that."""


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("event", SECOND_EVENTS)
@pytest.mark.parametrize("is_demoted", [True, False])
def test_the_controller_elects_a_follower_only_when_it_has_had_time_to_catch_up(is_demoted, event):
    fleet = rejoining(is_demoted)
    left_s, cause = SECOND_EVENTS[event]
    fleet.run(20, replicates=False)
    cause(fleet)
    fleet.run(left_s - 1, replicates=False)
    assert fleet.leaders[1] == 0
    fleet.run(9, replicates=False)
    assert fleet.leaders[1] == 1


@pytest.mark.parametrize("is_demoted", [True, False])
def test_at_min_isr_only_a_demoted_leader_waits_for_a_catch_up(is_demoted):
    fleet = rejoining(is_demoted, least=1)
    fleet.run(8, replicates=False)
    assert fleet.leaders[1] == (0 if is_demoted else 1)


@pytest.mark.parametrize("is_degraded", [False, True])
def test_a_catch_up_outlasts_a_change_of_the_leader_unless_the_new_one_is_degraded(is_degraded):
    fleet = rejoining(is_demoted=False)
    fleet.do("BROKER DEMOTE 2")
    fleet.change_isr(1, 0, 1, 2)
    fleet.do("PARTITION LEADER t:1 to=2")
    fleet.fail(2, "listener" if is_degraded else None)
    fleet.run(CATCH_UP_S - 1, replicates=False)
    assert fleet.leaders[1] == (1 if is_degraded else 2)
    fleet.run(1 + REPEAT_S, replicates=False)
    assert fleet.leaders[1] == 1


@pytest.mark.parametrize("line", WAYS)
def test_the_operator_is_told_to_wait_for_a_catch_up_but_need_not(line):
    fleet = rejoining()
    for text in map(fleet.explain, ("broker/0", "t:1")):
        assert "50 s to catch up" in text
        assert not any(command in text for command in ("BROKER DEMOTE", "PARTITION LEADER"))
    fleet.do(line)
    fleet.wait(0.1)
    assert fleet.leaders[1] == 1


def test_a_leader_that_stops_serving_does_not_wait_for_a_catch_up():
    fleet = rejoining(on=("stalled",))
    fleet.change_isr(2, 0, 1, 2)
    fleet.do("PARTITION LEADER t:2 to=2")
    fleet.fail(0, "disk")
    fleet.run(10, replicates=False)
    fleet.change_isr(2, 2, 1)
    fleet.run(0.5, replicates=False)
    assert fleet.leaders[1] == 1


def test_demoting_a_broker_that_leads_nothing_warns_of_what_it_may_inherit(fleet):
    fleet.do("PARTITION LEADER t:0 to=1")
    assert "acks=1" in fleet.do("BROKER DEMOTE 0")["warning"]


@pytest.mark.parametrize("keeps_one", [False, True])
def test_the_job_reads_no_partition_once_nothing_is_left_to_move(fleet, monkeypatch, keeps_one):
    fleet.cluster.topic("other", (0,) if keeps_one else (0, 1))
    fleet.do("BROKER DEMOTE 0")
    fleet.run(REPEAT_S)
    monkeypatch.delattr(demotion, "job_changes")
    if not keeps_one:
        fleet.cluster.topic("new", (0, 1))
    fleet.run(3 * REPEAT_S)


@pytest.mark.parametrize("fault", [None, "disk"])
def test_the_job_rereads_only_what_could_not_move_until_the_broker_gets_another_partition(monkeypatch, fault):
    def note_rows(state, context, job, rows):
        read.extend(row.name for row in rows)
        return job_changes(state, context, job, rows)

    read = []
    job_changes = demotion.job_changes
    fleet = Fleet()
    fleet.cluster.topic("lone", (0,))
    fleet.do("BROKER DEMOTE 0")
    fleet.fail(0, fault)
    fleet.run(20)
    monkeypatch.setattr(demotion, "job_changes", note_rows)
    fleet.do("CONFIG SET topic/t retention.ms=1000000")
    fleet.run(2 * REPEAT_S)
    assert read == ["lone:0"]
    fleet.do("TOPIC DELETE lone")  # So the broker's counts stay the same.
    topic_id = fleet.cluster.topic("new", (1, 0))
    fleet.do("PARTITION LEADER new:0 to=0")
    fleet.run(REPEAT_S)
    assert fleet.cluster.image.partitions.get((topic_id, 0)).leader == 1


def test_a_recovered_broker_hands_nothing_to_a_degraded_one(fleet):
    topic_id = fleet.cluster.topic("pair", (0, 1))
    fleet.fail(1, "listener")
    fleet.run(15)
    fleet.do("CONFIG SET broker/0 yakt.demoted=auto")
    fleet.run(REPEAT_S)
    assert fleet.cluster.image.partitions.get((topic_id, 0)).leader == 0


def test_a_demotion_hands_nothing_to_a_degraded_broker(fleet):
    fleet.cluster.topic("pair", (0, 1))
    fleet.fail(1, "listener")
    fleet.run(15)
    assert fleet.do("BROKER DEMOTE 0")["staying"] == 1
    assert fleet.leaders[0] == 2


def test_the_operator_can_still_name_a_demoted_broker(fleet):
    fleet.do("BROKER DEMOTE 0")
    assert "is demoted" in fleet.do("PARTITION LEADER t:1 to=0")["warning"]
    assert fleet.do("BROKER DEMOTE 0")["moved"] == 1


@pytest.mark.parametrize("setting", ["broker/0 yakt.demoted=yes", "broker/ yakt.demoted=true"])
def test_a_value_without_effect_gets_a_warning(fleet, setting):
    assert "yakt.demoted" in fleet.do(f"CONFIG SET {setting}")["warning"]
    fleet.wait(1)
    assert (fleet.leaders, fleet.demoted) == ([0, 1, 2], set())


def test_a_promotion_keeps_a_ban_and_works_without_a_registration(fleet):
    fleet.do("CONFIG SET broker/0 yakt.demoted=false")
    assert "not demoted" in fleet.do("BROKER PROMOTE 0")["warning"]
    assert "replaces yakt.demoted=false" in fleet.do("BROKER DEMOTE 0")["warning"]
    fleet.do("BROKER UNREGISTER 0")
    fleet.do("BROKER PROMOTE 0")
    assert not fleet.demoted
    for line in ("BROKER PROMOTE 0", "BROKER DEMOTE 0"):
        with pytest.raises(RefusedError) as refused:
            fleet.do(line)
        assert refused.value.code == "UNKNOWN_BROKER"


def test_if_offset_notices_a_demotion(fleet):
    offset = fleet.cluster.image.end_offset
    fleet.do("CONFIG SET topic/t retention.ms=1000000")
    fleet.do("BROKER DEMOTE 0", if_offset=offset)
    with pytest.raises(RefusedError, match="broker/0"):
        fleet.do("BROKER PROMOTE 0", if_offset=offset)


def test_an_election_says_that_it_skipped_a_broker_because_of_its_demotion(fleet):
    fleet.do("BROKER DEMOTE 0")
    fleet.do("BROKER FENCE 2")
    assert "warning" not in fleet.do("PARTITION ELECT broker=2")
    answer = fleet.do("PARTITION ELECT")
    assert answer["unavailable"] == [0, 2]
    assert answer["warning"] == "Broker 0 is demoted, so elections rank it last until it is promoted."
    fleet.do("BROKER DEMOTE 2")
    assert fleet.do("PARTITION ELECT")["warning"].startswith("Brokers 0, 2 are demoted")


def test_explain_dates_a_demotion_apart_from_the_registration(fleet):
    cluster = fleet.cluster
    context = explain.ExplainContext(settings=cluster.settings, sessions=None, now=0, leader="", describe_offset=str)
    offset = cluster.image.end_offset
    fleet.do("BROKER DEMOTE 0")
    lines = explain.entity(cluster.image, context, Entity("broker", "0"))
    assert lines[1:3] == [
        f"Its registration last changed {cluster.image.brokers.get(0).offset}.",
        f"It was demoted {offset}.",
    ]
    fleet.do("CONFIG SET broker/0 yakt.demoted=false")
    assert "It was demoted" not in fleet.explain("broker/0")
