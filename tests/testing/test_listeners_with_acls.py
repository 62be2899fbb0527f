"""An authorizer together with several listeners, initial topics, a fixed port and restarts."""

import socket

import pytest

from tests.lab.broker.confluent import write
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire, free_ports
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker.authorizer import CLASS_NAME, STANDARD_AUTHORIZER, SUPER_USERS
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

DENIED = "TOPIC_AUTHORIZATION_FAILED"


@pytest.fixture(scope="module")
def cluster():
    with KafkaCluster(
        1,
        security_protocol=["PLAINTEXT", "SASL_PLAINTEXT"],
        users={"admin": "secret", "alice": "secret"},
        config={CLASS_NAME: STANDARD_AUTHORIZER, SUPER_USERS: "User:admin"},
        topics=["open", "closed", "revoked"],
        port=free_ports(2),
        timeout=WAIT_S,
    ) as opened:
        opened.client.ask("ACL ADD", "topic/open", principal="User:ANONYMOUS", operation="WRITE")
        yield opened


def test_a_client_that_names_a_user_is_not_anonymous(cluster):
    assert write(cluster.client_config(), "open") is None
    assert write(cluster.client_config(user="alice"), "open") == DENIED
    assert write(cluster.client_config(user="admin"), "closed") is None


def test_a_user_is_refused_at_a_listener_where_its_acls_would_not_apply(cluster):
    with pytest.raises(ValueError, match=r"PLAINTEXT does not authenticate.*User:ANONYMOUS.*not as 'alice'"):
        cluster.client_config(user="alice", security_protocol="PLAINTEXT")


def test_a_waiting_fetch_gets_no_record_that_is_written_after_its_acl_was_deleted(cluster):
    cluster.client.ask("ACL ADD", "topic/revoked", principal="User:ANONYMOUS", operation="READ")
    with Wire(cluster.address(11)) as wire:
        assert wire.fetch("revoked").error_code == 0
        wire.send_fetch("revoked", wait_ms=600_000)
        cluster.client.ask("ACL DELETE", "topic/revoked")
        assert write(cluster.client_config(user="admin"), "revoked", value=b"secret") is None
        found = wire.receive().responses[0].partitions[0]
    assert (found.error_code, found.records) == (E.TOPIC_AUTHORIZATION_FAILED, b"")


def test_a_broker_whose_second_port_was_taken_starts_later_and_enforces_acls(cluster):
    host, port = cluster.address(11, security_protocol="SASL_PLAINTEXT").split(":")
    cluster.kill(11)
    with socket.create_server((host, int(port))), pytest.raises(ValueError, match=f"cannot listen on {host}:{port}"):
        cluster.start(11)
    cluster.start(11)
    with Wire(cluster.address(11)) as wire:
        assert [wire.produce(topic, encoded(b"a"))[0] for topic in ("open", "closed")] == [
            E.NONE,
            E.TOPIC_AUTHORIZATION_FAILED,
        ]
    assert [write(cluster.client_config(user=user), "closed") for user in ("admin", "alice")] == [None, DENIED]
