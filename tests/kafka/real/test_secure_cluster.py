"""A cluster that serves known users only: Kafka's brokers and tools log in with TLS and SASL, and may do what ACLs
permit."""

import base64
import re
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import KafkaCluster, running_cluster
from tests.kafka.lab.releases import BEFORE_RELEASE
from tests.kafka.lab.tools import ToolResult, Tools
from yakt.client.blocking_client import BlockingClient
from yakt.config.settings import AccessConfig, Config, Listener
from yakt.errors import RefusedError
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.processes import ProcessError
from yakt.lab.dev.secure import secured
from yakt.net.address import Address

pytestmark = [pytest.mark.processes, pytest.mark.slow]

HOST = "127.0.0.1"
PASSWORDS = {"admin": "a b c", "broker": "franz", "alice": "wonderland"}
DENIED = "TopicAuthorizationException"
PAGE = Path(__file__).parents[3] / "docs" / "security.md"
BROKER, _, BROKER_WITH_PASSWORD, CLIENT_WITH_PASSWORD = re.findall(
    r"^```properties\n(.*?)^```$", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL
)
"""The properties that the manual tells readers to copy."""
IN_PLAIN = {"SCRAM-SHA-512": "PLAIN", "scram-sha-512": "plain", "scram.Scram": "plain.Plain"}
"""What differs in properties for another mechanism."""


@pytest.fixture
def certs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where the certificates will be. That of the administrator is used by YAKt's clients in this test."""
    directory = tmp_path / "certs"
    for name, file in {"YAKT_CA": "ca.pem", "YAKT_CERT": "admin.pem", "YAKT_KEY": "admin.key"}.items():
        monkeypatch.setenv(name, str(directory / file))
    return directory


def for_known_users(config: Config, certs: Path) -> Config:
    """A node that serves known users only; the administrator is the only one who may do everything."""
    web = Address(HOST, config.line.listen.port + 100)
    [config] = secured([attrs.evolve(config, http=Listener(web, web))], certs, [11])
    return attrs.evolve(config, access=AccessConfig(required=True, super_users=("User:admin",)))


def filled_in(text: str, words: Mapping[str, str]) -> str:
    """Properties of the manual with the words of this test."""
    for word, ours in words.items():
        text = text.replace(word, ours)
    return text


def secure_broker(broker: BrokerProcess, certs: Path, mechanism: str) -> None:
    """Have a broker follow the manual. It logs in at the nodes with this mechanism."""
    store = certs / f"broker{broker.id}.keystore"
    store.touch(mode=0o600)
    store.write_text("".join(store.with_suffix(suffix).read_text() for suffix in (".key", ".pem")))
    words = {f"{HOST}:9092": broker.address, "certs/": f"{certs}/", "…": PASSWORDS["broker"]}
    lines = filled_in(BROKER + BROKER_WITH_PASSWORD, words).splitlines()
    if mechanism == "PLAIN":
        lines = [filled_in(line, IN_PLAIN) if ".controller." in line else line for line in lines]
    broker.more = {**broker.more, **dict(line.split("=", 1) for line in lines)}


@attrs.frozen
class User:
    """Somebody who uses Kafka's tools with a password. `server` is the option that says where to connect."""

    name: str
    server: tuple[str, str]
    certs: Path
    tools: Tools
    mechanism: str = "SCRAM-SHA-512"

    def run(self, tool: str, *arguments: str, stdin: str = "", more: str = "") -> ToolResult:
        """Run a tool with the properties of the manual, and `more` of them."""
        words = {'"admin"': f'"{self.name}"', "…": PASSWORDS[self.name], "certs/": f"{self.certs}/"}
        properties = self.certs / "client.properties"
        properties.write_text(filled_in(CLIENT_WITH_PASSWORD, {**words, "SCRAM-SHA-512": self.mechanism}) + more)
        option = {"console-producer": "--producer.config", "console-consumer": "--consumer.config"}.get(tool)
        return self.tools.run(
            tool, *self.server, option or "--command-config", str(properties), *arguments, stdin=stdin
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


@pytest.mark.parametrize(
    ("version", "mechanism"),
    [
        pytest.param("3.9.1", "SCRAM-SHA-512", marks=BEFORE_RELEASE),
        ("4.3.1", "PLAIN"),
    ],
)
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
