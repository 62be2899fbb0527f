"""Edits that would delete records or end the brokers, on hosts with real brokers. All records must survive."""

import faulthandler

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import application, software, tasks
from tests.lifecycle.cluster import BROKERS, Cluster

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]
QUICK_ROLL = "-- --canary 0"
FIRST_SETTINGS = """
log.retention.hours=720
# A wrong retention would take effect within seconds.
log.initial.task.delay.ms=0
log.retention.check.interval.ms=1000
"""
WITHOUT_SUPER_USER = """sed -i 's/, "User:all-brokers"//' cluster/b?/node.toml"""


def set_up(cluster, wheel):
    operator = cluster.operator
    cluster.nodes = list(BROKERS)
    for host in BROKERS:
        software.install_kafka(cluster.hosts[host], software.find_kafka(NEWEST))
    tasks.use_apply(cluster, wheel)
    operator.type("yakt init cluster --hosts b1,b2,b3 --brokers b1,b2,b3 --release-version 4.4", after="")
    cluster.admin.run("tee -a cluster/b?/server.properties", input=FIRST_SETTINGS)
    operator.apply(f"--wheel dist/{wheel.file.name}")

    cluster.hosts["shop"].add_service("shop", f"{software.APPLICATION} write")
    operator.follow_printed(operator.type("yakt init cluster --add-clients shop"))
    cluster.ask(f"topic create {application.TOPIC} partitions={application.PARTITIONS}")
    cluster.hosts["shop"].sudo("systemctl start shop")
    cluster.wait_for_writes()
    cluster.admin.run("mkdir good; cp --parents cluster/b?/{node.toml,server.properties} good")


def apply_edit(cluster, edit, options="", *, status):
    """What a run with this edit prints. The directory then gets its good files back."""
    cluster.admin.run(edit)
    printed = cluster.operator.apply(options, status=status)
    cluster.admin.run("cp -r good/cluster .")
    return printed


def check_slips_are_refused(cluster):
    wrong_unit = "sed -i s/log.retention.hours=720/log.retention.ms=168/ cluster/b?/server.properties"
    assert "b1, b2, b3: log.retention.ms: 168 ms instead of 30 days" in apply_edit(cluster, wrong_unit, status=1)
    assert "its authorizer" in apply_edit(cluster, "sed -i /^authorizer/d cluster/b?/server.properties", status=1)
    assert "locks out the brokers" in apply_edit(cluster, WITHOUT_SUPER_USER, status=1)

    cluster.ask("config set broker/ log.retention.ms=10d")
    assert "a stored default overrides that" in apply_edit(cluster, wrong_unit, "--dry-run", status=5)
    assert "sets 10 days instead of 30 days" in cluster.operator.apply("--dry-run")
    cluster.ask("config delete broker/ log.retention.ms")

    cluster.hosts["b2"].sudo("sed -i s/log.retention.hours=720/log.retention.ms=168/ /etc/kafka/server.properties")
    only_for_b2 = wrong_unit.replace("b?", "b2")
    assert "b2: log.retention.ms: 168 ms instead of 30 days" in apply_edit(cluster, only_for_b2, status=1)
    cluster.hosts["b2"].sudo("systemctl stop kafka")
    assert "b2: log.retention.ms: 168 ms instead of 30 days" in apply_edit(cluster, only_for_b2, status=1)
    cluster.hosts["b2"].sudo("sed -i s/log.retention.ms=168/log.retention.hours=720/ /etc/kafka/server.properties")


def check_deliberate_edits_run(cluster):
    """The roll also restarts all brokers, with whatever the refused runs might have left behind."""
    cluster.operator.follow_manual("security.md", "Move the brokers from `super_users` to ACLs")
    cluster.admin.run(WITHOUT_SUPER_USER)
    cluster.admin.run("sed -i 's/;User:all-brokers//; s/hours=720/hours=168/' cluster/b?/server.properties")
    printed = cluster.operator.apply(QUICK_ROLL)
    assert "log.retention.hours: 7 days instead of 30 days" in printed
    assert "locks out" not in printed
    cluster.wait_until_well()


def check_lockout_fails_the_run(cluster):
    """Only the nodes restart, so no step of the run waits for a broker."""
    cluster.admin.run("cp --parents cluster/b?/{node.toml,server.properties} good")
    other_principal = "sed -i s,/all-brokers/,/other-brokers/, cluster/b?/node.toml"
    assert "All hosts match" not in apply_edit(cluster, other_principal, "--accept super_users", status=5)
    cluster.operator.apply(QUICK_ROLL)
    cluster.wait_until_well()


def test_slips_are_refused_deliberate_edits_run_and_no_record_is_lost(hosts, new_wheel):
    faulthandler.cancel_dump_traceback_later()
    cluster = Cluster(hosts, has_brokers=True)
    set_up(cluster, new_wheel)
    check_slips_are_refused(cluster)
    check_deliberate_edits_run(cluster)
    check_lockout_fails_the_run(cluster)
    print(f"All {cluster.check_records(may_time_out=True)} acknowledged records were read back.")
