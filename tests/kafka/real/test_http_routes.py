"""Every declared HTTP route answers beside a real broker, at a new cluster's feature levels and at the broker's own."""

from urllib.request import urlopen

import attrs
import pytest

from tests.http.nodes import request
from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import NEWEST, OLDEST_AND_NEWEST
from yakt.config.settings import Listener
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.line.declarations import COMMANDS
from yakt.net.address import Address

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
REAL = 11
SPARE = 21
"""A registration without a process, for the routes that add or remove a broker or a replica."""


def with_http(config):
    address = Address("127.0.0.1", config.peer.listen.port + 200)
    return attrs.evolve(config, http=Listener(address, address))


def request_route(cluster, port, route):
    """Send a valid request, which names brokers by their uuids. Afterwards, put back what it has changed."""
    real = cluster.broker(REAL)
    is_about_spare = route.command in ("BROKER UNREGISTER", "PARTITION REASSIGN")
    if is_about_spare:
        cluster.ask(f"BROKER REGISTER {SPARE} host={real.host} port={real.port} session=600000 alive=true")
    broker = request(port, "GET", f"/v1/brokers/{SPARE if is_about_spare else REAL}").fields["internalUUID"]

    is_write = COMMANDS.get(route.command).kind == "write"
    changes_topic = is_write and route.command.startswith(("TOPIC", "PARTITION"))
    topic = "changed" if changes_topic else "orders"
    if changes_topic and route.command != "TOPIC CREATE":
        replicas = f"{REAL},{SPARE}" if route.text.startswith("Remove a replica") else REAL
        cluster.ask(f"TOPIC CREATE changed assignment=[[{replicas}]]")

    subject = broker
    if route.command.startswith("PRODUCER"):
        subject = request(port, "POST", "/v1/producers", {"brokerId": broker}).fields["producerId"]
    path = route.path.format(id=subject, broker=broker, name=topic, partition=0)
    if route.method == "DELETE" and route.query:
        path += f"?topic={topic}&partitionId=0"
    moved = {"partitionId": 0, "addingReplicas": [SPARE], "removingReplicas": [SPARE]} if is_about_spare else {}
    bodies = {
        None: None,
        "RegisterBrokerRecord": {"brokerId": SPARE, "brokerHost": real.host, "brokerPort": real.port},
        "RegistrationChangeBrokerRecord": {"brokerId": broker, "rackId": route.path},
        "TopicRecord": {"name": topic, "partitions": 1},
        "TopicKey": {"name": topic},
        "PartitionRecord": {"topicUUID": topic, **moved},
        **{record: {"brokerId": broker} for record in ("BrokerKey", "MetadataFetch", "ProducerIdsRecord")},
    }
    answer = request(port, route.method, path, bodies[route.record])
    assert answer.status == route.status, (route.method, route.path, answer.body)
    assert "FEATURE LIST" not in str(answer.body), "the warning of an internal read is in the reply"

    if changes_topic and route.command != "TOPIC DELETE":
        cluster.ask("TOPIC DELETE changed")
    if route.command in ("BROKER REGISTER", "PARTITION REASSIGN"):
        cluster.ask(f"BROKER UNREGISTER {SPARE}")


def request_all(cluster):
    leader = cluster.leader()
    port = next(node.config.http.listen.port for node in cluster.processes.nodes.values() if node.id != leader)
    for route in (*ROUTES, *ALIASES):
        request_route(cluster, port, route)

    declared = {route.path for route in (*ROUTES, *ALIASES)}
    others = set(request(port, "GET", "/openapi.json").body["paths"]) - declared - {"/v1/lines", "/v1/watch"}
    assert "/metrics" in others
    for path in others:
        assert request(port, "GET", path).status == 200, path
    assert '"_":"ok"' in request(port, "POST", "/v1/lines", b"FEATURE LIST").body
    with urlopen(f"http://127.0.0.1:{port}/v1/watch?since=0", timeout=WAIT_S) as events:
        assert b"event: partition\n" in events


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_every_route_answers_at_old_and_new_levels(kafka_tools, version, tmp_path):
    with running_cluster([version], tmp_path, kafka_tools, with_http) as cluster:
        port = cluster.processes.node(1).config.http.listen.port
        warning = request(port, "POST", "/v1/topics", {"name": "orders"}).body["warning"]
        cluster.ask("TOPIC CREATE witness")  # Kafka 4.4 does not list the empty topic, although it has replayed it.
        cluster.tool_until("witness", "topics", "--list")
        cluster.ask(warning.partition("run: ")[2])
        cluster.tool("console-producer", "--topic", "orders", stdin="one\n")
        assert cluster.count("orders") == 1

        request_all(cluster)
        if version == NEWEST:
            assert "warning" in cluster.ask("FEATURE LIST").pairs
            cluster.ask("CONFIG SET broker/ min.insync.replicas=1")
            cluster.ask(cluster.ask("FEATURE LIST").pairs["hint"])
            request_all(cluster)
