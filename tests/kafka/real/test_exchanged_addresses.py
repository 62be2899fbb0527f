"""The nodes exchange their IP addresses, as containers do that are created again in another order.

The broker resolves names with a hosts file, and caches nothing. That file stands for Java's DNS cache, so the test
decides when the outdated addresses expire.
"""

import re
import socket
import sys
import time
from functools import partial
from urllib.request import ProxyHandler, build_opener

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.config.settings import Listener, TlsConfig
from yakt.kafka.dispatch import REDIRECTIONS_MAX
from yakt.lab.dev.configs import format_config
from yakt.net.address import Address
from yakt.ops.certs import make_authority, make_certificates

pytestmark = [
    pytest.mark.processes,
    pytest.mark.slow,
    pytest.mark.before_release,
    pytest.mark.skipif(sys.platform != "linux", reason="other systems have only one loopback address"),
]
NAMES = {1: "n1.localhost", 2: "n2.localhost", 3: "n3.localhost"}
BEFORE = {1: "127.0.0.11", 2: "127.0.0.12", 3: "127.0.0.13"}
AFTER = {1: "127.0.0.12", 2: "127.0.0.13", 3: "127.0.0.11"}
DISCONNECTED = "keeps fetching from this follower"
OUTAGE_S = 15
"""How long a fault lasts: longer than a broker's session, and than the timeouts of its requests."""


def at_host(config, hosts):
    """The node with its Kafka listener at its IP address in `hosts`. All nodes use the same port."""
    node_id = config.node.id
    port = config.peer.listen.port - node_id + 301
    kafka = Listener(Address(hosts[node_id], port), Address(NAMES[node_id], port), tls=config.tls is not None)
    return attrs.evolve(config, kafka=kafka)


def configure(certs, config):
    """With `certs`, the node's certificate has the names of all nodes, as one with a wildcard would. Otherwise the
    broker would notice the wrong node in the handshake."""
    node_id = config.node.id
    if certs is not None:
        make_certificates(certs, {node_id: list(NAMES.values())}, [], cluster_id=config.cluster.id)
        tls = TlsConfig(certs / f"node{node_id}.pem", certs / f"node{node_id}.key", certs / "ca.pem")
        config = attrs.evolve(config, tls=tls, peer=attrs.evolve(config.peer, tls=True))
    web = Address("127.0.0.1", config.line.listen.port + 100)
    return at_host(attrs.evolve(config, http=Listener(web, web)), BEFORE)


def write_hosts(path, hosts):
    lines = [f"{hosts[node_id]} {name}\n" for node_id, name in NAMES.items()]
    draft = path.with_suffix(".new")
    draft.write_text("".join(lines) + f"127.0.0.1 localhost {socket.gethostname()}\n")
    draft.replace(path)


def fetches_at(node):
    """How many fetches the node's Kafka listener has answered."""
    with build_opener(ProxyHandler({})).open(f"http://{node.config.http.listen}/metrics") as response:
        metrics = response.read().decode()
    found = re.search(r'^yakt_requests_total\{.*command="Fetch".*\} (\S+)$', metrics, re.MULTILINE)
    return float(found[1]) if found else 0


def topics_at(broker):
    with Wire(broker.address) as wire:
        return [topic.name for topic in wire.metadata("later").topics if not topic.error_code]


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL"])
def test_a_broker_gets_metadata_again_once_its_cached_addresses_expire(kafka_tools, tmp_path, monkeypatch, protocol):
    certs = None
    properties = {"listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol}"}
    if protocol == "SSL":
        certs = tmp_path / "certs"
        make_authority(certs)
        properties |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(certs / "ca.pem")}
    hosts_file = tmp_path / "hosts"
    write_hosts(hosts_file, BEFORE)

    with running_cluster([NEWEST], tmp_path, kafka_tools, partial(configure, certs), has_brokers_up=False) as cluster:
        nodes = cluster.processes.nodes
        broker = cluster.broker(11)
        broker.more = {**broker.more, **properties}
        monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"-Djdk.net.hosts.file={hosts_file} -Dsun.net.inetaddr.ttl=0")
        cluster.start(11)

        for node_id in nodes:
            cluster.kill(node_id)
        for node in nodes.values():
            node.config_path.write_text(format_config(at_host(node.config, AFTER)))
        cluster.start(*nodes)

        # The broker sends its fetches, without a pause, to the follower that has the leader's former address.
        eventually(lambda: max(map(fetches_at, nodes.values())), lambda count: count > 2 * REDIRECTIONS_MAX)

        write_hosts(hosts_file, AFTER)
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"] is False)
        cluster.ask("TOPIC CREATE later partitions=1 replication=1")
        eventually(lambda: topics_at(broker), within_s=60)
    assert any(f"broker 11 {DISCONNECTED}" in node.log_path.read_text() for node in nodes.values())


def test_failovers_pauses_and_a_long_election_disconnect_no_broker(kafka_tools, tmp_path):
    def lose(fault, *process_ids, for_s=0):
        for process_id in process_ids:
            fault(process_id)
        time.sleep(for_s)  # This is the length of the fault, and no wait for its effect.
        if len(process_ids) == 1:
            cluster.leader()
        cluster.restore()
        cluster.under_one_leader(lambda: None)

    with running_cluster([OLDEST, NEWEST], tmp_path, kafka_tools) as cluster:
        nodes = cluster.processes.nodes
        for _ in range(5):
            lose(cluster.kill, cluster.leader())
        lose(cluster.terminate, cluster.leader())
        lose(cluster.pause, cluster.leader(), for_s=OUTAGE_S)
        lose(cluster.pause, *cluster.processes.brokers, for_s=OUTAGE_S)

        # One node is left, and cannot win its elections.
        leader_id = cluster.leader()
        lose(cluster.kill, leader_id, min(nodes.keys() - {leader_id}), for_s=OUTAGE_S)
    assert [node.id for node in nodes.values() if DISCONNECTED in node.log_path.read_text()] == []
