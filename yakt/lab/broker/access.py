"""How clients reach the brokers and prove who they are: listeners, TLS, and passwords."""

import secrets
import ssl
from collections.abc import Callable
from pathlib import Path

import attrs
import trio

from yakt.errors import RefusedError
from yakt.kafka.client import SaslUser
from yakt.kafka.login import SaslLogin
from yakt.kafka.sasl import failed
from yakt.lab.broker.controller import ANONYMOUS, Controller
from yakt.lab.broker.options import BrokerListener, listeners_for
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.scram import is_password
from yakt.metadata.scram_mechanisms import ITERATIONS_MIN, SCRAM_MECHANISMS
from yakt.node.interface import OnTurnedAway, OnWrong, ScramChallenge


@attrs.frozen
class Access:
    """The default is PLAINTEXT, on loopback only.

    Each broker has a listener for each protocol. With `advertise`, it has a second one for each protocol, on all
    interfaces, whose clients are told this host.
    """

    protocols: tuple[str, ...] = ("PLAINTEXT",)
    advertise: str | None = None
    certificate: Path | None = None
    """For TLS. Its key is beside it, and so is `ca.pem`."""
    node_user: SaslUser | None = None
    """As whom the brokers log in at nodes that serve known users only, with TLS."""

    @property
    def listeners(self) -> tuple[BrokerListener, ...]:
        """In the order of their ports. Brokers register the first one with the controller."""
        return listeners_for(self.protocols, is_advertised=self.advertise is not None)

    @property
    def has_sasl(self) -> bool:
        return any(one.has_sasl for one in self.listeners)

    def server_context(self, listener: BrokerListener, client_auth: str) -> ssl.SSLContext | None:
        """`client_auth` is Kafka's ssl.client.auth. Clients that log in with SASL are not asked for a certificate."""
        if self.certificate is None or not listener.has_tls:
            return None
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, self.certificate.with_suffix(".key"))
        if not listener.has_sasl and client_auth != "none":
            context.load_verify_locations(self.certificate.with_name("ca.pem"))
            context.verify_mode = ssl.CERT_REQUIRED if client_auth == "required" else ssl.CERT_OPTIONAL
        return context


@attrs.define(eq=False)
class ConnectedClient:
    """The other end of one connection."""

    host: str
    listener: BrokerListener
    """The listener that accepted the connection."""
    login: SaslLogin | None = None
    certified: str = ""
    """The principal that its certificate names."""
    software: tuple[str, str] = ("", "")
    """The name and version of the client's library, from its ApiVersions request (KIP-511)."""
    sends_bare_tokens: bool = False
    """After SaslHandshake 0, its frames are tokens without a request around them, until it has logged in."""
    received_at: float = 0.0
    """When the broker has read the current request, on Trio's clock. Requests that were read together share it."""

    @property
    def principal(self) -> str:
        return (self.login.principal if self.login else self.certified) or ANONYMOUS

    @property
    def is_admitted(self) -> bool:
        """Whether it has logged in, or need not."""
        return self.login is None or bool(self.login.principal)


@attrs.frozen
class BrokerPasswords:
    """Checks logins against the SCRAM credentials in the metadata, also those with PLAIN. See `LoginService`."""

    _controller: Controller

    async def authenticate(
        self, user: str, password: str, address: str, on_wrong: OnWrong = None, on_turned_away: OnTurnedAway = None
    ) -> str:
        for mechanism in SCRAM_MECHANISMS:
            row = self._controller.image.scram.get((user, mechanism))
            if row is not None and await trio.to_thread.run_sync(is_password, password, row.record):
                return f"User:{user}"
        raise RefusedError("UNAUTHENTICATED", "The user or the password is wrong.")

    async def scram_challenge(self, user: str, mechanism: int) -> ScramChallenge:
        if not user.isascii():  # Kafka's ScramMessages cannot parse such a name
            raise failed("Kafka accepts only ASCII user names with SCRAM; use PLAIN, or another name")
        row = self._controller.image.scram.get((user, mechanism))
        nobody = UserScramCredentialRecord(user, mechanism, secrets.token_bytes(16), b"", b"", ITERATIONS_MIN)
        return ScramChallenge(nobody if row is None else row.record, secrets.token_hex(16))

    async def judge_proof(
        self, credential: UserScramCredentialRecord, address: str, *, is_right: bool, on_wrong: OnWrong = None
    ) -> None:
        if not is_right:
            raise RefusedError("UNAUTHENTICATED", "The user or the password is wrong.")

    def may_be_broker(self, user: str, address: str) -> bool:
        """Simulated brokers do not log in at one another."""
        return False

    def login_of(self, user: str) -> bytes:
        return b""

    def open_login(self, user: str, end: Callable[[], None]) -> Callable[[], None]:
        """As in Kafka, a connection outlasts a change of its password."""
        return lambda: None
