"""After a power cut, late and missing disks never start an empty cluster, however the machines got their nodes.

The tests of a class share three guests, and leave them with their disks. All classes are in one file, so that only one
cluster runs at a time.
"""

import re
import time

import pytest

from tests.machines import installing
from tests.machines.data_disk import DataDisk
from tests.machines.guest import in_parallel, wait_for

pytestmark = [pytest.mark.before_release, pytest.mark.external, pytest.mark.processes]

WATCH_S = 30
"""No event says that nodes will never bootstrap. This is several times as long as they would need."""


def boot_with_late_disks(cluster):
    cluster.lose_power(fstab_options="nofail,x-systemd.device-timeout=0")
    cluster.run("systemctl start network-online.target")  # Now only the disk holds the node back.
    assert cluster.service("ActiveState") == ["inactive"] * 3

    in_parallel(DataDisk.announce, cluster.disks)
    cluster.wait_until_whole()
    assert cluster.service("NRestarts") == ["0"] * 3


def boot_without_disks(cluster):
    cluster.lose_power(fstab_options=None)
    wait_for(lambda: cluster.service("ActiveState"), lambda states: states == ["active"] * 3)


def mount_under_running_node(disk):
    """Check that the node exits without a write to the disk, and that systemd starts it again."""
    guest = disk.guest
    list_files = f'find {disk.mount_point} -printf "%p %i %s %C@\\n" | sort'  # with inode, size and time of change
    guest.write("/run/list-files", f"{list_files} > /run/files-at-exit")
    guest.write("/run/systemd/system/yakt.service.d/list.conf", "[Service]\nExecStopPost=+sh /run/list-files\n")
    guest.run("systemctl daemon-reload")
    before = disk.look(list_files)
    assert "quorum-state" in before

    disk.mount()
    wait_for(lambda: guest.run("systemctl show yakt --value --property NRestarts"), lambda count: count != "0")
    assert guest.run("cat /run/files-at-exit") == before


class Reboots:
    def test_nodes_wait_for_late_disks_that_are_in_fstab(self, cluster):
        cluster.store()
        boot_with_late_disks(cluster)

    def test_missing_disks_start_no_empty_cluster_and_can_be_mounted_under_the_nodes(self, cluster):
        cluster.store()
        boot_without_disks(cluster)

        deadline = time.monotonic() + WATCH_S
        while time.monotonic() < deadline:
            for guest in cluster.guests:
                assert "ready=true" not in cluster.ask(guest, "health")
        for guest in cluster.guests:
            assert "mount" in cluster.wait_for_reply(guest, "health", "log_missing")

        *majority, last = cluster.disks
        in_parallel(mount_under_running_node, majority)
        cluster.store()

        # The last node has copied the log to its root disk, and is appending to it when its own disk arrives.
        assert cluster.found_on(last.guest) == set(cluster.stored)
        mount_under_running_node(last)
        cluster.wait_until_whole()

    def test_deleting_the_files_that_health_names_starts_a_new_cluster(self, cluster):
        boot_without_disks(cluster)
        processes = cluster.service("MainPID")

        for guest in cluster.guests:
            advice = cluster.wait_for_reply(guest, "health", "log_missing")
            [record] = set(re.findall(r"/[\w/-]+\.cluster-id", advice))
            guest.run(f"rm {record}")

        for guest in cluster.guests:
            cluster.wait_for_reply(guest, "health --voter", "ready=true")
            assert cluster.found_on(guest) == set()
        assert cluster.service("MainPID") == processes

        cluster.run("systemctl stop yakt")
        in_parallel(DataDisk.mount, cluster.disks)
        cluster.run("systemctl start yakt")
        cluster.wait_until_whole()


class TestAfterInit(Reboots):
    @pytest.fixture
    def cluster(self, installed):
        return installed

    def test_nodes_can_be_started_after_systemd_has_given_up_on_their_disks(self, cluster):
        cluster.lose_power(fstab_options="nofail,x-systemd.device-timeout=1")
        wait_for(lambda: cluster.service("Job"), lambda jobs: not any(jobs))
        in_parallel(DataDisk.announce, cluster.disks)
        cluster.run("udevadm settle")
        assert cluster.service("ActiveState") == ["inactive"] * 3

        cluster.run("systemctl start yakt")
        cluster.wait_until_whole()

    def test_a_reload_keeps_the_process_and_the_journal_has_the_priority_of_an_exit(self, cluster):
        guest = cluster.guests[0]
        processes = cluster.service("MainPID")
        guest.run("systemctl reload yakt")
        cluster.wait_until_whole()
        assert cluster.service("MainPID") == processes

        guest.run("mv /etc/yakt/node.toml /etc/yakt/away; ! systemctl restart yakt")
        guest.run("mv /etc/yakt/away /etc/yakt/node.toml; systemctl restart yakt; journalctl --sync")
        warnings = guest.run("journalctl -u yakt -p warning")
        assert "/etc/yakt/node.toml" in warnings
        assert "[info" not in warnings
        cluster.wait_until_whole()


class TestAfterMigration(Reboots):
    @pytest.fixture
    def cluster(self, migrated):
        return migrated


class TestAfterUpgrade(Reboots):
    @pytest.fixture
    def cluster(self, upgraded):
        return upgraded

    def test_the_operators_edits_and_drop_ins_still_apply(self, cluster):
        assert cluster.service("ReadWritePaths") == ["/srv"] * 3
        assert cluster.service("LimitNOFILE") == ["70000"] * 3

    def test_the_new_unit_runs_the_old_release(self, cluster, old_wheel, new_wheel):
        for heading, wheel in (("Roll back by hand", old_wheel), ("Upgrade by hand", new_wheel)):
            installing.follow_manual(cluster, heading, wheel, cluster.guests[:1])
            assert cluster.service("StateDirectory") == ["yakt yakt-machine"] * 3
            cluster.store()
            cluster.wait_until_whole()


class TestOldSteps:
    def test_the_old_steps_and_unit_run_the_new_wheel(self, installed_by_old_steps):
        assert installed_by_old_steps.service("StateDirectory") == ["yakt"] * 3
        boot_with_late_disks(installed_by_old_steps)
