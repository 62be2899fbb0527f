"""ACLs: added once, found and deleted by filters as Kafka's AclBindingFilter has them."""

import itertools
import random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.controller.cluster import Cluster
from yakt.controller.acl_selection import select_acls
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.acls import MATCH, Acl, AclFilter
from yakt.metadata.request import Origin, Request
from yakt.queries.answer import answer
from yakt.queries.in_words import in_words

TOPIC, GROUP, CLUSTER = 2, 3, 4
LITERAL, PREFIXED = 3, 4
READ, WRITE = 3, 4
DENY, ALLOW = 2, 3


def acl(name: str = "orders", principal: str = "User:alice", **parts: Any) -> Acl:
    fields: dict[str, Any] = {
        "resource_type": TOPIC, "pattern": LITERAL, "host": "*", "operation": READ, "permission": ALLOW,
    }  # fmt: skip
    return Acl(resource_name=name, principal=principal, **fields | parts)


def names(cluster: Cluster, **parts: Any) -> set[str]:
    """The resources of the ACLs that a filter means."""
    found = answer(cluster.image, q.ListAcls(AclFilter(**parts)))
    return {str(row.pairs["resource"]) for row in found.rows}


def test_an_acl_is_added_once() -> None:
    cluster = Cluster()
    both = (acl(), acl(operation=WRITE))
    assert cluster.do(c.AddAcls((*both, acl()))) == {"offset": cluster.image.end_offset - 1, "added": 2, "skipped": 1}
    assert cluster.do(c.AddAcls(both))["skipped"] == 2
    ids = {row.record.id for row in cluster.image.acls.rows()}  # type: ignore[union-attr]
    assert len(ids) == len(cluster.image.acls) == 2
    cluster.do(c.DeleteAcls((AclFilter(operation=READ),)), override_policy=True)
    assert cluster.do(c.AddAcls(both))["added"] == 1


def test_what_a_filter_means() -> None:
    cluster = Cluster()
    cluster.do(
        c.AddAcls(
            (
                acl("orders"), acl("*"), acl("ord", pattern=PREFIXED), acl("orders", pattern=PREFIXED, permission=DENY),
                acl("other", principal="User:bob", host="10.0.0.1"), acl("orders", resource_type=GROUP),
                acl("kafka-cluster", resource_type=CLUSTER, operation=12),
            )
        )
    )  # fmt: skip
    assert len(names(cluster)) == 6
    assert names(cluster, resource_type=TOPIC, resource_name="orders") == {"topic/orders"}
    found = answer(cluster.image, q.ListAcls(AclFilter(TOPIC, "orders", MATCH)))
    assert {(row.pairs["resource"], row.pairs["pattern"]) for row in found.rows} == {
        ("topic/orders", "LITERAL"), ("topic/*", "LITERAL"), ("topic/ord", "PREFIXED"), ("topic/orders", "PREFIXED"),
    }  # fmt: skip
    assert names(cluster, pattern=PREFIXED) == {"topic/ord", "topic/orders"}
    assert names(cluster, pattern=PREFIXED, resource_name="orders") == {"topic/orders"}
    assert names(cluster, principal="User:bob") == names(cluster, host="10.0.0.1") == {"topic/other"}
    assert names(cluster, permission=DENY) == {"topic/orders"}
    assert names(cluster, operation=12) == {"cluster/kafka-cluster"}


PARTS = {
    "resource_type": (TOPIC, GROUP), "resource_name": ("a", "ab", "*"), "pattern": (LITERAL, PREFIXED),
    "principal": ("User:a", "User:b"), "host": ("*", "h"), "operation": (READ, WRITE), "permission": (DENY, ALLOW),
}  # fmt: skip


@given(st.fixed_dictionaries({}, optional={part: st.sampled_from(values) for part, values in PARTS.items()}))
def test_a_filter_of_exact_parts_means_whatever_has_them(parts: dict[str, Any]) -> None:
    for values in itertools.product(*PARTS.values()):
        one = dict(zip(PARTS, values, strict=True))
        record = r.AccessControlEntryRecord(
            b"x" * 16, one["resource_type"], one["resource_name"], one["pattern"], one["principal"], one["host"],  # type: ignore[arg-type]
            one["operation"], one["permission"],  # type: ignore[arg-type]
        )  # fmt: skip
        assert AclFilter(**parts).matches(record) == (parts.items() <= one.items())


def test_each_filter_of_a_deletion_is_answered_whole() -> None:
    cluster = Cluster()
    cluster.do(c.AddAcls((acl(), acl(operation=WRITE), acl("other"))))
    decided = cluster.submit(
        c.DeleteAcls((AclFilter(resource_name="orders"), AclFilter(operation=READ))), is_kafka=True
    )
    rows = decided.result.rows  # type: ignore[union-attr]
    assert sorted((row.pairs["filter"], row.pairs["resource"], row.pairs["operation"]) for row in rows) == [
        (0, "topic/orders", "READ"), (0, "topic/orders", "WRITE"), (1, "topic/orders", "READ"),
        (1, "topic/other", "READ"),
    ]  # fmt: skip
    assert decided.result.pairs["deleted"] == 3  # type: ignore[union-attr]
    cluster.commit()
    assert len(cluster.image.acls) == len(cluster.image.acl_ids) == 0


@pytest.mark.parametrize(
    ("wrong", "why"),
    [
        (acl(resource_type=1), "Invalid resourceType 1"),
        (acl(resource_type=9), "Invalid resourceType 9"),
        (acl(pattern=2), "Invalid patternType 2"),
        (acl(operation=1), "Invalid operation 1"),
        (acl(permission=0), "Invalid permissionType 0"),
        (acl(""), "Invalid empty resource name"),
        (acl(principal=""), "Invalid empty principal"),
        (acl(host=""), "Invalid empty host"),
        (acl("x" * 32_768), "longer than 32767"),
        (acl("c", resource_type=CLUSTER), "kafka-cluster"),
        (acl(principal="alice"), "User:alice"),
    ],
)
def test_what_no_authorizer_could_read_is_refused_whole(wrong: Acl, why: str) -> None:
    cluster = Cluster()
    with pytest.raises(RefusedError, match=why) as refused:
        cluster.do(c.AddAcls((acl(), wrong)))
    assert refused.value.kafka == 42
    assert len(cluster.image.acls) == 0


def test_if_offset_is_of_the_whole_list() -> None:
    cluster = Cluster()
    cluster.do(c.AddAcls((acl(),)))
    end = cluster.image.end_offset
    cluster.do(c.AddAcls((acl("other"),)), if_offset=end)
    with pytest.raises(RefusedError, match="the list of ACLs changed"):
        cluster.do(c.AddAcls((acl("third"),)), if_offset=end)
    end = cluster.image.end_offset
    cluster.do(c.DeleteAcls((AclFilter(resource_name="other"),)), if_offset=end)
    with pytest.raises(RefusedError, match="the list of ACLs changed"):
        cluster.do(c.DeleteAcls((AclFilter(),)), if_offset=end)


def test_what_is_said() -> None:
    cluster = Cluster()
    cluster.do(c.AddAcls((acl(), acl("ord", pattern=PREFIXED, permission=DENY, host="10.0.0.1"))))
    cluster.do(c.DeleteAcls((AclFilter(permission=ALLOW),)), override_policy=True)
    assert [in_words(change) for change in cluster.told if change.kind == "acl"] == [
        "an ACL was added: User:alice may READ topic/orders from any host",
        "an ACL was added: User:alice must not READ every resource that starts with topic/ord from 10.0.0.1",
        "an ACL was deleted: User:alice may READ topic/orders from any host",
    ]


def test_a_deletion_by_many_filters_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster()
    cluster.do(c.AddAcls(tuple(acl(f"t{number}") for number in range(30))))
    everything = AclFilter()
    monkeypatch.setattr("yakt.controller.acls.ROWS_MAX", 50)
    with pytest.raises(RefusedError, match="more than 50 ACLs") as refused:
        cluster.do(c.DeleteAcls((everything, everything)), is_kafka=True)
    assert refused.value.kafka == 44
    assert len(cluster.image.acls) == 30
    assert cluster.do(c.DeleteAcls((everything,)), is_kafka=True)["deleted"] == 30


@pytest.mark.parametrize("pattern", [LITERAL, MATCH])
def test_many_filters_delete_among_many_acls_with_linear_work(pattern):
    cluster = Cluster()
    cluster.do(c.AddAcls(tuple(acl(f"t{number}") for number in range(2100))))
    filters = tuple(AclFilter(TOPIC, f"t{number}", pattern, "User:alice", "*", READ, ALLOW) for number in range(1000))
    assert len(list(select_acls([row.record for row in cluster.image.acls.rows()], filters))) < 2 * (2100 + 1000)
    rows = cluster.submit(c.DeleteAcls(filters)).result.rows
    cluster.commit()
    assert [(row.pairs["filter"], row.pairs["resource"]) for row in rows] == [(n, f"topic/t{n}") for n in range(1000)]
    assert len(cluster.image.acls) == 1100


def test_the_index_selects_what_each_filter_matches():
    choose, resources = random.Random(1).choice, ("*", "*a", "a", "ab", "abc", "b")
    parts = [
        (TOPIC, GROUP),
        resources,
        (LITERAL, PREFIXED),
        ("User:a", "User:*"),
        ("*", "h"),
        (READ, WRITE),
        (DENY, ALLOW),
    ]
    existing = [r.AccessControlEntryRecord(n.to_bytes(16), *one) for n, one in enumerate(itertools.product(*parts))]
    others = [(1,), (None, ""), (1, MATCH, MATCH), (None,), (None,), (1,), (1,)]
    filters = [AclFilter(*(choose(one + more) for one, more in zip(parts, others, strict=True))) for _ in range(400)]
    filters.append(AclFilter(id=existing[5].id))
    expected = [(number, one.id) for number, wanted in enumerate(filters) for one in existing if wanted.matches(one)]
    assert sorted((number, one.id) for number, one in filter(None, select_acls(existing, filters))) == expected


@pytest.mark.parametrize("steps", [1, 3])
def test_a_deletion_pauses_between_pieces_and_skips_nothing(monkeypatch, steps):
    monkeypatch.setattr("yakt.controller.acls.PIECE_STEPS", steps)
    cluster = Cluster()
    cluster.do(c.AddAcls(tuple(acl(f"t{number}") for number in range(30))))
    request, pauses = Request(c.DeleteAcls((AclFilter(),)), Origin(override_policy=True)), 0
    while (outcome := cluster.active.submit(request, cluster.now, cluster.now_ms)) is None:
        pauses += 1
    assert (outcome.result.pairs["deleted"], pauses >= 30 // steps) == (30, True)
