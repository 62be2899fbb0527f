"""A change of ACLs or passwords warns if it locks running brokers out, and not otherwise."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.kafka_commands import register
from tests.controller.typed_lines import GRANT, run
from yakt.ids import Uuid

FOR_ADMIN = "ACL ADD cluster/ principal=User:admin operation=ALL"
FOR_BROKER = "ACL ADD cluster/ principal=User:broker operation=ALL"
LOCKED_OUT = "leaves running brokers without CLUSTER_ACTION"


def running(*super_users, **settings):
    cluster = Cluster(attrs.evolve(SETTINGS, requires_login=True, super_users=frozenset(super_users), **settings))
    run(cluster, "SCRAM SET broker password=old", "SCRAM SET alice password=old")
    register(cluster, 11, (Uuid(b"d" * 16),))
    run(cluster, "BROKER HEARTBEAT 11", principal="User:broker")
    return cluster


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        (["SCRAM SET broker password=new"], "cannot reconnect with the old password"),
        ([GRANT, GRANT.replace("broker", "alice"), "SCRAM SET alice password=new"], "cannot reconnect"),
        (["SCRAM DELETE broker"], "are disconnected"),
        ([FOR_ADMIN], LOCKED_OUT),
        ([GRANT, f"{GRANT} permission=DENY"], LOCKED_OUT),
        ([FOR_BROKER, FOR_ADMIN, FOR_BROKER.replace("ADD", "DELETE")], LOCKED_OUT),
    ],
)
def test_locking_brokers_out_has_a_warning(lines, words):
    assert words in run(running(), *lines)


def test_replacing_the_brokers_only_password_warns_without_its_mechanism_being_named():
    cluster = running()
    run(cluster, "SCRAM SET broker password=old mechanism=SCRAM-SHA-512", "SCRAM DELETE broker mechanism=SCRAM-SHA-256")
    assert "cannot reconnect" in run(cluster, "SCRAM SET broker password=new")


def test_routine_changes_have_none():
    cluster, other_mechanism = running(), "SCRAM SET broker password=new mechanism=SCRAM-SHA-512"
    for line in ("SCRAM SET alice password=new", "SCRAM DELETE alice", other_mechanism, GRANT, FOR_ADMIN):
        assert run(cluster, line) == ""
    assert run(running("User:broker"), FOR_ADMIN) == ""


def test_a_new_leader_warns_before_it_knows_the_brokers_user():
    cluster = running()
    cluster.lead()
    assert "cannot reconnect" in run(cluster, "SCRAM SET broker password=new")


def test_with_ignore_acls_a_warning_says_that_the_harm_comes_later():
    cluster = running(ignores_acls=True)
    now, _, later = run(cluster, FOR_ADMIN).partition("only where ACLs are enforced")
    assert "applies no ACL" in now
    assert LOCKED_OUT in later
    assert run(cluster, GRANT).endswith("applies no ACL to users who have logged in.")
    assert run(cluster, FOR_ADMIN.replace("ADD", "DELETE")) == ""
    assert "only where ACLs are enforced" in run(cluster, GRANT.replace("ADD", "DELETE"))
