"""A cluster that serves known users only: Kafka's brokers and tools log in with TLS and SASL, and may do what ACLs
permit."""

import base64
import re
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from functools import partial
from itertools import count
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.admin_and_producers import AdminRefusedError, running_clients
from tests.kafka.lab.cluster import WAIT_S, KafkaCluster, running_cluster
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.kafka.lab.tools import Tools
from tests.kafka.real.secure_cluster import (
    PASSWORDS,
    User,
    for_known_users,
    secure_broker,
    write_keystore,
)
from tests.support import manual
from tests.support.polling import eventually
from yakt.client.blocking_client import BlockingClient
from yakt.config.settings import AccessConfig
from yakt.errors import RefusedError
from yakt.lab.dev.configs import format_config
from yakt.lab.dev.processes import ProcessError
from yakt.lab.dev.secure import secured

pytestmark = [pytest.mark.processes, pytest.mark.slow]

DENIED = "TopicAuthorizationException"
ADVICE_FOR_CLUSTER_IN_USE = (
    r'If it is in use.* "(?P<heading>.+)" in docs/(?P<page>\S+\.md).* write (?P<line>.+) in \[access\] instead'
)


def logs_of_nodes(cluster: KafkaCluster) -> str:
    """What all nodes have logged."""
    return "".join(node.log_path.read_text() for node in cluster.processes.nodes.values())


def wait_placed(cluster: KafkaCluster, topic: str) -> None:
    """Wait until the broker has reported the directory of a new topic's replica, which is a change of that topic."""
    cluster.wait(f"HISTORY topic/{topic}", lambda rows: any(row.get("principal") == "User:broker" for row in rows))


def get(url: str, certs: Path, user: str, password: str) -> int:
    """The status of a GET with Basic authentication."""
    basic = base64.b64encode(f"{user}:{password}".encode()).decode()
    request = urllib.request.Request(url, headers={"Authorization": f"Basic {basic}"})
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    try:
        with urllib.request.urlopen(request, context=context) as response:
            return int(response.status)
    except urllib.error.HTTPError as exc:
        return exc.code


@pytest.mark.parametrize(("version", "mechanism"), [("3.9.1", "SCRAM-SHA-512"), ("4.3.1", "PLAIN")])
@BEFORE_RELEASE
def test_brokers_and_users_log_in_and_do_what_they_may(
    kafka_tools: Callable[[str], Tools], version: str, mechanism: str, tmp_path: Path, certs: Path
) -> None:
    with running_cluster(
        [version], tmp_path, kafka_tools, lambda config: for_known_users(config, certs), has_brokers_up=False
    ) as cluster:
        broker = cluster.broker(11)
        secure_broker(broker, certs, mechanism)
        for user, password in PASSWORDS.items():
            for each in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
                cluster.ask(f'SCRAM SET {user} password="{password}" mechanism={each}')

        # A broker whose user may not act as one is refused.
        log_path, broker.log_path = broker.log_path, tmp_path / "refused.log"
        with pytest.raises(ProcessError):
            cluster.start(11)
        assert "ClusterAuthorizationException" in broker.log_path.read_text()
        assert "User:broker has no permission to CLUSTER_ACTION the cluster" in logs_of_nodes(cluster)
        broker.log_path = log_path

        # With these permissions, it has all it needs; consumer groups make it create __consumer_offsets.
        cluster.ask("ACL ADD cluster/ principal=User:broker operation=CLUSTER_ACTION")
        cluster.ask("ACL ADD topic/__ principal=User:broker operation=CREATE pattern=PREFIXED")
        cluster.start(11)

        # The broker forwards what alice asks, and the nodes decide by the ACLs that Kafka's tools set.
        at_broker = ("--bootstrap-server", broker.address)
        admin, alice = (User(name, at_broker, certs, cluster.tools()) for name in ("admin", "alice"))
        permission = ("--allow-principal", "User:alice", "--operation", "All")
        assert admin.run("acls", "--add", *permission, "--topic", "orders").status == 0
        cluster.ask("ACL ADD group/readers principal=User:alice operation=READ")
        created = alice.run("topics", "--create", "--topic", "orders")
        assert created.status == 0, created.err
        assert DENIED in alice.run("topics", "--create", "--topic", "payments").err
        assert "payments" not in [row.pairs["name"] for row in cluster.ask("TOPIC LIST").rows]
        assert alice.run("console-producer", "--topic", "orders", stdin="hello\n").status == 0
        group = ("--group", "readers", "--from-beginning", "--max-messages", "1")
        assert "hello" in alice.run("console-consumer", "--topic", "orders", *group).out
        setting = ("--alter", "--add-config", "retention.ms=777000", "--entity-type", "topics", "--entity-name")
        wait_placed(cluster, "orders")
        assert alice.run("configs", *setting, "orders").status == 0
        [change] = cluster.ask("BLAME topic/orders").rows
        assert (change.pairs["key"], change.pairs["principal"]) == ("retention.ms", "User:alice")

        # At the nodes themselves, Kafka's tools need ALTER on the cluster, as at Kafka's controllers.
        cluster.ask("TOPIC CREATE payments")
        wait_placed(cluster, "payments")
        at_nodes = ("--bootstrap-controller", cluster.controllers)
        admin_at_nodes, alice_at_nodes = (
            User(name, at_nodes, certs, cluster.tools(), "SCRAM-SHA-256") for name in ("admin", "alice")
        )
        limits = "request.timeout.ms=5000\ndefault.api.timeout.ms=5000\n"  # the tools of 3.9 try again until then
        assert alice_at_nodes.run("configs", *setting, "payments", more=limits).status == 1
        give_up_at = time.monotonic() + 60  # a node logs one refusal of a host in ten seconds, and the broker had one
        while "User:alice has no permission to ALTER the cluster" not in logs_of_nodes(cluster):
            assert time.monotonic() < give_up_at, "no node has logged why alice is refused"
            assert alice_at_nodes.run("configs", *setting, "payments", more=limits).status == 1
        assert not cluster.ask("CONFIG GET topic/payments").rows
        assert admin_at_nodes.run("configs", *setting, "payments").status == 0
        assert cluster.ask("BLAME topic/payments").rows[0].pairs["principal"] == "User:admin"

        # A password that Kafka's tools set is good at every listener of the nodes, but not for others.
        credential = "SCRAM-SHA-512=[password=looking glass]"
        entity = ("--entity-type", "users", "--entity-name", "carol")
        assert admin.run("configs", "--alter", "--add-config", credential, *entity).status == 0
        node = cluster.processes.node(2)
        assert node.config.http is not None
        url = f"https://{node.config.http.advertised}/v1/topics"
        assert get(url, certs, "carol", "looking glass") == 200
        assert get(url, certs, "alice", "looking glass") == 401
        with BlockingClient([node.line_address], user="carol", password="looking glass") as carol:
            assert carol.ask("TOPIC LIST").rows == []
            with pytest.raises(RefusedError, match="User:carol"):
                carol.ask("TOPIC CREATE", "orders-2")


def without_logins(config, certs, brokers, have_brokers_tls):
    """A node that has TLS, except perhaps at its Kafka listener, and asks nobody for a login."""
    [config] = secured([config], certs, brokers)
    kafka = attrs.evolve(config.kafka, tls=have_brokers_tls, has_sasl=False)
    return attrs.evolve(config, access=AccessConfig(), kafka=kafka)


def use_tls_at_nodes(broker, certs):
    broker.more = broker.more | {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(certs / "ca.pem"),
    }


def refusal_on_all_addresses(node):
    """Make a stopped node's file one of a release that had no such refusal, and return why the node does not start."""
    kafka = attrs.evolve(node.config.kafka, listen=node.config.kafka.listen._replace(host="0.0.0.0"))
    node.config = attrs.evolve(node.config, kafka=kafka)
    node.config_path.write_text(format_config(node.config))
    refused = subprocess.run(node.command(), capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert refused.returncode == 1
    return refused.stderr


def start_as_leader(cluster, node_id, access):
    """Start a node with these lines in `[access]`. A broker meets a node's rules only while that node leads."""
    node = cluster.processes.node(node_id)
    node.config_path.write_text(f"{format_config(node.config)}\n[access]\n{access}\n")
    cluster.start(node_id)
    eventually(lambda: cluster.ask("HEALTH").pairs["tolerates"] == 1)
    while cluster.leader() != node_id:  # On a busy machine, another node can win the election.
        cluster.ask(f"QUORUM TRANSFER to={node_id}")


@pytest.mark.parametrize("have_brokers_tls", [True, False], ids=["SSL", "PLAINTEXT"])
@BEFORE_RELEASE
def test_a_cluster_in_use_keeps_its_brokers_and_records_if_it_follows_the_refusal_of_open_ports(
    kafka_tools, tmp_path, certs, have_brokers_tls
):
    brokers = (11, 12)
    configure = partial(without_logins, certs=certs, brokers=brokers, have_brokers_tls=have_brokers_tls)
    with (
        running_cluster([NEWEST] * 2, tmp_path, kafka_tools, configure, has_brokers_up=False) as cluster,
        running_clients(cluster, tmp_path) as clients,
    ):
        nodes = cluster.processes.nodes
        topics = (f"orders{number}" for number in count())

        def check_brokers():
            """A new topic takes writes only if the brokers follow the present leader."""
            topic = next(topics)
            cluster.ask(f"TOPIC CREATE {topic} partitions=1 replication=2")
            cluster.wait_until_brokers_know(topic)
            clients.write(topic, 1)
            clients.wait_for_writes()
            assert [cluster.broker(broker_id).state for broker_id in brokers] == ["serving"] * 2

        def roll(access):
            for node_id in nodes:
                assert cluster.terminate(node_id) == 0
                start_as_leader(cluster, node_id, access)
                check_brokers()

        if have_brokers_tls:
            for broker in map(cluster.broker, brokers):
                use_tls_at_nodes(broker, certs)
        cluster.start(*brokers)
        check_brokers()

        # The line that the refusal names keeps the cluster running.
        for node_id, node in nodes.items():
            assert cluster.terminate(node_id) == 0
            advice = re.search(ADVICE_FOR_CLUSTER_IN_USE, refusal_on_all_addresses(node))
            start_as_leader(cluster, node_id, advice["line"])
            check_brokers()

        # The cluster has TLS, and its administrator a certificate, so steps 3 to 5 remain.
        steps = manual.section(advice["page"], advice["heading"])
        assert re.search(r"(?s)3\. .*super users.*User:ANONYMOUS.*4\. Give \[the brokers.*5\. \[Require logins", steps)
        with_super_users = f'{advice["line"]}\nsuper_users = ["User:admin", "User:ANONYMOUS"]'
        roll(with_super_users)

        for broker in map(cluster.broker, brokers):
            cluster.ask(f"ACL ADD cluster/ principal=User:broker{broker.id} operation=CLUSTER_ACTION")
            cluster.ask(f"ACL ADD topic/__ pattern=PREFIXED principal=User:broker{broker.id} operation=CREATE")
            store = write_keystore(broker, certs)
            broker.more = broker.more | {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(store)}
            use_tls_at_nodes(broker, certs)

        if have_brokers_tls:
            for broker_id in brokers:
                cluster.terminate(broker_id)
                cluster.start(broker_id)
                cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)
                check_brokers()
        else:
            for broker_id in brokers:
                cluster.terminate(broker_id)
            for node_id, node in nodes.items():
                assert cluster.terminate(node_id) == 0
                node.config = attrs.evolve(node.config, kafka=attrs.evolve(node.config.kafka, tls=True))
                start_as_leader(cluster, node_id, with_super_users)
            cluster.start(*brokers)
            clients.wait_for_writes(excused=clients.partitions)
            check_brokers()

        roll('required = true\nsuper_users = ["User:admin"]')
        with pytest.raises(AdminRefusedError, match="Authorization"):
            clients.ask("create", "anonymous", 1, 2)
        print("records:", clients.read_back(cluster.bootstrap))
