"""Only lower bounds of times are checked, so a slow machine passes."""

import socket
import time
from contextlib import ExitStack

import pytest

from tests.bench.degraded.network import BRIDGE_HOST, open_machine, run_isolated
from tests.bench.distance.links import Link, missing_requirement, open_sites

_PORT = 7000
_LAST = b"last"


@pytest.mark.before_release
@pytest.mark.processes
@pytest.mark.external
def test_links_delay_limit_and_drop_packets_but_never_reorder_them():
    if problem := missing_requirement():
        pytest.skip(problem)
    assert run_isolated(_try_links), "the traceback is in the captured stderr"


async def _try_links():
    with ExitStack() as closing:
        sites = closing.enter_context(open_sites(["east", "west"], Link(100)))
        machines = [closing.enter_context(open_machine(number)) for number in (11, 12, 13)]
        sockets = []
        for machine in machines:
            with machine.entered():
                sockets.append(closing.enter_context(_bound(machine.host)))
        east, neighbour, west = sockets
        bridge = closing.enter_context(_bound(BRIDGE_HOST))
        sites.place("east", machines[0].host, machines[1].host)
        sites.place("west", machines[2].host)

        assert _round_trip_s(east, west) >= 0.1, "the link has no delay"
        with sites.cut("east"):
            _round_trip_s(east, neighbour)
            _round_trip_s(east, bridge)
        sites.place("west", BRIDGE_HOST)
        assert _round_trip_s(east, bridge) >= 0.1, "the bridge's host is not at its site"

        def delivered():
            """Which of 60 numbered packets cross the link."""
            for number in range(60):
                east.sendto(bytes([number]) * 1000, west.getsockname())
            # The sender learns that the relay has seen all of them from a later packet through the same device.
            sites.place("east", BRIDGE_HOST)
            _round_trip_s(east, bridge)
            healing.close()
            sites.connect_all(Link())
            east.sendto(_LAST, west.getsockname())
            return [packet[0] for packet in iter(lambda: west.recv(2000), _LAST)]

        healing = ExitStack()
        healing.enter_context(sites.cut("west"))
        with sites.cut("east", "west"):
            sites.connect_all(Link(1))
        assert delivered() == [], "another cut's end, or a change of the link, has ended a cut"

        sites.connect_all(Link(40, jitter_ms=40))
        assert delivered() == list(range(60)), "jitter has reordered or dropped packets"
        assert sites.bytes_sent("east", "west") > 60_000 > sites.bytes_sent("west", "east"), "the counts are wrong"

        sites.connect_all(Link(loss=0.5))
        assert 0 < len(delivered()) < 60, "all packets or none were lost"

        sites.connect_all(Link(mbit_per_s=0.04, queue_ms=300))
        started = time.monotonic()
        count = len(delivered())
        assert 2 <= count < 60, f"the queue took {count} packets"
        assert time.monotonic() - started >= count * 0.2, "the rate is not limited"


def _bound(host):
    endpoint = socket.socket(type=socket.SOCK_DGRAM)
    endpoint.bind((host, _PORT))
    endpoint.settimeout(30)
    return endpoint


def _round_trip_s(client, server):
    started = time.monotonic()
    client.sendto(b"ping", server.getsockname())
    server.sendto(*server.recvfrom(100))
    client.recv(100)
    return time.monotonic() - started
