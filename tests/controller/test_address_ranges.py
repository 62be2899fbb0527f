"""ACLs whose host is a range of addresses (KIP-1276)."""

import pytest

from tests.controller.cluster import Cluster
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.image.access import AccessRules
from yakt.line import grammar
from yakt.metadata.acls import is_host_of
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.permissions import on_topic
from yakt.metadata.records import AccessControlEntryRecord, FeatureLevelRecord

ADD = "ACL ADD topic/t principal=User:alice operation=READ"


def say(cluster, line):
    return cluster.do(grammar.parse(line.encode()).request.command)


def may_read(cluster, address):
    viewer = AccessRules(frozenset()).viewer(lambda: cluster.image, "User:alice", address)
    return viewer.may(on_topic("READ", "t"))


def test_a_denial_of_a_range_is_enforced():
    cluster = Cluster()
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 32))
    say(cluster, ADD)
    for host in ("10.0.0.0/8", "2001:db8::/32"):
        say(cluster, f"{ADD} permission=DENY host={host}")
    denied = ["10.1.2.3:5000", "[::ffff:10.0.0.1]:5000", "[2001:db8::7]:5000"]
    allowed = ["11.0.0.1:5000", "[2001:db9::7]:5000", ""]
    assert [may_read(cluster, address) for address in denied + allowed] == [False] * 3 + [True] * 3


def test_below_level_32_a_new_range_is_refused_but_a_stored_one_is_enforced_and_can_be_deleted():
    cluster = Cluster()
    stored = AccessControlEntryRecord(Uuid(b"a" * 16), 2, "t", 3, "User:alice", "10.0.0.0/8", 3, 2)
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 31), stored)
    say(cluster, ADD)
    with pytest.raises(RefusedError, match=r"needs metadata\.version 32") as refused:
        say(cluster, f"{ADD} permission=DENY host=11.0.0.0/8")
    assert refused.value.kafka == 35
    assert say(cluster, f"{ADD} permission=DENY host=10.0.0.0/8")["skipped"] == 1
    assert not may_read(cluster, "10.0.0.1:1")
    assert say(cluster, "ACL DELETE topic/t host=10.0.0.0/8 permission=DENY")["deleted"] == 1


@pytest.mark.parametrize("host", ["10.0.0.0/33", "10.0.0/8", "10.0.0.0/255.0.0.0", "/8", "::1/129", "name/8", "::/"])
def test_a_range_that_brokers_could_not_read_is_refused(host):
    cluster = Cluster()
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 32))
    with pytest.raises(RefusedError, match="Invalid CIDR notation"):
        say(cluster, f"{ADD} host={host}")
    assert not is_host_of("10.0.0.1", host)


@pytest.mark.parametrize(
    ("host", "pattern"), [("10.0.0.0", "10.9.9.9/8"), ("10.255.255.255", "010.0.0.0/8"), ("1.2.3.4", "0.0.0.0/0")]
)
def test_ranges_are_read_as_kafka_reads_them(host, pattern):
    assert is_host_of(host, pattern)
    assert not is_host_of("0:0:0:0:0:0:0:1", pattern)
