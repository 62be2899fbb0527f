"""Passwords, ACLs and quotas, set by the line protocol and by Kafka's tools, have effect at the brokers."""

import time
from collections.abc import Callable
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import WAIT_S, KafkaCluster, running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.lab.tools import Tools
from yakt.config.settings import Config
from yakt.errors import RefusedError

pytestmark = [pytest.mark.processes, pytest.mark.slow]

SECURITY = {
    "listeners": "PLAINTEXT://{plain},SASL://{sasl}",
    "advertised.listeners": "PLAINTEXT://{plain},SASL://{sasl}",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT",
    "listener.name.sasl.sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.sasl.scram-sha-256.sasl.jaas.config": "{module} required;",
    "listener.name.sasl.scram-sha-512.sasl.jaas.config": "{module} required;",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
DENIED = "TopicAuthorizationException"
LOGIN = "SaslAuthenticationException"
NOT_VISIBLE = "does not exist as expected"


@attrs.frozen
class Login:
    """A user who is authenticated by SASL."""

    tools: Tools
    address: str
    properties: Path

    def tool(self, tool: str, *arguments: str, stdin: str = "") -> str | None:
        """Run a tool as this user. Returns its output if it fails, else None."""
        result = self.tools.run(tool, "--bootstrap-server", self.address, *arguments, stdin=stdin)
        return None if result.status == 0 else result.out + result.err

    def describe(self, topic: str) -> str | None:
        """Describe a topic. Returns the error, if there is one."""
        return self.tool("topics", "--command-config", str(self.properties), "--describe", "--topic", topic)

    def create(self, topic: str) -> str | None:
        """Create a topic. Returns the error, if there is one."""
        return self.tool("topics", "--command-config", str(self.properties), "--create", "--topic", topic)

    def write(self, topic: str, count: int) -> None:
        """Try to produce records. The tool reports errors only in its log."""
        lines = "".join(f"{number}\n" for number in range(count))
        self.tool("console-producer", "--producer.config", str(self.properties), "--topic", topic, stdin=lines)

    def wait(self, topic: str, result: str | None) -> None:
        """Wait until describing a topic has this result. No event tells when a broker has applied a change."""
        end = time.monotonic() + WAIT_S
        while (found := self.describe(topic)) != result and not (result and found and result in found):
            assert time.monotonic() < end, found


def with_authorization(config: Config) -> Config:
    return attrs.evolve(config, controller=attrs.evolve(config.controller, super_users=("User:ANONYMOUS",)))


def lock_out_by_acls(cluster: KafkaCluster, alice: Login) -> None:
    """All users may see b-1. After each slip and its correction, alice sees neither that topic nor her own."""
    cluster.ask("ACL ADD topic/b- pattern=PREFIXED principal=User:* operation=ALL")
    alice.wait("b-1", None)
    denial = "principal=User:alice operation=ALL permission=DENY"
    with pytest.raises(RefusedError, match="pattern=PREFIXED"):
        cluster.ask(f"ACL ADD topic/b-* {denial}")
    cluster.ask(f"ACL ADD topic/b- {denial} pattern=PREFIXED")
    with pytest.raises(RefusedError, match="permission=ALLOW"):
        cluster.ask("ACL DELETE principal=User:alice")
    cluster.ask("ACL DELETE principal=User:alice permission=ALLOW")
    alice.wait("a-1", NOT_VISIBLE)
    assert NOT_VISIBLE in str(alice.describe("b-1"))


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_passwords_permissions_and_quotas(kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path) -> None:
    with running_cluster([version], tmp_path, kafka_tools, with_authorization, has_brokers_up=False) as cluster:
        broker = cluster.broker(11)
        sasl = f"{broker.host}:{broker.port + 1}"  # the port of the next broker, which does not exist
        settings = {key: text.format(plain=broker.address, sasl=sasl, module=MODULE) for key, text in SECURITY.items()}
        broker.more = {**broker.more, **settings}

        def login(user: str, password: str, mechanism: str) -> Login:
            path = tmp_path / f"{user}.properties"
            path.write_text(
                f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n"
                f'sasl.jaas.config={MODULE} required username="{user}" password="{password}";\n'
            )
            return Login(cluster.tools(), sasl, path)

        alice, bob = login("alice", "wonder land", "SCRAM-SHA-512"), login("bob", "builder", "SCRAM-SHA-256")
        cluster.ask('SCRAM SET alice password="wonder land" mechanism=SCRAM-SHA-512 iterations=8192')
        cluster.start(11)

        # Without a password, the login fails. With one, no topic can be seen yet.
        for topic in ("a-1", "b-1"):
            cluster.tool("topics", "--create", "--topic", topic)
        assert LOGIN in str(bob.describe("b-1"))
        assert NOT_VISIBLE in str(alice.describe("a-1"))

        # ACL ADD permits access to all topics whose names begin with a-.
        cluster.ask("ACL ADD topic/a- principal=User:alice operation=WRITE,DESCRIBE_CONFIGS pattern=PREFIXED")
        alice.wait("a-1", None)
        assert NOT_VISIBLE in str(alice.describe("b-1"))
        for topic in ("a-1", "b-1"):
            alice.write(topic, 10)
        assert (cluster.count("a-1"), cluster.count("b-1")) == (10, 0)

        # The controller authorizes the creation of topics, and stores the principal with the records.
        assert DENIED in str(alice.create("a-2"))
        cluster.ask("ACL ADD topic/a- principal=User:alice operation=CREATE pattern=PREFIXED")
        assert alice.create("a-2") is None
        assert DENIED in str(alice.create("b-2"))
        by = {
            row.pairs["fields"]["name"]: row.pairs["by"]  # type: ignore[index,call-overload]
            for row in cluster.ask("LOG from=0 limit=10000").rows
            if row.pairs["kind"] == "TopicRecord"
        }
        assert by == {"a-1": "User:ANONYMOUS", "b-1": "User:ANONYMOUS", "a-2": "User:alice"}

        # What Kafka's tools set for bob is shown by the line protocol.
        user = ("--entity-type", "users", "--entity-name")
        cluster.tool("configs", "--alter", *user, "bob", "--add-config", "SCRAM-SHA-256=[password=builder]")
        cluster.tool("configs", "--alter", *user, "bob", "--add-config", "producer_byte_rate=1048576")
        cluster.tool(
            "acls", "--add", "--allow-principal", "User:bob", "--operation", "Read", "--operation", "DescribeConfigs",
            "--topic", "b-1",
        )  # fmt: skip
        assert [(row.pairs["user"], row.pairs["mechanism"]) for row in cluster.ask("SCRAM LIST").rows] == [
            ("alice", "SCRAM-SHA-512"),
            ("bob", "SCRAM-SHA-256"),
        ]
        [quota] = cluster.ask("QUOTA LIST user=bob").rows
        assert (quota.pairs["key"], quota.pairs["value"]) == ("producer_byte_rate", 1048576)
        assert len(cluster.ask("ACL LIST topic/b-1 principal=User:bob").rows) == 2
        bob.wait("b-1", None)

        # What the line protocol has set is shown by Kafka's tools.
        listed = cluster.tool("acls", "--list", "--topic", "a-1", "--resource-pattern-type", "match")
        assert "principal=User:alice" in listed
        described = cluster.tool("configs", "--describe", *user, "alice")
        assert "SCRAM-SHA-512=iterations=8192" in described
        cluster.tool(
            "acls", "--remove", "--force", "--allow-principal", "User:bob", "--operation", "Read", "--topic", "b-1"
        )
        assert len(cluster.ask("ACL LIST topic/b-1").rows) == 1
        cluster.ask("SCRAM DELETE bob")
        bob.wait("b-1", LOGIN)

        lock_out_by_acls(cluster, alice)

        # A new password replaces that for SCRAM-SHA-512, although the command does not name the mechanism.
        cluster.ask("SCRAM SET alice password=new")
        alice.wait("a-1", LOGIN)
        assert NOT_VISIBLE in str(login("alice", "new", "SCRAM-SHA-512").describe("a-1"))
