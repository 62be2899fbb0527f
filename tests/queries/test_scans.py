"""A tenant's request skips the rows of other tenants, or looks at them in pieces. These tests count work, not time."""

import itertools
from unittest.mock import Mock, PropertyMock

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.harness import running_server
from tests.node.cluster import parse
from tests.queries.images import BEFORE, image_of
from yakt import budget
from yakt.controller.delta import MetadataDelta
from yakt.errors import RefusedError
from yakt.image import describe
from yakt.image.access import UNRESTRICTED, AccessRules
from yakt.image.acl_table import AclOverlay, AclTable, matching
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.acls import ALL, ALLOW, PREFIXED, TOPIC_TYPE, AclFilter
from yakt.metadata.request import Confirmation, Options, Request
from yakt.queries import changes
from yakt.queries.answer import answer
from yakt.queries.scans import is_scan, start_scan

PIECE, TENANTS = 20, 100


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setattr("yakt.queries.pages.PIECE_ROWS", PIECE)
    monkeypatch.setattr("yakt.queries.changes.PIECE_ROWS", PIECE)


def uuid(n):
    return (1000 + n).to_bytes(16)


def acl(n):
    return r.AccessControlEntryRecord(uuid(n), TOPIC_TYPE, f"t{n}.", PREFIXED, f"User:{n}", "*", ALL, ALLOW)


def tenant(n):
    return [
        acl(n),
        r.TopicRecord(f"t{n}.a", uuid(n)),
        r.PartitionRecord(0, uuid(n), (1, 2), (1,), (), (), 1, 0, 0),
        r.PartitionRecord(1, uuid(n), (1, 2), (1,), (), (2,), 1, 0, 0),
        r.PartitionRecord(2, uuid(n), (2,), (2,), (), (), -1, 0, 0),
        r.ConfigRecord(2, f"t{n}.a", "min.insync.replicas", "2"),
        r.ClientQuotaRecord((r.EntityData("user", str(n)),), "producer_byte_rate", 1.0, False),
    ]


def tenants_image(tokens=TENANTS):
    issued = [r.DelegationTokenRecord(f"User:{n}", f"User:{n}", (), 0, 9, 9, f"k{n}") for n in range(tokens)]
    return image_of([*BEFORE, *itertools.chain(*map(tenant, range(TENANTS))), *issued])


def last_tenant(image, *, is_open):
    return AccessRules(frozenset(), is_open).viewer(lambda: image, "User:99", "10.0.0.1")


def count_calls(monkeypatch, owner, name):
    calls, function = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(None) or function(*arguments))
    return calls


@pytest.mark.parametrize("line", ["VIEW", "FETCH", "FETCH since=1"])
def test_the_whole_state_of_a_tenant_skips_the_other_tenants(monkeypatch, line):
    image, query = tenants_image(tokens=0), parse(line).command
    image.recent_changes.begin_at(image.end_offset)
    viewer = last_tenant(image, is_open=False)
    expected = [row for row in answer(image, query).rows if viewer.sees(row.kind, row.pairs)]
    authorized = count_calls(monkeypatch, viewer, "_allows")
    described = count_calls(monkeypatch, describe, "acl")
    assert answer(image, query, viewer).rows == expected
    assert len(authorized) < 10
    assert not described
    assert not is_scan(image, query, viewer)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("pieces_before_change", [0, 1, 1000])
@pytest.mark.parametrize(
    "query",
    [
        q.FetchChanges(None),
        q.FetchChanges(since=10**6, view=True),
        q.ListTopics(limit=1),
        q.ListTopics(match="*.a", counts=True, problems=True, full=True, after="t1"),
        q.ListPartitions(limit=2, after="t:0", full=True),
        q.ListPartitions(under_replicated=True),
        q.ListPartitions(below_min_isr=True, leader=1),
        q.ListPartitions(leaderless=True, broker=2),
        q.ListPartitions(reassigning=True),
        q.ListTokens(owner="User:99", full=True),
    ],
)
def test_a_scan_has_small_pieces_and_shows_one_version(monkeypatch, query, pieces_before_change):
    image = tenants_image()
    viewer = last_tenant(image, is_open=True)
    expected = answer(image, query, viewer)
    assert expected.rows
    assert is_scan(image, query, viewer)
    changes = [r.RemoveTopicRecord(uuid(99)), r.TopicRecord("u", uuid(500)), r.RemoveDelegationTokenRecord("k99")]
    authorized = count_calls(monkeypatch, viewer, "_allows")

    with image.pin(for_scan=True) as pinned:
        scan, found, pieces = start_scan(pinned, query, viewer, 1), None, 0
        while found is None:
            if pieces == pieces_before_change:
                image.replay(image.end_offset, 1, 1000, changes)
            found = next(scan)
            pieces += 1
            assert len(authorized) < 2 * PIECE
            authorized.clear()
    assert found == expected
    assert pieces >= TENANTS // PIECE


def test_lists_that_leave_out_few_rows_are_answered_at_once():
    image = tenants_image()
    for query in (q.ListTopics(), q.ListTopics(match="t*"), q.ListTopics(match="t9?.a"), q.ListPartitions()):
        assert not is_scan(image, query, UNRESTRICTED)
        assert not is_scan(image, query, last_tenant(image, is_open=False))
    assert not is_scan(image, q.ListTokens(), UNRESTRICTED)
    assert is_scan(image, q.ListTopics(match="*x"), UNRESTRICTED)


def test_a_burst_of_deletions_skips_the_uncommitted_acls_of_other_tenants(monkeypatch):
    delta = MetadataDelta(tenants_image())
    looked_up = count_calls(monkeypatch, AclOverlay, "get")
    indexed = count_calls(monkeypatch, AclTable, "_index")
    for n in range(2 * TENANTS):
        assert matching(delta.acls, AclFilter(principal=f"User:{n}")) == [acl(n)]
        delta.replay(delta.end_offset, [r.RemoveAccessControlEntryRecord(uuid(n)), acl(TENANTS + n)])
    assert len(looked_up) + len(indexed) < 20 * TENANTS


def test_an_uncommitted_acl_is_found_after_its_removal_is_taken_back():
    delta, wanted = MetadataDelta(image_of(BEFORE)), AclFilter(principal="User:1")
    delta.replay(delta.end_offset, [acl(1), r.RemoveAccessControlEntryRecord(uuid(1))])
    assert matching(delta.acls, wanted) == []
    delta.take_back(delta.end_offset - 1)
    assert matching(delta.acls, wanted) == [acl(1)]


def set_quota(user):
    return Request(
        c.AlterQuota((("client-id", "app"), ("user", str(user))), (c.QuotaChange("producer_byte_rate", 1.0),))
    )


@pytest.mark.parametrize("line", ["FETCH", "FETCH since=99999", "FETCH wait=100", "FETCH at={}"])
async def test_a_node_lets_writes_pass_during_a_large_fetch(autojump_clock, monkeypatch, line):
    async with running_server() as server:
        service = server.service
        await service.submit_all(list(map(set_quota, range(TENANTS))))
        expected = answer(service.image, q.FetchChanges(None))
        wait, users = budget.wait, itertools.count(TENANTS)

        async def pause(work, **options):
            if work is budget.BULK and service.image.quota_table.pins:
                await service.submit(set_quota(next(users)))
            return await wait(work, **options)

        monkeypatch.setattr(budget, "wait", pause)
        found = await service.submit(parse(line.format(service.applied_end_offset)))
        assert (found.rows, found.pairs["next"]) == (expected.rows, expected.pairs["next"])
        assert len(service.image.quotas) >= TENANTS + TENANTS // PIECE
        assert not service.image.quota_table.pins


async def test_a_whole_state_that_takes_longer_than_the_timeout_is_answered(autojump_clock, monkeypatch):
    async with running_server() as server:
        await server.service.submit_all(list(map(set_quota, range(TENANTS))))
        wait, started = budget.wait, trio.current_time()

        async def slow_pause(work, **options):
            if work is budget.BULK and server.service.image.quota_table.pins:
                await trio.sleep(2)
            return await wait(work, **options)

        monkeypatch.setattr(budget, "wait", slow_pause)
        assert len((await server.service.submit(parse("FETCH"))).rows) > TENANTS
        assert trio.current_time() - started > Options().timeout_ms / 1000


async def test_past_quotas_of_a_user_need_no_room_for_others_with_the_same_client_id(autojump_clock, monkeypatch):
    monkeypatch.setattr("yakt.past.selected.ROOM_RECORDS", 2)
    monkeypatch.setattr("yakt.past.selected.check_room", Mock(side_effect=RefusedError("OVERLOADED", "no memory")))
    async with running_server() as server:
        await server.service.submit_all(list(map(set_quota, range(TENANTS))))
        request = Request(q.ListQuotas(), options=Options(at_offset=server.service.applied_end_offset - 1))

        async def ask(*parts):
            return await server.service.submit(replace(request, command=q.ListQuotas(parts)))

        assert len((await ask(("user", "0"))).rows) == 1
        assert len((await ask(("client-id", "app"), ("user", "0"))).rows) == 1
        assert (await ask(("client-id", "app"))).code == "OVERLOADED"


def test_the_few_partitions_of_a_broker_are_listed_by_its_index():
    image = tenants_image()
    for query in (q.ListPartitions(broker=3), q.ListPartitions(broker=2, leader=3)):
        assert not is_scan(image, query, last_tenant(image, is_open=True))


async def fill_and_slow_down(service, monkeypatch):
    """Make each client's scan of the whole state take longer than the timeout."""
    await service.submit_all(list(map(set_quota, range(TENANTS))))
    wait, whole_state, scanning = budget.wait, changes.whole_state, set()

    def noted_scan(*arguments):
        scanning.add(trio.lowlevel.current_task())
        return whole_state(*arguments)

    async def slow_pause(work, **options):
        if work is budget.BULK and trio.lowlevel.current_task() in scanning:
            await trio.sleep(2)
        return await wait(work, **options)

    monkeypatch.setattr(changes, "whole_state", noted_scan)
    monkeypatch.setattr(budget, "wait", slow_pause)
    return scanning


async def expect_state(service, request):
    assert len((await service.submit(request)).rows) >= TENANTS - 1


@pytest.mark.parametrize("line", ["FETCH since=1", "FETCH at={end}", "FETCH at={earlier}"])
async def test_whole_states_do_not_time_out_behind_each_other(autojump_clock, monkeypatch, line):
    async with running_server() as server, trio.open_nursery() as nursery:
        service = server.service
        await fill_and_slow_down(service, monkeypatch)
        end = service.applied_end_offset
        if "since" in line:
            service.image.recent_changes.begin_at(end)
            monkeypatch.setattr(type(service.view.history), "start_offset", PropertyMock(return_value=9), raising=False)
        for _ in range(3):
            nursery.start_soon(expect_state, service, parse(line.format(end=end, earlier=end - 1)))


async def test_a_burst_shares_a_scan_that_is_new_enough_and_has_its_own_bound(autojump_clock, monkeypatch):
    monkeypatch.setattr("yakt.node.reads.SLOW_MAX", 1)
    async with running_server() as server, trio.open_nursery() as nursery:
        service = server.service
        scanning = await fill_and_slow_down(service, monkeypatch)
        for _ in range(5):
            nursery.start_soon(expect_state, service, parse("FETCH"))
        await trio.sleep(1)
        assert len(service.image.quota_table.pins) == 1
        written = await service.submit(set_quota(TENANTS))
        assert (await service.submit(parse("FETCH"))).pairs["next"] > written.pairs["offset"]
        assert len(scanning) == 2

        monkeypatch.setattr("yakt.node.reads.SCANS_MAX", 0)
        assert (await service.submit(parse("FETCH"))).code == "OVERLOADED"


async def test_the_fetches_of_a_broker_do_not_wait_for_clients(autojump_clock, monkeypatch):
    monkeypatch.setattr("yakt.node.reads.SLOW_MAX", 1)
    async with running_server() as server, trio.open_nursery() as nursery:
        service = server.service
        await fill_and_slow_down(service, monkeypatch)
        await service.submit(parse("BROKER REGISTER 11 host=h port=1 alive=true"))
        nursery.start_soon(expect_state, service, parse("FETCH wait=1"))
        await trio.sleep(1)
        shared = Confirmation()  # as in one MetadataFetch over HTTP
        with trio.fail_after(1):
            await expect_state(service, parse("FETCH broker=11").sharing(shared))
            await expect_state(service, parse("FETCH").sharing(shared))
