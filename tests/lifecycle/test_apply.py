"""What only real hosts can show of `yakt apply`: its scripts, its locks, and its question at a terminal."""

import faulthandler
import re
import subprocess
import time

import pexpect.popen_spawn
import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import software, tasks
from tests.lifecycle.cluster import BROKERS, WAIT_S, Cluster
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]
APPLY = "yakt apply cluster --skip b1,b2,b3"


def restarted(printed):
    return re.findall(r"(\w+): node \d: (?:re)?starting", printed)


def at_question(cluster):
    program, *words = cluster.admin.command(f"exec script -qec '{APPLY}' /dev/null")
    terminal = pexpect.popen_spawn.PopenSpawn([program, *words], timeout=WAIT_S, encoding="utf-8")
    terminal.expect_exact("[y/N]")
    return terminal


def answer(terminal, line):
    with terminal.proc:
        terminal.sendline(line)
        return terminal.read(), terminal.wait()


def check_question_and_locks(cluster):
    cluster.hosts["n2"].sudo("touch -d 2001-01-01 /etc/yakt/node.toml")
    assert "n2: node 2: restart: the process is older" in cluster.operator.apply("--dry-run", status=5)
    terminal = at_question(cluster)
    cluster.admin.run("cp -aT cluster other")
    assert "n1: the host is locked" in cluster.ask("apply other --skip b1,b2,b3", check=False)
    assert answer(terminal, "")[1] == 1
    assert restarted(answer(at_question(cluster), "y")[0]) == ["n2"]


def check_edit_on_a_host(cluster):
    host = cluster.hosts["n2"]
    host.sudo("sed -i 's/^default_replication = 3/default_replication = 2/' /etc/yakt/node.toml")
    assert "node.toml (controller.default_replication)" in cluster.operator.apply(status=1)
    assert restarted(cluster.operator.apply("--overwrite n2")) == ["n2"]
    assert "default_replication = 2" in host.sudo("cat /etc/yakt/node.toml~")


def check_unknown_host_key(cluster):
    cluster.admin.run("sed -i.all s/n2,// .ssh/known_hosts")
    assert "n2: Host key verification failed" in cluster.operator.apply(status=1)
    cluster.admin.run("mv .ssh/known_hosts.all .ssh/known_hosts")


def check_bad_files(cluster):
    cluster.admin.run("sed -i.good s,/ca.pem,/missing.pem, cluster/n3/node.toml")
    assert re.search("n3: node 3: .*missing.pem", cluster.operator.apply(status=1))
    cluster.admin.run("mv cluster/n3/node.toml.good cluster/n3/node.toml")

    cluster.admin.run("sed -i 's/yakt serve/yakt swerve/' cluster/n?/yakt.service")
    printed = cluster.operator.apply(status=5)
    [host] = restarted(printed)
    assert "there is no command swerve" in printed
    cluster.admin.run("sed -i 's/yakt swerve/yakt serve/' cluster/n?/yakt.service")
    assert restarted(cluster.operator.apply()) == [host]


def check_switch_outlives_the_command(cluster):
    """The node's stop lasts until the command and its connections are gone."""
    host = cluster.hosts["n1"]
    hold = "[Service]\nExecStopPost=+/bin/sh -c 'until [ -e /mnt/go ]; do sleep 0.2; done'\n"
    host.sudo(
        "install -D -m 644 /dev/stdin /run/systemd/system/yakt.service.d/hold.conf; systemctl daemon-reload", input=hold
    )
    with subprocess.Popen(cluster.admin.command(f"echo $$ > pid; exec {APPLY}"), stdin=subprocess.DEVNULL):
        eventually(lambda: "stop-post" in host.sudo("systemctl show -p SubState yakt"), within_s=WAIT_S, pause_s=0.5)
        cluster.admin.run("kill -9 $(cat pid /proc/$(cat pid)/task/*/children)")
    host.sudo("touch /mnt/go")
    assert restarted(cluster.operator.apply()) == []
    eventually(lambda: "stage-" not in host.sudo("ls /run/yakt-apply"))


def check_disabled_service_and_reboot(cluster):
    host = cluster.hosts["n3"]
    host.sudo("systemctl disable --now yakt")
    assert "Skipped: b1, b2, b3, n3." in cluster.operator.apply(status=5)
    host.sudo("systemctl enable yakt")
    host.kill()
    host.boot()
    cluster.wait_until_well()
    assert restarted(cluster.operator.apply()) == []

    # No switch has started this process, so only the clock tells its age.
    host.sudo("cp -p /etc/yakt/node.toml copy; cp -p copy /etc/yakt/node.toml")
    assert restarted(cluster.operator.apply()) == ["n3"]


def check_release_by_hand(cluster):
    """The venv of the old release has an extra, which the new one must get too."""
    host = cluster.hosts["n1"]
    software.bring_wheels(host)
    cluster.operator.follow_manual("operations.md", "Upgrade by hand", 0, 2, VERSION="0.9.0")
    assert "n1 has 0.9.0" in cluster.operator.apply("--dry-run")

    host.sudo("cd /opt/yakt/lib/*/site-packages; install -D /dev/null gssapi-1.dist-info/RECORD")
    host.sudo("echo log = /var/tmp/pip.log >> /etc/pip.conf")
    assert restarted(cluster.operator.change("operations.md", "Rolling upgrade")) == ["n1"]
    assert "Requirement already satisfied: gssapi" in host.sudo("cat /var/tmp/pip.log")


CHECKS = (
    check_question_and_locks,
    check_edit_on_a_host,
    check_unknown_host_key,
    check_bad_files,
    check_switch_outlives_the_command,
    check_disabled_service_and_reboot,
    check_release_by_hand,
)


def test_runs_notice_and_survive_what_happens_on_the_hosts(hosts, wheel_of_0_9, new_wheel):
    faulthandler.cancel_dump_traceback_later()
    hosts["n1"].run("echo 'printf Welcome; umask 077' > .bashrc")
    cluster = Cluster(hosts, has_brokers=False)
    tasks.set_up_by_apply(cluster, new_wheel)
    for check in CHECKS:
        check(cluster)


def test_two_commands_set_up_hosts_with_a_node_and_a_broker_each(hosts, new_wheel, capsys):
    cluster = Cluster(hosts, has_brokers=True)
    cluster.nodes = list(BROKERS)
    for host in BROKERS:
        software.install_kafka(hosts[host], software.find_kafka(NEWEST))
    began = time.monotonic()
    tasks.set_up_by_apply(cluster, new_wheel)
    with capsys.disabled():
        print(f"\nThe set-up took {time.monotonic() - began:.0f} s.")
    assert cluster.operator.effort["commands"] == 2
    assert "count=3" in cluster.ask("broker list fenced=false")
