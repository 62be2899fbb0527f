"""What a broker gets whose log ends long before the newest snapshot. real/test_long_absence.py has real brokers."""

import pytest
from msgspec.structs import replace

from tests.kafka.requests import fetching
from tests.node.cluster import parse
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import fetch
from yakt.metadata.answers import Answer
from yakt.node.observers import catch_up_slots, fetches, returning_brokers

REGISTER = "BROKER REGISTER 11 host=h port=1"
LOG = {"records", "high watermark"}


async def run(server, *lines):
    for result in await server.service.submit_all(list(map(parse, lines))):
        assert isinstance(result, Answer), result


@pytest.fixture
async def old_end(server, monkeypatch):
    """The end of the log of broker 11, which is fenced."""
    monkeypatch.setattr(fetches, "BEHIND_RECORDS", 10)
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", 50)
    await run(server, REGISTER, "BROKER HEARTBEAT 11")
    end = server.node.driver.core.log_end_offset
    await run(server, "BROKER FENCE 11", *(f"CONFIG SET broker/ log.retention.ms={10**9 + n}" for n in range(60)))
    await run(server, "SNAPSHOT CREATE wait=true")
    return end


async def answer(server, offset, broker=11, last_epoch=1):
    request = replace(fetching(1, offset, last_epoch), replica_state=fetch.FetchReplicaState(broker))
    client = await server.connect()
    return (await client.ask(apis.FETCH, 17, request)).responses[0].partitions[0]


async def offered(server, offset, **options):
    result = await answer(server, offset, **options)
    assert result.error_code == 0
    parts = {
        "records": result.records,
        "high watermark": result.high_watermark >= 0,
        "snapshot": result.snapshot_id.end_offset >= 0,
    }
    return {name for name, is_there in parts.items() if is_there}


async def test_a_starting_broker_replays_nothing_until_it_has_registered_and_gets_the_snapshot(server, old_end):
    assert await offered(server, old_end) == {"records"}
    await run(server, REGISTER)
    assert await offered(server, old_end) == {"snapshot"}
    assert await offered(server, (await answer(server, old_end)).snapshot_id.end_offset) == LOG


async def test_a_broker_that_has_kept_running_gets_the_log(server, old_end):
    await run(server, "BROKER CHANGE 11 rack=b")  # This writes the old process's registration again.
    assert await offered(server, old_end) == {"records"}
    await run(server, "BROKER HEARTBEAT 11")
    assert await offered(server, old_end) == LOG


async def test_tools_and_unregistered_observers_get_the_log(server, old_end):
    assert await offered(server, old_end, broker=-1) == LOG
    assert await offered(server, old_end, broker=12) == {"records"}


async def test_a_short_absence_gets_the_log(server, old_end, monkeypatch):
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", 100)
    await run(server, REGISTER)
    assert await offered(server, old_end) == LOG


async def test_a_snapshot_that_is_larger_than_the_missing_log_is_not_offered(server, old_end):
    await run(server, f"CONFIG SET client-metrics/m metrics={'m' * 8000}")
    await run(server, "SNAPSHOT CREATE wait=true", REGISTER)
    assert await offered(server, old_end) == {"records"}


async def test_a_broker_that_waits_for_a_slot_learns_no_high_watermark(server, old_end, monkeypatch):
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    await answer(server, old_end, broker=12)
    assert await offered(server, old_end) == set()
    await run(server, REGISTER)
    assert "high watermark" not in await offered(server, old_end)


async def test_a_foreign_log_is_not_replaced_by_the_snapshot(server, old_end):
    await run(server, REGISTER)
    result = await answer(server, old_end, last_epoch=0)
    assert (result.error_code, result.snapshot_id.end_offset) == (ErrorCode.BROKER_NOT_AVAILABLE, -1)
