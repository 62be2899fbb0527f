"""Each node says truly how many more voters may be lost, which of them do not count, and what to do."""

from collections.abc import AsyncIterator
from itertools import permutations
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from tests.kafka.harness import Quorum, running_quorum
from tests.logs import capture_logs
from tests.node.cluster import parse
from tests.storage.fake_files import FakeFiles
from yakt.console.dialect import Dialect
from yakt.metadata.answers import Answer, Row
from yakt.node.local_node import LocalNode
from yakt.node.quorum.explain import Explainer
from yakt.node.quorum.health import assess
from yakt.node.quorum.leader_log import LeaderLog
from yakt.queries.quorum_outlook import tolerance
from yakt.raft.events import RoundTripMeasured
from yakt.raft.statistics import Trouble


def voter(node_id: int, silent_ms: int | None = 100, role: str | None = "follower", **more: object) -> Row:
    pairs = {"id": node_id, "role": role, "last_fetch_ms": silent_ms, "address": f"10.0.0.{node_id}:7101", **more}
    return Row("voter", pairs)  # type: ignore[arg-type]


@pytest.mark.parametrize(("voters", "tolerates"), [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)])
def test_a_whole_quorum_tolerates_the_loss_of_a_minority(voters: int, tolerates: int) -> None:
    health = assess([voter(1, 0, "leader"), *map(voter, range(2, voters + 1))], 600)
    assert (health.tolerates, health.problems) == (tolerates, ())
    assert tolerance(dict.fromkeys(range(voters))) == (tolerates, [])


@pytest.mark.parametrize(("count", "tolerates"), [(3, 0), (4, 0), (5, 1), (6, 1)])
def test_a_broken_link_between_any_two_followers_costs_one_spare_voter(count: int, tolerates: int) -> None:
    followers = range(2, count + 1)
    for sender, receiver in permutations(followers, 2):
        rows = [voter(node_id, unlinked=[receiver] if node_id == sender else []) for node_id in followers]
        health = assess([voter(1, 0, "leader"), *rows], 600)
        assert health.tolerates == tolerates
        assert set(health.dependable) == {1, *followers} - {sender, receiver}


def test_each_voter_that_does_not_count_has_its_reason_and_what_to_do() -> None:
    rows = [
        voter(1, 0, "leader"),
        voter(2, 14_000),
        voter(3, None, None),
        Row("observer", {"id": 3}),
        voter(4, fell_back=True),
        voter(5),
    ]
    health = assess(rows, 600)
    assert health.tolerates == 0
    codes = [problem.code for problem in health.problems]
    assert codes == ["voter_silent", "voter_other_disk", "voter_fell_back", "no_majority"]
    assert tuple(problem.text for problem in health.problems) == (
        "node 2 (10.0.0.2:7101) has not fetched from the leader for 14 s: "
        "start that node, or check why it cannot reach the leader; "
        "if its disk is lost, start the node with an empty data directory, then run QUORUM REPLACE id=2",
        "node 3 (10.0.0.3:7101) is an observer and does not vote: its data directory is not the one that the quorum "
        "knows for it. If its original disk is merely not mounted, stop that node, mount the disk, and start the node. "
        "If the original disk is lost, QUORUM REPLACE id=3 makes it a voter with its current directory",
        "node 4 (10.0.0.4:7101) has lost records that it had acknowledged, and counts towards the majority again "
        "once it has caught up: QUORUM SHOW shows its lag. Then find the cause, which can be a rolled-back disk "
        "(docs/empty-disks.md#rolled-back-disks), or a disk that loses data after a sync",
        "writes need 3 of 5 voters",
    )


def test_a_voter_that_came_back_without_its_disk_is_not_counted_from_its_first_fetch_on() -> None:
    """It was counted until its last fetch as a voter was old."""
    rows = [voter(1, 0, "leader"), voter(2), voter(3, 300), Row("observer", {"id": 3, "last_fetch_ms": 20})]
    health = assess(rows, 600)
    assert health.tolerates == 0
    assert "node 3 (10.0.0.3:7101) is an observer and does not vote" in health.problems[0].text
    rows[2:] = [voter(3, 20), Row("observer", {"id": 3, "last_fetch_ms": 300})]  # started with its own disk again
    assert assess(rows, 600).tolerates == 1


@pytest.mark.parametrize(
    ("rows", "can_commit", "words"),
    [
        ([voter(1, 0, "leader"), voter(2), voter(3, trouble="behind")], True, "is lagging"),
        ([voter(1, 0, "leader"), voter(2), voter(3, trouble="abstains")], True, "would not vote"),
        ([voter(1, 0, "leader"), voter(2), voter(3, unlinked=[2])], True, "and node 2 cannot reach one another"),
        ([voter(1, 0, "leader"), voter(2), voter(3, trouble="no_room")], True, "has a full disk"),
        ([voter(1, 0, "leader", trouble="no_room"), voter(2), voter(3)], True, "has a full disk"),
        ([voter(1, 0, "leader", trouble="no_room"), voter(2), voter(3, 900)], False, "has a full disk"),
        ([voter(1, 0, "leader", trouble="disk_hangs"), voter(2), voter(3)], False, "too long for a disk sync"),
        ([voter(1, 0, "leader"), voter(2, 900), voter(3, trouble="disk_hangs")], False, "too long for a disk sync"),
    ],
)
def test_a_voter_that_fetches_but_could_not_help_is_not_counted(rows: list[Row], can_commit: bool, words: str) -> None:
    health = assess(rows, 600)
    assert (health.can_commit, health.tolerates) == (can_commit, 0)
    assert words in " ".join(problem.text for problem in health.problems)


@pytest.fixture
async def quorum(autojump_clock: trio.testing.MockClock) -> AsyncIterator[Quorum]:
    async with running_quorum(1, 2, 3) as nodes:
        yield nodes


async def ask(quorum: Quorum, node_id: int, line: str) -> Answer:
    """Ask a node while the others go on."""
    results: list[object] = []

    async def submit() -> None:
        results.append(await quorum.servers[node_id].service.submit(parse(line)))

    quorum.servers[node_id].nursery.start_soon(submit)
    await quorum.run_until(lambda: bool(results))
    [answer] = results
    assert isinstance(answer, Answer), answer
    return answer


async def test_every_node_says_how_many_losses_the_quorum_bears(quorum: Quorum) -> None:
    for node_id in quorum.servers:
        health = await ask(quorum, node_id, "HEALTH")
        assert health.pairs == {"ready": True, "reasons": [], "tolerates": 1}
        assert (await ask(quorum, node_id, "QUORUM SHOW")).pairs["tolerates"] == 1
    quorum.kill(3)
    end = trio.current_time() + 2
    await quorum.run_until(lambda: trio.current_time() > end)
    for node_id in (1, 2):
        health = await ask(quorum, node_id, "HEALTH")
        assert (health.pairs["ready"], health.pairs["tolerates"]) == (True, 0)
        first, second = health.pairs["reasons"]  # type: ignore[misc]
        assert str(first).startswith("node 3 (127.0.0.1:7103) has not fetched from the leader for ")
        assert health.pairs["codes"] == ["voter_silent", "no_spare_voter"]
        assert second == "losing another voter would mean quorum loss: writes need 2 of 3 voters"
        lines = [row.pairs["text"] for row in (await ask(quorum, node_id, "EXPLAIN write")).rows]
        assert "Losing another voter would mean quorum loss: writes need 2 of 3 voters." in lines


async def test_a_leader_without_a_majority_names_the_missing_voters(
    quorum: Quorum, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("yakt.node.quorum.commands.HEALTH_S", 0.8)  # it resigns after 0.9 s
    quorum.cluster.cut = {(2, 1), (3, 1)}
    health = await ask(quorum, 1, "HEALTH")
    assert (health.pairs["ready"], health.pairs["tolerates"]) == (False, 0)
    first, second, third, last = map(str, health.pairs["reasons"])  # type: ignore[arg-type]
    assert first == "this node is the active controller, but too few voters respond to it; if they are down, start them"
    assert second.startswith("node 2 (127.0.0.1:7102) has not fetched from the leader for ")
    assert third.startswith("node 3 (127.0.0.1:7103) has not fetched from the leader for ")
    assert last == "writes need 2 of 3 voters"
    assert health.pairs["codes"] == ["no_majority", "voter_silent", "voter_silent", "no_majority"]


@pytest.mark.parametrize(("said", "repeated"), [("overloaded", "overloaded"), ("of_a_later_release", "leader_trouble")])
async def test_a_follower_repeats_what_the_leader_says_with_its_code(quorum, monkeypatch, said, repeated):
    strain = [SimpleNamespace(code=SimpleNamespace(value=said), text="it is hard")]
    monkeypatch.setattr(LocalNode, "strain", lambda node: strain if node.node_id == 1 else [])
    health = await ask(quorum, 2, "HEALTH")
    assert (health.pairs["reasons"], health.pairs["codes"]) == (["node 1, the leader, says: it is hard"], [repeated])


async def test_a_voter_whose_disk_was_replaced_is_not_counted(quorum: Quorum) -> None:
    """HEALTH and EXPLAIN said "2 of 3 voters, all well"."""
    quorum.kill(3)
    quorum.node(3).files = FakeFiles()
    await quorum.start(3)
    end = trio.current_time() + 2
    await quorum.run_until(lambda: trio.current_time() > end)
    for node_id in (1, 2, 3):
        health = await ask(quorum, node_id, "HEALTH")
        assert (health.pairs["ready"], health.pairs["tolerates"]) == (True, 0)
        assert str(health.pairs["reasons"][0]).startswith("node 3 (127.0.0.1:7103) is an observer and does not vote:")  # type: ignore[index]
    log = LeaderLog(quorum.node(3).driver, quorum.servers[3].service.node.explainer)
    with capture_logs() as lines:
        log.check(trio.current_time())
        log.check(trio.current_time())
    assert [str(line["event"]).partition(":")[0] for line in lines] == [
        "leader",
        "this node is an observer and does not vote",
    ]


async def test_a_past_state_is_answered_by_a_follower_that_has_not_applied_it_yet(quorum: Quorum) -> None:
    """An offset that a client was just told by one node was refused by another as past the end."""
    quorum.cluster.cut = {(1, 3)}
    written = await ask(quorum, 1, "CONFIG SET client-metrics/a metrics=1")
    at = int(str(written.pairs["offset"])) + 1
    quorum.cluster.cut.clear()
    assert quorum.servers[3].service.applied_end_offset < at
    found = await ask(quorum, 3, f"CONFIG GET client-metrics/a at={at}")
    assert [row.pairs["value"] for row in found.rows] == ["1"]
    for line in (f"HISTORY client-metrics/a at={at}", f"DIFF 0 {at}", f"FETCH since=0 at={at}"):
        assert (await ask(quorum, 3, line)).pairs["count" if "FETCH" not in line else "next"]


async def test_a_leader_that_is_gone_is_not_shown_as_the_leader(quorum: Quorum) -> None:
    """QUORUM SHOW said `leader=null`, and `role=leader` in the row of the node that had just crashed."""
    quorum.kill(1)
    quorum.kill(2)
    began = trio.current_time()
    leader: object = 1
    for tenth in range(40):
        await quorum.run_until(lambda until=began + tenth / 10: trio.current_time() >= until)  # type: ignore[misc]
        answer = await ask(quorum, 3, "QUORUM SHOW timeout=100")
        leader = answer.pairs["leader"]
        shown = [row.pairs["id"] for row in answer.rows if row.pairs["role"] == "leader"]
        assert shown == ([] if leader is None else [leader])
    assert leader is None


async def test_a_slow_link_is_shown_and_named_at_every_node_without_making_it_unready(quorum):
    quorum.servers[1].node.driver.take(RoundTripMeasured(3, 0.9))
    for node_id in quorum.servers:
        health = (await ask(quorum, node_id, "HEALTH voter=true")).pairs
        assert (health["ready"], health["codes"]) == (True, ["link_too_slow"])
        assert (await ask(quorum, node_id, "QUORUM SHOW")).rows[2].pairs["round_trip_ms"] == 900


@pytest.mark.parametrize(("round_trip", "seconds"), [(0.001, 1), (0.36, 3.16), (0.7, 4.5)])
async def test_health_waits_longer_on_a_long_link_but_answers_within_its_timeout(quorum, round_trip, seconds):
    quorum.servers[2].node.driver.take(RoundTripMeasured(1, round_trip))
    quorum.cluster.cut = {(2, 1), (2, 3)}
    began = trio.current_time()
    assert not (await ask(quorum, 2, "HEALTH")).pairs["ready"]
    assert trio.current_time() - began == pytest.approx(seconds, abs=0.2)


@pytest.mark.parametrize("trouble", [Trouble.DISPLACED, Trouble.REFUSES])
def test_the_advice_to_ask_a_troubled_voter_has_the_address_of_that_voter(trouble):
    rows = [voter(1, 0, "leader"), voter(2, trouble=trouble.value), voter(3)]
    reason, _ = assess(rows, 600, server_of="n{}:7201".format).problems
    assert Dialect(options={"--server": "n1"}).commands_in(reason.text) == ["yakt health --server n2:7201"]


@pytest.mark.parametrize(
    ("line", "peer", "server"),
    [
        ("n2:7201", "n2:7101", "n2:7201"),
        ("127.0.0.1:7202", "127.0.0.1:7102", "127.0.0.1:7202"),
        ("127.0.0.1:7201", "n2:7101", None),
        ("localhost:7201", None, None),
        (None, "n2:7101", None),
    ],
)
def test_advice_never_gives_the_loopback_address_of_another_machine(line, peer, server):
    environment = SimpleNamespace(line_address=lambda _: line, peer_address=lambda _: peer)
    explainer = Explainer(driver=SimpleNamespace(environment=environment), store=None, settings=None)
    assert explainer.server_of(2) == server
