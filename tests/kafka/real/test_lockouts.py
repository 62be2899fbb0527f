"""A running broker is not fenced by a leader that it cannot reach, or because its password changes."""

import time

import attrs
import pytest

from tests.kafka.lab.cluster import SESSION_MS, running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.real.secure_cluster import PASSWORDS, User, for_known_users, secure_broker
from tests.support.loopback import refusing_address
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


@pytest.fixture
def closed_port():
    with refusing_address() as unused:
        yield unused


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_a_broker_stays_unfenced_until_its_credential_is_deleted(kafka_tools, version, tmp_path, certs, closed_port):
    def configure(config):
        config = for_known_users(config, certs)
        kafka = attrs.evolve(config.kafka, advertised=closed_port) if config.node.id == 3 else config.kafka
        # An election after the password has changed would lock the broker out, so a busy machine must not cause one.
        quorum = attrs.evolve(config.quorum, kraft_version=1, fetch_timeout_ms=4000)
        return attrs.evolve(config, kafka=kafka, quorum=quorum)

    with running_cluster([version], tmp_path, kafka_tools, configure, has_brokers_up=False) as cluster:
        broker = cluster.broker(11)
        secure_broker(broker, certs, "SCRAM-SHA-512")
        for user in ("broker", "admin"):
            cluster.ask(f'SCRAM SET {user} password="{PASSWORDS[user]}" mechanism=SCRAM-SHA-512')
        cluster.ask("ACL ADD cluster/ principal=User:broker operation=CLUSTER_ACTION")
        cluster.ask("QUORUM TRANSFER to=1")
        cluster.start(11)
        history = cluster.ask("HISTORY broker/11").rows
        admin = User("admin", ("--bootstrap-server", broker.address), certs, cluster.tools())

        def check_serving(topic):
            assert admin.run("topics", "--create", "--topic", topic).status == 0
            admin.run("console-producer", "--topic", topic, stdin="one\n")
            assert admin.run("get-offsets", "--topic", topic).out.split() == [f"{topic}:0:1"]
            assert cluster.ask("HISTORY broker/11").rows == history

        eventually(lambda: cluster.ask("QUORUM TRANSFER to=3").pairs["leader"] == 3)
        eventually(lambda: f"node 3 (advertised as {closed_port}) handed over" in str(cluster.ask("HEALTH").pairs))
        assert "no broker has reached it" in cluster.processes.node(3).log_path.read_text()
        check_serving("after-handover")

        changed = cluster.ask("SCRAM SET broker password=new mechanism=SCRAM-SHA-512")
        assert "cannot reconnect with the old password" in changed.pairs["warning"]
        time.sleep(SESSION_MS / 1000 + 1)  # Nothing may happen for longer than a session.
        check_serving("after-password")

        cluster.ask("SCRAM DELETE broker")
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"])
        cluster.kill(11)
