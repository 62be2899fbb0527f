"""A running controller, YAKt's or Kafka's: its connections, and what its process uses."""

import os
import re
import socket
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import msgspec

from tests.bench.quorums import CLUSTER_ID, Quorum
from tests.support.polling import eventually
from yakt.client import BlockingClient
from yakt.kafka import apis, codec
from yakt.kafka.messages import brokers, connections
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

ADMIN = "ANONYMOUS"
BROKERS = (11, 12, 13)
TIMEOUT_S = 120
_FEATURES = (
    brokers.BrokerRegistrationFeature("metadata.version", 7, 21),
    brokers.BrokerRegistrationFeature("kraft.version", 0, 1),
)


class Controller:
    """The only voter of a quorum, with three registered brokers. An error in any response raises AssertionError."""

    def __init__(self, quorum: Quorum, stack: ExitStack) -> None:
        self.system = "YAKt" if "lines" in quorum.options else "Kafka"
        self._pid = quorum.processes[0].pid
        self._port = quorum.ports[0]
        self._compiler_ns: dict[str, int] = {}
        self._sockets = [stack.enter_context(eventually(self._connect)) for _ in BROKERS]
        for broker in BROKERS:
            self._register(broker)
        if "lines" in quorum.options:
            self.lines = stack.enter_context(BlockingClient(quorum.options["lines"].split(",")[0], timeout=TIMEOUT_S))

    def _connect(self) -> socket.socket | None:
        with suppress(ConnectionRefusedError):
            return socket.create_connection(("127.0.0.1", self._port), TIMEOUT_S)

    def _register(self, broker: int) -> None:
        listeners = (brokers.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9000 + broker),)
        request = brokers.BrokerRegistrationRequest(
            broker, CLUSTER_ID, os.urandom(16), listeners, _FEATURES, log_dirs=(os.urandom(16),)
        )

        def register():
            with suppress(AssertionError):  # The controller is not active yet.
                return self.ask(apis.BROKER_REGISTRATION, request)

        epoch = eventually(register).broker_epoch
        self.ask(apis.BROKER_HEARTBEAT, brokers.BrokerHeartbeatRequest(broker, epoch, epoch))

    def ask(self, api: apis.Api, request: object):
        _send(self._sockets[0], api, request)
        return _decode(api, _receive(self._sockets[0]))

    def forward(self, api: apis.Api, requests: Sequence[object], user: str = ADMIN) -> list:
        """Each broker forwards one of the requests, all at the same time."""
        principal = bytes(2) + codec_of(schema_of(connections.Principal)).encode(connections.Principal("User", user))
        sockets = self._sockets[: len(requests)]
        for connection, request in zip(sockets, requests, strict=True):
            inside = codec.encode_request(api, api.max_version, 0, "tool", request)
            _send(connection, apis.ENVELOPE, connections.EnvelopeRequest(inside, principal, bytes((127, 0, 0, 1))))
        return [_decode(api, _decode(apis.ENVELOPE, _receive(connection)).response_data) for connection in sockets]

    def cpu_s(self) -> float:
        """The CPU time of the process, from the clock whose id clock_getcpuclockid(3) computes."""
        return time.clock_gettime(~self._pid << 3 | 2)

    def compiler_s(self) -> float:
        """The part of `cpu_s` that the compiler threads of a JVM have used."""
        for task in Path(f"/proc/{self._pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
                if "CompilerThre" in (task / "comm").read_text():
                    self._compiler_ns[task.name] = int((task / "schedstat").read_text().split()[0])
        return sum(self._compiler_ns.values()) / 1e9

    def memory_mb(self) -> float:
        return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{self._pid}/status").read_text())[1]) / 1024

    def longest_pause_s(self, work: Callable[[], object]) -> float:
        """The most CPU time that the controller uses while another client waits for one response, during `work`."""
        is_done = threading.Event()

        def probe() -> float:
            longest_s = 0.0
            before_s = self.cpu_s()
            while True:
                _send(self._sockets[-1], apis.API_VERSIONS, connections.ApiVersionsRequest("probe", "1"))
                _receive(self._sockets[-1])
                now_s = self.cpu_s()
                longest_s = max(longest_s, now_s - before_s)
                before_s = now_s
                if is_done.is_set():
                    return longest_s

        with ThreadPoolExecutor(1) as pool:
            probing = pool.submit(probe)
            try:
                work()
            finally:
                is_done.set()
            return probing.result()


def _send(connection: socket.socket, api: apis.Api, request: object) -> None:
    version = 3 if api is apis.API_VERSIONS else api.max_version
    frame = codec.encode_request(api, version, 0, "tenants", request)
    connection.sendall(len(frame).to_bytes(4) + frame)


def _receive(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as stream:
        return stream.read(int.from_bytes(stream.read(4)))


def _decode(api: apis.Api, frame: bytes):
    _, response = codec.decode_response(api, api.max_version, frame)
    results = [result for field in msgspec.structs.astuple(response) if isinstance(field, tuple) for result in field]
    for result in (response, *results):
        assert not getattr(result, "error_code", 0), result
    return response
