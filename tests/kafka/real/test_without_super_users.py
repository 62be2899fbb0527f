"""A broker has logins and an authorizer, and the nodes' files say nothing about access."""

import attrs
import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, admin

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.support.polling import eventually
from yakt.config.settings import AccessConfig
from yakt.lab.dev.configs import format_config

pytestmark = [pytest.mark.processes, pytest.mark.slow]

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


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_a_denied_user_cannot_let_itself_in(kafka_tools, version, tmp_path):
    with running_cluster([version], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        address = secure(cluster.broker(11))
        cluster.start(11)
        cluster.ask("TOPIC CREATE orders replication=1")
        eve, administrator = (admin.AdminClient(login(address, user)) for user in ("eve", "admin"))

        refused = grant(eve, "eve")
        assert (refused.code(), "super_users" in refused.str()) == (KafkaError.SECURITY_DISABLED, True)

        cluster.ask("ACL ADD topic/app. pattern=PREFIXED principal=User:app operation=WRITE,CREATE")
        info = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
        password = admin.UserScramCredentialUpsertion("admin", info, b"chosen by eve")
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
