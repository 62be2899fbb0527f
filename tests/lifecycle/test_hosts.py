"""What other tests rely on in the hosts."""

import os
from contextlib import suppress
from pathlib import Path

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import software
from tests.lifecycle.company_programs import running_authorized
from tests.lifecycle.hosts import running_hosts
from tests.support.polling import eventually
from yakt import __version__

pytestmark = [pytest.mark.processes, pytest.mark.external]


def test_a_killed_host_returns_with_its_volume_and_its_kafka(hosts):
    admin, broker = hosts.boot("admin", "b5")
    software.install_yakt(admin)
    assert __version__ in admin.run("yakt --version")
    software.install_kafka(broker, software.find_kafka(NEWEST))
    broker.add_volume("/data", mebibytes=8)
    admin.run("ssh b5 'whoami | sudo tee /data/user'")

    broker.kill()
    assert "Connection refused" in admin.run("ssh b5 true", check=False)
    broker.boot()
    assert admin.run("ssh b5 'cat /data/user; findmnt -no SIZE /data'").split() == ["operator", "8M"]
    # With this option, Java fails unless it can use the class-data archive.
    broker.run("sudo -u kafka JAVA_TOOL_OPTIONS=-Xshare:on /opt/kafka/bin/kafka-storage.sh random-uuid")


@pytest.mark.usefixtures("hosts")
def test_a_failed_test_leaves_no_process_and_no_cgroup(tmp_path_factory):
    directory = tmp_path_factory.mktemp("failing")
    with suppress(InterruptedError), running_hosts(directory, directory / "bytecode") as failing:
        failing.boot("n1")
        cgroups = failing.sandbox.cgroups

        # The groups of short-lived units vanish during the search. Unlike Path.glob, os.walk passes over those.
        ssh_groups = [path for path, _, _ in os.walk(cgroups[0]) if path.endswith("/ssh.service")]
        pids = [pid for path in ssh_groups for pid in Path(path, "cgroup.procs").read_text().split()]
        raise InterruptedError
    assert pids
    assert [path for path in (*cgroups, *(Path("/proc", pid) for pid in pids)) if path.exists()] == []


@pytest.mark.before_release
def test_a_stop_that_times_out_is_noticed(hosts):
    host = hosts["b1"]
    host.sudo("systemd-run --unit stuck -p KillSignal=SIGCONT -p TimeoutStopSec=100ms sleep infinity")
    assert not host.has_timed_out("stuck")
    host.sudo("systemctl stop stuck")
    assert host.has_timed_out("stuck")


@pytest.mark.before_release
def test_a_denial_is_found_in_the_journal_after_its_unit_is_gone(hosts):
    host = hosts["shop"]
    host.run("cat > denied.sh", input="echo TopicAuthorizationException >&2; echo running; exec sleep infinity\n")
    with pytest.raises(AssertionError, match="denied lacks an ACL"), running_authorized(host, "denied", "sh denied.sh"):
        eventually(lambda: "running" in host.journal("denied"))
