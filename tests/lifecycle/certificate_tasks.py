"""The renewal of the certificates, also with forgotten steps, and the rotation of the CA."""

import re
import time
from datetime import UTC, datetime, timedelta

from tests.lifecycle.ageing import backdate_certificate, backdate_directory
from tests.lifecycle.cluster import BROKERS
from tests.lifecycle.typing_steps import steps_of
from tests.support import manual
from tests.support.polling import eventually


def let_a_year_pass(cluster, *, left_s):
    """Let the servers and the application run with certificates that end soon. Returns that end."""
    end = datetime.now(UTC) + timedelta(seconds=left_s)
    for host in (*cluster.nodes, *BROKERS, "shop"):
        backdate_certificate(cluster.hosts[host], cluster.admin.home / "cluster/admin/ca.key", end)
    for host in cluster.nodes:
        cluster.hosts[host].sudo("systemctl reload yakt")
    _roll(cluster, "brokers")
    cluster.hosts["shop"].sudo("systemctl restart shop")
    _wait_for_warnings(cluster, nodes=cluster.nodes, brokers=[11, 12, 13])
    cluster.admin.run("ssh b1 sudo cat /etc/kafka/broker11.pem > old.pem; chmod 600 old.pem")
    assert _is_accepted(cluster, "old.pem", "n1")
    return end


def renew(cluster):
    certificate = cluster.hosts["n1"].root / "etc/yakt/node1.pem"
    old = certificate.read_text()
    cluster.operator.change("certificates.md", "Renew the certificates")
    assert certificate.read_text() != old


def renew_forgetfully(cluster, end):
    """Forget the copies to a node and a broker, and put off the restarts. HEALTH must name whatever is left to do."""
    operator = cluster.operator
    *steps, check = steps_of(operator.type("yakt init cluster --renew"))
    [roll] = [step for step in steps if "yakt roll" in step.script]
    steps.remove(roll)

    for step in steps:
        operator.follow_step(step, only_on=("n1", "n3", "b1", "b2", "shop"))
    _wait_for_warnings(cluster, nodes=["n2"], brokers=[11, 12, 13])

    operator.follow_step(roll)
    _wait_for_warnings(cluster, nodes=["n2"], brokers=[13])

    for step in steps:
        if step.hosts:
            operator.follow_step(step, only_on=("n2", "b3"))
    _wait_for_warnings(cluster, nodes=[], brokers=[13])

    _roll(cluster, "13")
    _wait_for_warnings(cluster, nodes=[], brokers=[])
    operator.follow_step(check)
    assert datetime.now(UTC) < end


def _wait_for_warnings(cluster, *, nodes, brokers):
    """Each node must warn of exactly these brokers, and of its own certificate if it is one of `nodes`."""

    def warnings_by_host():
        return {host: _warnings(cluster.ask(f"health --server {host}", check=False)) for host in cluster.nodes}

    expected = {host: (host in nodes, brokers) for host in cluster.nodes}
    eventually(warnings_by_host, lambda warnings: warnings == expected, pause_s=3)
    if nodes or brokers:
        assert "safe=false" in cluster.ask("check", check=False)


def _warnings(health):
    named = re.search(r"brokers? ([\w, ]+) (?:has|each have) a certificate that expires", health)
    broker_ids = [int(word) for word in named[1].split(",")] if named else []
    return '"certificate_expiry"' in health, broker_ids


def fail_over_after(cluster, end):
    """Only new connections notice an expired certificate, so crash the active controller, and restart a broker."""
    time.sleep(max(0, end.timestamp() + 1 - time.time()))
    assert not _is_accepted(cluster, "old.pem", "n1")

    leader = cluster.hosts[cluster.leader()]
    leader.sudo("systemctl kill --signal=KILL yakt; systemctl stop yakt")
    cluster.wait_for("health", "ready=true")
    leader.sudo("systemctl start yakt")
    _roll(cluster, "11")


def _is_accepted(cluster, login, host):
    return "OK " in cluster.ask(f"topic list --server {host} --cert {login} --key {login}", check=False)


def _roll(cluster, only):
    login = "--bootstrap-server b1:9092 --command-config cluster/admin/client.properties"
    cluster.ask(f"roll test.roll {login} --only {only} --canary 0 -- ssh {{host}} sudo systemctl restart kafka")


def rotate_ca_by_steps(cluster):
    """Afterwards, neither a copy of an old key works, nor a password that was set with it."""
    operator = cluster.operator
    trust, issue, finish = manual.scripts("certificates.md", "Rotate the CA")[0].splitlines()[::2]
    cluster.admin.run("cp cluster/b1/broker11.pem stolen.pem")
    operator.follow_printed(operator.type(trust))
    operator.follow_printed(operator.type(issue))

    # The old key works until the last stage.
    cluster.ask("scram set all-brokers password=planted --cert stolen.pem --key stolen.pem")
    *steps, check = steps_of(operator.type(finish))
    [trial] = [step for step in steps if step.text.startswith("Try the old key")]
    others = (*cluster.nodes, "b1", "b2", "shop")
    printed = "".join(operator.follow_step(step, only_on=others) for step in steps if step != trial)

    if cluster.has_brokers:
        _find_forgotten_broker(cluster, steps, trial)
    for host in cluster.nodes:
        assert not _is_accepted(cluster, "stolen.pem", host)
        assert _is_accepted(cluster, "cluster/b1/broker11.pem", host)

    assert "scram user=all-brokers" in printed
    assert "super_user_password" in cluster.ask("check", check=False)
    assert "all-brokers" not in operator.follow_manual("certificates.md", "Lock out a stolen key", -1)
    operator.follow_step(check)


def _find_forgotten_broker(cluster, steps, trial):
    """The operator has forgotten b3, and only the trial of the old key shows that."""
    said = cluster.admin.run(trial.script.replace("sleep 1", "break"))
    assert re.findall(r"still works on (\w+)", said) == ["b3"]
    for step in steps:
        if step.hosts:
            cluster.operator.follow_step(step, only_on=["b3"])
    _roll(cluster, "13")
    cluster.operator.follow_step(trial)


def rotate_ca(cluster):
    cluster.admin.run("cp -a cluster second-laptop")
    printed = cluster.operator.change("certificates.md", "Rotate the CA")
    assert printed.count("prometheus is locked out by this stage") == 2

    for host in cluster.nodes:
        assert not _is_accepted(cluster, "second-laptop/admin/admin.pem", host)
    for host in BROKERS if cluster.has_brokers else ():
        connect = f"openssl s_client -tls1_2 -connect {host}:9092 -cert"
        cluster.admin.run(f"{connect} cluster/admin/admin.pem; ! {connect} second-laptop/admin/admin.pem")
    said = cluster.ask(f"apply second-laptop --overwrite {','.join(cluster.nodes)}", check=False)
    assert "n1: node 1: its new ca.pem would bring back a CA" in said


def _let_all_expire(cluster, *, within_s):
    """All servers run with certificates that have ended, and the administrator's has ended too."""
    end = datetime.now(UTC) + timedelta(seconds=within_s)
    backdate_directory(cluster.admin.home / "cluster", end)
    cluster.operator.apply("-- --canary 0")
    time.sleep(max(0, end.timestamp() + 1 - time.time()))
    assert not _is_accepted(cluster, "cluster/admin/admin.pem", "n1")


def renew_after_expiry(cluster):
    _let_all_expire(cluster, within_s=30 + cluster.seconds["renew the certificates"])
    printed = cluster.operator.type("yakt init cluster --renew")
    assert "stop the services" in cluster.ask("apply cluster", check=False)
    cluster.operator.follow_printed(printed)
