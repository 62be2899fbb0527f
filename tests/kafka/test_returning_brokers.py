"""What a broker gets whose log ends long before the newest snapshot. real/test_long_absence.py has real brokers."""

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.requests import DIRECTORY, fetching
from tests.node.cluster import parse
from yakt.ids import OffsetAndEpoch
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import brokers, fetch
from yakt.metadata.answers import Answer
from yakt.metadata.commands import HeartbeatBroker
from yakt.metadata.request import Request
from yakt.node.observers import catch_up_slots, fetches, returning_brokers
from yakt.raft.log import Diverges, RaftLog
from yakt.raft.quorum import Quorum

REGISTER = "BROKER REGISTER 11 host=h port=1"
LOG = {"records", "high watermark"}


async def run(server, *lines):
    for result in await server.service.submit_all(list(map(parse, lines))):
        assert isinstance(result, Answer), result


async def write(server):
    await run(server, *(f"CONFIG SET broker/ log.retention.ms={10**9 + n}" for n in range(60)))


async def write_and_snapshot(server):
    await write(server)
    await run(server, "SNAPSHOT CREATE wait=true")


@pytest.fixture
async def old_end(server, monkeypatch):
    """The end of the log of broker 11, which is fenced."""
    monkeypatch.setattr(fetches, "BEHIND_RECORDS", 10)
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", 50)
    await run(server, REGISTER, "BROKER HEARTBEAT 11")
    end = server.node.driver.core.log_end_offset
    await run(server, "BROKER FENCE 11")
    await write_and_snapshot(server)
    return end


async def answer(client, offset, broker=11, last_epoch=1, **known):
    """With `high_watermark`, the request is that of Kafka 4.1, and otherwise that of 3.9."""
    request = replace(fetching(1, offset, last_epoch, **known), replica_state=fetch.FetchReplicaState(broker))
    return (await client.ask(apis.FETCH, 18 if known else 17, request)).responses[0].partitions[0]


async def offered(client, offset, **options):
    result = await answer(client, offset, **options)
    assert result.error_code == 0
    parts = {
        "records": result.records,
        "high watermark": result.high_watermark >= 0,
        "snapshot": result.snapshot_id.end_offset >= 0,
    }
    return {name for name, is_there in parts.items() if is_there}


async def heartbeat(server, applied_offset):
    """A heartbeat that is later than all connections so far, and earlier than all later ones."""
    await trio.sleep(0.01)
    await server.service.submit(Request(HeartbeatBroker(11, at=applied_offset)))
    await trio.sleep(0.01)


@pytest.fixture
async def client(server):
    return await server.connect()


async def test_a_starting_broker_replays_nothing_until_it_has_registered_and_gets_the_snapshot(server, client, old_end):
    assert await offered(client, old_end, high_watermark=-1) == {"records"}
    await run(server, REGISTER)
    assert await offered(client, old_end, high_watermark=-1) == {"snapshot"}


async def test_an_older_broker_gets_the_snapshot_when_a_heartbeat_says_that_it_has_applied_nothing(
    server, client, old_end
):
    await run(server, REGISTER)
    assert await offered(client, old_end) == {"records"}
    await heartbeat(server, -1)
    assert await offered(client, old_end) == {"snapshot"}
    assert await offered(await server.connect(), old_end) == {"records"}, "it may have replayed since that heartbeat"


async def test_a_broker_that_has_begun_to_replay_gets_the_log_although_it_lacks_its_registration(
    server, client, old_end
):
    await run(server, REGISTER)
    assert await offered(client, old_end, high_watermark=old_end) == LOG

    older = await server.connect()
    assert await offered(older, old_end) == {"records"}
    await heartbeat(server, old_end - 1)
    assert await offered(older, old_end) == LOG


async def test_an_older_broker_that_has_downloaded_a_snapshot_gets_no_second_one(server, client, old_end):
    first = (await answer(client, 0, last_epoch=0)).snapshot_id
    part = fetch.FetchSnapshotPartition(0, 1, fetch.FetchedSnapshotId(first.end_offset, first.epoch), 0, DIRECTORY)
    topics = (fetch.FetchSnapshotTopic("__cluster_metadata", (part,)),)
    await client.ask(apis.FETCH_SNAPSHOT, 1, fetch.FetchSnapshotRequest(None, 11, 1 << 20, topics))
    await write_and_snapshot(server)
    await run(server, REGISTER)
    await heartbeat(server, -1)  # It is still loading the first one.
    assert await offered(client, first.end_offset) == LOG


async def test_an_older_broker_that_has_been_near_its_registration_gets_no_snapshot(server, client, old_end):
    near_end = server.node.driver.core.log_end_offset
    await run(server, REGISTER)
    await write_and_snapshot(server)
    await answer(client, near_end)
    await heartbeat(server, -1)
    assert await offered(client, near_end) == {"records"}


@pytest.mark.parametrize("is_empty", [False, True])
async def test_a_redirection_does_not_count_as_a_high_watermark_that_an_older_broker_knows(
    server, client, old_end, is_empty, monkeypatch
):
    if is_empty:
        assert "snapshot" in await offered(client, 0, last_epoch=0)
    else:
        with monkeypatch.context() as patch:
            patch.setattr(RaftLog, "find_mismatch", lambda *_: Diverges(OffsetAndEpoch(1, old_end)))
            assert (await answer(client, old_end + 1)).diverging_epoch.end_offset == old_end
    assert await offered(client, old_end) == {"records"}


async def test_a_broker_that_has_kept_running_gets_the_log(server, client, old_end):
    await run(server, "BROKER CHANGE 11 rack=b")  # This writes the old process's registration again.
    assert await offered(client, old_end) == {"records"}
    await heartbeat(server, old_end - 1)
    assert await offered(client, old_end) == LOG


async def test_a_serving_broker_that_reconnects_gets_the_high_watermark_after_its_next_heartbeat(server, old_end):
    await heartbeat(server, old_end - 1)
    client = await server.connect()
    assert await offered(client, old_end) == {"records"}
    await trio.sleep(0.01)
    request = brokers.BrokerHeartbeatRequest(11, server.service.image.brokers.get(11).epoch, old_end - 1)
    await (await server.connect()).ask(apis.BROKER_HEARTBEAT, 1, request)
    assert await offered(client, old_end) == LOG


async def test_a_broker_that_waits_for_a_slot_to_get_a_snapshot_learns_no_high_watermark(
    server, client, old_end, monkeypatch
):
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    await answer(await server.connect(), old_end, broker=12)
    assert await offered(client, 0, last_epoch=0) == set()


async def test_a_new_process_replays_nothing_old_while_the_previous_one_is_unfenced(server, old_end):
    await heartbeat(server, old_end - 1)
    assert not server.node.driver.loader.image.brokers.get(11).fenced
    assert await offered(await server.connect(), old_end) == {"records"}
    assert await offered(await server.connect(), old_end, high_watermark=-1) == {"records"}


async def test_the_heartbeats_of_a_process_that_has_not_ended_do_not_count_for_its_successor(
    server, client, old_end, monkeypatch
):
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", 100)
    await answer(client, old_end, high_watermark=-1)
    await heartbeat(server, server.node.driver.core.log_end_offset - 1)
    assert await offered(client, old_end, high_watermark=-1) == {"records"}


async def test_tools_and_unregistered_observers_get_the_log(server, old_end):
    assert await offered(await server.connect(), old_end, broker=-1) == LOG
    assert await offered(await server.connect(), old_end, broker=12) == {"records"}


async def test_a_broker_that_cannot_catch_up_replays_the_log_from_its_own_registration_on(server, client, old_end):
    await run(server, REGISTER)
    registered_end = server.node.driver.core.log_end_offset
    await write(server)
    assert await offered(client, registered_end, high_watermark=-1) == {"records"}, "it may be a later process"
    await heartbeat(server, -1)
    assert await offered(client, registered_end - 1, high_watermark=-1) == {"records"}
    assert await offered(client, registered_end, high_watermark=-1) == LOG


async def test_a_short_absence_gets_no_snapshot(server, client, old_end, monkeypatch):
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", 100)
    await run(server, REGISTER)
    assert await offered(client, old_end, high_watermark=-1) == {"records"}
    assert await offered(client, server.node.driver.core.log_end_offset - 1, high_watermark=-1) == LOG


async def test_a_snapshot_that_is_larger_than_the_missing_log_is_not_offered(server, client, old_end):
    await run(server, f"CONFIG SET client-metrics/m metrics={'m' * 8000}")
    await run(server, "SNAPSHOT CREATE wait=true", REGISTER)
    assert await offered(client, old_end, high_watermark=-1) == {"records"}


async def test_a_broker_that_waits_for_a_slot_learns_no_high_watermark(server, client, old_end, monkeypatch):
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    await answer(await server.connect(), old_end, broker=12)
    assert await offered(client, old_end, high_watermark=-1) == set()
    await run(server, REGISTER)
    assert "high watermark" not in await offered(await server.connect(), old_end, high_watermark=-1)


async def test_a_foreign_log_is_not_replaced_by_the_snapshot(server, client, old_end):
    await run(server, REGISTER)
    result = await answer(client, old_end, last_epoch=0, high_watermark=-1)
    assert (result.error_code, result.snapshot_id.end_offset) == (ErrorCode.BROKER_NOT_AVAILABLE, -1)


async def test_a_broker_that_is_far_behind_waits_for_a_new_leaders_first_commit_and_replays_nothing(
    server, client, old_end, monkeypatch
):
    with monkeypatch.context() as patch:
        patch.setattr(Quorum, "current_high_watermark", lambda *_: None)
        asked_at = trio.current_time()
        assert await offered(client, old_end, high_watermark=-1) == set()
        assert trio.current_time() >= asked_at + 0.5, "the broker would ask again without a pause"
    assert await offered(client, old_end, high_watermark=-1) == {"records"}


async def test_a_leader_offers_no_snapshot_before_its_first_commit(server, client, old_end, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(Quorum, "current_high_watermark", lambda *_: None)
        asked_at = trio.current_time()
        assert await offered(client, 0, last_epoch=0) == set()
        assert trio.current_time() >= asked_at + 0.5, "the broker would ask again without a pause"
    assert "snapshot" in await offered(client, 0, last_epoch=0)
