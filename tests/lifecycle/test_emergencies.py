"""An ordinary user with sudo types the commands of the emergency pages."""

import re

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import application, tasks
from tests.lifecycle.cluster import WAIT_S, Cluster
from tests.lifecycle.software import find_kafka
from tests.support import manual
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.external]
NOT_STARTING = ("troubleshooting.md", "A node does not start, or exits")
DELETED_TOPIC = ("backups.md", "A topic was deleted by mistake")
DATA = "/var/lib/yakt/data"


def test_the_emergency_pages_work_on_nodes_without_brokers(hosts, new_wheel):
    cluster = Cluster(hosts, has_brokers=False)
    with cluster.task("set up"):
        tasks.set_up_by_apply(cluster, new_wheel)
    assert "command not found" in hosts["n1"].run("yakt --version; sudo yakt --version", check=False)

    for task in (repair_owner, find_mistake_in_file, read_files, ask_node_without_directory, choose_survivor):
        with cluster.task(task.__name__):
            task(cluster)


def inline_command(page, heading, start):
    """The command in a sentence of the manual that starts with these words."""
    [command] = re.findall(rf"`({start}[^`]*)`", manual.section(page, heading))
    return command


def last_error_after_start(node):
    """Start a node that fails. Returns the last line that both of the manual's commands show."""
    node.sudo("systemctl start yakt", check=False)
    node.sudo("systemctl stop yakt; journalctl --sync")
    find_errors, _ = manual.scripts(*NOT_STARTING)
    error = node.run(find_errors).splitlines()[-1]
    assert node.run(inline_command(*NOT_STARTING, "sudo journalctl")).splitlines()[-1] == error
    return error


def repair_owner(cluster):
    node = cluster.hosts["n1"]
    _, check_config = manual.scripts(*NOT_STARTING)
    node.sudo(f"systemctl stop yakt; chown -R root: {DATA}/node1")
    assert "Permission denied" in last_error_after_start(node)
    assert f"{DATA}/node1" in node.run(f"if {check_config.splitlines()[-1]}; then exit 1; fi")

    node.run(inline_command(*NOT_STARTING, "sudo chown"))
    node.run(check_config)
    node.run("sudo systemctl start yakt")


def find_mistake_in_file(cluster):
    node = cluster.hosts["n1"]
    node.sudo("systemctl stop yakt; cp -p /etc/yakt/node.toml good; echo 'mistyped = 1' >> /etc/yakt/node.toml")
    assert "mistyped" in last_error_after_start(node)
    node.sudo("cp -p good /etc/yakt/node.toml; systemctl start yakt")


def read_files(cluster):
    """The commands that need root only to read a node's data directory."""
    node = cluster.hosts["n1"]
    scripts = [
        inline_command("operations.md", "The data directory", "sudo "),
        inline_command("troubleshooting.md", "Disks", "sudo du"),
        manual.scripts("empty-disks.md", "Compare two logs")[0],
        manual.scripts("backups.md", "Split brain")[0],
    ]
    for script in scripts:
        node.run(script.replace("DIRECTORY", f"{DATA}/node1").replace("nodeN", "node1"))
    assert "User:CN=shop" in node.run("cat node1.metadata")


def ask_node_without_directory(cluster):
    leader = cluster.leader()
    follower = next(host for host in cluster.nodes if host != leader)
    directory = f"{DATA}/node{follower[1]}"
    cluster.hosts[follower].sudo(f"mv {directory} {DATA}/moved")

    def health_at_terminal():
        return cluster.admin.run(
            f". cluster/admin/env; script -qc 'yakt health --server {leader}' /dev/null", check=False
        )

    shown = eventually(health_at_terminal, lambda text: "voter_not_counted" in text, within_s=WAIT_S, pause_s=1)
    [advised] = re.findall(r"`(yakt health[^`]*)`", shown)
    assert directory not in shown
    assert directory in cluster.operator.type(f"{advised} || true")
    cluster.hosts[follower].sudo(f"mv {DATA}/moved {directory}")


def choose_survivor(cluster):
    """Node 2 has a record that node 1 lacks."""
    operator = cluster.operator
    operator.type("sudo systemctl disable --now yakt", "n1")
    cluster.wait_for("acl add topic/later --principal User:later --operation READ", "OK ")
    for host in ("n3", "n2"):
        operator.type("sudo systemctl disable --now yakt", host)
    assert "\nmost recent: node2\n" in operator.follow_manual("backups.md", "2. Choose the surviving node")

    # The restore copies a node's directory after moving it aside.
    cluster.hosts["n1"].run("rm -r node2")
    cluster.hosts["n2"].sudo(f"cp -a {DATA}/node2 {DATA}/old-1")
    operator.follow_manual("backups.md", "2. Find the most recent log", 1, TIME="1")
    assert "node2: complete" in cluster.hosts["n1"].run("yakt snapshot verify node2")
    for host in cluster.nodes:
        operator.type("sudo systemctl enable --now yakt", host)


@pytest.mark.before_release
def test_a_deleted_topic_is_saved_and_created_again_and_the_brokers_logs_are_compared(hosts, new_wheel):
    cluster = Cluster(hosts, has_brokers=True)
    operator, broker = cluster.operator, hosts["b1"]
    tasks.set_up(cluster, new_wheel, find_kafka(NEWEST), release_version="4.4")
    cluster.wait_until_well()
    hosts["shop"].sudo("systemctl stop shop")
    cluster.ask(f"topic delete {application.TOPIC}")

    operator.type(inline_command(*DELETED_TOPIC, "sudo systemctl stop"), "b1")
    operator.follow_manual(*DELETED_TOPIC, 0, orders=application.TOPIC)
    assert len(broker.sudo("find /var/lib/kafka/saved -name '*.log' -size +0").split()) == application.PARTITIONS

    # A topic with three replicas needs the stopped broker.
    operator.type(inline_command(*DELETED_TOPIC, "sudo systemctl start"), "b1")
    cluster.wait_for("summary", " fenced=0")
    cluster.ask(f"topic create {application.TOPIC} --partitions {application.PARTITIONS}")
    hosts["shop"].sudo("systemctl start shop")
    cluster.wait_until_well()

    with cluster.task("recover from quorum loss"):
        tasks.recover_quorum(cluster)
    tasks.back_up(cluster)
    with cluster.task("restore"):
        tasks.restore(cluster)
