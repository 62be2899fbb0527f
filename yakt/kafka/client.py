"""A connection to one of Kafka's controllers or brokers: TLS, versions, the login, and one request at a time."""

import hmac
import secrets
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from functools import partial
from math import inf
from typing import Any, Literal, Protocol, TypeAlias

import attrs
import trio

from yakt import __version__
from yakt.errors import CodecError, RemoteProtocolError, YaktError
from yakt.kafka import apis, codec, scram_client
from yakt.kafka.apis import Api
from yakt.kafka.messages import connections as wire
from yakt.kafka.sasl import PLAIN
from yakt.metadata.certificates import Validity
from yakt.metadata.printable import printable
from yakt.net.address import Address
from yakt.net.certificates import explain_decoding_error
from yakt.net.chain import period_of
from yakt.net.connect_errors import connect_error
from yakt.wire.frame import FrameDecoder, encode_frame

READING = (*apis.BEFORE_LOGIN, apis.FETCH, apis.FETCH_SNAPSHOT, apis.DESCRIBE_QUORUM, apis.DESCRIBE_CLUSTER)
"""The APIs that are needed to follow the log. None of them changes the cluster."""
API_VERSIONS_VERSION = 3
"""The version of ApiVersions that opens a connection. Every Kafka release with KRaft supports it."""
ALL_FEATURES_VERSION = 4
"""Earlier versions of ApiVersions leave out the supported features that can be off (KAFKA-17492)."""
RESPONSE_SIZE_MAX = 64 << 20
"""Kafka 3.9 sends 8 MiB of records, however few were asked for."""
LIFETIME_SHARE = 0.75
"""After this share of its lifetime a login is renewed. The rest is for a request to reach the server."""
_RECEIVE_SIZE = 1 << 18
_TLS_ALERT = b"\x15\x03"
"""The start of the record with which a TLS listener answers plain text."""

Exchange: TypeAlias = Callable[[bytes], Awaitable[bytes]]
"""Sends a SASL message, and returns the server's. Raises KafkaError."""


class Login(Protocol):
    """The client's side of a SASL mechanism. `str()` says who logs in, without any secret."""

    @property
    def mechanism(self) -> str: ...

    @property
    def name(self) -> str:
        """The user's name in ACLs, or a placeholder if only the server knows it."""

    @property
    def refusal_advice(self) -> str:
        """What to check if a server refuses the login."""

    @property
    def awaited_server(self) -> str | None:
        """The server other than Kafka, such as a KDC, without whose answer no login can go on now."""

    async def log_in(self, address: Address, exchange: Exchange) -> None:
        """Exchange the messages of one login, which may be a re-authentication. Raises KafkaError."""


@attrs.frozen
class SaslUser:
    """A `Login` with a password. The mechanism is PLAIN, or one of SCRAM's."""

    mechanism: str
    name: str
    password: str = attrs.field(repr=False)
    source: str = attrs.field(default="sasl.jaas.config of --command-config", eq=False)
    """Where the name and the password are written."""
    is_token: bool = False
    """Whether the name and the password are the id and the HMAC of a delegation token (KIP-48)."""

    def __str__(self) -> str:
        return printable(self.name)

    @property
    def refusal_advice(self) -> str:
        return f"check the username and the password in {self.source}"

    @property
    def awaited_server(self) -> str | None:
        return None

    async def log_in(self, address: Address, exchange: Exchange) -> None:
        """Raises KafkaError."""
        if self.mechanism == PLAIN:
            await exchange(f"\0{self.name}\0{self.password}".encode())
            return
        first = scram_client.first_message(self.name, secrets.token_hex(16))
        if self.is_token:
            first += b",tokenauth=true"
        challenge = await exchange(first)
        try:
            proof, expected = scram_client.final_messages(self.mechanism, self.password, first, challenge)
            if not hmac.compare_digest(await exchange(proof), expected):
                raise ValueError("it does not know the password")
        except ValueError as exc:
            raise KafkaRefusalError(f"{address} is not trusted, because {exc}: check the address") from None


@attrs.frozen
class ClientSettings:
    """How to connect to Kafka. The default is PLAINTEXT, for a client that cannot change the cluster."""

    tls: ssl.SSLContext | None = None
    user: Login | None = None
    client_id: str = "yakt-follow"
    sendable: tuple[Api, ...] = READING
    """The only APIs that this client may send."""
    silence_s: float = 8.0
    """How long the server may take to accept a connection, and to send the next bytes of a response."""
    role: Literal["controller", "broker"] = "controller"
    """What is expected at the other end. A listener of the other kind is refused."""
    response_size_max: int = RESPONSE_SIZE_MAX

    @property
    def protocol(self) -> str:
        """Kafka's `security.protocol`."""
        return ("" if self.user is None else "SASL_") + ("PLAINTEXT" if self.tls is None else "SSL")


class KafkaError(YaktError):
    """A controller or broker cannot be used now. The message names it, and says what to do."""


class UnreachedError(KafkaError):
    """There is no connection. `is_refused` means that the host refused it, so nothing listens at the address."""

    def __init__(self, address: Address, reason: str, *, is_refused: bool, role: str = "controller") -> None:
        super().__init__(f"{address} cannot be reached ({reason}): check that a {role} listens there")
        self.reason, self.is_refused = reason, is_refused


class KafkaRefusalError(KafkaError):
    """A KafkaError that persists until somebody changes a setting, so that retrying does not help."""


class UnsupportedError(KafkaRefusalError):
    """The other side offers no version of an API that this client can send."""


class Connection:
    """A connection to Kafka, created by `connect` or `open_connection`. After an error or a cancellation it cannot be
    used again.
    """

    def __init__(self, stream: trio.SocketStream, address: Address, settings: ClientSettings) -> None:
        self.address = address
        self.settings = settings
        self._socket = stream.socket
        self._stream: trio.abc.Stream = stream
        if settings.tls is not None:
            self._stream = trio.SSLStream(stream, settings.tls, server_hostname=address.host, https_compatible=True)
        self._frames = FrameDecoder(settings.response_size_max)
        self._correlation = 0
        self._log_in_at = inf
        """When to log in again, because the server requires re-authentication after a time (KIP-368)."""
        self._versions = {apis.API_VERSIONS.key: API_VERSIONS_VERSION}
        self.offered_keys: frozenset[int] = frozenset()
        """The keys of all APIs of the other side, also of those that YAKt does not know."""
        self.on_bytes: Callable[[], None] = lambda: None
        """Called when a part of a response has arrived, and more is to come."""

    def close(self) -> None:
        """End the connection at once."""
        self._socket.close()

    def certificate_validity(self) -> Validity | None:
        """The period of the server's certificate, or of its CA if that ends earlier. None without TLS.

        Raises KafkaRefusalError if a certificate cannot be decoded. The connection stays usable.
        """
        if not isinstance(self._stream, trio.SSLStream):
            return None
        # Python has no public method for the chain before 3.13, and Trio forwards none.
        chain = self._stream._ssl_object._sslobj.get_verified_chain()  # type: ignore[attr-defined]
        periods = []
        for depth, certificate in enumerate(chain or ()):
            try:
                begins_at, expires_at = period_of(certificate.get_info())
            except (ValueError, OSError) as exc:
                unknown = f"it is unknown when the certificate of {self.address} or of one of its CAs expires"
                raise KafkaRefusalError(f"{unknown}, because {explain_decoding_error(exc)}") from None
            periods.append(Validity(int(begins_at), int(expires_at), is_authority=depth > 0))
        return min(periods, key=lambda period: period.expires_at, default=None)

    def offers(self, api: Api) -> bool:
        """Whether both sides know a version of this API."""
        return self._versions.get(api.key, -1) >= api.min_version

    def version_of(self, api: Api) -> int:
        """The version in which an API that is offered is sent."""
        return self._versions[api.key]

    async def ask(self, api: Api, body: Any) -> Any:
        """The response, in the newest version that both sides know. Raises KafkaError."""
        assert api in self.settings.sendable, f"{self.settings.client_id} never sends {api.name}"
        if not self.offers(api):
            raise UnsupportedError(
                f"{self.address} does not offer {api.name} in version {api.min_version} or later, which this command "
                "needs: docs/beside-kafka.md lists the supported releases of Kafka"
            )
        if self.settings.user is not None and trio.current_time() >= self._log_in_at:
            await self._log_in(self.settings.user)
        version = self._versions[api.key]
        self._correlation = self._correlation % (2**31 - 1) + 1
        body = codec.at_version(api.request, body, version)
        request = codec.encode_request(api, version, self._correlation, self.settings.client_id, body)
        try:
            frame = await self._exchange(request)
            correlation, response = codec.decode_response(api, version, frame)
            if correlation != self._correlation:
                raise RemoteProtocolError("it has answered another request")
        except trio.TooSlowError:
            raise KafkaError(
                f"{self.address} has not answered for {self.settings.silence_s:g} s: {self._advice}"
            ) from None
        except trio.BrokenResourceError as exc:
            raise self._explain_end(exc.__cause__) from None
        except (RemoteProtocolError, CodecError) as exc:
            raise KafkaError(f"{self.address} does not answer in Kafka's protocol ({exc}): {self._advice}") from None
        return response

    async def _exchange(self, request: bytes) -> bytes:
        with trio.fail_after(self.settings.silence_s) as limit:
            await self._stream.send_all(b"".join(encode_frame((request,))))
            while data := await self._stream.receive_some(_RECEIVE_SIZE):
                if self._is_tls_alert(data):
                    raise KafkaError(
                        f"{self.address} expects TLS: add --command-config FILE, such as admin/client.properties of "
                        "`yakt init`; security.protocol in --command-config must be SSL or SASL_SSL"
                    )
                if frames := self._frames.feed(bytes(data)):
                    return frames[0]
                self.on_bytes()
                limit.deadline = trio.current_time() + self.settings.silence_s
        raise trio.BrokenResourceError

    def _is_tls_alert(self, data: bytes | bytearray) -> bool:
        # Later bytes of a connection can have any value, but no response to ApiVersions has such a length.
        is_first_data = self._correlation == 1 and not self._frames.pending
        return is_first_data and self.settings.tls is None and data.startswith(_TLS_ALERT)

    @property
    def _advice(self) -> str:
        return (
            f"check that a {self.settings.role} listens there, with {self.settings.protocol}; security.protocol in "
            "--command-config chooses another"
        )

    def _explain_end(self, cause: BaseException | None) -> KafkaError:
        if isinstance(cause, ssl.SSLCertVerificationError):
            return KafkaRefusalError(
                f"the certificate of {self.address} is not trusted ({cause.verify_message}): use a host name that the "
                "certificate covers, and specify its CA with ssl.truststore.location in --command-config"
            )
        advice = self._advice
        if self.settings.tls is not None:
            advice += "; if it requires a client certificate, ssl.keystore.location must name one that it trusts"
        return KafkaError(f"{self.address} has closed the connection: {advice}")

    async def greet(self) -> None:
        """Agree on versions, and log in. Raises KafkaError."""
        offered = await self.ask(apis.API_VERSIONS, wire.ApiVersionsRequest("yakt", __version__))
        theirs = {one.api_key: one for one in offered.api_keys}
        self.offered_keys = frozenset(theirs)
        for api in self.settings.sendable:
            one = theirs.get(api.key)
            if one is not None and one.min_version <= api.max_version and api.min_version <= one.max_version:
                self._versions.setdefault(api.key, min(one.max_version, api.max_version))
        api_versions = theirs.get(apis.API_VERSIONS.key)
        if api_versions is not None and api_versions.max_version >= ALL_FEATURES_VERSION:
            self._versions[apis.API_VERSIONS.key] = ALL_FEATURES_VERSION
        if self.settings.role == "broker" and apis.DESCRIBE_LOG_DIRS.key not in theirs:
            raise KafkaRefusalError(f"{self.address} is a controller's listener: name the address of a broker")
        if self.settings.role == "controller" and not self.offers(apis.FETCH_SNAPSHOT):
            raise KafkaRefusalError(
                f"{self.address} is a broker's listener, which does not serve the metadata log: name the port of the "
                "listener in controller.listener.names"
            )
        if self.settings.user is not None:
            await self._log_in(self.settings.user)

    async def _log_in(self, user: Login) -> None:
        shaken, self._log_in_at = None, inf
        if self.offers(apis.SASL_HANDSHAKE):
            shaken = await self.ask(apis.SASL_HANDSHAKE, wire.SaslHandshakeRequest(user.mechanism))
        if shaken is None or shaken.error_code:
            others = "" if shaken is None else printable(", ".join(shaken.mechanisms)[:200])
            advice = f"set sasl.mechanism to one of {others}" if others else "it has no SASL: change security.protocol"
            raise KafkaRefusalError(
                f"{self.address} does not accept logins with {user.mechanism}; {advice} in --command-config"
            )
        await user.log_in(self.address, partial(self._authenticate, user))

    async def _authenticate(self, user: Login, token: bytes) -> bytes:
        request, began = wire.SaslAuthenticateRequest(token), trio.current_time()
        response: wire.SaslAuthenticateResponse = await self.ask(apis.SASL_AUTHENTICATE, request)
        if response.error_code:
            raise KafkaRefusalError(
                f"{self.address} has refused the login of {user} with {user.mechanism}: {user.refusal_advice}"
            )
        if response.session_lifetime_ms > 0:  # Only the last response of a login has it.
            self._log_in_at = began + LIFETIME_SHARE * response.session_lifetime_ms / 1000
        return response.auth_bytes


async def open_connection(address: Address, settings: ClientSettings) -> Connection:
    """A connection that is ready for requests, and that the caller closes. Raises KafkaError."""
    try:
        with trio.fail_after(settings.silence_s):
            stream = await trio.open_tcp_stream(address.host, address.port)
    except (OSError, UnicodeError, trio.TooSlowError) as exc:
        reason = connect_error(exc).strerror if isinstance(exc, OSError) else "no answer"
        is_refused = isinstance(exc, OSError) and isinstance(connect_error(exc), ConnectionRefusedError)
        raise UnreachedError(address, str(reason), is_refused=is_refused, role=settings.role) from None
    try:
        connection = Connection(stream, address, settings)
        await connection.greet()
    except BaseException:
        stream.socket.close()
        raise
    return connection


@asynccontextmanager
async def connect(address: Address, settings: ClientSettings) -> AsyncIterator[Connection]:
    """Like `open_connection`, but the connection is closed at the end of the block."""
    with closing(await open_connection(address, settings)) as connection:
        yield connection
