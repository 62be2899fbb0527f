"""Names that match nobody: the refusal or the warning of the write, the finding of CHECK, and its advice."""

import json
import shlex

import pytest

from tests.controller.cluster import Cluster
from tests.controller.typed_lines import run
from tests.queries.profiles import GOOD_NODE
from yakt.console.command_words import read_command
from yakt.console.dialect import Dialect
from yakt.errors import RefusedError
from yakt.image.access import AccessRules
from yakt.metadata import acls
from yakt.metadata.commands import AddAcls
from yakt.metadata.queries import CheckCluster
from yakt.queries.check import Check, access
from yakt.queries.check.facts import Facts


def deny(resource="topic/orders", principal="User:alice", host="*", pattern="LITERAL"):
    names = f"{json.dumps(resource)} principal={json.dumps(principal)} host={json.dumps(host)}"
    return f"ACL ADD {names} pattern={pattern} operation=DELETE permission=DENY"


def quota(entity, rate=1024):
    return f"QUOTA SET {entity} producer_byte_rate={rate}"


def refuse_and_store(cluster, line):
    """The refusal of a DENY, which Kafka's protocol then stores."""
    with pytest.raises(RefusedError, match="deny nothing") as refused:
        run(cluster, line)
    run(cluster, line, is_kafka=True)
    return refused.value.message


def start_check(cluster, **facts):
    return Check(cluster.image, Facts(offset=7, brokers={}, nodes={1: GOOD_NODE}, **facts), CheckCluster())


def finding(cluster, **facts):
    check = start_check(cluster, **facts)
    list(check.work_out([]))
    return next((row.pairs for row in check.answer().rows if row.pairs["code"] == "names_mistyped"), None)


def follow_advice(cluster):
    """Type the commands as a terminal shows them."""
    for command in Dialect().commands_in(finding(cluster)["advice"]):
        assert run(cluster, read_command(shlex.split(command)[1:]).line) == ""
    assert finding(cluster) is None


def may_delete(cluster, principal, topic="orders", host="10.0.0.1"):
    records = [row.record for row in cluster.image.acls.rows()]
    return acls.Rights(records, principal, host).allow(acls.OPERATIONS["DELETE"], acls.TOPIC_TYPE, topic)


def quotas(cluster):
    return {key: row.record.value for key, row in cluster.image.quotas.each()}


ODD_PRINCIPALS = {
    "User:alice": [
        "User:alice\r", "User: alice", "user:alice", "\ufeffUser:alice", "User:“alice”", "“User:alice”",
        "User:'alice'", "User:ali\u200bce", "User:alice\u00a0", "User:User:alice", "User:bob,User:alice",
        "User:bob; User:alice\r",
    ],
    "User:CN=a,O=b": ["User:CN=a, O=b", "User:/O=b/CN=a", "User:CN=c,O=d,User:CN=a,O=b"],
    "User:CN=a,O=b\\, Inc.": ['User:CN = a, O = "b, Inc."'],
    "User:CORP\\pat": ["User:CORP\\pat\r"],
}  # fmt: skip
ODD_TOPICS = ["topic/orders\r", "topic/ord*", "topic/a,orders", "topic/a orders", "topic/“orders”", "topic/* "]


@pytest.mark.parametrize(
    ("line", "principal"),
    [
        *((deny(principal=odd), meant) for meant, forms in ODD_PRINCIPALS.items() for odd in forms),
        *((deny(topic), "User:alice") for topic in ODD_TOPICS),
        (deny("topic/*", pattern="PREFIXED"), "User:alice"),
        (deny(host="10.0.0.1\r"), "User:alice"),
        (deny("topic/a,orders", "user:alice", "10.0.0.2,10.0.0.1"), "User:alice"),
    ],
)
def test_the_advice_replaces_a_mistyped_deny_by_one_that_denies(line, principal):
    cluster = Cluster()
    run(cluster, "ACL ADD topic/* principal=User:* operation=ALL")
    refuse_and_store(cluster, line)
    assert may_delete(cluster, principal)
    assert finding(cluster)["count"] == 1
    follow_advice(cluster)
    assert not may_delete(cluster, principal)
    assert may_delete(cluster, "User:carol")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (deny(principal="User:app-*"), "only User:* is a wildcard"),
        (deny(principal="User:"), "has no name"),
        (deny(principal="User:${APP}"), 'replace "${APP}"'),
        (deny("topic/a/b"), "matches no topic"),
        (deny(host="client1"), "matches no client"),
        (deny(host="10.0.0.1:9092"), "matches no client"),
        (deny(host="10.0.0.256"), "matches no client"),
        (deny(host="010.0.0.1"), "matches no client"),
        (deny(host="2001:db8:7"), "matches no client"),
        (quota("user=*"), "set the default with user="),
        (quota('client-id=" "'), "is blank"),
    ],
)
def test_the_advice_removes_a_name_whose_meaning_is_unknown(line, words):
    cluster = Cluster()
    assert words in (refuse_and_store(cluster, line) if "DENY" in line else run(cluster, line))
    follow_advice(cluster)
    assert not list(cluster.image.acls.rows())
    assert not quotas(cluster)


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ('SCRAM SET "alice\\r" password=x', 'The user "alice\\r" must match exactly, so you may mean "alice".'),
        ("SCRAM SET User:alice password=x", 'you may mean "alice"'),
        (deny("user/user:alice").replace("DENY", "ALLOW"), 'you may mean "User:alice"'),
        (deny("group/app*").replace("DENY", "ALLOW"), '"app" with pattern=PREFIXED'),
        ('ACL ADD "transactional-id/a\\r" principal=User:a operation=WRITE', 'you may mean "a"'),
    ],
)
def test_a_warning_says_what_was_meant_also_when_it_is_repeated(line, words):
    assert words in run(Cluster(), line, line)


@pytest.mark.parametrize(
    ("odd", "meant"),
    [
        ('user="alice\\r"', "user=alice"),
        ("user=User:alice", "user=alice"),
        ('user="CN=a, O=b"', 'user="CN=a,O=b"'),
        ('user= client-id=" app"', "user= client-id=app"),
    ],
)
def test_the_advice_moves_a_quota_to_the_right_name_and_overwrites_none(odd, meant):
    cluster, wanted = Cluster(), Cluster()
    run(wanted, quota(meant))
    for rate in (1024, 5):
        assert "must match exactly" in run(cluster, quota(odd, rate))
        follow_advice(cluster)
        assert quotas(cluster) == quotas(wanted)


def test_legitimate_names_raise_no_alarm():
    users = [
        "CN=a,OU=b c,O=Acme\\, Inc.,C=US", "CN=*.example.com", "CN=a\\ ", "Doe, John", "CORP\\pat", "HOST$@CORP.COM",
        "kafka/b1@CORP.COM", "O'Brien", "cn=alice,o=acme",
        "山田", "YWJj==", "spiffe://a/b", "1.2.840.113549.1.9.1=#1603614062,CN=a",
    ]  # fmt: skip
    lines = [deny(principal=f"User:{user}") for user in users] + [quota(f"user={json.dumps(user)}") for user in users]
    lines += [deny(resource) for resource in ("topic/*", "group/my group, EU", "user/User:CN=a,O=b", "group/$Default")]
    lines += [deny(host=host) for host in ("10.0.0.1", "::1")]
    lines += [
        deny(principal="Group:ops"),
        quota("user="),
        quota("ip=::1").replace("producer_byte", "connection_creation"),
    ]
    cluster = Cluster()
    assert [line for line in lines if run(cluster, line)] == []
    run(cluster, deny(principal="user:alice").replace("DENY", "ALLOW"))
    assert finding(cluster) is None


def test_many_denials_are_counted_in_pieces_and_few_are_advised():
    cluster = Cluster()
    hosts = [f"::{number:x}" for number in range(2 * access.PIECE)]  # as Kafka's protocol can store them
    denials = tuple(acls.Acl(acls.TOPIC_TYPE, "t", acls.LITERAL, "User:a", host, acls.ALL, 2) for host in hosts)
    cluster.do(AddAcls(denials), is_kafka=True)
    assert len(list(start_check(cluster).work_out([]))) == 2
    found = finding(cluster)
    assert (found["count"], len(found["examples"]), found["advice"].count("ACL DELETE")) == (len(hosts), 3, 3)


def test_quotas_are_named_only_to_a_user_who_may_list_them():
    cluster = Cluster()
    run(cluster, quota("user=User:a"), "ACL ADD cluster/ principal=User:ann operation=DESCRIBE")
    viewer = AccessRules(frozenset()).viewer(lambda: cluster.image, "User:ann", "127.0.0.1:1")
    assert finding(cluster, viewer=viewer) is None
    run(cluster, deny(principal="user:a"), is_kafka=True)
    assert finding(cluster, viewer=viewer)["examples"] == ["user:a"]
