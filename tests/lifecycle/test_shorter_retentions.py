"""Retentions that no file shows, on hosts with real brokers. `yakt apply` must ask, and all records must survive."""

import faulthandler
import re
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.lifecycle import application, software, tasks
from tests.lifecycle.cluster import BROKERS, WAIT_S, Cluster
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]
QUICK_ROLL = "-- --canary 0"
FIRST_SETTINGS = """
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
log.retention.ms=${env:RETENTION_MS}
# A broker deletes before it can be asked, as one does that needs long to start.
log.initial.task.delay.ms=0
log.retention.check.interval.ms=200
"""
YEAR_MS = 365 * 86_400_000
MONTH_MS = 30 * 86_400_000
OLD_RECORDS = 99
WRITE_OLD_RECORDS = f"""
import time
from tests.lifecycle import application

def write(topic, settings):
    producer = application.Producer(settings | {{"enable.idempotence": True, "max.in.flight": 1}})
    for number in range({OLD_RECORDS}):
        producer.produce(topic, str(number), partition=number % 3, timestamp=int(time.time() * 1000) - 2 * {MONTH_MS})
    producer.flush()

application.write = write
application.main("write")
"""


def set_service(cluster, retention_ms, options=""):
    text = f"[Service]\nEnvironment=RETENTION_MS={retention_ms}\nExecStart=\nExecStart={software.BROKER} {options}\n"
    for host in BROKERS:
        script = "install -D -m 644 /dev/stdin /etc/systemd/system/kafka.service.d/own.conf; systemctl daemon-reload"
        cluster.hosts[host].sudo(script, input=text)


def install_kafka(cluster, version):
    for host in BROKERS:
        software.install_kafka(cluster.hosts[host], software.find_kafka(version))
        # Formatting reads the settings too, but without the service's environment.
        cluster.hosts[host].sudo(f"sed -i '1a export RETENTION_MS={YEAR_MS}' /opt/kafka/bin/kafka-storage.sh")


def set_up(cluster, wheel, version):
    operator = cluster.operator
    cluster.nodes = list(BROKERS)
    install_kafka(cluster, version)
    set_service(cluster, YEAR_MS)
    tasks.use_apply(cluster, wheel)
    release = version.rpartition(".")[0]
    operator.type(f"yakt init cluster --hosts b1,b2,b3 --brokers b1,b2,b3 --release-version {release}", after="")
    cluster.admin.run("tee -a cluster/b?/server.properties", input=FIRST_SETTINGS)
    operator.apply(f"--wheel dist/{wheel.file.name}")

    cluster.hosts["shop"].add_user("shop")
    operator.follow_printed(operator.type("yakt init cluster --add-clients shop"))
    cluster.ask(f"topic create {application.TOPIC} partitions={application.PARTITIONS}")
    cluster.hosts["shop"].sudo(f"{software.RUN_MODULE.removesuffix('-m')} -c {shlex.quote(WRITE_OLD_RECORDS)}")


def processes(cluster):
    return [cluster.hosts[host].sudo("systemctl show --value -p MainPID kafka").strip() for host in BROKERS]


def apply_until_stopped(cluster):
    """Only the first broker gets the change. Returns the message."""
    _, *others = processes(cluster)
    printed = cluster.operator.apply(QUICK_ROLL, status=5)
    assert (
        "b1: broker 11: it keeps less than the plan has announced: log.retention.ms is 30 days instead of 365"
        in printed
    )
    assert processes(cluster) == ["0", *others]
    assert "disabled" in cluster.hosts["b1"].sudo("systemctl is-enabled kafka || true")
    print("Deletions on b1 so far:", cluster.hosts["b1"].journal("kafka").count("ms breach"))
    return printed


def follow_advice(cluster, printed):
    assert "count=0" in cluster.ask(re.search(r"Check that `yakt (.*?)` lists nothing", printed)[1])
    host, directory = re.search(r"On (\S+), move everything out of (\S+)\.\n", printed).groups()
    cluster.hosts[host].sudo(f"find {directory} -mindepth 1 -maxdepth 1 -exec mv -t $(mktemp -d -p /var/tmp) {{}} +")
    apply_to_all(cluster, re.search(r"Repeat the command with (--empty-disk \w+)", printed)[1])


def apply_to_all(cluster, options=""):
    """The run restarts all brokers, and elects the preferred leaders, from which all records are then read."""
    before = processes(cluster)
    printed = cluster.operator.apply(f"{options} {QUICK_ROLL}")
    assert "keeps less" not in printed
    assert "could not be asked" not in printed
    assert all(old != new for old, new in zip(before, processes(cluster), strict=True))

    def elect():
        cluster.ask(f"partition elect --topic {application.TOPIC}", check=False)
        return set(re.findall(r" leader=(\d+)", cluster.ask(f"partition list --topic {application.TOPIC}")))

    eventually(elect, lambda leaders: len(leaders) == len(BROKERS), within_s=WAIT_S, pause_s=2)
    values = cluster.hosts["shop"].sudo(f"{software.APPLICATION} read").split()
    assert sorted(map(int, values)) == list(range(OLD_RECORDS))
    print(f"All {OLD_RECORDS} records were read back.", flush=True)


def check_rejected_defaults(cluster):
    without_prediction = "\ndef harms(plan):\n    return iter(())\n"
    cluster.admin.sudo(
        "cat >> /opt/yakt/lib/*/site-packages/yakt/ops/apply/checks/voided_defaults.py", input=without_prediction
    )
    cluster.ask(f"config set broker/ log.retention.ms={YEAR_MS} num.replica.fetchers=2")
    set_service(cluster, MONTH_MS)
    cluster.admin.run("tee -a cluster/b?/server.properties", input="num.replica.fetchers=8\n")
    printed = apply_until_stopped(cluster)

    cluster.admin.run("sed -i /^num.replica.fetchers=8/d cluster/b?/server.properties")
    set_service(cluster, YEAR_MS)
    follow_advice(cluster, printed)
    cluster.ask("config delete broker/ log.retention.ms")


def check_override(cluster):
    set_service(cluster, YEAR_MS, f"--override log.retention.ms={MONTH_MS}")
    printed = apply_until_stopped(cluster)
    assert "The broker stays stopped" in apply_until_stopped(cluster)
    set_service(cluster, YEAR_MS)
    assert "would delete what it has deleted" in apply_until_stopped(cluster)
    follow_advice(cluster, printed)


def check_environment(cluster):
    """The correction comes from a copy of the directory that has not seen the stop."""
    set_service(cluster, MONTH_MS)
    cluster.admin.run("cp -a cluster other")
    apply_until_stopped(cluster)
    cluster.admin.run("mv cluster first && mv other cluster")
    set_service(cluster, YEAR_MS)
    before = processes(cluster)
    printed = cluster.operator.apply(QUICK_ROLL, status=5)
    assert "a run from another copy of the directory has stopped it" in printed
    assert processes(cluster) == before
    follow_advice(cluster, printed)


def check_healthy_run(cluster):
    """One run has a renewal, the newest Kafka, a deliberate shortening, a slow broker and a failover."""
    install_kafka(cluster, NEWEST)
    cluster.admin.run("yakt init cluster --renew")
    cluster.admin.run(f"sed -i 's/^log.retention.ms=.*/log.retention.ms={6 * MONTH_MS}/' cluster/b?/server.properties")
    first, *_ = processes(cluster)

    def disturb():
        eventually(lambda: processes(cluster)[0] not in ("0", first), within_s=WAIT_S, pause_s=1)
        cluster.hosts["b1"].sudo("until ss -Hltp | grep java; do sleep 0.1; done; systemctl kill -s STOP kafka")
        cluster.hosts[cluster.leader()].sudo("systemctl kill -s KILL yakt; systemctl restart yakt")
        cluster.hosts["b1"].sudo("sleep 8; systemctl kill -s CONT kafka")

    with ThreadPoolExecutor() as threads:
        disturbance = threads.submit(disturb)
        apply_to_all(cluster)
        disturbance.result()


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_a_broker_that_keeps_less_is_stopped_and_gets_its_records_back(hosts, new_wheel, version):
    faulthandler.cancel_dump_traceback_later()
    cluster = Cluster(hosts, has_brokers=True)
    set_up(cluster, new_wheel, version)
    check_rejected_defaults(cluster)
    check_override(cluster)
    check_environment(cluster)
    check_healthy_run(cluster)
