"""The connection of a swarm to its cluster."""

import contextlib

import pytest
import trio

from yakt.lab.sessions.cluster_connection import ClusterConnection
from yakt.net.address import Address

pytestmark = pytest.mark.processes


async def test_the_connection_reports_whether_the_cluster_is_reachable() -> None:
    """Otherwise a swarm whose cluster is gone would report that all its brokers are running."""
    with trio.socket.socket() as sock:
        await sock.bind(("127.0.0.1", 0))  # reserves the port, but refuses connections
        port = sock.getsockname()[1]
        tell, hear = trio.open_memory_channel[bool](9)
        connection = ClusterConnection(
            [Address("127.0.0.1", port)], "swarm", 5.0, lambda _completed: None, tell.send_nowait
        )

        async def serve(stream: trio.SocketStream) -> None:
            await stream.receive_some()
            with contextlib.suppress(
                trio.BrokenResourceError
            ):  # the swarm has connected again because this took too long
                await stream.send_all(b'{"_":"ok","leader":1,"node":1}\n')
            await trio.sleep_forever()

        with trio.fail_after(60):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(connection.run)
                assert not await hear.receive()
                assert not connection.is_reachable
                sock.listen()
                nursery.start_soon(trio.serve_listeners, serve, [trio.SocketListener(sock)])
                assert await hear.receive()
                nursery.cancel_scope.cancel()
