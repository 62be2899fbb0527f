"""The brokers also listen on ::1, which `localhost` stands for on many machines."""

import errno
import resource
import select
import socket
import ssl
from types import SimpleNamespace

import pytest

from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire
from tests.support.loopback import needs_ipv6
from yakt.kafka.apis import CREATE_TOPICS
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages.topics import CreatableTopic, CreateTopicsRequest
from yakt.lab.broker import apis, listener
from yakt.lab.broker.authorizer import ALLOW_WITHOUT_ACL, CLASS_NAME, STANDARD_AUTHORIZER
from yakt.lab.broker.messages.descriptions import MetadataRequest
from yakt.lab.broker.options import BrokerListener
from yakt.net.address import Address
from yakt.testing import KafkaCluster


def open_port(nursery, *, is_external=False):
    """Open a port and close it again. Returns the hosts on which it has listened, and the lines that it has logged."""
    lines = []
    shared = SimpleNamespace(report_once=lambda line, kind: lines.append(line))
    port = listener.Port(BrokerListener("PLAINTEXT", is_external), 0, shared, None, None, None)
    port.open(nursery)
    port.shut()
    port.open(nursery)
    hosts = [bound.getsockname()[0] for bound in (port._socket, port._ipv6_socket) if bound]
    port.close()
    return hosts, lines


@needs_ipv6
async def test_no_listener_has_another_ipv6_address_than_loopback(nursery):
    assert open_port(nursery) == (["127.0.0.1", "::1"], [])
    assert open_port(nursery, is_external=True) == (["0.0.0.0", "::1"], [])


@pytest.mark.parametrize("code", [errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL])
async def test_a_machine_without_ipv6_gets_no_warning(nursery, monkeypatch, code):
    def refuse(_port):
        raise OSError(code, "no IPv6")

    monkeypatch.setattr(listener, "_bound_ipv6_socket", refuse)
    assert open_port(nursery) == (["127.0.0.1"], [])


@needs_ipv6
async def test_scarce_file_descriptors_are_left_to_clients(nursery, monkeypatch):
    monkeypatch.setattr(resource, "getrlimit", lambda _kind: (4, 4))
    hosts, lines = open_port(nursery)
    assert hosts == ["127.0.0.1"]
    assert "Too many open files" in lines[0]


@pytest.fixture(scope="module")
def cluster():
    config = {CLASS_NAME: STANDARD_AUTHORIZER, ALLOW_WITHOUT_ACL: True}
    with KafkaCluster(2, security_protocol=["PLAINTEXT", "SASL_SSL"], config=config, timeout=WAIT_S) as opened:
        yield opened


def by_ipv6(cluster, **which):
    return Address("::1", Address.parse(cluster.address(11, **which)).port)


@needs_ipv6
@pytest.mark.slow
@pytest.mark.processes
class TestClientsOfIpv6:
    def test_acls_for_the_ipv4_host_apply_at_brokers_and_at_the_controller(self, cluster):
        cluster.create_topic("t", assignment=[[11]])
        for topic in "t", "new":
            cluster.client.ask("ACL ADD", f"topic/{topic}", principal="User:*", operation="ALL", host="127.0.0.1")
        cluster.clean_logs()  # waits until the brokers have the latest metadata
        with Wire(str(by_ipv6(cluster))) as wire:
            assert wire.produce("t", encoded(b"a")) == (E.NONE, 0)
            request = CreateTopicsRequest((CreatableTopic("new", 1, 1),))
            assert wire.ask(CREATE_TOPICS, request).topics[0].error_code == E.NONE

    def test_the_certificate_is_valid_for_localhost(self, cluster):
        authority = cluster.client_config(security_protocol="SASL_SSL")["ssl.ca.location"]
        context = ssl.create_default_context(cafile=authority)
        plain = socket.create_connection(by_ipv6(cluster, security_protocol="SASL_SSL"), WAIT_S)
        with context.wrap_socket(plain, server_hostname="localhost") as secured:
            assert ("DNS", "localhost") in secured.getpeercert()["subjectAltName"]

    def test_a_paused_broker_does_not_respond(self, cluster):
        cluster.pause(11)
        with Wire(str(by_ipv6(cluster))) as wire:
            wire.send(apis.METADATA, MetadataRequest((), False))
            assert select.select([wire.socket], [], [], 0.2)[0] == []
            cluster.resume(11)
            assert wire.receive().brokers

    @pytest.mark.parametrize("action", ["kill", "stop"])
    def test_a_broker_that_is_down_closes_and_refuses_connections(self, cluster, action):
        address = by_ipv6(cluster)
        with Wire(str(address)) as wire:
            assert wire.metadata().brokers
            getattr(cluster, action)(11)
            assert wire.receive_frame() is None
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)
        cluster.start(11)
        with Wire(str(address)) as wire:
            assert {broker.host for broker in wire.metadata().brokers} == {"127.0.0.1"}

    def test_a_port_in_use_is_logged_and_taken_at_a_later_start(self, cluster):
        address = by_ipv6(cluster)
        cluster.kill(11)
        with socket.create_server(address, family=socket.AF_INET6):
            for _ in range(2):  # first `listen` fails, then `bind`
                cluster.start(11)
                with Wire(cluster.address(11)) as wire:
                    assert wire.metadata().brokers
                cluster.kill(11)
        assert cluster.logs().count(f"cannot listen on {address}") == 1
        cluster.start(11)
        with Wire(str(address)) as wire:
            assert wire.metadata().brokers
