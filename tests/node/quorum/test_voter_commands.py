"""What an operator does to the voters of a cluster, and what the nodes answer."""

import pytest
import trio
import trio.testing

from tests.kafka.harness import Quorum
from tests.node.cluster import Cluster, parse
from tests.node.quorum.three_voters import ask, ok, refused, start_new, three_voters
from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.metadata.answers import Answer, Result


@pytest.fixture(autouse=True)
def clock(autojump_clock: trio.testing.MockClock) -> None:
    """Time passes only while nothing happens."""


async def test_a_node_that_nobody_configured_serves_reads_and_writes_without_a_vote() -> None:
    async with three_voters(others=[4]) as quorum:
        await ok(quorum, 4, "CONFIG SET client-metrics/x metrics=a")
        [row] = (await ok(quorum, 4, "CONFIG GET client-metrics/x")).rows
        assert row.pairs["value"] == "a"
        assert (await ok(quorum, 4, "STATUS")).pairs["voter"] is False
        assert [row.pairs["id"] for row in (await ok(quorum, 1, "QUORUM SHOW")).rows] == [1, 2, 3, 4]


@pytest.mark.parametrize("kraft_version", [0, 1])
async def test_three_voters_become_five_and_three_again(kraft_version: int) -> None:
    async with three_voters(others=[4, 5], kraft_version=kraft_version) as quorum:
        raised = {} if kraft_version else {"kraft_version": 1}
        answer = await ok(quorum, 2, "QUORUM ADD id=4")  # which does not lead
        assert "names only the voters [1, 2, 3]" in answer.pairs.pop("warning")  # Nobody has updated the files.
        assert answer.pairs == {"offset": answer.pairs["offset"], "voters": [1, 2, 3, 4], **raised}
        assert (await ok(quorum, 4, "QUORUM ADD id=5")).pairs["voters"] == [1, 2, 3, 4, 5]
        health = (await ok(quorum, 3, "HEALTH")).pairs
        assert (health["ready"], health["tolerates"], set(health["codes"])) == (True, 2, {"voters_unsafe"})
        assert "voters_unsafe" in (await ok(quorum, 3, "CHECK")).pairs["risks"]
        assert (await ok(quorum, 1, "QUORUM REMOVE id=2")).pairs["voters"] == [1, 3, 4, 5]
        assert (await ok(quorum, 2, "QUORUM REMOVE id=3")).pairs["voters"] == [1, 4, 5]
        quorum.kill(2)
        quorum.kill(3)
        await ok(quorum, 4, "CONFIG SET client-metrics/x metrics=a")


async def test_an_empty_node_does_not_call_itself_a_voter_before_it_has_looked_for_a_leader() -> None:
    async with trio.open_nursery() as nursery:
        quorum = Quorum(Cluster(size=3, trio_clock=True), nursery)
        await quorum.start(1)
        assert (await ok(quorum, 1, "STATUS")).pairs["voter"] is False
        await trio.sleep(4)
        assert (await ok(quorum, 1, "STATUS")).pairs["voter"] is True
        nursery.cancel_scope.cancel()


async def test_a_leader_removes_itself_and_another_leads() -> None:
    async with three_voters() as quorum:
        assert (await ok(quorum, 1, "QUORUM REMOVE id=1")).pairs["voters"] == [2, 3]
        await ok(quorum, 1, "CONFIG SET client-metrics/x metrics=a")
        status = (await ok(quorum, 1, "STATUS")).pairs
        assert status["voter"] is False
        assert status["leader"] in (2, 3)


async def lose_disk(quorum: Quorum, node_id: int) -> None:
    quorum.kill(node_id)
    await ok(quorum, 1, "CONFIG SET client-metrics/x metrics=a")
    await start_new(quorum, node_id)


async def test_a_lost_disk_is_replaced_with_one_command_at_any_node() -> None:
    async with three_voters() as quorum:
        for asked in (1, 2, 3):
            await lose_disk(quorum, 3)
            assert (await ok(quorum, asked, "QUORUM REPLACE id=3")).pairs["voters"] == [1, 2, 3]
            assert (await ok(quorum, 3, "HEALTH")).pairs["tolerates"] == 1


@pytest.mark.slow_variants
@pytest.mark.parametrize("asked", [1, 2])
async def test_a_script_can_repeat_what_it_asks_of_a_voter(asked: int) -> None:
    async with three_voters(others=[4]) as quorum:

        async def twice(line: str, voters: list[int]) -> None:
            for changed in (True, False):
                pairs = (await ok(quorum, asked, f"{line} request=r")).pairs
                assert (pairs["voters"], pairs["changed"]) == (voters, changed)

        assert (await ok(quorum, asked, "QUORUM ENSURE id=1")).pairs["changed"] is False
        await ok(quorum, asked, "QUORUM ENSURE id=4 check=true")
        await twice("QUORUM ENSURE id=4", [1, 2, 3, 4])
        assert (await refused(quorum, asked, "QUORUM ADD id=4")).code == "DUPLICATE_VOTER"
        await lose_disk(quorum, 3)
        await twice("QUORUM ENSURE id=3", [1, 2, 3, 4])
        await twice("QUORUM ENSURE id=4 votes=false", [1, 2, 3])
        assert (await refused(quorum, asked, "QUORUM ENSURE id=9")).code == "VOTER_NOT_READY"
        quorum.kill(3)
        assert isinstance(await ask(quorum, asked, "QUORUM ENSURE id=3"), RefusedError), "nobody knows its disk now"
        assert (await refused(quorum, asked, "QUORUM ENSURE id=2 votes=false")).code == "CONFLICT"


@pytest.mark.parametrize("kraft_version", [0, 1])
async def test_a_rolling_restart_does_not_go_on_after_a_node_that_has_no_vote(kraft_version: int) -> None:
    async with three_voters(others=[4], kraft_version=kraft_version) as quorum:

        async def ready(line: str) -> list[int]:
            return [node for node in (1, 2, 3, 4) if (await ok(quorum, node, line)).pairs["ready"]]

        await lose_disk(quorum, 3)
        assert await ready("HEALTH") == [1, 2, 3, 4]
        assert await ready("HEALTH voter=true") == [1, 2]
        for node, advice in ((3, "QUORUM REPLACE id=3"), (4, "QUORUM ADD id=4")):
            assert advice in str((await ok(quorum, node, "HEALTH voter=true")).pairs["reasons"])
        await ok(quorum, 1, "QUORUM REPLACE id=3")
        assert await ready("HEALTH voter=true") == [1, 2, 3]


@pytest.mark.parametrize("kraft_version", [0, 1])
async def test_no_node_says_that_voters_with_empty_disks_can_elect_a_leader(kraft_version: int) -> None:
    async with three_voters(kraft_version=kraft_version) as quorum:
        await lose_disk(quorum, 3)
        quorum.kill(2)
        await start_new(quorum, 2)
        await quorum.run_until(lambda: all(quorum.node(node).driver.leader_id is None for node in (1, 2, 3)))
        for node in (1, 2, 3):
            for line in ("HEALTH", "EXPLAIN write"):
                said = str(await ok(quorum, node, line))
                assert "[2, 3] no longer have the data directories" in said or (
                    node > 1 and "with the address of a node that kept its disk" in said
                )


async def test_a_change_of_voters_is_refused_if_they_have_changed_since_if_offset() -> None:
    async with three_voters(others=[4, 5]) as quorum:
        seen = (await ok(quorum, 2, "SUMMARY")).pairs["offset"]
        await ok(quorum, 2, f"QUORUM ADD id=4 if-offset={seen}")
        await lose_disk(quorum, 3)
        for line in ("QUORUM ADD id=5", "QUORUM REMOVE id=4", "QUORUM REPLACE id=3"):
            assert (await refused(quorum, 2, f"{line} if-offset={seen}")).code == "CONFLICT"
        seen = (await ok(quorum, 2, "SUMMARY")).pairs["offset"]
        assert (await ok(quorum, 2, f"QUORUM REPLACE id=3 if-offset={seen}")).pairs["voters"] == [1, 2, 3, 4]


async def test_a_replacement_that_stopped_half_way_is_completed_when_it_is_repeated() -> None:
    async with three_voters() as quorum:
        await lose_disk(quorum, 3)
        assert (await ok(quorum, 1, "QUORUM REMOVE id=3")).pairs["voters"] == [1, 2]
        replaced = await ok(quorum, 2, "QUORUM REPLACE id=3 request=r")
        assert replaced.pairs["voters"] == [1, 2, 3]
        assert (await ok(quorum, 1, "QUORUM REPLACE id=3 request=r")).pairs == replaced.pairs


async def test_replacing_a_disk_that_was_just_lost_waits_for_the_new_disk() -> None:
    """The command came before the node with the new disk had met the leader."""
    async with three_voters() as quorum:
        quorum.kill(3)
        results: list[Result] = []

        async def replace() -> None:
            results.append(await quorum.servers[2].service.submit(parse("QUORUM REPLACE id=3")))

        quorum.servers[2].nursery.start_soon(replace)
        began = trio.current_time()
        await quorum.run_until(lambda: trio.current_time() > began + 0.5)
        assert not results
        await start_new(quorum, 3)
        await quorum.run_until(lambda: bool(results))
        [answer] = results
        assert isinstance(answer, Answer), answer
        assert answer.pairs["voters"] == [1, 2, 3]


async def test_a_running_voter_is_not_replaced_by_a_disk_that_was_tried_earlier() -> None:
    async with three_voters() as quorum:
        disk = quorum.node(3)
        await lose_disk(quorum, 3)
        quorum.kill(3)
        quorum.cluster.nodes[NodeId(3)] = disk
        await quorum.start(3)
        await quorum.run_until(lambda: disk.driver.high_watermark == quorum.node(1).driver.high_watermark)
        refusal = await refused(quorum, 1, "QUORUM REPLACE id=3")
        assert (refusal.code, refusal.message) == ("DUPLICATE_VOTER", "node 3 is already a voter")


async def test_each_change_that_cannot_be_made_says_what_to_do() -> None:
    async with three_voters(others=[4]) as quorum:
        for line, code, advice in (
            ("QUORUM ADD id=9", "VOTER_NOT_READY", "node 9 has never connected to the leader: start it"),
            ("QUORUM ADD id=2", "DUPLICATE_VOTER", "node 2 is already a voter"),
            ("QUORUM REMOVE id=4", "VOTER_NOT_FOUND", "node 4 is not a voter"),
            ("QUORUM REPLACE id=9", "VOTER_NOT_FOUND", "node 9 is not a voter, and has not connected to the leader"),
            ("QUORUM REPLACE id=2", "DUPLICATE_VOTER", "node 2 is already a voter"),
        ):
            refusal = await refused(quorum, 3, line)
            assert refusal.code == code, line
            assert advice in refusal.message, line
            assert refusal.hint or code == "DUPLICATE_VOTER", line
        quorum.kill(3)
        refusal = await refused(quorum, 1, "QUORUM REPLACE id=3")
        assert "start the node with an empty data directory" in refusal.message
        refusal = await refused(quorum, 1, "QUORUM REMOVE id=2")
        assert "force=true" in refusal.message
        assert (await ok(quorum, 1, "QUORUM REMOVE id=3")).pairs["voters"] == [1, 2]
        assert (await ok(quorum, 1, "QUORUM REMOVE id=2")).pairs["voters"] == [1]
        assert "add another before you remove it" in (await refused(quorum, 1, "QUORUM REMOVE id=1")).message


async def test_two_changes_at_once_are_made_one_after_the_other() -> None:
    async with three_voters(others=[4, 5]) as quorum:
        results: list[Result] = []

        async def submit(node_id: int) -> None:
            results.append(await quorum.servers[1].service.submit(parse(f"QUORUM ADD id={node_id}")))

        for node_id in (4, 5):
            quorum.servers[1].nursery.start_soon(submit, node_id)
        await quorum.run_until(lambda: len(results) == 2)
        assert [len(one.pairs["voters"]) for one in results] == [4, 5]


async def test_a_repeated_addition_does_not_add_a_node_that_was_removed_since() -> None:
    async with three_voters(others=[5]) as quorum:
        first = await ok(quorum, 1, "QUORUM ADD id=5 request=a")
        await ok(quorum, 1, "QUORUM REMOVE id=5")
        assert (await ok(quorum, 2, "QUORUM ADD id=5 request=a")).pairs == first.pairs
        assert quorum.node(1).driver.core.voter_ids == (1, 2, 3)


@pytest.mark.parametrize("asked", [1, 2])
async def test_an_addition_waits_for_a_node_that_has_only_just_started(asked: int) -> None:
    async with three_voters() as quorum:
        results: list[Result] = []

        async def add() -> None:
            results.append(await quorum.servers[asked].service.submit(parse("QUORUM ADD id=4 timeout=15000")))

        quorum.servers[asked].nursery.start_soon(add)
        later = trio.current_time() + 3
        await quorum.run_until(lambda: trio.current_time() > later)
        await start_new(quorum, 4)
        await quorum.run_until(lambda: bool(results))
        assert results[0].pairs["voters"] == [1, 2, 3, 4]


async def test_quorum_show_names_the_command_for_a_voter_with_an_empty_disk() -> None:
    async with three_voters() as quorum:
        assert "hint" not in (await ok(quorum, 2, "QUORUM SHOW")).pairs
        quorum.kill(3)
        await start_new(quorum, 3)
        assert (await ok(quorum, 2, "QUORUM SHOW")).pairs["hint"] == "QUORUM REPLACE id=3"
