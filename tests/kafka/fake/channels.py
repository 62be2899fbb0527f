"""A broker's connections to the controllers. Each carries one request at a time, and ApiVersions is the first."""

import ssl
from collections.abc import Callable
from typing import Any

import attrs
import msgspec
import trio

from tests.kafka.fake.health import BrokenChannelError
from yakt.errors import CodecError
from yakt.kafka import apis, codec
from yakt.kafka.apis import Api
from yakt.kafka.client import SaslUser
from yakt.kafka.messages import connections
from yakt.net.address import Address
from yakt.wire.frame import FrameDecoder, encode_frame

NOT_CONTROLLER = 41
PAUSE_S = 0.05
LOST = (OSError, EOFError, trio.BrokenResourceError, trio.ClosedResourceError, trio.TooSlowError)


@attrs.frozen
class Greeting:
    """What a broker says about itself on each connection."""

    release: str = "4.1.1"
    user: SaslUser | None = None


GREETING = Greeting()


@attrs.define(eq=False)
class Connection:
    """A TCP connection to one node. Every response must match its request."""

    address: Address
    client_id: str
    stream: trio.SocketStream | trio.SSLStream
    offered: dict[int, tuple[int, int]] = attrs.Factory(dict)
    frames: FrameDecoder = attrs.Factory(lambda: FrameDecoder(100 << 20))
    waiting: list[bytes] = attrs.Factory(list)
    correlation: int = 0

    @classmethod
    async def open(
        cls, address: Address, client_id: str, tls: ssl.SSLContext | None = None, greeting: Greeting = GREETING
    ) -> "Connection":
        """Connect, send ApiVersions, and log in. Raises the exceptions in LOST."""
        stream = await trio.open_tcp_stream(address.host, address.port)
        if tls is not None:
            stream = trio.SSLStream(stream, tls, server_hostname=address.host)
        one = cls(address, client_id, stream)
        try:
            request = connections.ApiVersionsRequest("apache-kafka-java", greeting.release)
            answer = await one.ask(apis.API_VERSIONS, 4, request)
            if greeting.user is not None:
                await one.log_in(greeting.user)
        except BaseException:
            one.close()
            raise
        one.offered = {api.api_key: (api.min_version, api.max_version) for api in answer.api_keys}
        return one

    async def log_in(self, user: SaslUser) -> None:
        async def exchange(message: bytes) -> bytes:
            answer = await self.ask(apis.SASL_AUTHENTICATE, 2, connections.SaslAuthenticateRequest(message))
            if answer.error_code:
                raise EOFError
            return answer.auth_bytes

        if (await self.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest(user.mechanism))).error_code:
            raise EOFError
        await user.log_in(self.address, exchange)

    async def ask(self, api: Api, version: int, body: Any) -> Any:
        """Send a request and return its response. Raises BrokenChannelError and the exceptions in LOST."""
        self.correlation += 1
        frame = codec.encode_request(api, version, self.correlation, self.client_id, body)
        await self.stream.send_all(b"".join(encode_frame((frame,))))
        while not self.waiting:
            data = await self.stream.receive_some(65536)
            if not data:
                raise EOFError
            self.waiting += self.frames.feed(bytes(data))
        try:
            correlation, answer = codec.decode_response(api, version, self.waiting.pop(0))
        except CodecError as exc:
            raise BrokenChannelError(f"{api.name}: {exc}") from None
        if correlation != self.correlation:
            raise BrokenChannelError(f"{api.name}: correlation id {correlation}, not {self.correlation}")
        return answer

    def close(self) -> None:
        """Close the connection."""
        transport = self.stream.transport_stream if isinstance(self.stream, trio.SSLStream) else self.stream
        transport.socket.close()


@attrs.define(eq=False)
class Channel:
    """Sends requests to the active controller, one after another, and retries them until one responds.

    `find` returns the address of the controller. `timeout_s` is for one attempt, `total_s` for all of them.
    """

    client_id: str
    find: Callable[[], Address | None]
    timeout_s: float
    total_s: float
    tls: ssl.SSLContext | None = None
    greeting: Greeting = GREETING
    pause_s: float = PAUSE_S
    retried: int = 0
    _connection: Connection | None = None
    _turn: trio.Lock = attrs.Factory(trio.Lock)

    @property
    def is_open(self) -> bool:
        """Whether the channel has a connection. The next request finds out if the node has closed it."""
        return self._connection is not None

    async def ask(self, api: Api, version: int, body: Any) -> Any:
        """The response. Raises BrokenChannelError, and trio.TooSlowError after `total_s`."""
        async with self._turn:
            with trio.fail_after(self.total_s):
                while True:
                    try:
                        answer = await self._try(api, version, body)
                    except LOST:
                        answer = None
                    if answer is not None and not says_not_controller(answer):
                        return answer
                    self.retried += 1
                    self.close()
                    await trio.sleep(self.pause_s)

    async def _try(self, api: Api, version: int, body: Any) -> Any | None:
        address = self.find()
        if address is None:
            return None
        if self._connection is not None and self._connection.address != address:
            self.close()
        with trio.fail_after(self.timeout_s):
            if self._connection is None:
                self._connection = await Connection.open(address, self.client_id, self.tls, self.greeting)
            least, most = self._connection.offered[api.key]
            assert least <= version <= most, f"{api.name} {version} is not supported"
            try:
                return await self._connection.ask(api, version, body)
            except BaseException:
                self.close()  # also after a timeout: the next request must not get the response to this one
                raise

    def close(self) -> None:
        """Close the connection, if there is one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


def says_not_controller(value: Any) -> bool:
    """Whether NOT_CONTROLLER is anywhere in a response."""
    if isinstance(value, tuple):
        return any(map(says_not_controller, value))
    if not isinstance(value, msgspec.Struct):
        return False
    names = value.__struct_fields__
    return any(name == "error_code" and getattr(value, name) == NOT_CONTROLLER for name in names) or any(
        says_not_controller(getattr(value, name)) for name in names
    )
