"""The host of an ACL is an address, however Kafka's tools have spelled it."""

import pytest

from tests.controller.cluster import Cluster
from tests.controller.typed_lines import answer_to
from tests.node.cluster import parse
from yakt.controller.idempotency import command_crc
from yakt.image.access import AccessRules
from yakt.metadata import records as r
from yakt.metadata.acls import ALL, ALLOW, LITERAL, PERMISSIONS, TOPIC_TYPE, Acl, AclFilter
from yakt.metadata.commands import AddAcls, DeleteAcls
from yakt.metadata.features import ADDRESS_RANGE_LEVEL, METADATA_VERSION
from yakt.metadata.permissions import on_topic
from yakt.queries.answer import answer

DENY = PERMISSIONS["DENY"]
AS_JAVA = "2001:db8:0:0:0:0:0:7"
SPELLINGS = [AS_JAVA, "2001:db8::7", "2001:DB8::7", "2001:0db8::0007", "[2001:db8::7]"]
NOT_PLAIN = ["2001:db8::7%eth0", "[2001:db8::7]:9092"]


def store(cluster, permission, *hosts):
    acls = tuple(Acl(TOPIC_TYPE, "t", LITERAL, "User:a", host, ALL, permission) for host in hosts)
    cluster.do(AddAcls(acls), is_kafka=True)


def may_read(cluster, address):
    return AccessRules(frozenset()).viewer(lambda: cluster.image, "User:a", address).may(on_topic("READ", "t"))


def listed(cluster, selection=""):
    return sorted(row.pairs["host"] for row in answer(cluster.image, parse(f"ACL LIST {selection}").command).rows)


@pytest.mark.parametrize(
    ("host", "client"), [*((host, "[2001:db8::7]:1") for host in SPELLINGS), ("::ffff:10.0.0.7", "10.0.0.7:1")]
)
def test_a_deny_and_an_allow_apply_in_each_spelling(host, client):
    cluster = Cluster()
    store(cluster, ALLOW, host)
    assert (may_read(cluster, client), may_read(cluster, "[2001:db8::8]:1")) == (True, False)
    store(cluster, ALLOW, "*")
    store(cluster, DENY, host)
    assert (may_read(cluster, client), may_read(cluster, "[2001:db8::8]:1")) == (False, True)


@pytest.mark.parametrize("host", [*NOT_PLAIN, "10.0.0.7:9092"])
def test_an_allow_with_a_zone_or_a_port_does_not_open_the_whole_address(host):
    cluster = Cluster()
    store(cluster, ALLOW, host)
    assert not any(may_read(cluster, client) for client in ("[2001:db8::7]:9092", "10.0.0.7:9092"))


@pytest.mark.parametrize("host", [*SPELLINGS, *NOT_PLAIN])
def test_a_list_and_a_deletion_find_each_spelling_and_show_it_as_stored(host):
    cluster = Cluster()
    store(cluster, ALLOW, *SPELLINGS, *NOT_PLAIN, "2001:db8::8", "*")
    expected = sorted(SPELLINGS) if host in SPELLINGS else [host]
    assert listed(cluster, f'host="{host}"') == expected
    assert answer_to(cluster, f'ACL DELETE host="{host}"')["deleted"] == len(expected)
    assert set(expected).isdisjoint(listed(cluster))


def test_a_range_is_found_in_each_spelling():
    cluster = Cluster()
    cluster.write(r.FeatureLevelRecord(METADATA_VERSION, ADDRESS_RANGE_LEVEL))
    store(cluster, ALLOW, "2001:0DB8::/32", "2001:db8::/48", "2001:db8::")
    assert listed(cluster, "host=2001:db8::/32") == ["2001:0DB8::/32"]
    assert answer_to(cluster, "ACL DELETE host=2001:db8::/32")["deleted"] == 1


def test_kafkas_tools_can_delete_the_spelling_that_brokers_ignore_and_keep_the_other():
    cluster = Cluster()
    store(cluster, DENY, "2001:db8::7", AS_JAVA)
    cluster.do(DeleteAcls((AclFilter(host="2001:db8::7"),)), is_kafka=True)
    assert listed(cluster) == [AS_JAVA]


def test_the_spelling_that_brokers_enforce_can_be_added_to_another():
    cluster = Cluster()
    store(cluster, DENY, "2001:db8::7")
    answer_to(cluster, "ACL ADD topic/t principal=User:a operation=ALL permission=DENY host=2001:db8::7")
    assert listed(cluster) == [AS_JAVA, "2001:db8::7"]


def test_a_deletion_by_host_has_the_checksum_of_earlier_releases():
    typed = parse("ACL DELETE host=2001:db8::7").command
    assert command_crc(typed) == command_crc(DeleteAcls((AclFilter(host=AS_JAVA),)))
