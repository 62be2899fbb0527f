"""A run locks out neither the brokers nor the administrator, and loses no authorizer. Moves to ACLs still run."""

import re
import shlex

import attrs
import pytest

from tests.ops.apply.mocks import append, change, dry_run, install, matching, refused, replace
from tests.support.init_directories import init
from yakt.client.replies import ReplyRow
from yakt.ops.apply import cluster
from yakt.ops.apply.checks import access, listeners
from yakt.ops.apply.facts import Facts
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import make_plan
from yakt.ops.apply.ports import NotYetError
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.ledger import Ledger

NODES = "*/node.toml"
BROKERS = "*/server.properties"
OF_NODES = (', "User:all-brokers"', "", NODES)
OF_BROKERS = (";User:all-brokers", "", BROKERS)


def acl(principal="User:all-brokers", operation="CLUSTER_ACTION", permission="ALLOW", host="*"):
    pairs = {"id": "A" * 22, "principal": principal, "operation": operation, "permission": permission, "host": host}
    return cluster._cluster_acl(ReplyRow("acl", pairs))


def is_silent(said):
    return not re.search("lock|unknown", said)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "words", "setting"),
    [
        (OF_NODES, "n1, n2, n3: the new node.toml locks out the brokers: User:all-brokers is no", "super_users"),
        (OF_BROKERS, "n1, b2, b3: the new server.properties locks out the other brokers", "super.users"),
        ((*OF_NODES[:2], "n2/node.toml"), "yakt: n2: the new node.toml locks out the brokers", "super_users"),
        (('"User:CN=admin", ', "", NODES), "locks out the administrator: User:CN=admin", "super_users"),
        (("\nprincipal =", "\n#principal =", NODES), "locks out the brokers: User:CN=broker12", "super_users"),
        ((",DEFAULT", "", NODES), "locks out the administrator: the listener", "super_users"),
        (("[kafka]", '[kafka]\nprotocol = "SASL_SSL"', NODES), "the brokers: the listener has another", "super_users"),
        (("CONTROLLER:SSL", "CONTROLLER:PLAINTEXT", "b2/server.properties"), "locks out the brokers", "super_users"),
        (("User:CN=admin;", "", BROKERS), "server.properties locks out the administrator", "super.users"),
        (("admin;User", "admin,User", BROKERS), "locks out the other brokers", "super.users"),
        (("client.auth=required", "client.auth=none", BROKERS), "User:ANONYMOUS is no super user", "super.users"),
        (("\nssl.principal", "\n#ssl.principal", BROKERS), "User:CN=broker11 is no super user", "super.users"),
        (("\nauthorizer", "\n#authorizer", BROKERS), "without its authorizer", "authorizer.class.name"),
        (("authorizer.class", "authoriser.class", "b3/server.properties"), "b3: the broker", "authorizer.class.name"),
    ],
)
def test_a_lockout_or_a_lost_authorizer_changes_no_server(hosts, nodes, edit, words, setting):
    replace(*edit)
    assert words in refused()
    assert not hosts.prepare.called
    dry_run(f"--accept {setting}")


@pytest.mark.slow
def test_a_useless_guard_against_deletions_is_refused_until_the_nodes_have_it(hosts, nodes):
    append("delete.topic.enable=false")
    assert "Write topic_deletion = false in [controller] of every node" in refused()
    assert not hosts.prepare.called
    dry_run("--accept delete.topic.enable")

    replace("[controller]\n", "[controller]\ntopic_deletion = false\n", "n[12]/node.toml")
    refused()
    replace("[controller]\n", "[controller]\ntopic_deletion = false\n", "n3/node.toml")
    assert "delete topics" not in dry_run()


@pytest.mark.slow
def test_a_useless_guard_that_the_brokers_already_have_stops_no_renewal(hosts, nodes):
    append("delete.topic.enable=false")
    install(hosts)
    init("--renew")
    assert "broker 12: restart" in dry_run()


@pytest.mark.slow
def test_the_brokers_move_to_acls_with_the_advised_command(nodes):
    replace(*OF_NODES)
    replace(*OF_BROKERS)
    [command] = set(re.findall(r"`(yakt acl add cluster/ .*?)`", refused()))
    *_, principal, _, operation = shlex.split(command)
    nodes.cluster_acls.return_value = [acl(principal, operation)]
    assert is_silent(dry_run())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster_acls", "allow_without_acl", "is_admitted"),
    [
        ([acl(), acl("User:*", "ALL", "DENY")], False, False),
        ([acl(operation="ALL")], False, True),
        ([acl("User:*")], False, True),
        ([acl(operation="ALTER"), acl("User:other")], False, False),
        ([], True, True),
        ([acl("User:CN=prometheus", "DESCRIBE")], True, False),
    ],
)
def test_the_clusters_acls_decide(nodes, cluster_acls, allow_without_acl, is_admitted):
    replace(*OF_NODES)
    replace("first_monitoring_user", f"allow_without_acl = {str(allow_without_acl).lower()} #", NODES)
    nodes.cluster_acls.return_value = cluster_acls
    assert ("locks out" in dry_run(status=5 if is_admitted else 1)) != is_admitted


@pytest.mark.slow
@pytest.mark.parametrize("answer", [[acl(host="10.0.0.0/8")], NotYetError("no leader")], ids=["one host", "no answer"])
def test_a_lockout_that_is_not_certain_gets_a_warning(nodes, answer):
    replace(*OF_NODES)
    nodes.cluster_acls.side_effect = [answer]
    assert "it is unknown whether the new settings admit the brokers" in dry_run()


@pytest.mark.slow
def test_other_edits_of_a_cluster_with_acls_say_nothing_even_if_the_acls_are_unknown(hosts, nodes):
    replace(*OF_NODES)
    replace(*OF_BROKERS)
    install(hosts)
    replace('"User:CN=admin"', '"User:CN=admin", "User:CN=alice"', NODES)
    append("num.io.threads=9")
    nodes.cluster_acls.side_effect = NotYetError("no leader")
    assert is_silent(dry_run())


@pytest.mark.slow
def test_a_principal_that_is_renamed_everywhere_and_the_end_of_a_lockout_are_not_refused(hosts, nodes):
    replace("all-brokers", "brokers", NODES)
    replace("all-brokers", "brokers")
    assert is_silent(dry_run())
    replace(', "User:brokers"', "", NODES)
    install(hosts)
    replace('"User:CN=admin"', '"User:CN=admin", "User:brokers"', NODES)
    assert is_silent(dry_run())


@pytest.mark.slow
def test_a_move_to_passwords_names_the_outage_and_is_judged_by_the_user(nodes):
    replace("[kafka]", '[kafka]\nprotocol = "SASL_SSL"', NODES)
    replace("CONTROLLER:SSL", "CONTROLLER:SASL_SSL")
    append("sasl.mechanism.controller.protocol=PLAIN")
    append('listener.name.controller.plain.sasl.jaas.config=Module required username="broker" password="secret";')
    said = refused()
    assert ("User:broker is no super user" in said, "secret" in said) == (True, False)
    nodes.cluster_acls.return_value = [acl("User:broker")]
    assert "lock out the brokers until each broker runs with its own new files" in dry_run()


@pytest.mark.slow
def test_skipped_brokers_are_protected_but_those_that_have_never_run_need_no_access_yet(goal, hosts, nodes):
    replace(*OF_NODES)
    for server in goal.brokers:
        del hosts.inspect.return_value[0][server]
    assert "locks out the brokers" in refused("--skip b2,b3,n1")
    nodes.quorum.return_value = attrs.evolve(nodes.quorum.return_value, brokers={})
    assert "locks out the brokers" in dry_run("--skip b2,b3,n1")


@pytest.mark.slow
def test_an_administrator_with_only_the_permissions_of_a_run_gets_a_warning(nodes):
    replace('"User:CN=admin", ', "", NODES)
    nodes.cluster_acls.return_value = [acl("User:CN=admin", "DESCRIBE")]
    assert "could change neither ACLs nor voters" in dry_run()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "words"),
    [
        (("required = true", "", NODES), "anyone who reaches the node may"),
        (("[access]", "[access]\nignore_acls = true", NODES), "every user who has logged in may do everything"),
        (("super.users", "allow.everyone.if.no.acl.found=true\nsuper.users"), "a resource that has no ACL"),
    ],
)
def test_a_setting_that_lets_more_clients_in_is_named(nodes, edit, words):
    replace(*edit)
    assert words in dry_run()


@pytest.mark.slow
def test_a_lockout_that_was_copied_to_all_hosts_by_hand_is_refused(goal, hosts, nodes):
    replace(*OF_NODES)
    install(hosts)
    for node in goal.nodes:
        change(hosts, node, is_stale=True, has_unread_settings=True)
    assert "locks out the brokers" in refused()


def add_internal_listener():
    replace("listeners=CLIENTS://:9092", "listeners=CLIENTS://:9092,INTERNAL://:9093")
    replace("map=CLIENTS:SSL", "map=INTERNAL:SASL_SSL,CLIENTS:SSL")
    append("sasl.mechanism.inter.broker.protocol=PLAIN")
    append('listener.name.internal.plain.sasl.jaas.config=Module required username="all-brokers" password="x";')


def use_internal_listener(files):
    replace("inter.broker.listener.name=CLIENTS", "inter.broker.listener.name=internal", files)


@pytest.mark.slow
def test_the_brokers_move_to_another_listener_one_at_a_time(hosts, nodes):
    add_internal_listener()
    for host in ("b2", "b3", "n1"):
        install(hosts)
        use_internal_listener(f"{host}/server.properties")
        assert is_silent(dry_run())


@pytest.mark.slow
def test_a_move_to_a_listener_that_the_running_leaders_lack_names_the_outage(nodes):
    add_internal_listener()
    use_internal_listener(BROKERS)
    assert "lock out the other brokers until each broker runs with its own new files" in dry_run()


@pytest.mark.slow
def test_a_leader_keeps_the_listener_that_a_follower_still_uses(hosts, nodes):
    add_internal_listener()
    use_internal_listener("b2/server.properties")
    install(hosts)
    replace("listeners=CLIENTS://:9092,", "listeners=", "b2/server.properties")
    assert "yakt: b2: the new server.properties locks out the other brokers" in refused()
    use_internal_listener("b3/server.properties")
    use_internal_listener("n1/server.properties")
    assert "locks out" not in dry_run()


@pytest.mark.parametrize("properties", [{"listeners": "${env:LISTENERS}"}, {"node.id": "11"}])
def test_listeners_that_the_file_does_not_show_are_not_taken_for_missing(properties):
    assert listeners.broker_listener(properties, "SSL").protocol == "SSL"


@pytest.mark.slow
def test_the_work_of_judging_logins_grows_only_linearly_with_the_brokers(goal, monkeypatch):
    attempts = []
    monkeypatch.setattr(listeners, "principal_of", lambda *_: attempts.append(1) or "User:all-brokers")

    def count_attempts(count):
        template = goal.servers[goal.brokers[0]]
        brokers = {Server(BROKER, one, f"b{one}"): attrs.evolve(template, id=one) for one in range(11, 11 + count)}
        large = attrs.evolve(goal, servers={node: goal.servers[node] for node in goal.nodes} | brokers)
        found = {server: attrs.evolve(matching(large, server), is_stale=True) for server in large.servers}
        attempts.clear()
        list(access.harms(make_plan(large, Facts(found=found, cluster_acls=[]), Ledger())))
        return len(attempts)

    assert 0 < count_attempts(40) <= 2 * count_attempts(20)
