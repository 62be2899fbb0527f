"""`detect_broker_crashes` with Kafka's own brokers, whose listeners use every security protocol."""

import re
import sys
import time

import attrs
import pexpect
import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.log_messages import BAD_CLIENTS
from yakt.lab.dev.releases import TRIED
from yakt.lab.dev.secure import simulated_certificate

pytestmark = [pytest.mark.processes, pytest.mark.slow]
PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
ABOUT_CLIENTS = re.compile("|".join(BAD_CLIENTS))


def detecting(config):
    """The sessions outlast the test, so every fencing is an early one."""
    controller = attrs.evolve(config.controller, detect_broker_crashes=True, broker_session_timeout_ms=600_000)
    return attrs.evolve(config, controller=controller, quorum=attrs.evolve(config.quorum, fetch_timeout_ms=4000))


def add_listeners(broker, keystore):
    listeners = ",".join(f"{name}://{broker.host}:{broker.port + 10 * index}" for index, name in enumerate(PROTOCOLS))
    login = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="wonderland";'
    broker.more = {
        **broker.more,
        "listeners": listeners,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": ",".join(["CONTROLLER:PLAINTEXT", *(f"{name}:{name}" for name in PROTOCOLS)]),
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": login,
        "listener.name.sasl_ssl.plain.sasl.jaas.config": login,
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(keystore),
    }


def text(cluster, line):
    return "\n".join(str(row.pairs) for row in cluster.ask(line).rows)


def wait_watched(cluster, *broker_ids):
    deadline = time.monotonic() + WAIT_S
    for broker_id in broker_ids:
        while not re.search(r"at ports \d+, \d+, \d+ and \d+", said := text(cluster, f"EXPLAIN broker/{broker_id}")):
            assert time.monotonic() < deadline, said
            time.sleep(0.1)


@pytest.mark.parametrize("version", [TRIED[-1], pytest.param(TRIED[0], marks=pytest.mark.before_release)])
def test_only_a_killed_broker_is_fenced_early_and_probes_leave_no_trace_in_the_logs(kafka_tools, tmp_path, version):
    certificate, keystore = simulated_certificate(tmp_path / "certs", None), tmp_path / "keystore.pem"
    keystore.write_text(certificate.with_suffix(".key").read_text() + certificate.read_text())
    with running_cluster([version] * 2, tmp_path, kafka_tools, detecting, has_brokers_up=False) as cluster:
        for broker_id in (11, 12):
            add_listeners(cluster.broker(broker_id), keystore)
        cluster.start(11, 12)
        wait_watched(cluster, 11, 12)

        cluster.pause(11)
        time.sleep(5)
        cluster.start(11)
        cluster.kill(cluster.leader())
        cluster.leader()
        wait_watched(cluster, 12, 11)
        for broker_id in (11, 12):
            assert "was fenced" not in text(cluster, f"HISTORY broker/{broker_id} say=true")

        cluster.kill(11)
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"])
        assert "the process of broker 11 ended" in text(cluster, "HISTORY broker/11")

        cluster.start(11)
        wait_watched(cluster, 11)
        cluster.terminate(11)
        assert text(cluster, "HISTORY broker/11").count("the process of broker 11 ended") == 1
        for broker_id in (11, 12):
            assert not ABOUT_CLIENTS.findall(cluster.broker(broker_id).log_path.read_text())


@pytest.mark.before_release
def test_a_secure_dev_cluster_fences_a_killed_broker_at_once(kafka_tools, tmp_path):
    version = kafka_tools(TRIED[-1]).release.version
    words = ("--secure", "--brokers", "3", "--kafka-version", version, "--base-port", "0", "--data", str(tmp_path))
    dev = pexpect.spawn(
        sys.executable, ["-m", "yakt", "dev", *words], encoding="utf-8", timeout=WAIT_S, dimensions=(50, 300)
    )
    dev.logfile_read = sys.stdout
    try:
        dev.expect_exact("Kafka clients log in at")
        deadline = time.monotonic() + WAIT_S
        dev.sendline("explain broker/11")
        while dev.expect(["Crash detection works", "Crash detection does not", "is fenced:", "Only the active"]):
            assert time.monotonic() < deadline
            dev.sendline("explain broker/11")
        dev.sendline("kill 11")
        awaited = ["has detected that broker 11 crashed", "broker 11 was fenced"]
        while awaited:
            del awaited[dev.expect_exact(awaited)]
        dev.sendline("quit")
        dev.expect(pexpect.EOF)
    finally:
        dev.close(force=True)
    assert not ABOUT_CLIENTS.findall((tmp_path / "broker12.log").read_text())
