"""Several listeners, initial topics, fixed ports, settings and SASL mechanisms of `KafkaCluster`."""

import os
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from tests.lab.broker.benchmark import children_of
from tests.lab.broker.confluent import write
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire, free_ports
from yakt.lab.broker import apis
from yakt.lab.broker.messages.groups import FindCoordinatorRequest
from yakt.lab.dev.configs import dev_configs
from yakt.testing import KafkaCluster, KafkaClusterError

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PROTOCOLS = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]


@pytest.fixture(scope="module")
def first_port():
    return free_ports(8)


@pytest.fixture(scope="module")
def cluster(first_port):
    if shutil.which("openssl") is None:
        pytest.skip("openssl is not installed")
    config = {"KAFKA_NUM_PARTITIONS": "3", "log.retention.ms": -1, "ssl.client.auth": "required"}
    topics = {"t": 1, "orders": 6, "default": None}
    with KafkaCluster(
        2, security_protocol=PROTOCOLS, port=first_port, topics=topics, config=config, timeout=WAIT_S
    ) as opened:
        yield opened


def test_initial_topics_are_ready_for_the_first_request(cluster):
    with Wire(cluster.address(11)) as wire:
        found = {topic.name: topic.partitions for topic in wire.metadata("t", "orders", "default").topics}
    assert {name: len(partitions) for name, partitions in found.items()} == {"t": 1, "orders": 6, "default": 3}
    with Wire(cluster.address(found["orders"][0].leader_id)) as leader:
        assert leader.produce("orders", encoded(b"a")) == (0, 0)


@pytest.mark.parametrize("index", range(4), ids=PROTOCOLS)
def test_a_client_is_told_only_the_addresses_of_its_own_listener(cluster, first_port, index):
    protocol, ports = PROTOCOLS[index], {11: first_port + 2 * index, 12: first_port + 2 * index + 1}
    settings = cluster.client_config(security_protocol=protocol)
    assert settings["bootstrap.servers"] == ",".join(f"127.0.0.1:{port}" for port in ports.values())
    assert cluster.address(12, security_protocol=protocol) == f"127.0.0.1:{ports[12]}"
    admin = AdminClient(settings)
    assert {key: one.port for key, one in admin.list_topics(timeout=WAIT_S).brokers.items()} == ports
    assert {one.id: one.port for one in admin.describe_cluster().result(WAIT_S).nodes} == ports

    assert write(cluster.client_config(), value=protocol) is None
    consumer = confluent_kafka.Consumer(settings | {"group.id": protocol, "auto.offset.reset": "earliest"})
    consumer.subscribe(["t"])
    while consumer.poll(WAIT_S).value() != protocol.encode():
        pass
    consumer.close()
    coordinator = admin.describe_consumer_groups([protocol])[protocol].result(WAIT_S).coordinator
    assert coordinator.port == ports[coordinator.id]


def test_each_listener_keeps_its_own_rules_also_after_a_restart(cluster):
    cluster.kill(11, 12)
    cluster.start(11, 12)
    with Wire(cluster.address(11, security_protocol="SASL_PLAINTEXT")) as wire:
        assert wire.metadata() is None
    with_certificate = cluster.client_config(security_protocol="SSL")
    assert write(with_certificate) is None
    assert write({key: value for key, value in with_certificate.items() if "ssl.ca." in key or "ssl." not in key})
    assert write(cluster.client_config(security_protocol="SASL_SSL")) is None


def test_listeners_and_accepted_settings_are_shown(cluster, first_port):
    admin = AdminClient(cluster.client_config())
    broker, topic = (
        {key: one.value for key, one in admin.describe_configs([resource])[resource].result(WAIT_S).items()}
        for resource in (ConfigResource("broker", "11"), ConfigResource("topic", "t"))
    )
    expected = [f"{protocol}://127.0.0.1:{first_port + 2 * index}" for index, protocol in enumerate(PROTOCOLS)]
    assert broker["advertised.listeners"].split(",") == expected
    assert (broker["num.partitions"], broker["log.retention.ms"], topic["retention.ms"]) == ("3", "-1", "-1")


def test_a_user_has_only_the_scram_mechanisms_that_were_stored(cluster):
    cluster.client.ask("SCRAM SET", "carol", password="secret", mechanism="SCRAM-SHA-256")
    carol = cluster.client_config(security_protocol="SASL_PLAINTEXT")
    carol |= {"sasl.username": "carol", "sasl.password": "secret"}
    outcomes = [write(carol | {"sasl.mechanism": one}) for one in ("SCRAM-SHA-256", "PLAIN", "SCRAM-SHA-512")]
    assert outcomes == [None, None, "_AUTHENTICATION"]


@pytest.mark.external
def test_any_kcat_can_log_in_as_the_manual_advises(cluster):
    if shutil.which("kcat") is None:
        pytest.skip("kcat is not installed")
    default = cluster.client_config(security_protocol="SASL_PLAINTEXT")["sasl.mechanism"]
    page = (Path(__file__).parents[2] / "docs" / "testing.md").read_text()
    assert f"The default mechanism is {default}." in page
    assert 'client_config(mechanism="PLAIN")' in page
    settings = cluster.client_config(security_protocol="SASL_PLAINTEXT", mechanism="PLAIN")
    options = [f"-X{key}={value}" for key, value in settings.items()]
    listed = subprocess.run(["kcat", "-L", "-m", "100", *options], capture_output=True, text=True, check=True)
    assert 'topic "orders" with 6 partitions' in listed.stdout


def test_scram_refuses_a_name_that_is_not_ascii_and_plain_accepts_it():
    with KafkaCluster(1, security_protocol="SASL_PLAINTEXT", users={"zoë": "secret"}, timeout=WAIT_S) as cluster:
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
            assert write(cluster.client_config(mechanism=mechanism)) == "_AUTHENTICATION"
        assert "only ASCII user names" in cluster.logs()
        assert write(cluster.client_config()) is None
        with pytest.raises(ValueError, match="no listener with security_protocol='SSL'; choose from SASL_PLAINTEXT"):
            cluster.client_config(security_protocol="SSL")


def test_each_protocol_has_an_advertised_listener_after_those_on_loopback():
    port = free_ports(4)
    protocols = ["SASL_PLAINTEXT", "PLAINTEXT"]
    with KafkaCluster(1, security_protocol=protocols, advertise="localhost", port=port, timeout=WAIT_S) as cluster:
        assert cluster.client_config()["security.protocol"] == "SASL_PLAINTEXT"
        assert (cluster.bootstrap_servers, cluster.advertised_servers) == (f"127.0.0.1:{port}", f"localhost:{port + 2}")
        outside = cluster.client_config(security_protocol="PLAINTEXT", advertised=True)
        assert outside["bootstrap.servers"] == f"localhost:{port + 3}"
        for host, number in (("127.0.0.1", port + 1), ("localhost", port + 3)):
            with Wire(f"127.0.0.1:{number}") as wire:
                wire.coordinator("g")
                found = wire.ask(apis.FIND_COORDINATOR, FindCoordinatorRequest(coordinator_keys=("g",)))
                assert {(one.host, one.port) for one in (*found.coordinators, *wire.metadata().brokers)} == {
                    (host, number)
                }


def test_a_failed_start_leaves_nothing_behind_and_the_ports_can_be_used_again(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    port, before = free_ports(4), children_of(os.getpid())
    arguments = {"security_protocol": ["PLAINTEXT", "SASL_PLAINTEXT"], "port": port, "timeout": WAIT_S}
    message = rf"^broker 12 cannot listen on port {port + 3} \(SASL_PLAINTEXT\): .*in use; .*choose another port="
    with socket.create_server(("127.0.0.1", port + 3)), pytest.raises(KafkaClusterError, match=message):
        KafkaCluster(2, **arguments).open()
    with pytest.raises(ValueError, match=r"topics: a_b cannot be created: .*collides"):
        KafkaCluster(2, topics=["a.b", "a_b"], **arguments).open()
    assert (children_of(os.getpid()), list(tmp_path.iterdir())) == (before, [])
    with KafkaCluster(2, topics=["t"], **arguments) as cluster:
        assert write(cluster.client_config()) is None


def test_the_nodes_keep_clear_of_the_fixed_ports(tmp_path):
    for _ in range(3):
        [node] = dev_configs(tmp_path, nodes=1, base_port=0, avoid=range(10_000, 28_001))
        assert node.peer.listen.port > 28_500
