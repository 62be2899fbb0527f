"""The tasks in a cluster's life. Each follows the manual, and checks that it has had its effect."""

import re

from tests.lifecycle import application, software
from tests.lifecycle.cluster import BROKERS
from tests.support import manual
from tests.support.polling import eventually
from yakt.ops.backup.starting import START_SERVICE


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


def use_apply(cluster, wheel):
    """The administrator installs this wheel, as users do, and has all wheels in `dist`."""
    software.install_yakt(cluster.admin, wheel)
    cluster.admin.run("mkdir -p dist; cp /mnt/*.whl dist")
    cluster.operator.uses_apply = True
    cluster.operator.words["VERSION"] = wheel.version


def set_up_by_apply(cluster, wheel):
    use_apply(cluster, wheel)
    cluster.hosts.boot(*cluster.nodes)
    cluster.operator.type(
        f"yakt init cluster --hosts {','.join(cluster.nodes)} --brokers b1,b2,b3 --release-version 4.4", after=""
    )
    cluster.operator.change("operations.md", "2. Start the servers", 1)
    cluster.ask("acl add topic/shop. --principal User:CN=shop --operation READ")


def move_administrator_to_acls(cluster):
    """The advised ACL lifts the refusal. The edit is then taken back, because the later tasks need a super user."""
    cluster.admin.run("""sed -i.good 's/"User:CN=admin", //' cluster/n1/node.toml""")
    [command] = re.findall(r"first run `(.*?)`", cluster.operator.apply(status=1))
    cluster.operator.type(command)
    assert "n1: node 1: restart: node.toml (access.super_users)" in cluster.operator.apply("--dry-run", status=5)
    cluster.admin.run("mv cluster/n1/node.toml.good cluster/n1/node.toml")


def edit_nodes(cluster):
    leader = cluster.leader()
    cluster.admin.run("sed -i 's/^default_replication.*/&\\ndefault_partitions = 2/' cluster/n?/node.toml")
    printed = cluster.operator.apply()
    assert printed.count("restart: node.toml (controller.default_partitions)") == 3
    assert re.findall(r"(\w+): node \d: restarting", printed)[2:] == [leader]


def install_release(cluster, wheel):
    """Upgrade or roll back."""
    cluster.operator.words["VERSION"] = wheel.version
    cluster.operator.change("upgrade.md", "Rolling upgrade")
    cluster.wait_for("health", "ready=true")
    printed = cluster.operator.follow_manual("upgrade.md", "Rolling upgrade", 1)
    assert printed.count(f"server=yakt/{wheel.version}") == len(cluster.nodes)
    for host in cluster.nodes:
        assert wheel.version in cluster.hosts[host].run("yakt --version")


def upgrade_kafka(cluster, kafka):
    operator = cluster.operator
    for host in BROKERS:
        software.install_kafka(cluster.hosts[host], kafka)
    operator.change("upgrade.md", "Upgrade Kafka", 0)
    for host in BROKERS:
        assert f"Kafka version: {kafka.version}" in cluster.hosts[host].journal("kafka")


def raise_feature_levels(cluster):
    operator = cluster.operator
    hint = re.findall('hint="(.*?)"', operator.follow_manual("upgrade.md", "Raise the feature levels"))[-1]
    operator.type(f"yakt {hint.removeprefix('yakt ')}")
    operator.change("upgrade.md", "Upgrade Kafka", 1)
    assert "hint=" not in cluster.ask("feature list")


def add_node(cluster):
    software.bring_wheels(cluster.hosts["n4"])
    _change_nodes(cluster, "Add a node", ["n1", "n2", "n3", "n4"])


def move_node(cluster):
    software.bring_wheels(cluster.hosts["n5"])
    _change_nodes(cluster, "Move a node", ["n1", "n2", "n4", "n5"])
    cluster.operator.words |= {"n3": "n5", "node3": "node5", "3": "5"}


def remove_node(cluster):
    _change_nodes(cluster, "Remove a node", [host for host in cluster.nodes if host != "n4"])


def _change_nodes(cluster, heading, expected):
    assert not re.search(r"node \d: restart", cluster.operator.change("operations.md", heading))
    assert re.findall(r"- voter .*address=(\w+)", cluster.ask("quorum show")) == expected
    for host in set(cluster.nodes) - set(expected):
        assert cluster.hosts[host].run(
            "systemctl is-active yakt || systemctl is-enabled yakt", check=False
        ).split() == ["inactive", "disabled"]
    cluster.nodes = expected


def replace_disk(cluster):
    cluster.operator.follow_manual("operations.md", "Replace a lost or corrupt disk", 0, 1)
    assert "give --empty-disk" in cluster.ask("apply cluster --skip b1,b2,b3", check=False)
    cluster.operator.change("operations.md", "Replace a lost or corrupt disk", 2)


def back_up(cluster):
    cluster.operator.follow_manual("backups.md", "Create a backup")


def try_backup(cluster):
    [script] = manual.scripts("backups.md", "Test a backup")
    assert (application.TOPIC in cluster.operator.type(script, after="")) == cluster.has_brokers


def stop_and_start(cluster):
    """The steps of "Stop and start the whole cluster" in docs/operations.md."""
    operator = cluster.operator
    cluster.hosts["shop"].sudo("systemctl stop shop")
    for host in BROKERS:
        operator.type("sudo systemctl stop kafka", host)
        assert not cluster.hosts[host].has_timed_out("kafka")
    for host in cluster.nodes:
        operator.type("sudo systemctl stop yakt", host)

    for host in cluster.nodes:
        operator.type("sudo systemctl start yakt", host)
    cluster.wait_for("health", "ready=true")
    for host in BROKERS:
        operator.type("sudo systemctl start kafka", host)
    cluster.wait_for("partition list --under-replicated", "count=0")
    operator.type("yakt partition elect")
    cluster.hosts["shop"].sudo("systemctl start shop")


def recover_quorum(cluster):
    # The survivor stops last, so that no other log is more recent.
    for host in reversed(cluster.nodes):
        cluster.operator.type("sudo systemctl disable --now yakt", host)
    survivor = "/var/lib/yakt/data/node1"
    if cluster.has_brokers:
        _copy_brokers_logs(cluster.operator)
        printed = cluster.operator.follow_manual("backups.md", "3. Check that a recovery is the right way")
        assert _most_recent(printed) == survivor
        cluster.hosts["n1"].run("rm -r broker1?")
    assert START_SERVICE in cluster.operator.follow_manual("backups.md", "4. Recover the surviving node")
    cluster.operator.follow_manual("backups.md", "5. Start the other nodes with empty data directories")
    cluster.operator.follow_manual("backups.md", "6. Make the other nodes voters")


def replace_lost_machines(cluster):
    """The machines n2 and n3 are gone, so nothing is typed there."""
    operator = cluster.operator
    for host in ("n2", "n3"):
        cluster.hosts[host].kill()
    operator.type(manual.scripts("backups.md", "1. Stop all nodes")[0], "n1")
    operator.follow_manual("backups.md", "4. Recover the surviving node")

    cluster.hosts.boot("n4", "n5")
    *moves, apply = manual.scripts("backups.md", "If the other machines are gone for good")[0].splitlines()
    for move in moves:
        operator.type(move)
    printed = operator.apply(apply.removeprefix("yakt apply cluster").replace("VERSION", operator.words["VERSION"]))
    assert "cannot be stopped there" in printed
    cluster.nodes = ["n1", "n4", "n5"]
    assert re.findall(r"- voter .*address=(\w+)", cluster.ask("quorum show")) == cluster.nodes


def restore(cluster, changed_user=None):
    """Return to the backup after all nodes' disks are lost. `changed_user` has got a new password since the backup."""
    operator = cluster.operator
    cluster.ask("acl add topic/later --principal User:later --operation READ")
    operator.follow_manual("backups.md", "1. Stop all nodes, and move their data directories away")
    assert "No server has changed" in cluster.ask("apply cluster", check=False)
    operator.follow_manual("backups.md", "3. Choose the source")
    restore_step = "6. Run the restore on one node"
    if cluster.has_brokers:
        script = manual.scripts("backups.md", restore_step)[1].replace("broker11", _copy_most_recent_log(operator))
        if changed_user is not None:
            refusal = cluster.hosts["n1"].run(script, check=False)
            assert f"is the old one again: {changed_user} " in refusal
            assert "add --access backup" in refusal
            script = f"{script.rstrip()} --access backup"
        printed = operator.type(script, "n1")
    else:
        printed = operator.follow_manual("backups.md", restore_step, 2)
    assert START_SERVICE in printed
    operator.follow_manual("backups.md", "7. Start all nodes")
    assert "User:later" not in cluster.wait_for("acl list", "User:CN=shop")


def _copy_most_recent_log(operator):
    _copy_brokers_logs(operator)
    return _most_recent(operator.follow_manual("backups.md", "2. Find the most recent log", 2))


def _copy_brokers_logs(operator):
    for broker_id, host in enumerate(BROKERS, 11):
        operator.follow_manual("backups.md", "2. Find the most recent log", 0, b1=host, broker11=f"broker{broker_id}")


def _most_recent(printed):
    [path] = re.findall(r"(?m)^most recent: (.*)", printed)
    return path
