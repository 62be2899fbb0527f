"""The commands whose own time limits must allow for the round trips between the nodes."""

import pytest
import trio

from tests.node.distant import DistantQuorum
from tests.support.polling import until

LEADER, FOLLOWER, OTHER = 1, 2, 3


@pytest.fixture(params=[0.3, 0.7])
async def quorum(request, nursery, autojump_clock):
    """A busy quorum: no follower ever has the whole log, and each read waits for the round of an earlier one."""
    quorum = await DistantQuorum.start(nursery, request.param)

    async def keep_busy():
        while True:
            nursery.start_soon(quorum.clients[LEADER].ask, f"CONFIG SET client-metrics/a metrics={trio.current_time()}")
            for node in (LEADER, FOLLOWER):
                nursery.start_soon(quorum.clients[node].ask, "SUMMARY")
            await trio.sleep(request.param / 2.3)

    nursery.start_soon(keep_busy)
    await trio.sleep(2)
    return quorum


@pytest.mark.slow_variants
@pytest.mark.parametrize("node", [LEADER, FOLLOWER])
async def test_a_disk_is_replaced_while_the_log_keeps_growing(quorum, node):
    quorum.replace_disk(OTHER)
    await quorum.clients[OTHER].ask("SUMMARY timeout=20000")
    assert "voters=[1,2,3]" in await quorum.clients[node].text(f"QUORUM REPLACE id={OTHER}")


@pytest.mark.parametrize("quorum", [0.3], indirect=True)
async def test_a_replacement_outlasts_a_short_cut_between_its_two_changes(quorum, nursery):
    async def cut_after_the_removal():
        await until(lambda: OTHER not in quorum.clients[LEADER].node.driver.core.voter_ids)
        quorum.cluster.cut.add((OTHER, LEADER))
        await trio.sleep(5)
        quorum.cluster.cut.clear()

    quorum.replace_disk(OTHER)
    await quorum.clients[OTHER].ask("SUMMARY timeout=20000")
    nursery.start_soon(cut_after_the_removal)
    assert "voters=[1,2,3]" in await quorum.clients[LEADER].text(f"QUORUM REPLACE id={OTHER}")


@pytest.mark.slow_variants
async def test_a_voter_is_not_removed_for_a_disk_that_does_not_catch_up(quorum):
    quorum.replace_disk(OTHER)
    await quorum.clients[OTHER].ask("SUMMARY timeout=20000")
    quorum.cluster.cut.add((LEADER, OTHER))
    await trio.sleep(1)
    assert "ERR" in await quorum.clients[LEADER].text(f"QUORUM REPLACE id={OTHER}")
    assert quorum.clients[LEADER].node.driver.core.voter_ids == (1, 2, 3)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("command", ["ADD", "ENSURE"])
@pytest.mark.parametrize("node", [LEADER, FOLLOWER])
async def test_a_node_that_cannot_be_added_gets_the_reason_and_not_a_timeout(quorum, node, command):
    assert "has never connected" in await quorum.clients[node].text(f"QUORUM {command} id=9")


@pytest.mark.parametrize("quorum", [0.3], indirect=True)
async def test_a_voter_is_ensured_at_a_follower(quorum):
    assert "changed=false" in await quorum.clients[FOLLOWER].text(f"QUORUM ENSURE id={OTHER}")


async def test_a_local_forecast_at_a_follower_is_confirmed(quorum):
    await quorum.clients[LEADER].say("BROKER REGISTER 11 host=h port=1 session=600000 alive=true")
    for _ in range(3):
        assert "safe=true" in await quorum.clients[FOLLOWER].text("WHATIF DOWN brokers=[11] read=local")


async def test_a_follower_catches_up_for_its_first_login(quorum):
    assert await quorum.clients[FOLLOWER].service.scram_challenge("unknown", 1)  # It raises if it has not caught up.


async def test_ensure_has_the_time_to_replace_a_disk(quorum):
    quorum.replace_disk(OTHER)
    await quorum.clients[OTHER].ask("SUMMARY timeout=20000")
    assert "changed=true" in await quorum.clients[LEADER].text(f"QUORUM ENSURE id={OTHER}")


@pytest.mark.parametrize(
    ("command", "farthest_s", "waits_s"),
    [("ENSURE", 0, 5), ("ENSURE timeout=15000", 0, 15), ("ADD", 0.7, 5), ("ENSURE timeout=5000", 0.7, 5)],
)
async def test_a_near_majority_waits_for_a_new_node_as_usual(
    nursery, autojump_clock, monkeypatch, command, farthest_s, waits_s
):
    quorum = await DistantQuorum.start(nursery, 0.001)
    leader = quorum.clients[LEADER]
    monkeypatch.setattr(leader.node.driver.core.quorum.distances, "to", lambda node: farthest_s * (node == OTHER))
    began = trio.current_time()
    assert "has never connected" in await leader.text(f"QUORUM {command} id=9")
    assert waits_s - 1 < trio.current_time() - began < waits_s
