"""Connects `yakt.controller.crashes`, which decides whether a broker has crashed, to the Kafka listener and to sockets.

A node runs this only with `detect_broker_crashes = true`, and probes only while it is the active controller.
"""

import ipaddress
import math
import select
import socket
import struct
import sys
from collections.abc import Callable

import attrs
import trio

from yakt import budget
from yakt.controller.crashes import TIMEOUT_MIN_S, CrashDetector, Outcome, Probe, Verdict
from yakt.logger import logger
from yakt.metadata.settings import ControllerSettings
from yakt.node.replica.driver import Driver

_RECEIVE_ERRORS = {socket.AF_INET: (socket.IPPROTO_IP, 11), socket.AF_INET6: (socket.IPPROTO_IPV6, 25)}
"""Linux's options IP_RECVERR and IPV6_RECVERR, with which a socket keeps ICMP errors in a queue; see ip(7)."""


@attrs.define(eq=False)
class _Connection:
    """A connection at the Kafka port. Implements `yakt.kafka.dispatch.ConnectionWatcher`."""

    detection: "CrashDetection"
    host: str | None
    has_hung_up: Callable[[], bool]
    broker_id: int | None = None
    """The broker that the first heartbeat or fetch named. A Kafka broker never shares a connection with another."""
    epoch: int | None = None
    """The broker epoch of the last heartbeat. Fetches have none."""

    def note_broker(self, broker_id: int, heartbeat_epoch: int | None) -> None:
        self.detection.note_request(self, broker_id, heartbeat_epoch)

    def close(self) -> None:
        self.detection.note_close(self)


class CrashDetection:
    """The crash detection of one node. Connections are tracked here, because they can outlast a leadership."""

    def __init__(self, driver: Driver, settings: ControllerSettings) -> None:
        self._driver = driver
        self._settings = settings
        self._now = driver.environment.now
        self._connections: dict[int, set[_Connection]] = {}
        self._sleep = trio.CancelScope()
        self._wakes_at = math.inf
        if (active := driver.loader.active) is not None:
            active.crashes = None  # If the listener was restarted, that detector knows only the old connections.

    def watch(self, address: str, has_hung_up: Callable[[], bool]) -> _Connection:
        """Start to track a connection from the client at `address`, which is `host:port`."""
        return _Connection(self, ip_address_of(address), has_hung_up)

    def note_request(self, connection: _Connection, broker_id: int, heartbeat_epoch: int | None) -> None:
        """See `ConnectionWatcher.note_broker`."""
        if connection.broker_id is None:
            connection.broker_id = broker_id
            self._connections.setdefault(broker_id, set()).add(connection)
        if heartbeat_epoch is None or connection.broker_id != broker_id:
            return
        connection.epoch = heartbeat_epoch
        if connection.host is not None and (detector := self._detector()) is not None:
            detector.note_heartbeat(broker_id, heartbeat_epoch, connection, connection.host, self._now())
            self._wake_for(detector)

    def note_close(self, connection: _Connection) -> None:
        """See `ConnectionWatcher.close`."""
        if (broker_id := connection.broker_id) is None:
            return
        self._connections[broker_id].remove(connection)
        if not self._connections[broker_id]:
            del self._connections[broker_id]
        if (detector := self._detector()) is not None:
            detector.note_disconnect(broker_id, connection, self._now(), by_broker=connection.has_hung_up())
            self._wake_for(detector)

    def _is_connected(self, broker_id: int, epoch: int) -> bool:
        # This asks the kernel, because a connection's task does not read while its request waits for an answer.
        return any(one.epoch in (None, epoch) and not one.has_hung_up() for one in self._connections.get(broker_id, ()))

    def _detector(self) -> CrashDetector | None:
        """The detector of the current leadership; None unless this node is the active controller."""
        active = self._driver.loader.active
        if active is None:
            return None
        if active.crashes is None:
            active.crashes = CrashDetector(
                active.image, active.sessions, self._settings, self._is_connected, self._now()
            )
        return active.crashes

    def _wake_for(self, detector: CrashDetector) -> None:
        if detector.deadline < self._wakes_at:
            self._sleep.cancel()

    async def run(self) -> None:
        """Start the probes as they become due, until cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                self._wakes_at = math.inf
                if (detector := self._detector()) is not None:
                    for probe in detector.take_probes(self._now()):
                        nursery.start_soon(self._carry_out, detector, probe)
                    self._wakes_at = detector.deadline
                with trio.move_on_after(max(0.0, self._wakes_at - self._now())) as self._sleep:
                    await trio.sleep_forever()

    async def _carry_out(self, detector: CrashDetector, probe: Probe) -> None:
        outcome = Outcome.UNKNOWN
        try:
            await budget.wait(budget.CONNECTIONS)
            found = await probe_port(probe.host, probe.port, probe.timeout_s)
            # New clients wait in the same queue, so a broker that has reconnected by now is served first.
            await budget.wait(budget.CONNECTIONS)
            if detector is self._detector():
                outcome = found
        finally:
            verdict = detector.note_outcome(probe, outcome, self._now())
        self._wake_for(detector)
        if verdict is Verdict.CRASHED:
            event = "a broker's process has ended: fencing it"
            logger.warning(event, broker=probe.broker_id, host=probe.host, reason=verdict.value)
            self._driver.end_turn()
        elif verdict is not None:
            event = "a broker seems to have crashed, but keeps its session"
            logger.warning(event, broker=probe.broker_id, host=probe.host, reason=verdict.value)


def ip_address_of(address: str) -> str | None:
    """The IP address in a client's `host:port`, or None if it has none. An IPv4-mapped address becomes IPv4."""
    try:
        parsed = ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    except ValueError:
        return None
    return str(parsed.ipv4_mapped or parsed) if isinstance(parsed, ipaddress.IPv6Address) else str(parsed)


async def probe_port(host: str, port: int, timeout_s: float = TIMEOUT_MIN_S) -> Outcome:
    """Open a TCP connection to an IP address, and close it without sending anything."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        with trio.move_on_after(timeout_s), trio.socket.socket(family) as probe:
            if sys.platform == "linux":
                probe.setsockopt(*_RECEIVE_ERRORS[family], 1)
            try:
                await probe.connect((host, port))
            except ConnectionRefusedError:
                return Outcome.UNKNOWN if _has_icmp_error(probe.fileno()) else Outcome.REFUSED
            if probe.getsockname()[:2] != (host, port):
                return Outcome.ACCEPTED
            # The kernel chose the free port as the source too, and connected the socket to itself. A reset avoids
            # TIME_WAIT, during which the broker could not listen on its port.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    except OSError:  # for example no route, or no free file descriptor
        pass
    return Outcome.UNKNOWN


def _has_icmp_error(descriptor: int) -> bool:
    """Whether a connection was refused with an ICMP message, which is how most firewalls reject one.

    A machine on which nothing listens sends a TCP reset instead, but `connect` reports the same error for both. Once
    that error has been read, POLLERR means that the queue of ICMP errors is not empty. Only Linux has that queue.
    """
    poll = select.poll()
    poll.register(descriptor, select.POLLERR)
    return sys.platform == "linux" and any(events & select.POLLERR for _, events in poll.poll(0))
