"""Slips in ACL ADD and ACL DELETE are refused, each refusal's advice works, and Kafka's protocol is exempt.

tests/queries/test_mistyped_names.py has the many ways to mistype the names in a DENY.
"""

import re

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.typed_lines import answer_to, run
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.image.access import AccessRules
from yakt.image.acl_table import AclTable, candidate_subjects
from yakt.line import grammar
from yakt.metadata.permissions import on_topic

OVERRIDE = "override-policy=true"


def allow(resource, principal, more=""):
    return f"ACL ADD topic/{resource} principal=User:{principal} operation=READ {more}"


def deny(resource, principal, more=""):
    return allow(resource, principal, f"permission=DENY {more}")


def having(*lines, **settings):
    """A cluster whose ACLs were added through Kafka's protocol."""
    cluster = Cluster(attrs.evolve(SETTINGS, **settings))
    run(cluster, *lines, is_kafka=True)
    return cluster


def may_read(cluster, user, topic, **rules):
    viewer = AccessRules(frozenset(), **rules).viewer(lambda: cluster.image, f"User:{user}", "10.0.0.1:1")
    return viewer.may(on_topic("READ", topic))


def refusal(cluster, line):
    """The message with which both the line and its dry run are refused."""
    end_offset = cluster.image.end_offset
    for is_dry_run in (True, False):
        with pytest.raises(RefusedError) as refused:
            answer_to(cluster, line, check=is_dry_run)
    assert cluster.image.end_offset == end_offset
    return refused.value.message


@pytest.mark.parametrize("selection", ["principal=User:bob", "topic/payroll", f"principal=User:bob {OVERRIDE}"])
def test_a_deletion_lifts_a_deny_only_if_it_asks_for_one(selection):
    cluster = having(allow("*", "*"), deny("payroll", "bob"), allow("payroll", "bob"))
    message = refusal(cluster, f"ACL DELETE {selection}")
    assert "permission=ALLOW to take access away, or permission=DENY to lift" in message
    assert answer_to(cluster, f"ACL DELETE {selection} permission=ALLOW")["deleted"] == 1
    assert not may_read(cluster, "bob", "payroll")
    assert answer_to(cluster, f"ACL DELETE {selection} permission=DENY")["deleted"] == 1
    assert may_read(cluster, "bob", "payroll")


def test_a_deny_that_is_not_committed_yet_is_protected_too():
    cluster = having(allow("orders", "bob"))
    cluster.submit(parse(deny("payroll", "bob")).command)
    with pytest.raises(RefusedError, match="include a DENY"):
        run(cluster, "ACL DELETE principal=User:bob")


def test_a_deny_for_a_starred_name_is_refused_until_it_is_a_prefix_or_meant():
    cluster = having(allow("*", "*"))
    assert '"payroll" with pattern=PREFIXED' in refusal(cluster, deny("payroll*", "bob"))
    answer_to(cluster, deny("payroll", "bob", "pattern=PREFIXED"))
    assert not may_read(cluster, "bob", "payroll-eu")

    starred_group = "ACL ADD group/app* principal=User:bob operation=READ permission=DENY"
    assert OVERRIDE in refusal(cluster, starred_group)
    meant = answer_to(cluster, f"{starred_group} {OVERRIDE}")
    assert (meant["added"], meant.get("warning")) == (1, None)


def test_a_mistyped_deny_is_refused_even_if_it_is_already_stored():
    assert "deny nothing" in refusal(having(deny("payroll*", "bob")), deny("payroll*", "bob"))


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("shop", "CN=shop"),
        ("CN=shop", "shop"),
        ("CN=shop", "CN=shop,O=Acme"),
        ("shop", "CN=shop,O=Acme"),
        ("shop", "O=Acme,OU=a+CN=shop"),
    ],
)
@pytest.mark.parametrize("line", [deny("orders", "{}"), "ACL DELETE principal=User:{}"])
def test_the_name_of_a_certificate_is_not_confused_with_its_principal(line, typed, meant):
    cluster = having(allow("orders", meant))
    assert f'you may mean "User:{meant}"' in refusal(cluster, line.format(typed))
    answer_to(cluster, f"{line.format(typed)} {OVERRIDE}")
    assert may_read(cluster, meant, "orders")
    answer_to(cluster, line.format(meant))
    assert not may_read(cluster, meant, "orders")


def test_a_subject_is_known_by_its_common_name_before_its_acl_is_committed_and_until_its_last_is_deleted():
    cluster = Cluster()
    cluster.submit(parse(allow("orders", "CN=shop,O=Acme")).command)
    with pytest.raises(RefusedError, match="O=Acme"):
        run(cluster, deny("orders", "shop"))
    cluster.commit()
    run(cluster, allow("payroll", "CN=shop,O=Acme"), "ACL DELETE topic/orders")
    assert "O=Acme" in refusal(cluster, deny("orders", "shop"))
    run(cluster, "ACL DELETE topic/payroll")
    assert list(candidate_subjects(cluster.image.acls, "shop")) == []


@pytest.mark.parametrize("typed", ["CN=shop,O=Other", "sho", "Acme", "CN=Acme"])
def test_another_subject_is_not_confused_with_a_stored_one(typed):
    assert answer_to(having(allow("orders", "CN=shop,O=Acme")), deny("orders", typed))["added"] == 1


def test_the_guards_of_one_tenant_scan_no_other_acls(monkeypatch):
    cluster = having(*(allow(f"t{number}", f"CN=shop{number},O=Acme") for number in range(3)))
    monkeypatch.setattr(AclTable, "known_order", lambda _table: pytest.fail("all ACLs were scanned"))
    assert "CN=shop1,O=Acme" in refusal(cluster, "ACL DELETE principal=User:shop1")
    assert answer_to(cluster, "ACL DELETE topic/t1 principal=User:CN=shop2,O=Acme")["deleted"] == 0


WIDER_ALLOWS = [
    ("topic/payroll operation=ALL", "topic/payroll operation=READ"),
    ("topic/payroll operation=ALL", "operation=READ permission=ALLOW"),
    ("topic/payroll operation=READ", "topic/payroll operation=DESCRIBE"),
    ("topic/payroll operation=READ", "topic/payroll operation=ALL"),
    ("topic/payroll operation=READ", "topic/payroll host=10.0.0.1"),
    ("topic/pay operation=READ pattern=PREFIXED", "topic/payroll"),
    ("topic/* operation=READ", "topic/payroll pattern=LITERAL"),
]


@pytest.mark.parametrize(("stored", "selection"), WIDER_ALLOWS)
def test_a_deletion_that_matches_nothing_fails_while_another_allow_gives_that_access(stored, selection):
    cluster = having(f"ACL ADD {stored} principal=User:bob")
    line = f"ACL DELETE {selection} principal=User:bob"
    message = refusal(cluster, line)
    assert f'on "{stored.split()[0]}"' in message
    assert answer_to(cluster, f"{line} {OVERRIDE}")["deleted"] == 0
    assert answer_to(cluster, line, is_kafka=True)["deleted"] == 0

    answer_to(cluster, "ACL DELETE " + re.search(r"id=\S+", message)[0])
    assert not may_read(cluster, "bob", "payroll")
    assert answer_to(cluster, line)["deleted"] == 0


@pytest.mark.parametrize(
    "selection",
    [
        "topic/orders",
        "group/payroll",
        "topic/payroll operation=WRITE",
        "topic/payroll host=10.0.0.2",
        "topic/payroll permission=DENY",
        "pattern=LITERAL",
    ],
)
def test_an_allow_for_other_access_does_not_keep_a_deletion_from_being_repeated(selection):
    cluster = having(allow("pay", "bob", "pattern=PREFIXED host=10.0.0.1"), allow("*", "*"))
    assert answer_to(cluster, f"ACL DELETE {selection} principal=User:bob")["deleted"] == 0


@pytest.mark.parametrize("selection", ["permission=ALLOW", "operation=READ permission=ALLOW", "pattern=LITERAL"])
def test_a_deletion_across_all_users_and_resources_deletes_nothing_unless_it_is_meant(selection):
    cluster = having(allow("orders", "ann"), allow("payroll", "bob"))
    assert "all users on all resources" in refusal(cluster, f"ACL DELETE {selection}")
    assert answer_to(cluster, f"ACL DELETE {selection} {OVERRIDE}")["deleted"] == 2


def test_an_earlier_deny_for_the_confused_principal_excuses_no_other_and_can_be_deleted():
    cluster = having(allow("*", "CN=shop"), deny("orders", "shop"))
    assert "User:CN=shop" in refusal(cluster, deny("payroll", "shop"))
    assert answer_to(cluster, "ACL DELETE principal=User:shop permission=DENY")["deleted"] == 1


@pytest.mark.parametrize("sign_of_life", ["SCRAM SET shop password=x", allow("other", "shop")])
def test_a_user_with_the_name_of_a_certificate_is_locked_out_as_usual(sign_of_life):
    cluster = having(allow("orders", "CN=shop"), sign_of_life)
    answer_to(cluster, "ACL DELETE topic/orders principal=User:shop")
    assert answer_to(cluster, deny("orders", "shop"))["added"] == 1


@pytest.mark.parametrize(
    ("selection", "words"),
    [
        ("principal=bob", 'you may mean "User:bob"'),
        ("principal=user:bob", 'you may mean "User:bob"'),
        ('principal="User:bob\\r"', 'you may mean "User:bob"'),
        ("principal=User:", "has no name"),
        ("principal=User:b*", "is no pattern"),
        ("topic/pay*", '"pay" with pattern=PREFIXED'),
        ("topic/pay,orders", "not a list"),
        ("host=client1", "matches no client"),
        ("host=fe80::1%eth0", 'you may mean "fe80:0:0:0:0:0:0:1"'),
        ('host="[fe80::1]:9092"', 'you may mean "fe80:0:0:0:0:0:0:1"'),
    ],
)
def test_a_deletion_that_misses_because_of_a_mistyped_name_fails(selection, words):
    cluster = having(allow("pay", "bob", "pattern=PREFIXED host=fe80::1"))
    assert words in refusal(cluster, f"ACL DELETE {selection}")
    assert answer_to(cluster, f"ACL DELETE {selection} {OVERRIDE}")["deleted"] == 0


def test_an_acl_with_a_mistyped_name_is_deleted_by_that_name():
    assert answer_to(having(allow("pay*", "bob")), "ACL DELETE topic/pay*")["deleted"] == 1


@pytest.mark.parametrize(
    "selection",
    ["principal=User:bob", "principal=User:*", "topic/*", "cluster/", "host=::1", "host=*"],
)
def test_a_deletion_with_plausible_names_can_be_repeated(selection):
    cluster = having(allow("orders", "CN=shop", "host=10.0.0.1"))
    assert answer_to(cluster, f"ACL DELETE {selection}")["deleted"] == 0


@pytest.mark.parametrize("selection", ["topic/", "topic/ principal=User:bob", "topic/ pattern=LITERAL"])
def test_a_resource_without_a_name_deletes_nothing_unless_all_are_meant(selection):
    cluster = having(allow("orders", "bob"), allow("payroll", "bob"))
    assert OVERRIDE in refusal(cluster, f"ACL DELETE {selection}")
    assert answer_to(cluster, f"ACL DELETE {selection} {OVERRIDE}")["deleted"] == 2


@pytest.mark.parametrize(
    "line",
    [
        'ACL DELETE "" principal=User:bob',
        *(f"ACL DELETE topic/t {key}=" for key in ("id", "pattern", "principal", "host", "operation", "permission")),
        *(f"ACL DELETE topic/t {key}=" for key in ("check", "if-offset", "override-policy")),
        'SCRAM DELETE ""',
        "SCRAM DELETE bob mechanism=",
        "SCRAM SET bob password=x mechanism=",
        'TOKEN DELETE ""',
        'QUOTA DELETE "" user=bob',
        "CONFIG DELETE topic/ retention.ms",
        "CONFIG DELETE topic/t",
        'CONFIG DELETE topic/t ""',
    ],
)
def test_no_other_empty_word_is_taken_for_all(line):
    assert grammar.parse(line.encode()).request.code == "BAD_ARGUMENT"


@pytest.mark.parametrize("resource", ["payroll", "pay pattern=PREFIXED", "*"])
def test_with_allow_without_acl_a_resource_is_opened_only_on_purpose(resource):
    acls = allow(resource, "bob"), allow("payroll-eu", "ann"), allow("payroll-us", "ann", "pattern=PREFIXED")
    cluster = having(*acls, allows_without_acl=True)
    assert "First add an ACL on that resource" in refusal(cluster, "ACL DELETE principal=User:bob")
    answer_to(cluster, allow(resource, "admin"))
    answer_to(cluster, "ACL DELETE principal=User:bob")
    assert not may_read(cluster, "bob", "payroll", allow_without_acl=True)

    assert OVERRIDE in refusal(cluster, "ACL DELETE principal=User:admin")
    answer_to(cluster, f"ACL DELETE principal=User:admin {OVERRIDE}")
    assert may_read(cluster, "bob", "payroll", allow_without_acl=True)


@pytest.mark.parametrize(
    ("lines", "selection", "settings"),
    [
        ([allow("payroll", "bob"), allow("pay", "ann", "pattern=PREFIXED")], "principal=User:bob", {}),
        ([allow("pay", "bob", "pattern=PREFIXED"), allow("*", "ann")], "principal=User:bob", {}),
        ([deny("payroll", "*")], "topic/payroll permission=DENY", {}),  # as docs/full-disks.md does
        ([allow("payroll", "bob")], "principal=User:bob", {"ignores_acls": True}),
    ],
)
def test_with_allow_without_acl_other_deletions_go_through(lines, selection, settings):
    cluster = having(*lines, allows_without_acl=True, **settings)
    assert answer_to(cluster, f"ACL DELETE {selection}")["deleted"] == 1


@pytest.mark.parametrize(
    ("selection", "count"), [("principal=User:bob", 2), ("topic/", 3), ("principal=User:shop", 0), ("topic/x*", 0)]
)
def test_kafkas_protocol_deletes_as_kafka_does(selection, count):
    acls = deny("pay*", "bob"), allow("payroll", "bob"), allow("orders", "CN=shop")
    cluster = having(*acls, allows_without_acl=True)
    assert answer_to(cluster, f"ACL DELETE {selection}", is_kafka=True)["deleted"] == count
