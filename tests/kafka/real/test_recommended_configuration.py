"""The configuration that the manual recommends and its example policies, with real brokers, TLS and passwords.

CI starts that configuration in test_init.py.
"""

import re
from contextlib import closing, contextmanager

import attrs
import pytest
from confluent_kafka import Producer

from tests.kafka.lab import load
from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.delayed_commit import CommitDelay
from tests.kafka.lab.hanging_disk import HangingDisk, skip_unless_disks_can_hang
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.kafka.lab.streams import JavaClients
from tests.kafka.real.secure_cluster import User, for_known_users, secure_broker
from tests.kafka.real.secure_writes import MECHANISM, PARTITIONS, add_users, checked_writes, login_of
from tests.ops.roll.rolls import Rolls
from tests.support.cluster import steady
from tests.support.polling import eventually
from tests.support.recipes import controller_of, production_settings, raise_feature_levels, timeouts
from yakt.errors import RefusedError
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs, for_brokers

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]
BROKERS = (11, 12, 13)
LIBRDKAFKA_ROWS = "all producers|librdkafka[^|]*"
"""These include the row for idempotent producers, which transactional ones are too."""


class Stage:
    """The cluster. Each broker has a second listener, behind a proxy that can delay a commit."""

    def __init__(self, cluster, certs, delay):
        self.cluster, self.certs, self.delay = cluster, certs, delay
        add_users(cluster)
        _, ports = for_brokers(dev_configs(certs, nodes=1, base_port=0), len(BROKERS))
        for broker in map(cluster.broker, BROKERS):
            port = ports[broker.id]
            broker.more = {**timeouts("brokers"), "broker.heartbeat.interval.ms": "2000"}
            secure_broker(broker, certs, MECHANISM)
            self.proxy = f"127.0.0.1:{delay.proxy(port)}"
            broker.more["listeners"] += f",PROXIED://127.0.0.1:{port}"
            broker.more["advertised.listeners"] += f",PROXIED://{self.proxy}"
            broker.more["listener.security.protocol.map"] += ",PROXIED:SASL_PLAINTEXT"
            jaas = "listener.name.{}.scram-sha-512.sasl.jaas.config".format
            broker.more[jaas("proxied")] = broker.more[jaas("clients")]
        self.disk = HangingDisk.of_broker(cluster.broker(12))
        cluster.start(*BROKERS)
        self.admin = User("admin", ("--bootstrap-server", cluster.bootstrap), certs, cluster.tools())
        self.login = login_of("admin", certs)

    def properties(self, settings):
        settings = timeouts("all producers|Java") | settings
        return self.admin.write_properties("".join(f"{key}={value}\n" for key, value in settings.items()))

    def write(self, topic, value, key=None):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, **self.login})
        producer.produce(topic, value, key)
        assert producer.flush(WAIT_S) == 0

    def read(self, topic):
        return [value for _, _, value in load.read_all(self.cluster.bootstrap, topic, **self.login)]


@contextmanager
def admin_certificate(directory):
    """The fixture `certs`, for a whole module."""
    with pytest.MonkeyPatch.context() as patch:
        for name, file in {"YAKT_CA": "ca.pem", "YAKT_CERT": "admin.pem", "YAKT_KEY": "admin.key"}.items():
            patch.setenv(name, str(directory / "certs" / file))
        yield directory / "certs"


@pytest.fixture(scope="module")
def shared(kafka_tools, tmp_path_factory):
    def configure(config):
        return for_known_users(steady(attrs.evolve(config, controller=controller)), certs, BROKERS)

    skip_unless_disks_can_hang()
    controller = controller_of(production_settings())
    directory = tmp_path_factory.mktemp("recommended")
    with (
        admin_certificate(directory) as certs,
        closing(CommitDelay()) as delay,
        running_cluster([NEWEST] * 3, directory, kafka_tools, configure, has_brokers_up=False) as cluster,
    ):
        yield Stage(cluster, certs, delay)
        processes.kill_all(cluster.processes.brokers.values())


@pytest.fixture
def stage(shared):
    """Each test repeats the recipe."""
    raise_feature_levels(lambda line: shared.cluster.ask(line).pairs)
    return shared


def test_the_feature_levels_are_those_that_kafka_gives_a_new_cluster(stage):
    mapping = re.findall(r"(?m)^([\w.]+)=(\d+)", stage.cluster.tools()("storage", "version-mapping"))
    levels = {row.pairs["name"]: str(row.pairs["level"]) for row in stage.cluster.ask("FEATURE LIST").rows}
    assert levels == dict(mapping) | {"kraft.version": "0"}  # as for any static quorum


@pytest.mark.parametrize(
    ("client", "is_raised", "exposed"),
    [
        ("Java", True, []),
        ("librdkafka", True, ["aborted"]),
        ("Java", False, ["aborted"]),
    ],
)
def test_a_delayed_commit_exposes_aborted_records_only_where_the_manual_warns(stage, client, is_raised, exposed):
    topic = f"{client}-{is_raised}"
    if not is_raised:
        stage.cluster.ask("FEATURE SET transaction.version=0 downgrade=safe")
    stage.cluster.ask(f"TOPIC CREATE {topic}")
    stage.write(topic, "first")  # All three brokers then know the topic, and so the feature level too.
    settings = {"bootstrap.servers": stage.proxy, "security.protocol": "SASL_PLAINTEXT", "transactional.id": topic}
    if client == "Java":
        with closing(JavaClients(stage.cluster.releases[0])) as java:
            java.open(stage.properties(settings))
            stage.delay.commit_and_abort(java, topic)
    else:
        stage.delay.commit_and_abort(Producer(stage.login | timeouts(LIBRDKAFKA_ROWS) | settings), topic)
    stage.write(topic, "last")  # Nobody can read this before both transactions have ended.
    values = eventually(lambda: stage.read(topic), lambda values: "last" in values)
    assert values == ["first", "committed", *exposed, "last"]


def test_kafka_streams_joins_by_a_foreign_key(stage, tmp_path):
    for topic in ("customers", "purchases", "joined"):
        stage.cluster.ask(f"TOPIC CREATE {topic}")
    stage.write("customers", "Ann", key="c1")
    stage.write("purchases", "c1", key="p1")
    with closing(JavaClients(stage.cluster.releases[0])) as java:
        java.join(stage.properties({"bootstrap.servers": stage.cluster.bootstrap, "state.dir": tmp_path}))
        assert eventually(lambda: stage.read("joined"), pause_s=1)[-1] == "c1=Ann"
    for topic in ("__consumer_offsets", "__transaction_state"):
        with pytest.raises(RefusedError, match="cannot be deleted"):
            stage.cluster.ask(f"TOPIC DELETE {topic}")


def test_no_record_is_lost_in_a_roll_and_with_a_hung_disk(stage, tmp_path):
    def restart(broker_id):
        cluster.terminate(broker_id)
        cluster.start(broker_id)

    def demoted(rows):
        return [row["id"] for row in rows if "demoted" in row]

    cluster, admin = stage.cluster, stage.admin
    cluster.ask(f"TOPIC CREATE orders partitions={PARTITIONS} replication=3")
    with checked_writes(cluster, stage.certs, timeouts(LIBRDKAFKA_ROWS)) as wait_writes:
        with Rolls(tmp_path, BROKERS, *admin.server, "--command-config", str(admin.write_properties())) as rolls:
            assert rolls.run(restart, "--only", "brokers") == 0, rolls.errors
        assert demoted(row.pairs for row in cluster.ask("BROKER LIST").rows) == []
        assert cluster.ask("PARTITION LIST leader=12").rows
        wait_writes()

        stage.disk.hang()
        assert demoted(cluster.wait("BROKER LIST", demoted)) == [12]
        wait_writes()
        stage.disk.heal()
        cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)

    consumed = admin.run("console-consumer", "--topic", "orders", "--from-beginning", "--max-messages", "1")
    assert "alice" in consumed.out, consumed.err
