"""Whole rolls on `ModelBrokers`: who is watched and for how long, and what a broker must come back with."""

import pytest
import trio

from tests.ops.reassign.executor.model_cluster import later
from tests.ops.roll.model_brokers import ModelBrokers, Partition
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.description import Doubt
from yakt.ops.roll.rounds import RollRefusedError

RING = [[11, 12, 13], [12, 13, 14], [13, 14, 15], [14, 15, 16], [15, 16, 11], [16, 11, 12]]
"""The racks make the order of restarts 11, 14, 12, 15, 13, 16."""
LOST = "broker {} has lost all its followers".format
FAILED = " {} was back after its restart, but has not kept running".format
DEDICATED, COMBINED = (1, 2, 3), (11, 12, 13)


@pytest.fixture
def kafka(monkeypatch, tmp_path, autojump_clock):
    return ModelBrokers(monkeypatch, tmp_path / "roll", RING, 6)


@pytest.mark.parametrize(("parallel", "canaries"), [(1, [11]), (2, [11, 14])])
async def test_a_healthy_roll_takes_one_watch_longer_even_if_it_is_resumed(kafka, parallel, canaries):
    assert await kafka.roll(canary_s=0, parallel=parallel) == "finished"
    plain_s = trio.current_time()
    assert await kafka.roll(kill_after_s=53, parallel=parallel) == "killed"
    assert await kafka.roll(parallel=parallel) == "finished"
    assert (kafka.canaries, trio.current_time() - 2 * plain_s) == ([canaries], pytest.approx(47, abs=3))


async def test_a_roll_of_one_broker_is_watched_too(kafka):
    kafka.change = "cannot lead"
    assert LOST(13) in await kafka.roll(only=frozenset([13]))


async def test_damage_that_shows_without_a_canary_stops_the_end_and_further_rounds(kafka):
    kafka.change, kafka.shrink_s = "cannot lead", 0
    assert LOST(13) in await kafka.roll(only=frozenset([13]), canary_s=0)
    assert (LOST(13) in await kafka.roll(canary_s=0), kafka.restarted) == (True, [13])


async def test_a_broker_that_was_repaired_by_hand_does_not_vouch_for_the_command(kafka):
    kafka.change = "cannot lead"
    assert LOST(11) in await kafka.roll()
    assert LOST(11) in await kafka.roll(skip=frozenset([11, 12]))
    kafka.restart(11)
    assert (LOST(14) in await kafka.roll(), kafka.restarted) == (True, [11, 14])


async def test_the_canary_is_the_first_broker_that_leads(kafka):
    kafka.demoted = {11}
    kafka.partitions.append(Partition((11,), 11, (11,)))  # Nobody has to fetch this one.
    assert (await kafka.roll(except_unavoidable=True), kafka.canaries) == ("finished", [[14]])
    assert {"_": "restarted", "id": 11, "elected": 0, "unelected": 0} in kafka.rows


async def test_without_elections_the_roll_stops_once_a_broken_broker_has_taken_over(kafka):
    kafka.change, kafka.election_error = "cannot lead", ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    assert (LOST(11) in await kafka.roll(timeout_s=60), kafka.restarted) == (True, [11, 14, 12])


@pytest.mark.parametrize("down_s", [0.001, 3])
async def test_a_canary_that_keeps_crashing_never_passes(kafka, nursery, down_s):
    for seconds in range(20, 200, 20):
        later(nursery, seconds, lambda: kafka.restart(11, down_s=down_s))
    assert ("broker 11 " in await kafka.roll(timeout_s=60), kafka.restarted) == (True, [11])


async def test_time_without_an_active_controller_does_not_count_as_watched(kafka, nursery):
    kafka.change, kafka.shrink_s = "cannot lead", 70
    later(nursery, 40, lambda: kafka.doubts.append(Doubt("no active controller")))
    later(nursery, 45, kafka.doubts.clear)
    assert (LOST(11) in await kafka.roll(), kafka.restarted) == (True, [11])


async def test_a_file_without_a_verdict_gets_its_canary_when_it_is_resumed(kafka):
    kafka.path.write_text('{"yakt_roll":1,"cluster":"model"}\n{"id":11,"state":"done"}\n')
    kafka.faults[11] = "cannot lead"
    assert (LOST(11) in await kafka.roll(), kafka.restarted) == (True, [])


@pytest.mark.parametrize("fault", ["no disk", "empty disk"])
async def test_a_lost_partition_can_be_accepted_but_not_overlooked_by_a_repeated_restart(kafka, capsys, fault):
    kafka.partitions.append(Partition((11,), 11, (11,)))
    kafka.change = fault
    await kafka.roll(kill_after_s=1, except_unavoidable=True)
    kafka.path.write_text(kafka.path.read_text().replace('"restarted"', '"started"'))
    reason = await kafka.roll(except_unavoidable=True)
    assert await kafka.roll(except_unavoidable=True, skip=frozenset([11])) == reason
    assert ("orders:6" in reason, reason.endswith("--except orders")) == (True, True)
    assert await kafka.roll(except_topics=("orders",)) == "finished"
    assert "orders:6" in capsys.readouterr().err


async def test_a_partition_that_was_offline_before_stops_nothing(kafka):
    kafka.partitions.append(Partition((11,), 11, (11,)))
    kafka.change = kafka.faults[11] = "no disk"
    await kafka.roll(kill_after_s=1, except_unavoidable=True)
    assert await kafka.roll(except_unavoidable=True, canary_s=1) == "finished"


async def test_a_loss_beyond_the_first_request_is_found(kafka, nursery):
    kafka.partitions += [Partition((11,), 11, (11,)) for _ in range(1001)]
    later(nursery, 1, lambda: setattr(kafka.partitions[-1], "end", 99))
    assert "only replica: orders:1006." in await kafka.roll(except_unavoidable=True)


async def test_retention_during_a_restart_is_no_loss(kafka, nursery):
    kafka.partitions.append(single := Partition((11,), 11, (11,)))
    later(nursery, 1, lambda: vars(single).update(start=100, first_epoch=2))
    assert await kafka.roll(except_unavoidable=True, canary_s=0) == "finished"


async def test_a_follower_that_catches_up_after_its_restart_is_not_blamed_on_its_leader(kafka):
    kafka.partitions, kafka.catch_up_s = [Partition((11, 12), 11, (11, 12))], 3
    assert await kafka.roll(except_unavoidable=True, canary_s=1) == "finished"
    assert (LOST(11) in str(kafka.rows), kafka.canaries) == (False, [[11]])


@pytest.mark.parametrize(("shrink_s", "reason"), [(80, LOST(11)), (1000, "followers do not fetch from broker 11")])
async def test_a_canary_does_not_pass_while_the_controller_puts_off_the_shrinking_of_its_isr(kafka, shrink_s, reason):
    kafka.change, kafka.shrink_s = "cannot lead", shrink_s
    assert (reason in await kafka.roll(), kafka.restarted) == (True, [11])


async def test_a_canary_that_one_slow_follower_has_left_alone_neither_stops_the_roll_nor_passes(kafka, nursery):
    def fall_behind():
        kafka.down_until[12], kafka.catch_up_s, pair.isr = trio.current_time(), 60, (11,)

    kafka.partitions = [pair := Partition((11, 12), 11, (11, 12)), *kafka.partitions]
    later(nursery, 10, fall_behind)
    assert await kafka.roll(only=frozenset([11, 14]), timeout_s=100, except_unavoidable=True) == "finished"
    assert kafka.canaries == [[11], [14]]


# --- controllers


@pytest.mark.parametrize(
    ("voters", "only", "canaries"),
    [(DEDICATED, "all", [[11], [2]]), (COMBINED, "all", [[14], [12]]), (COMBINED, "controllers", [[12]])],
)
async def test_healthy_controllers_add_at_most_one_watch_even_if_the_roll_is_resumed(kafka, voters, only, canaries):
    kafka.voters = voters
    assert await kafka.roll(canary_s=0, only=only) == "finished"
    expected_s = trio.current_time() + 47 * len(canaries)
    start = trio.current_time()
    assert await kafka.roll(kill_after_s=expected_s - 2, only=only) == "killed"
    assert await kafka.roll(only=only) == "finished"
    assert (kafka.canaries, trio.current_time() - start) == (canaries, pytest.approx(expected_s, abs=3))


@pytest.mark.slow_variants
@pytest.mark.parametrize("change", ["dies", "keeps crashing"])
@pytest.mark.parametrize(
    ("voters", "only", "first", "second"),
    [(DEDICATED, "controllers", 2, 3), (COMBINED, "controllers", 12, 13), (DEDICATED, "brokers", 11, 14)],
)
async def test_a_server_that_fails_after_its_start_stops_the_roll_there(kafka, change, voters, only, first, second):
    kafka.voters, kafka.change, kafka.catch_up_s = voters, change, 4
    assert (FAILED(first) in await kafka.roll(only=only, timeout_s=1800), trio.current_time() < 110) == (True, True)
    await trio.sleep(10)
    assert (FAILED(first) in await kafka.roll(only=only), kafka.restarted) == (True, [first])
    kafka.restart(first)  # The operator repairs the server, but not the command.
    assert (FAILED(second) in await kafka.roll(only=only), kafka.restarted) == (True, [first, second])
    kafka.restart(second)
    kafka.change = None
    assert await kafka.roll(only=only) == "finished"


async def test_a_sole_controller_that_dies_stops_the_roll_long_before_the_timeout(kafka):
    kafka.change = "dies"
    reason = await kafka.roll(kill_after_s=100, only="controllers", timeout_s=1800, except_unavoidable=True)
    assert reason == "no active controller"


async def test_crashes_that_are_too_short_for_the_quorum_to_report_stop_the_roll_too(kafka, nursery):
    def crash():
        kafka.port_refused.set()

    kafka.voters = DEDICATED
    for seconds in range(20, 200, 20):
        later(nursery, seconds, crash)
    assert (FAILED(2) in await kafka.roll(only="controllers", timeout_s=1800), kafka.restarted) == (True, [2])


async def test_a_combined_server_is_watched_even_if_it_leads_nothing(kafka):
    kafka.voters, kafka.change, kafka.demoted = COMBINED, "dies", {12}
    assert (FAILED(12) in await kafka.roll(only="controllers"), kafka.restarted) == (True, [12])


@pytest.mark.parametrize(("paused", "canaries"), [(1, [[2]]), (3, [[2]]), (2, [[2], [2], [2, 3]])])
async def test_a_pause_of_a_controller_stops_nothing(kafka, nursery, paused, canaries):
    kafka.voters = DEDICATED
    later(nursery, 20, lambda: kafka.restart(paused))
    assert (await kafka.roll(only="controllers"), kafka.canaries) == ("finished", canaries)


async def test_failovers_of_other_controllers_are_not_blamed_on_the_canary(kafka, nursery):
    kafka.voters = DEDICATED
    for seconds in (20, 55, 90):
        later(nursery, seconds, lambda: kafka.restart(1))
        later(nursery, seconds, lambda: kafka.restart(3))
    assert (await kafka.roll(only="controllers", timeout_s=1800), kafka.canaries[-1]) == ("finished", [2])


async def test_pauses_of_two_canaries_are_not_added_up(kafka, nursery):
    kafka.voters = DEDICATED
    later(nursery, 20, lambda: kafka.restart(2))
    later(nursery, 100, lambda: kafka.restart(3))
    assert (await kafka.roll(only="controllers"), kafka.canaries[-1]) == ("finished", [1, 2, 3])


async def test_a_brokers_verdict_in_an_older_file_does_not_vouch_for_a_controller(kafka):
    kafka.path.write_text(
        '{"yakt_roll":1,"cluster":"model"}\n{"id":11,"state":"done","canary":"passed"}\n{"id":2,"state":"done"}\n'
    )
    kafka.voters, kafka.faults[2], kafka.down_until[2] = DEDICATED, "dies", 0
    assert (FAILED(2) in await kafka.roll(only="all"), kafka.restarted) == (True, [])


async def test_a_roll_does_not_succeed_while_a_restarted_server_is_down_unless_that_is_skipped(kafka, nursery):
    kafka.voters, only = DEDICATED, frozenset([11, 2])
    later(nursery, 70, lambda: kafka.restart(11, down_s=1000))
    assert (FAILED(11) in await kafka.roll(only=only), kafka.restarted) == (True, [11, 2])
    assert await kafka.roll(only=only, skip=frozenset([11])) == "finished"


# --- how long harm is waited for


@pytest.mark.parametrize(("change", "shows_after_s"), [("cannot lead", 50), ("no disk", 4)])
async def test_a_minute_of_damage_stops_the_roll(kafka, change, shows_after_s):
    kafka.partitions.append(Partition((11,), 11, (11,)))
    kafka.change = change
    assert (await kafka.roll(timeout_s=1800, except_unavoidable=True)).startswith("broker 11 ")
    assert trio.current_time() == pytest.approx(shows_after_s + 60, abs=3)


@pytest.mark.parametrize(("is_lasting", "outcome"), [(True, "broker 11 refuses clients"), (False, "finished")])
async def test_a_refusal_of_a_restarted_broker_is_damage_but_its_silence_is_not(kafka, nursery, is_lasting, outcome):
    later(nursery, 1, lambda: kafka.silent.update({11: Doubt("no answer", is_lasting=is_lasting)}))
    later(nursery, 100, kafka.silent.clear)
    assert (await kafka.roll(timeout_s=1800)).startswith(outcome)


async def test_the_time_between_two_short_refusals_is_not_damage(kafka, nursery):
    refusal = {11: Doubt("wrong password", is_lasting=True)}
    later(nursery, 1, lambda: kafka.silent.update(refusal))
    later(nursery, 10, lambda: kafka.restart(11, down_s=90))
    later(nursery, 105, kafka.silent.clear)
    assert await kafka.roll(timeout_s=1800) == "finished"


async def test_neither_shorter_damage_nor_a_long_catch_up_stops_the_roll(kafka, nursery):
    kafka.shrink_s, kafka.catch_up_s = 0, 200
    for start_s in (260, 320):
        later(nursery, start_s, lambda: kafka.faults.update({11: "cannot lead"}))
        later(nursery, start_s + 50, kafka.faults.clear)
    assert await kafka.roll(timeout_s=1800, only=frozenset([11, 14])) == "finished"
    assert str(kafka.rows).count(LOST(11)) == 2


# --- brokers with different settings


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("own", "parallel", "seconds"),
    [({11: 60_000}, 1, 92), ({14: 60_000}, 1, 17), ({11: 60_000}, 2, 92), ({14: 60_000}, 2, 92), ({11: 200}, 1, 0.4)],
)
async def test_a_watch_lasts_as_long_as_its_slowest_canary_needs(kafka, own, parallel, seconds):
    kafka.voters, kafka.lag_ms = DEDICATED, dict.fromkeys(range(11, 17), 10_000) | own
    assert await kafka.roll(only="all", parallel=parallel) == "finished"
    assert [row["ms"] / 1000 for row in kafka.rows if row["_"] == "canary"] == [seconds, 47]


@pytest.mark.parametrize(("patient", "is_blamed"), [(11, True), (14, False)])
async def test_followers_get_the_time_that_their_own_leader_allows_them(kafka, patient, is_blamed):
    kafka.lag_ms = {11: 10_000, 14: 10_000, patient: 60_000}
    kafka.uncommitted_until[14] = 150
    assert await kafka.roll(parallel=2) == "finished"
    assert ("followers do not fetch from broker 14" in str(kafka.rows)) == is_blamed


async def test_a_restart_must_suit_the_min_isr_of_the_brokers_that_stay(kafka):
    kafka.minimums = {12: 3}
    with pytest.raises(RollRefusedError, match="without broker 11, orders:0 would be under min ISR"):
        await kafka.roll()
    assert await kafka.roll(only=frozenset([15])) == "finished"


def watches_s(kafka):
    return [(row["ids"], row["ms"] / 1000) for row in kafka.rows if row["_"] == "canary"]


@pytest.mark.parametrize("demoted", [set(), {11}], ids=["leads", "leads nothing"])
async def test_tiered_storage_that_cannot_start_stops_only_one_broker(kafka, demoted):
    kafka.change, kafka.tiered, kafka.demoted = "cannot tier", set(range(11, 17)), demoted
    assert FAILED(11) in await kafka.roll()
    assert (FAILED(11) in await kafka.roll(), kafka.restarted) == (True, [11])


@pytest.mark.parametrize(
    ("tiered", "options", "expected"),
    [
        ([], {}, [([11], 47)]),
        ([11, 12, 14], {}, [([11], 135)]),
        ([12, 13], {}, [([11], 47), ([12], 135)]),
        ([11, 12, 14], {"canary_s": 5}, [([11], 5)]),
        ([11, 12, 14], {"canary_s": 0}, []),
    ],
)
async def test_only_the_first_broker_with_tiered_storage_is_watched_longer(kafka, tiered, options, expected):
    kafka.tiered = set(tiered)
    assert (await kafka.roll(**options), watches_s(kafka)) == ("finished", expected)


async def test_a_resumed_roll_does_not_repeat_the_watch_of_tiered_storage(kafka):
    kafka.tiered = set(range(11, 17))
    assert await kafka.roll(kill_after_s=142) == "killed"
    assert (await kafka.roll(), watches_s(kafka)) == ("finished", [([11], 135)])


async def test_tiered_storage_neither_shortens_nor_replaces_the_watch_of_a_leader(kafka):
    kafka.tiered, kafka.demoted, kafka.lag_ms = set(range(11, 17)), {11}, {14: 100_000}
    assert (await kafka.roll(), watches_s(kafka)) == ("finished", [([11], 135), ([14], 152)])
