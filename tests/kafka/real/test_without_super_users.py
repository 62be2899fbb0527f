"""A broker has logins, with or without an authorizer, and the nodes' files say nothing about access."""

import json
import urllib.request

import attrs
import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, admin

from tests.kafka.lab import connect
from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.extra_jars import CONNECT_RELEASE
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.lab.streams import counting_words
from tests.support.polling import eventually
from tests.support.sockets import free_ports
from yakt.config.settings import AccessConfig
from yakt.lab.dev.configs import format_config

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

LOGINS = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'user_admin="admin-secret" user_eve="eve-secret" user_app="app-secret";'
)


def secure(broker):
    """Give the broker a listener with logins, at the port of the next broker, which does not exist."""
    address = f"{broker.host}:{broker.port + 1}"
    listeners = f"PLAINTEXT://{broker.address},SASL://{address}"
    broker.more = {
        **broker.more,
        "listeners": listeners,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT",
        "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl.plain.sasl.jaas.config": LOGINS,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin;User:ANONYMOUS",
        "auto.create.topics.enable": "true",
    }
    return address


def login(address, user):
    return {
        "bootstrap.servers": address,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": user,
        "sasl.password": f"{user}-secret",
        "log_level": 0,
    }


def error_of(futures):
    [future] = futures.values()
    try:
        future.result(WAIT_S)
    except KafkaException as exc:
        return exc.args[0]
    return None


def grant(client, user):
    acl = admin.AclBinding("TOPIC", "orders", "LITERAL", f"User:{user}", "*", "ALL", "ALLOW")
    return error_of(client.create_acls([acl]))


def set_config(client, kind, name, key, value):
    entry = admin.ConfigEntry(key, value, incremental_operation=admin.AlterConfigOpType.SET)
    return error_of(client.incremental_alter_configs([admin.ConfigResource(kind, name, incremental_configs=[entry])]))


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_a_denied_user_cannot_let_itself_in(kafka_tools, version, tmp_path):
    with running_cluster([version], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        address = secure(cluster.broker(11))
        cluster.start(11)
        cluster.ask("TOPIC CREATE orders replication=1")
        eve, administrator = (admin.AdminClient(login(address, user)) for user in ("eve", "admin"))

        refused = grant(eve, "eve")
        assert (refused.code(), "super_users" in refused.str()) == (KafkaError.SECURITY_DISABLED, True)

        # Without any ACL, the broker denies eve everything that it decides itself.
        info = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
        password = admin.UserScramCredentialUpsertion("admin", info, b"chosen by eve")
        for refused in (
            error_of(eve.alter_user_scram_credentials([password])),
            set_config(eve, "TOPIC", "orders", "retention.ms", "1"),
            # Newer brokers authorize their own configs too, so only their super user gets these to the nodes.
            set_config(administrator, "BROKER", "11", "log.retention.ms", "1"),
            set_config(administrator, "BROKER", "11", "listener.name.sasl.plain.sasl.jaas.config", LOGINS),
        ):
            assert refused.name().endswith("AUTHORIZATION_FAILED")
            assert "ignore_acls" in refused.str()
        assert error_of(eve.delete_topics(["orders"])).code() == KafkaError.TOPIC_AUTHORIZATION_FAILED

        cluster.ask("ACL ADD topic/app. pattern=PREFIXED principal=User:app operation=WRITE,CREATE")
        for refused in (
            grant(eve, "eve"),
            error_of(eve.alter_user_scram_credentials([password])),
            grant(administrator, "eve"),
        ):
            assert refused.name().endswith("AUTHORIZATION_FAILED")
            assert "super_users" in refused.str()
        assert len(cluster.ask("ACL LIST").rows) == 2

        # This client's version of DeleteTopics has no field for a message, so the advice is in the node's log.
        assert error_of(eve.delete_topics(["orders"])).code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
        logs = [node.log_path for node in cluster.processes.nodes.values()]
        eventually(lambda: any("have no super users" in log.read_text() for log in logs))

        # A super user of the broker has no ACL, but its producer still gets a new topic.
        producer = Producer(login(address, "admin"))
        delivered = []
        producer.produce("automatic", b"x", on_delivery=lambda error, _: delivered.append(error))
        producer.flush(WAIT_S)
        assert delivered == [None]

        # The advice of the denials lets the administrator in, and nobody else.
        for node in cluster.processes.nodes.values():
            access = AccessConfig(super_users=("User:admin", "User:ANONYMOUS"))
            node.config_path.write_text(format_config(attrs.evolve(node.config, access=access)))
            cluster.terminate(node.id)
            cluster.start(node.id)
        assert grant(eve, "eve").code() == KafkaError.CLUSTER_AUTHORIZATION_FAILED
        assert grant(administrator, "app") is None


APP_LOGIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.jaas.config": f'{LOGINS.split()[0]} required username="app" password="app-secret";',
}


@pytest.fixture
def without_authorizer(kafka_tools, tmp_path):
    """A cluster and the address for logins. The test fails if the nodes deny any request."""
    with running_cluster([CONNECT_RELEASE], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        broker = cluster.broker(11)
        address = secure(broker)
        broker.more = {key: value for key, value in broker.more.items() if key != "authorizer.class.name"}
        cluster.start(11)
        yield cluster, address
        for node in cluster.processes.nodes.values():
            assert "request denied" not in node.log_path.read_text()


def consume(cluster, topic, count):
    options = ("--from-beginning", "--isolation-level", "read_committed", "--max-messages", str(count))
    return cluster.tool("console-consumer", "--topic", topic, *options).split()


def policy_of(cluster, topic):
    [row] = [row.pairs for row in cluster.ask(f"CONFIG GET topic/{topic}").rows if row.pairs["key"] == "cleanup.policy"]
    return row["value"]


@pytest.mark.parametrize("protocol", ["classic", "streams"])
def test_kafka_streams_starts_and_restarts_with_a_login(without_authorizer, tmp_path, protocol):
    """With the classic protocol the program creates its internal topics. With the other, its broker does that."""
    cluster, address = without_authorizer
    if protocol == "streams":
        cluster.store_min_isr()
        cluster.tool("features", "upgrade", "--release-version", CONNECT_RELEASE.rpartition(".")[0])
    for topic in ("lines", "words"):
        cluster.ask(f"TOPIC CREATE {topic} replication=1")
    # A static member does not wait for the session of its killed predecessor. A count is committed before it is read.
    settings = {**APP_LOGIN, "group.protocol": protocol, "processing.guarantee": "exactly_once_v2"}
    if protocol == "classic":
        settings["group.instance.id"] = "only"
    words = [f"{key}={value}" for key, value in settings.items()]

    for start in (1, 2):
        cluster.tool("console-producer", "--topic", "lines", stdin="a\n")
        with counting_words(cluster.tools().release, address, tmp_path, *words):
            assert consume(cluster, "words", start)[-1] == f"a={start}"
    assert policy_of(cluster, "word-count-counts-changelog") == "compact"


def test_kafka_connect_starts_and_restarts_with_a_login(without_authorizer, tmp_path):
    cluster, address = without_authorizer
    [port] = free_ports(1)
    stores = ("config", "offset", "status")
    properties = {
        "bootstrap.servers": address,
        "group.id": "workers",
        "listeners": f"http://127.0.0.1:{port}",
        "plugin.discovery": "service_load",
        "offset.storage.partitions": "1",
        "status.storage.partitions": "1",
        "scheduled.rebalance.max.delay.ms": "0",
        **{f"{store}.storage.topic": store for store in stores},
        **{f"{store}.storage.replication.factor": "1" for store in stores},
        **{f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ("key", "value")},
        **{prefix + key: value for prefix in ("", "producer.", "admin.") for key, value in APP_LOGIN.items()},
    }
    lines = tmp_path / "lines.txt"
    source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "lines"}
    source |= {"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1"}
    url = f"http://127.0.0.1:{port}/connectors/lines/config"
    adding = urllib.request.Request(
        url, json.dumps(source).encode(), {"Content-Type": "application/json"}, method="PUT"
    )

    def add_connector():
        with urllib.request.urlopen(adding) as response:
            return response.status

    def running_worker():
        return connect.running_connect(cluster.tools().release, connect.WORKER, properties, tmp_path / "worker")

    lines.write_text("first\n")
    with running_worker():
        eventually(add_connector, within_s=WAIT_S, pause_s=1, ignoring=OSError)
        cluster.wait_until_brokers_know("lines")
        assert consume(cluster, "lines", 1) == ["first"]

    # The worker has kept its connector and its position.
    lines.write_text("first\nsecond\n")
    with running_worker():
        assert consume(cluster, "lines", 2) == ["first", "second"]
    assert {policy_of(cluster, store) for store in stores} == {"compact"}
