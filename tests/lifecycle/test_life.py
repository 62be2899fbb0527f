"""The manual's procedures and the printed steps carry a cluster from `yakt init` through its life."""

import faulthandler

import pytest

from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.lifecycle import certificate_tasks, tasks
from tests.lifecycle.cluster import Cluster
from tests.lifecycle.software import find_kafka

pytestmark = [pytest.mark.processes, pytest.mark.external]


def test_the_procedures_work_on_nodes_without_brokers(hosts, new_wheel):
    hosts.umask = 0o027  # as on a hardened machine
    cluster = Cluster(hosts, has_brokers=False)
    with cluster.task("set up", hand_edits=1):
        tasks.set_up(cluster, new_wheel)
    with cluster.task("renew the certificates"):
        certificate_tasks.renew(cluster)
    back_up(cluster)
    live_the_later_years(cluster)


@pytest.mark.before_release
def test_a_cluster_of_0_8_loses_no_record_in_its_life(hosts, wheel_of_0_8, new_wheel, capsys):
    faulthandler.cancel_dump_traceback_later()  # This test is long, and each of its waits has a limit.
    cluster = Cluster(hosts, has_brokers=True)
    with cluster.task("set up", hand_edits=1):  # The job for Prometheus
        tasks.set_up(cluster, wheel_of_0_8, find_kafka(OLDEST))
    with cluster.task("upgrade YAKt"):
        tasks.upgrade_yakt(cluster, new_wheel)
    with cluster.task("upgrade Kafka"):
        tasks.upgrade_kafka(cluster, find_kafka(NEWEST))

    # The certificates must outlast seven restarts of brokers. The upgrade has shown how long three take.
    end = certificate_tasks.let_a_year_pass(cluster, left_s=60 + 3 * cluster.seconds["upgrade Kafka"])
    with cluster.task("renew the certificates"):
        certificate_tasks.renew_forgetfully(cluster, end)
    back_up(cluster)
    with cluster.task("outlive the old ones"):
        certificate_tasks.fail_over_after(cluster, end)
    live_the_later_years(cluster)

    count = cluster.check_records()
    with capsys.disabled():
        print("", *cluster.report, f"All {count} records were acknowledged, and are stored once.", sep="\n")


def back_up(cluster):
    with cluster.task("back up"):
        tasks.back_up(cluster)
    with cluster.task("test the backup", hand_edits=1):  # The test node's file
        tasks.try_backup(cluster)


def live_the_later_years(cluster):
    for name, task in {
        "rotate the CA": certificate_tasks.rotate_ca,
        "add a node": tasks.add_node,
        "move a node": tasks.move_node,
        "remove a node": tasks.remove_node,
        "replace a disk": tasks.replace_disk,
        "recover from quorum loss": tasks.recover_quorum,
        "restore": tasks.restore,
    }.items():
        with cluster.task(name):
            task(cluster)
