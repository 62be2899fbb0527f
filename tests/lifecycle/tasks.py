"""The tasks in a cluster's life. Each follows the manual, and checks that it has had its effect."""

import re

from tests.lifecycle import application, software
from tests.lifecycle.cluster import BROKERS
from tests.support import manual
from tests.support.polling import eventually


def set_up(cluster, wheel, kafka=None, *, release_version="3.9"):
    software.install_yakt(cluster.admin, wheel)
    for host in cluster.nodes:
        software.bring_wheels(cluster.hosts[host])
    if kafka:
        cluster.hosts["shop"].add_service("shop", f"{software.APPLICATION} write")
        for host in BROKERS:
            software.install_kafka(cluster.hosts[host], kafka)
            software.add_kafka_service(cluster.hosts[host])

    operator = cluster.operator
    servers = f"--hosts {','.join(cluster.nodes)} --brokers {','.join(BROKERS)}"
    printed = operator.type(f"yakt init cluster {servers} --release-version {release_version}", after="")
    # Nobody checks a cluster before its servers have started, or renews certificates on the first day.
    operator.follow_printed(re.sub(r".*(yakt check|renew cluster|--renew).*\n", "", printed))
    cluster.wait_for("health", "ready=true")
    operator.follow_printed(operator.type("yakt init cluster --add-clients shop"))
    operator.follow_manual("security.md", "Clusters from `yakt init`")
    if kafka:
        for host in BROKERS:
            _wait_until_started(cluster.hosts[host])
        cluster.wait_for(f"topic create {application.TOPIC} partitions={application.PARTITIONS}", "OK ")
        cluster.hosts["shop"].sudo("systemctl start shop")
        operator.type("yakt check")


def _wait_until_started(broker):
    eventually(lambda: "Kafka Server started" in broker.journal("kafka"), pause_s=2)


def upgrade_yakt(cluster, wheel):
    operator = cluster.operator
    for host in cluster.nodes:
        operator.follow_manual("operations.md", "Rolling upgrade", 0, 2, n1=host, VERSION=wheel.version)
        assert wheel.version in cluster.ask(f"hello --server {host}")
    operator.type(f"sudo /opt/yakt/bin/pip install /mnt/{wheel.file.name}")
    operator.follow_printed(operator.follow_manual("operations.md", "Rolling upgrade", 3))
    assert (cluster.admin.home / "cluster/admin/alerts.yml").exists()


def upgrade_kafka(cluster, kafka):
    operator = cluster.operator
    for host in BROKERS:
        software.install_kafka(cluster.hosts[host], kafka)
    operator.follow_manual("operations.md", "Upgrade Kafka", 0)
    for host in BROKERS:
        assert f"Kafka version: {kafka.version}" in cluster.hosts[host].journal("kafka")

    hint = re.findall('hint="(.*?)"', operator.follow_manual("operations.md", "Raise the feature levels"))[-1]
    operator.type(f"yakt {hint.removeprefix('yakt ')}")
    operator.follow_printed(operator.follow_manual("operations.md", "Upgrade Kafka", 1))
    assert "hint=" not in cluster.ask("feature list")


def add_node(cluster):
    software.bring_wheels(cluster.hosts["n4"])
    _change_nodes(cluster, "Add a node", ["n1", "n2", "n3", "n4"])


def move_node(cluster):
    software.bring_wheels(cluster.hosts["n5"])
    _change_nodes(cluster, "Move a node", ["n1", "n2", "n4", "n5"])
    cluster.operator.words |= {"n3": "n5", "node3": "node5", "3": "5"}


def remove_node(cluster):
    _change_nodes(cluster, "Remove a node", ["n1", "n2", "n5"])


def _change_nodes(cluster, heading, expected):
    cluster.operator.follow_printed(cluster.operator.follow_manual("operations.md", heading))
    assert re.findall(r"- voter .*address=(\w+)", cluster.ask("quorum show")) == expected
    cluster.nodes = expected


def replace_disk(cluster):
    cluster.operator.follow_manual("operations.md", "Replace a lost or corrupt disk")


def back_up(cluster):
    cluster.operator.follow_manual("backups.md", "Create a backup")


def try_backup(cluster):
    [script] = manual.scripts("backups.md", "Test a backup")
    assert (application.TOPIC in cluster.operator.type(script, after="")) == cluster.has_brokers


def recover_quorum(cluster):
    # The survivor stops last, so that no other log is more recent.
    for host in reversed(cluster.nodes):
        cluster.operator.type("sudo systemctl stop yakt", host)
    cluster.operator.follow_manual("backups.md", "Recover from quorum loss")


def restore(cluster):
    """Return to the backup after all nodes' disks are lost."""
    operator = cluster.operator
    cluster.ask("acl add topic/later --principal User:later --operation READ")
    operator.follow_manual("backups.md", "Restore one node", 0)
    operator.type("ssh n1 'cat > monday.backup' < monday.backup")
    source = "monday.backup"
    if cluster.has_brokers:
        source += f" --newer {_copy_most_recent_log(operator)}"
    operator.follow_manual("backups.md", "Restore one node", 1, 2, broker11=source)
    assert "User:later" not in cluster.wait_for("acl list", "User:CN=shop")


def _copy_most_recent_log(operator):
    ends = {}
    for broker_id, host in enumerate(BROKERS, 11):
        copy = f"broker{broker_id}"
        printed = operator.follow_manual("backups.md", "Find the most recent log", b1=host, broker11=copy)
        ends[copy] = [int(re.search(rf"\b{key}\W+(\d+)", printed)[1]) for key in ("epoch", "offset")]
    return max(ends, key=ends.get)
