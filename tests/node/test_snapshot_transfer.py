"""A follower that needs records which the leader has deleted loads a snapshot and goes on from its end."""

from collections import deque
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from tests.node.cluster import SNAPSHOTS_ON_REQUEST, Cluster, at_once
from tests.node.trimming import SMALL_LOG, fill_and_trim, take_snapshot
from tests.storage.fake_files import FakeFiles
from yakt.errors import RefusedError
from yakt.image.from_log import load_image
from yakt.node.snapshots import Snapshots
from yakt.raft import events
from yakt.storage.store import Store


def test_a_former_leader_keeps_its_history_if_its_successor_has_taken_a_first_snapshot():
    cluster = Cluster()
    former = cluster.elect()
    cluster.kill(former)
    snapshot_id = take_snapshot(cluster.elect())
    former.boot()
    cluster.run(2)
    assert former.driver.loader.end_offset >= snapshot_id.offset
    assert former.store.start_offset == 0


def test_a_follower_that_was_away_loads_the_snapshot_of_a_trimmed_log() -> None:
    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    away = cluster.others(leader)[0]
    cluster.kill(away)
    newest = fill_and_trim(cluster, leader)
    leader.write("CONFIG SET client-metrics/after metrics=1")
    cluster.run(0.2)
    away.boot()
    cluster.run(3)
    assert away.driver.core.log_end_offset == leader.driver.core.log_end_offset
    assert away.store.start_offset == newest.offset
    assert away.driver.loader.image.hash == leader.driver.loader.image.hash
    assert 'value="1"' in away.read("CONFIG GET client-metrics/after", confirm=False).text
    assert 'value="49"' in away.read("CONFIG GET client-metrics/k49", confirm=False).text


def test_a_follower_serves_its_old_state_and_its_peers_while_it_loads_a_snapshot(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It was deaf for seconds, and with another node down the leader lost its majority."""
    monkeypatch.setattr("yakt.image.from_log.PIECE_RECORDS", 1)
    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    away, other = cluster.others(leader)
    leader.write("CONFIG SET client-metrics/before metrics=1")
    cluster.run(0.2)
    cluster.kill(away)
    fill_and_trim(cluster, leader)
    cluster.kill(other)
    away.boot()
    cluster.run(5, until=lambda: away.store.start_offset > 0)
    old_end = away.driver.loader.end_offset
    assert old_end < away.store.start_offset, "the snapshot is installed, and not loaded yet"
    slices = 0
    while away.driver.loader.end_offset == old_end:
        assert away.driver.deadline == 0.0, "it asks to go on as soon as others had their turn"
        away.driver.on_time()
        slices += 1
        if slices == 20:
            written = leader.write("CONFIG SET client-metrics/meanwhile metrics=1")
            cluster.settle()
            assert written.text.startswith("OK"), "the follower's disk makes the majority"
            assert "value" not in away.read("CONFIG GET client-metrics/k1", confirm=False).text
    assert slices >= 200
    cluster.run(1)
    assert away.driver.loader.image.hash == leader.driver.loader.image.hash


def test_a_write_whose_offset_a_snapshot_skipped_has_an_unknown_outcome() -> None:
    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    away, other = cluster.others(leader)
    written = away.write("CONFIG SET client-metrics/a metrics=1", timeout=600)
    cluster.deliver(lambda _from, to: to == leader.id)
    to_away = [entry for entry in cluster.mail if entry[1] == away.id]
    decision = to_away[-1]  # the leader's decision arrives, its log does not
    cluster.mail = deque([decision, *(entry for entry in cluster.mail if entry[1] != away.id)])
    cluster.deliver_next()
    cluster.cut = {(node.id, away.id) for node in (leader, other)} | {(away.id, node.id) for node in (leader, other)}
    cluster.run(0.2)
    leader.driver.take(events.TransferRequested(other.id))
    leader.driver.end_turn()
    cluster.run(5, until=lambda: cluster.leaders() == [other])
    fill_and_trim(cluster, other)
    assert written.text == "…"
    cluster.cut.clear()
    cluster.run(5)
    assert away.store.start_offset > 0, "it has loaded a snapshot"
    assert "ERR TIMEOUT" in written.text
    assert "applied=maybe" in written.text


async def test_a_snapshot_has_what_is_applied_and_not_the_uncommitted_end_of_the_log(
    autojump_clock: trio.testing.MockClock,
) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    leader.write("CONFIG SET client-metrics/a metrics=1")
    cluster.run(0.2)
    cluster.cut = {(leader.id, node.id) for node in cluster.others(leader)}
    leader.write("CONFIG SET client-metrics/uncommitted metrics=1")
    assert leader.driver.core.log_end_offset > leader.driver.loader.end_offset
    row = await Snapshots(leader.store, leader.driver, SNAPSHOTS_ON_REQUEST, at_once).take()
    assert row.pairs["offset"] == leader.driver.loader.end_offset
    [(snapshot_id, _)] = leader.store.snapshots
    image = load_image(snapshot_id, leader.store.snapshot_batches(snapshot_id))
    assert image.end_offset == leader.driver.high_watermark
    assert image.hash == leader.driver.loader.image.hash


async def test_a_node_that_loads_a_snapshot_writes_none_of_its_old_state(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("yakt.image.from_log.PIECE_RECORDS", 1)
    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    behind = cluster.others(leader)[0]
    always_due = SimpleNamespace(snapshot_bytes=0, snapshot_interval_ms=0)
    snapshots = Snapshots(behind.store, behind.driver, always_due, at_once)
    cluster.cut = {(leader.id, behind.id), (behind.id, leader.id)}
    fill_and_trim(cluster, leader)
    cluster.cut.clear()
    cluster.run(5, until=lambda: behind.store.start_offset > 0)
    assert behind.driver.loader.end_offset < behind.store.start_offset, "it is not loaded yet"
    with pytest.raises(RefusedError, match="is loading a snapshot"):
        await snapshots.take()
    with trio.move_on_after(3):
        await snapshots.run()
    assert [snapshot_id.offset for snapshot_id, _ in behind.store.snapshots] == [behind.store.start_offset]


def test_a_node_that_lost_its_disk_follows_without_a_vote() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    lost, other = cluster.others(leader)
    leader.write("CONFIG SET client-metrics/a metrics=1")
    cluster.run(0.2)
    cluster.kill(lost)
    lost.files = FakeFiles()
    lost.boot()
    cluster.run(3)
    assert not lost.driver.core.is_voter
    assert 'value="1"' in lost.read("CONFIG GET client-metrics/a", confirm=False).text
    cluster.kill(other)
    alone = leader.write("CONFIG SET client-metrics/b metrics=1", timeout=2)
    cluster.run(3)
    assert "applied=maybe" in alone.text, "the node with the new disk does not count for the majority"


def test_a_restarted_follower_knows_the_leader_at_once() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    cluster.run(1)
    cluster.kill(follower)
    follower.boot()
    assert follower.driver.leader_id == leader.id
    cluster.run(0.2)
    write = follower.write("CONFIG SET client-metrics/a metrics=1")
    cluster.run(0.2)
    assert write.text.startswith("OK")


def test_a_restart_begins_with_the_newest_snapshot() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    leader.write("CONFIG SET client-metrics/a metrics=1 request=r1")
    cluster.run(3)
    follower = cluster.others(leader)[0]
    before = follower.driver.loader.image.hash
    snapshot_id = take_snapshot(follower)
    cluster.kill(follower)
    follower.boot()
    assert follower.driver.loader.end_offset >= snapshot_id.offset
    cluster.run(1)
    assert follower.driver.loader.image.hash == before
    again = follower.write("CONFIG SET client-metrics/a metrics=1 request=r1")
    cluster.run(0.2)
    assert again.text.startswith("OK offset="), "requests are remembered across snapshots"


@pytest.mark.parametrize("fetch_timeouts", [1.1, 5])
def test_a_slow_check_of_a_download_is_not_taken_for_the_leaders_silence(monkeypatch, fetch_timeouts) -> None:
    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    away = cluster.others(leader)[0]
    cluster.kill(away)
    newest = fill_and_trim(cluster, leader)
    check_download = Store.check_download

    def check_slowly(store, snapshot_id):
        cluster.time += fetch_timeouts * away.driver.core.quorum.config.fetch_timeout
        return check_download(store, snapshot_id)

    monkeypatch.setattr(Store, "check_download", check_slowly)
    away.boot()
    while away.store.start_offset < newest.offset:
        cluster.deliver_next()

    away.driver.on_time()  # The timer fires before the leader's next response arrives.
    assert away.driver.core.role_name == "follower"
