"""A company's certificates, tiered storage, Connect and MirrorMaker come to a running cluster, as the manual says."""

import faulthandler
import re
from collections import Counter

import pytest

from tests.kafka.lab import tiered
from tests.kafka.lab.extra_jars import CONNECT_RELEASE, find_tiered_storage
from tests.lifecycle import application, company_ca, company_programs, logins, software, tasks
from tests.lifecycle.cluster import BROKERS, WAIT_S, Cluster
from tests.lifecycle.logins import PAGE
from tests.support import manual
from tests.support.polling import eventually
from yakt.ops.directory import merging
from yakt.ops.directory.broker_files import properties_in

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]
QUICK_ROLL = "-- --canary 0"
LISTENERS = "A listener for applications"
DENIED = "TOPIC_AUTHORIZATION_FAILED"
ARCHIVE = "/mnt/archive"


def set_properties(cluster, host, properties):
    file = cluster.admin.home / "cluster" / host / "server.properties"
    text = file.read_text()
    for key, value in properties.items():
        text = merging.with_property(text, key, value)
    file.write_text(text)


def apply_as_in(cluster, script, options=QUICK_ROLL):
    """Type a script of the manual, and give its `yakt apply` further options."""
    printed = cluster.operator.type(script.replace("yakt apply cluster", f"yakt apply cluster {options}"))
    assert "All hosts match the directory." in printed
    assert "PRIVATE KEY" not in printed
    return printed


def set_up(cluster, wheel):
    operator = cluster.operator
    kafka = software.find_kafka(CONNECT_RELEASE)
    cluster.nodes = list(BROKERS)
    for host in BROKERS:
        software.install_kafka(cluster.hosts[host], kafka)
    software.install_kafka_programs(cluster.hosts["shop"], kafka)
    tasks.use_apply(cluster, wheel)
    operator.type("yakt init cluster --hosts b1,b2,b3 --brokers b1,b2,b3 --release-version 4.3", after="")
    operator.change("operations.md", "2. Start the servers", 1)

    cluster.hosts["shop"].add_service("shop", f"{software.APPLICATION} write")
    operator.follow_printed(operator.type("yakt init cluster --add-clients shop"))
    cluster.ask(f"topic create {application.TOPIC} partitions={application.PARTITIONS}")
    cluster.hosts["shop"].sudo("systemctl start shop")


def add_listeners(cluster):
    """The brokers' first certificates from the company end within two weeks."""
    operator = cluster.operator
    company_ca.create(cluster.admin)
    [properties] = manual.scripts(PAGE, LISTENERS, "properties")
    for host in BROKERS:
        company_ca.issue(cluster.admin, host, days=10)
        set_properties(cluster, host, properties_in(properties.replace("b1", host)))
    operator.follow_manual(PAGE, LISTENERS, 0)
    assert "a-listener-for-applications" not in apply_as_in(cluster, manual.scripts(PAGE, LISTENERS)[1])


def log_in_at_listeners(cluster):
    company_ca.issue(cluster.admin, "billing", subject="/O=Example/CN=billing")
    cluster.operator.follow_manual(PAGE, "Log in with a company's certificate")
    logins.start_producer(cluster, "billing", "Log in with a company's certificate", "billing.crt", "billing.key")
    cluster.operator.follow_manual(PAGE, "Log in with a password")
    logins.start_producer(cluster, "search", "Log in with a password")

    # The company's certificate for a machine called admin logs in, but is no super user.
    company_ca.issue(cluster.admin, "admin")
    login = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=company-ca.pem\n"
    login += "ssl.keystore.type=PEM\nssl.keystore.location=admin.pem\n"
    cluster.admin.run("cat admin.key admin.crt > admin.pem; cat > admin.properties", input=login)
    cluster.ask("topic list --bootstrap-server b1:9093 --command-config admin.properties", check=False)
    eventually(lambda: "Principal = User:company:CN=admin is Denied" in cluster.hosts["b1"].journal("kafka"), pause_s=2)


def renew_key_store(cluster):
    assert re.search("warning.*apps.pem", cluster.operator.apply("--dry-run"))
    for host in BROKERS:
        company_ca.issue(cluster.admin, host)
    [script] = manual.scripts(PAGE, "Renew the listeners' key store")
    assert not re.search("warning.*apps.pem", apply_as_in(cluster, script))
    for host in BROKERS:
        check_certificate(cluster, host)


def check_certificate(cluster, host):
    """Both listeners present the newest certificate."""
    for port in (9093, 9094):
        presented = cluster.admin.run(f"openssl s_client -connect {host}:{port} < /dev/null", check=False)
        assert (cluster.admin.home / f"{host}.crt").read_text() in presented


def tiered_properties(broker_id):
    [properties] = manual.scripts("kafka.md", "Tiered storage", "properties")
    return properties_in(properties.replace("broker11", f"broker{broker_id}"))


def add_storage_plugin(cluster):
    of_lab = tiered.tiered_properties(find_tiered_storage(CONNECT_RELEASE), ARCHIVE)
    of_plugin = {key: value for key, value in of_lab.items() if not re.search("rlmm|metadata|system", key)}
    cluster.admin.run(f"mkdir -m 777 {ARCHIVE}")
    for host in BROKERS:
        set_properties(cluster, host, of_plugin)


def forget_login_of_tiered_storage(cluster):
    """The first broker stops after two minutes, and the roll restarts no other."""
    for broker_id, host in enumerate(BROKERS, 11):
        without_login = {key: value for key, value in tiered_properties(broker_id).items() if "rlmm" not in key}
        set_properties(cluster, host, without_login)

    assert "broker 11 was back after its restart, but has not kept running" in cluster.operator.apply(status=5)
    changed = [host for host in BROKERS if "remote.log" in cluster.hosts[host].sudo("cat /etc/kafka/server.properties")]
    assert changed == ["b1"]
    cluster.operator.follow_manual("kafka.md", "If tiered storage stops a broker")


def enable_tiered_storage(cluster):
    [key] = manual.scripts("kafka.md", "Tiered storage", "toml")
    for broker_id, host in enumerate(BROKERS, 11):
        set_properties(cluster, host, tiered_properties(broker_id))
        file = cluster.admin.home / "cluster" / host / "node.toml"
        file.write_text(file.read_text().replace("[controller]\n", f"[controller]\n{key}"))
    [script] = manual.scripts("kafka.md", "Tiered storage")
    assert "broker 11: watching its tiered storage for 135 s" in apply_as_in(cluster, script)

    # From here on, the first records can only be read from the archive.
    first_segments = f"b?/var/lib/kafka/data/*/{application.TOPIC}-?/{0:020}.log"
    assert list(cluster.hosts.directory.glob(first_segments))
    cluster.ask(f"config set topic/{application.TOPIC} local.retention.ms=1 segment.ms=120000 file.delete.delay.ms=0")
    eventually(lambda: not list(cluster.hosts.directory.glob(first_segments)), within_s=WAIT_S, pause_s=2)


def add_broker(cluster):
    """The new broker gets all settings and the company's CA. Only its own key store is left to the operator."""
    operator = cluster.operator
    software.install_kafka(cluster.hosts["b4"], software.find_kafka(CONNECT_RELEASE))
    init, apply = manual.scripts("operations.md", "Add brokers and applications")[0].splitlines()
    printed = " ".join(operator.type(init).split())
    assert "b4/apps.pem" in printed
    assert "decide on these settings" not in printed

    company_ca.issue(cluster.admin, "b4")
    operator.type("(umask 077; cat b4.key b4.crt > cluster/b4/apps.pem)")
    assert ": restart" not in apply_as_in(cluster, apply)
    check_certificate(cluster, "b4")

    # The new broker uploads segments, which needs the clients of its metadata manager.
    archive = tiered.Archive(cluster.hosts.shared / "archive")
    configs = " ".join(f"config.{config}" for config in tiered.ARCHIVE_AT_ONCE.split())
    cluster.ask(f"topic create billing.archive assignment=[[14,11,12],[11,12,14],[12,14,11]] {configs}")
    cluster.hosts["shop"].sudo(f"systemd-run --unit archive {software.APPLICATION} write billing billing.archive")
    eventually(lambda: archive.segments("billing.archive"), within_s=WAIT_S)
    cluster.hosts["shop"].sudo("systemctl stop archive")


def remove_programs(cluster):
    """Their topics stay, so each later roll shows that those have enough replicas."""
    for name in ("connect", "lag", "old", "new", "registry"):
        logins.remove(cluster, name)


def rotate_ca(cluster):
    """The applications on the two listeners get no new files, and do not restart."""
    cluster.operator.change("certificates.md", "Rotate the CA", options=QUICK_ROLL)


def take_access_away(cluster):
    """A personal administrator locks out the running application, and reads its records. Then she leaves too."""
    operator = cluster.operator
    host = cluster.hosts["shop"]
    grant, variables = manual.scripts(PAGE, "Personal administrators")
    logins.install(cluster, "alice", operator.type(grant))
    cluster.admin.run("sudo install -D -o operator -m 600 -t /etc/kafka-clients/alice cluster/clients/alice/*")
    as_alice = re.sub(r"\bn(\d):", r"b\1:", variables)

    operator.type(manual.scripts(PAGE, "Take access away")[0], after=as_alice)
    cluster.producers.remove("shop")
    # The refusal either fails a delivery, or ends the application at its next record.
    eventually(lambda: DENIED in f"{cluster.results('shop')[-1]} {host.journal('shop')}", pause_s=2)
    host.sudo("systemctl stop shop")
    results = cluster.results("shop")
    assert {result for result, _, _ in results} - {DENIED} == {"OK"}
    acknowledged = [value for result, _, value in results if result == "OK"]
    stored = Counter(logins.read(cluster, "alice", application.TOPIC))
    assert [value for value in acknowledged if stored[value] != 1] == []
    print(f"All {len(acknowledged)} acknowledged records of shop were read back.")

    logins.remove(cluster, "alice")
    assert "FORBIDDEN" in cluster.admin.run(f"{as_alice}\nyakt acl list", check=False)


STAGES = (
    add_listeners,
    log_in_at_listeners,
    renew_key_store,
    add_storage_plugin,
    forget_login_of_tiered_storage,
    enable_tiered_storage,
    add_broker,
    company_programs.run_connect,
    company_programs.see_lag,
    company_programs.run_mirror_maker,
    company_programs.run_registry,
    remove_programs,
    rotate_ca,
    take_access_away,
)


def test_a_company_brings_its_certificates_and_programs_and_no_record_is_lost(hosts, new_wheel):
    faulthandler.cancel_dump_traceback_later()  # This test is long, and each of its waits has a limit.
    cluster = Cluster(hosts, has_brokers=True)
    set_up(cluster, new_wheel)
    cluster.wait_for_writes()
    for stage in STAGES:
        stage(cluster)
        for name in cluster.producers:
            cluster.wait_for_writes(name)
        print("Done:", stage.__name__, flush=True)
    for name in cluster.producers:
        print(f"All {cluster.check_records(name)} records of {name} were acknowledged, and are stored once.")
