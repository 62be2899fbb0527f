"""Whatever uses an index of ACLs, quotas, credentials or topic names gives the same answer as a plain scan."""

import fnmatch
import itertools
import random

import pytest
from msgspec.structs import replace

from tests.controller.cluster import Cluster
from tests.kafka.harness import context, running_server
from yakt import budget
from yakt.ids import format_uuid
from yakt.image import describe
from yakt.image.access import AccessRules
from yakt.image.acl_table import PIECE_ACLS, matching
from yakt.image.tables import Table
from yakt.kafka import apis
from yakt.kafka.acls import describe_acls
from yakt.kafka.messages import security as wire
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.acls import ALLOW, ANY, LITERAL, MATCH, PREFIXED, Acl, AclFilter
from yakt.metadata.request import Options, Origin, Request
from yakt.metadata.rows import quota_entity
from yakt.queries.answer import answer

TOPIC, GROUP, READ, DESCRIBE, DENY = 2, 3, 3, 8, 2
TOPICS = ("a", "ab", "abc", "abd", "b", "ba", "c")
USERS = ("a", "ab")
HOSTS = ("10.0.0.1", "10.0.0.2")
PARTS = (
    (TOPIC, TOPIC, GROUP),
    ("*", "*a", "a", "ab", "abc", "b", "ba"),
    (LITERAL, PREFIXED),
    ("User:a", "User:ab", "User:*"),
    ("*", HOSTS[0]),
    (READ, DESCRIBE),
    (ALLOW, ALLOW, DENY),
)
ENTITIES = ((("user", "a"),), (("user", None),), (("client-id", "a"),), (("client-id", "a"), ("user", "a")))


def any_filter(chance):
    open_parts = (ANY, None, chance.choice((ANY, MATCH, MATCH)), None, None, ANY, ANY)
    shares = (0.4, 0.7, 0.3, 0.4, 0.1, 0.1, 0.1)
    choices = zip(PARTS, open_parts, shares, strict=True)
    return AclFilter(*(chance.choice(given) if chance.random() < share else other for given, other, share in choices))


def any_command(chance):
    commands = (
        c.AddAcls(tuple(Acl(*map(chance.choice, PARTS)) for _ in range(chance.randint(1, 4)))),
        c.DeleteAcls((any_filter(chance), any_filter(chance))),
        c.AlterQuota(chance.choice(ENTITIES), (c.QuotaChange("producer_byte_rate", chance.choice((None, 1.0, 2.0))),)),
        c.UpsertScramCredential(chance.choice(USERS), 1, 4096, b"salt", bytes(32)),
        c.DeleteScramCredentials(chance.choice(USERS)),
    )
    return chance.choices(commands, (6, 4, 3, 1, 1))[0]


def scan(table):
    return [table.get(key).record for key in sorted(table.all_keys())]


def expected_lists(image, chance):
    """Some queries, each with the rows that a scan finds for it."""
    wanted, entity, user = any_filter(chance), chance.choice((*ENTITIES, ())), chance.choice((*USERS, None))
    quotas = [row.record for key, row in sorted(image.quotas.each()) if set(quota_entity(entity)) <= set(key[0])]
    records = {
        q.ListAcls(wanted): filter(wanted.matches, scan(image.acls)),
        q.ListQuotas(entity): quotas,
        q.ListScramCredentials(user): [record for record in scan(image.scram) if user in (None, record.name)],
    }
    return {query: list(map(describe.describe_record, found)) for query, found in records.items()}


def check_state(state, chance):
    existing = scan(state.acls)
    for wanted in (any_filter(chance), any_filter(chance), *(AclFilter(id=acl.id) for acl in existing[:1])):
        assert matching(state.acls, wanted) == list(filter(wanted.matches, existing))
    for table in (state.acls, state.quotas, state.scram):
        assert [row.record for row in table.rows()] == scan(table)
        assert len(table) == len(scan(table))


def check_pages(image, chance):
    for query, expected in expected_lists(image, chance).items():
        pages = [answer(image, replace(query, limit=2))]
        while "next" in pages[-1].pairs and len(pages) <= len(expected):
            pages.append(answer(image, replace(query, limit=2, after=pages[-1].pairs["next"])))
        assert [row.pairs for page in pages for row in page.rows] == expected


def check_authorization(image, chance):
    existing = scan(image.acls)
    on_topic = {name: list(filter(AclFilter(TOPIC, name, MATCH).matches, existing)) for name in TOPICS}
    for user, host, is_open in itertools.product(USERS, HOSTS, (False, True)):
        visible = []
        for name, acls in on_topic.items():
            own = [acl for acl in acls if acl.principal in (f"User:{user}", "User:*") and acl.host in (host, "*")]
            is_allowed = any(acl.permission_type == ALLOW for acl in own)
            is_denied = any((acl.permission_type, acl.operation) == (DENY, DESCRIBE) for acl in own)
            if (is_allowed and not is_denied) or (is_open and not acls):
                visible.append(name)

        viewer = AccessRules(frozenset(), is_open).viewer(lambda: image, f"User:{user}", host)
        assert list(filter(viewer.sees_topic, TOPICS)) == visible
        assert [row.pairs["topic"] for row in answer(image, q.ListPartitions(), viewer).rows] == visible
        glob = chance.choice(("*", "a*", "ab?", "[ab]*", "b*a"))
        listed = answer(image, q.ListTopics(match=glob), viewer).rows
        assert [row.pairs["name"] for row in listed] == fnmatch.filter(visible, glob)


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", range(4))
def test_indexes_agree_with_a_scan_through_commits_snapshots_and_failovers(seed):
    chance, cluster = random.Random(seed), Cluster(seed=seed)
    cluster.broker(1)
    for name in TOPICS:
        cluster.topic(name, (1,))
    pinned = cluster.image.pin()

    for _ in range(120):
        command, before = any_command(chance), scan(cluster.active.delta.acls)
        cluster.submit(command, is_kafka=True)
        cluster.seal()
        if isinstance(command, c.DeleteAcls):
            kept = [acl for acl in before if not any(wanted.matches(acl) for wanted in command.filters)]
            assert scan(cluster.active.delta.acls) == kept

        match chance.choices(("commit", "failover", "snapshot", "pin"), (12, 1, 1, 1))[0]:
            case "commit":
                cluster.commit(chance.randrange(3))
            case "failover":
                cluster.image, cluster.follower = cluster.follower, cluster.image
                cluster.lead()
            case "snapshot":
                assert cluster.reload().hash == cluster.image.hash
                cluster.image, cluster.follower = cluster.reload(), cluster.reload()
                cluster.lead()
            case "pin":
                pinned.close()
                pinned = cluster.image.pin()

        for state in (cluster.active.delta, cluster.image, cluster.follower, pinned):
            check_state(state, chance)
        check_pages(cluster.image, chance)
        check_authorization(cluster.image, chance)
        assert cluster.image.acls.newest_offset() == Table.newest_offset(cluster.image.acls)


@pytest.mark.parametrize("piece", [1, PIECE_ACLS])
async def test_lists_of_the_past_agree_with_a_scan_at_that_time(autojump_clock, monkeypatch, piece):
    monkeypatch.setattr("yakt.image.acl_table.PIECE_ACLS", piece)
    chance, past = random.Random(piece), {}
    async with running_server() as server:
        for _ in range(50):
            await server.service.submit(Request(any_command(chance), Origin(override_policy=True)))
            past[server.service.applied_end_offset] = expected_lists(server.service.image, chance)
        for offset, lists in past.items():
            for query, expected in lists.items():
                found = await server.service.submit(Request(query, options=Options(at_offset=offset)))
                assert ([row.pairs for row in found.rows], found.pairs["offset"]) == (expected, offset)


# --- many ACLs


def tenants(count):
    return c.AddAcls(tuple(Acl(TOPIC, f"t{n // 2}.", PREFIXED, f"User:{n}", "*", READ, ALLOW) for n in range(count)))


def test_a_deletion_looks_only_at_the_acls_of_its_tenant(monkeypatch):
    monkeypatch.setattr("yakt.controller.acls.PIECE_STEPS", 20)
    cluster = Cluster()
    cluster.do(tenants(100))
    request = Request(c.DeleteAcls((AclFilter(principal="User:7"), AclFilter(TOPIC, "t9.x", MATCH))))
    assert cluster.active.submit(request, cluster.now, cluster.now_ms).result.pairs["deleted"] == 3


def test_a_deletion_in_pieces_is_atomic_and_finds_what_is_committed_meanwhile():
    cluster = Cluster()
    cluster.submit(tenants(3 * PIECE_ACLS))
    request, sizes = Request(c.DeleteAcls((AclFilter(),)), Origin(override_policy=True)), set()
    while cluster.active.submit(request, cluster.now, cluster.now_ms) is None:
        cluster.commit()
        sizes.add(len(cluster.image.acls))
    cluster.commit(1)
    assert (sizes, len(cluster.image.acls)) == ({3 * PIECE_ACLS}, 0)


def delete_all_during_scan(server, monkeypatch):
    wait, pauses = budget.wait, itertools.count()

    async def pause(work, **options):
        if work is budget.BULK and server.service.image.acl_table.pins and next(pauses) == 1:
            await server.service.submit(Request(c.DeleteAcls((AclFilter(),)), Origin(override_policy=True)))
        return await wait(work, **options)

    monkeypatch.setattr(budget, "wait", pause)


async def test_a_long_list_lets_writes_pass_and_shows_one_version(autojump_clock, monkeypatch):
    async with running_server() as server:
        await server.service.submit(Request(tenants(3 * PIECE_ACLS)))
        image = server.service.image
        ids, offset = [format_uuid(acl.id) for acl in scan(image.acls)], image.end_offset
        delete_all_during_scan(server, monkeypatch)
        queries = (q.FetchChanges(since=offset), q.ListAcls(limit=5000), q.ListAcls(after="?"), q.ShowSummary())
        _, listed, refused, summary = await server.service.submit_all(list(map(Request, queries)))
        assert [row.pairs["id"] for row in listed.rows] == ids
        assert (listed.pairs["offset"], summary.pairs["offset"], refused.code) == (offset, offset, "BAD_ARGUMENT")
        assert (len(image.acls), image.acl_table.pins) == (0, [])


@pytest.mark.parametrize("version", [1, 2, 3])
async def test_a_long_description_lets_writes_pass_and_shows_one_version(autojump_clock, monkeypatch, version):
    async with running_server() as server:
        await server.service.submit(Request(tenants(3 * PIECE_ACLS)))
        image, client = server.service.image, await server.connect()
        request = wire.DescribeAclsRequest(ANY, None, ANY, None, None, ANY, ANY)
        expected = describe_acls(request, replace(context(), image=image))
        delete_all_during_scan(server, monkeypatch)
        assert await client.ask(apis.DESCRIBE_ACLS, version, request) == expected
        assert (len(image.acls), image.acl_table.pins) == (0, [])
