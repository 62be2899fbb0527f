"""What the sockets of macOS could break. test_macos.py runs these tests under the imitation."""

import socket
import sys
from contextlib import closing, suppress
from unittest.mock import AsyncMock, Mock

import attrs
import pytest
import trio

from tests.lab.broker.wire import Wire
from tests.server.tls_nodes import with_tls
from tests.support.cluster import HANGS_S
from tests.support.loopback import needs_ipv6, refusing_address
from tests.support.polling import until
from tests.support.sockets import free_ports
from tests.systems.macos_traits import connect_and_reset
from yakt.kafka.listener import Connections, KafkaLimits
from yakt.lab.broker.listener import Port
from yakt.lab.broker.options import listeners_for
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.net.address import Address
from yakt.ops.certs import make_authority, make_certificates
from yakt.server import node
from yakt.testing import KafkaCluster

FRAME = b"\0\0\0\4ping"


def is_refused(address):
    """Raises TimeoutError if the connection attempt is dropped."""
    try:
        socket.create_connection(address, 5).close()
    except ConnectionRefusedError:
        return True
    return False


def echoing_port(number):
    [listener] = listeners_for(["PLAINTEXT"], is_advertised=False)
    return closing(Port(listener, number, Mock(), Connections(KafkaLimits()), None, AsyncMock(return_value=b"ping")))


async def first_response(address, request):
    """Empty if the server ends the connection instead."""
    with trio.fail_after(HANGS_S), suppress(trio.BrokenResourceError):
        async with await trio.open_tcp_stream(*address) as stream:
            await stream.send_all(request)
            return await stream.receive_some()
    return b""


def test_the_tests_see_macos_and_have_an_address_that_refuses():
    assert sys.platform == "darwin"
    with refusing_address() as address:
        assert is_refused(address)
        with pytest.raises(OSError, match="in use"):
            socket.create_server(address)


def test_a_broker_that_is_down_refuses_connections_and_returns_when_its_ports_are_free():
    with KafkaCluster(brokers=2, security_protocol=["PLAINTEXT", "SASL_PLAINTEXT"]) as cluster:
        first = Address.parse(cluster.address(11))
        second = Address.parse(cluster.address(11, security_protocol="SASL_PLAINTEXT"))
        for end in (cluster.kill, cluster.stop):
            end(11)
            assert is_refused(first)
            assert is_refused(second)

            with socket.create_server(second), pytest.raises(ValueError, match=f"cannot listen on {second}"):
                cluster.start(11)
            assert is_refused(first)

            cluster.start(11)
            with Wire(str(first)) as wire:
                assert len(wire.metadata().brokers) == 2


async def test_a_fixed_port_refuses_connections_until_its_broker_starts(nursery):
    [number] = free_ports(1)
    with echoing_port(number) as port:
        assert is_refused(port.address)
        port.open(nursery)
        port.set_running(True)
        assert await first_response(port.address, FRAME) == FRAME


async def test_a_port_that_the_kernel_has_chosen_is_kept_until_its_broker_starts():
    with echoing_port(0) as port, pytest.raises(OSError, match="in use"):
        socket.create_server(port.address).close()


@needs_ipv6
async def test_a_broker_survives_an_early_reset_on_ipv6_and_refuses_there_when_it_is_down(nursery):
    with echoing_port(0) as port:
        port.open(nursery)
        port.set_running(True)
        address = Address("::1", port.address.port)
        connect_and_reset(address)  # This blocks the event loop, so the reset comes before `accept`.
        assert await first_response(address, FRAME) == FRAME
        port.shut()
        assert is_refused(address)


@needs_ipv6
@pytest.mark.parametrize("has_tls", [False, True])
# If the connection was reset, an older Python drops the socket that it has begun to wrap, which closes it.
@pytest.mark.filterwarnings("ignore:unclosed <ssl.SSLSocket:ResourceWarning")
async def test_each_listener_of_a_node_survives_an_early_reset(tmp_path, nursery, has_tls):
    [config], _ = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 1)
    if has_tls:
        make_authority(tmp_path / "certs")
        make_certificates(tmp_path / "certs", {1: ["127.0.0.1"]}, [], cluster_id=config.cluster.id)
        config = with_tls(config, tmp_path / "certs")
    addresses = {name: Address("::1", listener.listen.port) for name, listener in config.listeners.items()}
    assert set(addresses) == {"peer", "line", "http", "kafka"}
    on_ipv6 = {name: attrs.evolve(config.listeners[name], listen=address) for name, address in addresses.items()}
    nursery.start_soon(node.run, attrs.evolve(config, **on_ipv6))
    await until(lambda: not any(map(is_refused, addresses.values())))

    for address in addresses.values():
        connect_and_reset(address)
        # Each protocol rejects this line. By then, the listener has accepted the connection before it.
        await first_response(address, b"not a request in any of the protocols\r\n\r\n")
    assert (await first_response(addresses["line"], b"PING\n")).startswith(b"ERR" if has_tls else b"OK")
