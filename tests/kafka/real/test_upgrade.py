"""A cluster of the last release, with short files, real brokers and ACLs, is upgraded under load and rolled back."""

import re
import subprocess
import threading
from contextlib import contextmanager

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
)

from tests.kafka.lab import load
from tests.kafka.lab.cluster import WAIT_S
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.kafka.lab.short_files import ShortFiles
from tests.support.polling import eventually
from tests.support.releases import RELEASES, SOURCES, check_out, run_release

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]

NODES = (1, 2, 3)
BROKERS = (11, 12, 13)
ACCEPT_OPEN_PORTS = "[access]\nrequired = false\n"
SUPER_USERS = 'super_users = ["User:admin", "User:broker"]\n'
STEPS = f"{ACCEPT_OPEN_PORTS}{SUPER_USERS}[controller]\ndefault_replication = 1\n"
LOGINS = " ".join(f'user_{name}="{name}"' for name in ("admin", "ann", "broker"))
BROKER_PROPERTIES = {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule "
    f'required username="broker" password="broker" {LOGINS};',
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin;User:broker",
    "min.insync.replicas": "2",
}


def login(user):
    names = {"sasl.username": user, "sasl.password": user}
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "log_level": 0, **names}


def allow_ann(cluster, topic, *, by):
    client = AdminClient({"bootstrap.servers": cluster.bootstrap, **login(by)})
    everything = (AclOperation.ALL, AclPermissionType.ALLOW)
    acl = AclBinding(ResourceType.TOPIC, topic, ResourcePatternType.LITERAL, "User:ann", "*", *everything)
    client.create_acls([acl])[acl].result(WAIT_S)


def create_topic(cluster, topic, replicas=-1):
    """Create a topic as the administrator, and return its replication factor."""
    client = AdminClient({"bootstrap.servers": cluster.bootstrap, **login("admin")})
    client.create_topics([NewTopic(topic, 3, replicas)])[topic].result(WAIT_S)
    return len(cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["replicas"])


def levels_and_defaults(cluster):
    levels = {row.pairs["name"]: row.pairs["level"] for row in cluster.ask("FEATURE LIST").rows}
    return levels, [row.pairs for row in cluster.ask("CONFIG GET broker/").rows]


@contextmanager
def writing(cluster, results):
    stop = threading.Event()
    arguments = (cluster.bootstrap, "orders", "ann", 200, results, stop)
    writer = threading.Thread(target=load.write, args=arguments, kwargs=login("ann"))
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


@pytest.fixture
def last(tmp_path_factory):
    return check_out(RELEASES[-1], tmp_path_factory.mktemp("last"))


def test_the_steps_are_those_of_the_changelog():
    changelog = (SOURCES / "CHANGELOG.md").read_text(encoding="utf-8")
    assert [line for line in STEPS.splitlines() if line not in changelog] == []


def test_an_upgrade_and_a_rollback_keep_levels_min_isr_and_records(kafka_tools, tmp_path, last):
    files = ShortFiles(last, line_host="0.0.0.0")
    results = load.ProducerResults()

    def restart(node_id, sources, lines):
        """Restart a node, and wait until records are acknowledged while it is the active controller."""
        files.sources[node_id] = sources
        files.added_lines[node_id] = lines
        assert cluster.terminate(node_id) == 0
        cluster.start(node_id)
        eventually(lambda: cluster.ask("HEALTH").pairs["tolerates"] == 1)
        if cluster.leader() != node_id:
            cluster.ask(f"QUORUM TRANSFER to={node_id}")
        acknowledged = len(results.acknowledged)
        eventually(lambda: len(results.acknowledged) > acknowledged)
        assert levels_and_defaults(cluster) == before

    def restart_broker():
        cluster.terminate(11)
        cluster.start(11)
        cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)

    with files.running([NEWEST] * 3, tmp_path, kafka_tools) as cluster:
        for broker in cluster.processes.brokers.values():
            broker.more |= BROKER_PROPERTIES
        cluster.start(*BROKERS)
        create_topic(cluster, "orders", 3)
        allow_ann(cluster, "orders", by="admin")
        eventually(lambda: _may_read(cluster))
        before = levels_and_defaults(cluster)
        assert (before[0]["metadata.version"], before[1]) == (21, [])

        with writing(cluster, results):
            # Without the steps, each refusal names the line to write.
            command = run_release(SOURCES, "serve", str(cluster.processes.node(1).config_path))
            refused = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False)
            assert refused.returncode != 0
            assert re.search(r"required = false in \[access\]", refused.stderr)
            restart(1, SOURCES, ACCEPT_OPEN_PORTS)
            with pytest.raises(KafkaException, match=r"super_users"):
                allow_ann(cluster, "secrets", by="admin")
            assert create_topic(cluster, "without-steps") == 3

            # The last release accepts the steps, so they can precede the upgrade.
            for node_id in NODES:
                restart(node_id, last, STEPS)
            for node_id in NODES:
                restart(node_id, SOURCES, STEPS)
                assert not re.search("settings_differ|security_differs", str(cluster.ask("HEALTH")))
                allow_ann(cluster, f"granted{node_id}", by="admin")
                assert create_topic(cluster, f"created{node_id}") == 1
            with pytest.raises(KafkaException, match="AUTHORIZATION_FAILED"):
                allow_ann(cluster, "secrets", by="ann")
            restart_broker()

            for node_id in NODES:
                restart(node_id, last, STEPS)
            restart_broker()
            assert levels_and_defaults(cluster) == before

        assert (results.refused, results.fatal) == ({}, [])
        read = [value for _, _, value in load.read_all(cluster.bootstrap, "orders", **login("admin"))]
        assert sorted(read) == sorted(results.acknowledged)
        print("records:", len(read))


def _may_read(cluster):
    """Whether every broker has learned of the topic and of the ACL."""
    clients = (AdminClient({"bootstrap.servers": cluster.broker(one).address, **login("ann")}) for one in BROKERS)
    return all("orders" in client.list_topics(timeout=WAIT_S).topics for client in clients)
