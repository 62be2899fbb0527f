"""Kerberos inside the unit's sandbox. The KDC runs on the administrator's host."""

import shutil

import pytest

from tests.lifecycle import software, tasks
from tests.lifecycle.cluster import Cluster
from tests.support.login_servers import REALM, SECRET

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]

_KRB5_CONF = f"""\
[libdefaults]
default_realm = {REALM}
dns_lookup_kdc = false
[realms]
{REALM} = {{
kdc = admin
database_name = /root/principals
key_stash_file = /root/stash
}}
"""
_TABLE = f"""
[kerberos]
keytab = "/etc/yakt/kafka.keytab"
principal = "kafka/n1@{REALM}"
"""


def start_kdc(admin):
    admin.sudo("cat > /etc/krb5.conf", input=_KRB5_CONF)
    admin.sudo(f"""
        kdb5_util create -s -P {SECRET}
        kadmin.local addprinc -pw {SECRET} alice
        kadmin.local addprinc -pw {SECRET} -kvno 3 kafka/n1
        systemd-run --unit kdc --property Type=forking krb5kdc
    """)
    admin.run("kinit alice", input=f"{SECRET}\n")


def install_keytab(node, *, version):
    entry = f"addent -password -p kafka/n1@{REALM} -k {version} -e aes256-cts-hmac-sha1-96\n{SECRET}\n"
    node.sudo("rm -f keytab; ktutil", input=f"{entry}wkt keytab\n")
    node.sudo("install -o yakt -m 600 keytab /etc/yakt/kafka.keytab")


def client(cluster, mode):
    return cluster.admin.run(f"{software.RUN_MODULE} tests.lifecycle.kerberos_client {mode}", check=False).strip()


def test_a_node_under_the_unit_accepts_tickets_and_no_replay_even_after_a_restart(hosts, new_wheel):
    if not all(shutil.which(name, path="/usr/sbin:/usr/bin") for name in ("krb5kdc", "kadmin.local", "kinit")):
        pytest.skip("a KDC is needed (Debian: apt-get install krb5-kdc krb5-admin-server krb5-user)")
    pytest.importorskip("gssapi", reason="gssapi is needed: .venv/bin/pip install gssapi")
    cluster = Cluster(hosts, has_brokers=False)
    cluster.nodes = ["n1"]
    node = hosts["n1"]
    tasks.set_up_by_apply(cluster, new_wheel)
    start_kdc(cluster.admin)
    node.sudo("cat > /etc/krb5.conf", input=_KRB5_CONF)

    file = cluster.admin.home / "cluster/n1/node.toml"
    listener = '[kafka]\nprotocol = "SASL_SSL"\nmechanisms = ["GSSAPI"]\n'
    file.write_text(file.read_text().replace("[kafka]\n", listener) + _TABLE)
    assert "/etc/yakt/kafka.keytab cannot be read" in cluster.operator.apply(status=1)
    install_keytab(node, version=3)
    cluster.operator.apply()

    # A container can make systemd leave its sandbox out, and this test would then show nothing.
    process = f"/proc/{node.sudo('systemctl show --value -p MainPID yakt').strip()}"
    assert "Seccomp:\t2" in node.sudo(f"cat {process}/status")
    assert node.sudo(f"touch /var/tmp/outside; ls -A {process}/root/var/tmp") == ""
    assert "Read-only" in node.sudo(f"touch {process}/root/etc/yakt/new", check=False)

    assert client(cluster, "login") == "DescribeAcls has failed with error 31"  # CLUSTER_AUTHORIZATION_FAILED
    cluster.ask("acl add cluster/ --principal User:alice --operation DESCRIBE")
    assert client(cluster, "login") == "served"

    node.sudo("systemctl restart yakt")
    cluster.wait_for("health", "ready=true")
    assert client(cluster, "replay") == "closed without an answer"
    assert "replay" in node.journal("yakt")
    assert client(cluster, "login") == "served"

    # For a key with another version than the KDC's, the node copies the keytab into a memfd.
    install_keytab(node, version=1)
    assert client(cluster, "login") == "served"
    assert node.sudo("systemctl show --value -p NRestarts yakt") == "0\n"
