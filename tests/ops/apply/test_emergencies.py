"""The manual's procedures for expired certificates, a lost `cluster/admin` and an unknown change, on real nodes."""

import re
import shutil
import sys
import time
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec.structs import replace

from tests.lifecycle.ageing import CERTIFICATE, ending_at
from tests.ops.apply.local_hosts import ADDRESSES, LocalHosts, Operator
from tests.support import manual
from tests.support.cluster import HANGS_S
from tests.support.init_directories import ADMIN, CLUSTER, edit, init, wait_until_a_new_ca_is_newer_than
from tests.support.polling import eventually
from tests.support.sockets import free_ports
from yakt.ops.apply import command
from yakt.ops.apply.cluster import LineCluster
from yakt.ops.apply.plan import with_files_of
from yakt.ops.apply.progress import PrintedProgress
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory import layout, ledger, templates
from yakt.ops.directory.paths import AUTHORITIES
from yakt.ops.directory.reading import read

pytestmark = [
    pytest.mark.slow,
    pytest.mark.before_release,
    pytest.mark.processes,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux has several loopback addresses by default"),
]
NODES = ("n1", "n2", "n3")
BROKERS = ("b1", "b2", "b3")
MATCH = "All hosts match the directory."
WELL = "OK ready=true reasons=[] tolerates=1"
RELOAD_S = 10
"""A node refuses a certificate that has expired already, so it must load the ageing one within this time."""


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    """`yakt init` has written `cluster` for free ports, as if the loopback addresses were other machines."""
    if shutil.which("openssl") is None:
        pytest.skip("openssl is needed")
    monkeypatch.chdir(tmp_path)
    broker_port, *node_ports = free_ports(1 + len(layout.NODE_PORTS))
    monkeypatch.setattr(templates, "BROKER_PORT", broker_port)
    for listener, port in zip(layout.NODE_PORTS, node_ports, strict=True):
        monkeypatch.setitem(layout.NODE_PORTS, listener, port)
    monkeypatch.setattr(layout.Layout, "is_local", False)
    init(f"--hosts {addresses(NODES)} --brokers {addresses(BROKERS)} --release-version 4.2")
    wait_until_a_new_ca_is_newer_than(ADMIN / "ca.pem")
    hosts = LocalHosts(goal_of(read(CLUSTER.absolute())))

    def begin_run(directory, goal):
        cluster = LineCluster(directory, goal)
        hosts.begin_run(goal, cluster)
        return cluster

    monkeypatch.setattr(command, "LineCluster", begin_run)
    monkeypatch.setattr(command, "SshHosts", lambda *_: hosts)
    monkeypatch.setattr(command, "KafkaBrokers", lambda *_: hosts)
    monkeypatch.setattr(command, "YaktRoll", lambda *_: hosts)
    monkeypatch.setattr(command, "PrintedProgress", lambda _: PrintedProgress(HANGS_S))
    monkeypatch.setattr(command._Run, "_check", lambda *_: None)  # It needs real brokers, and changes no status.
    with ExitStack() as stack:
        for host in hosts.by_address.values():
            stack.callback(host.stop)
        yield hosts


@pytest.fixture
def operator(hosts, monkeypatch):
    """The cluster runs, node 1 leads, and the metadata has an ACL."""
    operator = Operator(hosts, monkeypatch)
    operator.type("yakt apply cluster")
    operator.log_in()
    operator.type("yakt acl add topic/orders --principal User:CN=shop --operation READ")
    make_leader(operator, 1)
    return operator


def addresses(names):
    return ",".join(ADDRESSES[name] for name in names)


def line_port(name):
    return f"{ADDRESSES[name]}:{layout.NODE_PORTS['line']}"


def wait_for(operator, line, words):
    return eventually(lambda: operator.attempt(line)[1], lambda said: words in said, pause_s=1)


def make_leader(operator, node_id):
    wait_for(operator, f"yakt quorum transfer --to {node_id}", f"leader={node_id}")
    wait_for(operator, "yakt quorum show", "id=13")
    wait_for(operator, "yakt health", WELL)


def check_service(operator):
    """Each node has the old data and takes a write. Only new connections show bad keys, so the leader changes too."""
    for node_id, name in enumerate(NODES, 1):
        make_leader(operator, node_id)
        assert "User:CN=shop" in operator.type(f"yakt acl list topic/orders --server {line_port(name)}")
        operator.type(f"yakt acl add topic/{name} --principal User:ann --operation READ --server {line_port(name)}")
    assert operator.type("yakt broker list").count("fenced=false") == len(BROKERS)


def is_accepted(operator, login, name):
    return operator.attempt(f"yakt acl list --server {line_port(name)} --cert {login} --key {login}")[0] == 0


def let_expire(hosts, *names):
    """These certificates end while the servers run with them. All copies are signed again with earlier dates."""
    end = datetime.now(UTC) + timedelta(seconds=RELOAD_S)
    ca_key = load_pem_private_key((ADMIN / "ca.key").read_bytes(), None)
    for name in names:
        aged = CERTIFICATE.sub(lambda found: ending_at(end, found[0], ca_key), (ADMIN / name).read_bytes())
        for copy in Path().rglob(name):
            copy.write_bytes(aged)
    for name in NODES:
        hosts[name].reload()

    # The directory has always had these certificates.
    directory = read(CLUSTER.absolute())
    (CLUSTER / AUTHORITIES).write_text(ledger.format_authorities(directory.files))
    directory = read(CLUSTER.absolute())
    goal = goal_of(directory)
    ledger.store(CLUSTER, replace(with_files_of(goal, directory.ledger), stage=goal.stage))
    eventually(time.time, lambda now: now > end.timestamp() + 1)


@pytest.mark.parametrize("expired", [["n3"], ["n1", "n2"]], ids=["a follower", "the leader and a follower"])
def test_nodes_whose_certificates_have_expired_get_new_ones_without_a_restart(hosts, operator, expired):
    renew, _, _, apply = manual.scripts("certificates.md", "If the certificates have expired")
    let_expire(hosts, *(f"node{hosts[name].server.id}.pem" for name in expired))
    assert operator.type("yakt health") == WELL
    status, said = operator.attempt("yakt health --voter")
    assert status != 0
    assert "it has expired" in said
    assert [name for name in NODES if line_port(name) in said] == expired

    # Neither of the signs for stopping all servers appears, and no broker has to stop.
    assert "The certificates have expired" not in operator.type(renew)
    health = operator.attempt("yakt health")[1]
    assert "ready=true" in health
    assert "broker" not in health

    assert operator.type(apply).endswith(MATCH)
    wait_for(operator, "yakt health --voter", WELL)
    check_service(operator)
    assert [hosts[name].starts for name in NODES] == [1, 1, 1]


def test_a_node_that_was_restarted_with_an_expired_certificate_returns_while_the_others_keep_running(hosts, operator):
    renew, _, _, apply = manual.scripts("certificates.md", "If the certificates have expired")
    let_expire(hosts, "node3.pem")
    hosts["n3"].stop()
    hosts["n3"].start()
    wait_for(operator, "yakt health", "tolerates=0")

    assert "The certificates have expired" not in operator.type(renew)
    assert "ready=true" in operator.attempt("yakt health")[1]
    assert operator.type(apply).endswith(MATCH)
    wait_for(operator, "yakt health --voter", WELL)
    check_service(operator)
    assert [hosts[name].starts for name in ("n1", "n2")] == [1, 1]


def test_expired_nodes_that_are_cut_off_from_the_valid_one_serve_after_a_stop_of_all_servers(hosts, operator):
    renew, stop_all, _, apply = manual.scripts("certificates.md", "If the certificates have expired")
    let_expire(hosts, "node1.pem", "node2.pem")
    hosts["n3"].stop()
    hosts["n3"].start()

    operator.type(renew)
    assert "ready=false" in wait_for(operator, "yakt health", "it has expired")
    operator.type(stop_all)
    assert operator.type(apply).endswith(MATCH)
    wait_for(operator, "yakt health --voter", WELL)
    check_service(operator)


def test_a_cluster_whose_ca_has_expired_serves_again_with_a_new_one(hosts, operator):
    first_stages, last_stage = manual.scripts("certificates.md", "If the CA has expired")
    _, stop_all, _, _ = manual.scripts("certificates.md", "If the certificates have expired")
    let_expire(hosts, "ca.pem")
    assert "expired" in operator.attempt("yakt health")[1]
    status, said = operator.attempt("yakt init cluster --renew")
    assert status == 1
    assert re.search("the CA in .* has expired", said)

    operator.type(first_stages)
    operator.type(stop_all)
    operator.type("yakt apply cluster")
    assert operator.type(last_stage).endswith(MATCH)
    wait_for(operator, "yakt health", WELL)
    check_service(operator)
    assert [len(hosts[name].setup().authorities) for name in ADDRESSES] == [1] * len(ADDRESSES)


@pytest.mark.parametrize("lost", [ADMIN, CLUSTER], ids=str)
def test_a_backup_of_admin_from_before_a_renewal_and_an_edit_manages_the_cluster_again(hosts, operator, lost):
    [renew] = manual.scripts("certificates.md", "If `cluster/admin` is lost")
    copy_from_hosts, *_ = manual.scripts("certificates.md", "Rebuild `cluster/admin` without a backup")
    shutil.copytree(ADMIN, "backup")
    edit(f"{ADDRESSES['b2']}/server.properties", "node.id", "num.io.threads=3\nnode.id")
    operator.type("yakt init cluster --renew\nyakt apply cluster")
    shutil.rmtree(lost)

    shutil.copytree("backup", ADMIN)
    if lost == CLUSTER:
        operator.type(copy_from_hosts)
    operator.type(renew)
    assert operator.type("yakt apply cluster").endswith(MATCH)
    operator.log_in()
    assert "ready=true" in operator.type("yakt health")

    check_service(operator)
    assert hosts["b2"].setup().properties["num.io.threads"] == "3"
    assert [hosts[name].starts for name in NODES] == [1, 1, 1]


@pytest.mark.parametrize("lost", [ADMIN, CLUSTER], ids=str)
def test_admin_is_rebuilt_without_a_backup_and_the_lost_login_stops_working(hosts, operator, lost):
    [copy_from_hosts] = manual.scripts("certificates.md", "Rebuild `cluster/admin` without a backup")
    [rotation] = manual.scripts("certificates.md", "Rotate the CA")
    stages = re.findall("yakt init .*\nyakt apply .*\n", re.sub(" +#.*", "", rotation))
    shutil.copy(ADMIN / "admin.pem", "lost.pem")
    assert is_accepted(operator, "lost.pem", "n1")
    shutil.rmtree(lost)

    if lost == CLUSTER:
        operator.type(copy_from_hosts)
    for stage in stages:
        assert operator.type(stage).endswith(MATCH)
    operator.log_in()
    assert "ready=true" in operator.type("yakt health")

    check_service(operator)
    assert not any(is_accepted(operator, "lost.pem", name) for name in NODES)
    assert [hosts[name].starts for name in NODES] == [1, 1, 1]
    assert [hosts[name].starts for name in BROKERS] == [4, 4, 4]


def test_the_commands_for_an_audit_name_the_user_who_has_changed_a_topic(operator):
    wait_for(operator, "yakt topic create orders", "OK ")
    [script] = manual.scripts("audit.md", "History and audit")
    for line in script.splitlines():
        said = operator.type(line.partition("#")[0].strip())
        assert re.search('principal="?User:CN=admin', said), said
        assert "orders" in said
