"""Logs in with an OAuth access token: the SASL mechanism OAUTHBEARER (RFC 7628), as in KIP-768 and librdkafka.

All connections share one token. The first login after half of its lifetime requests the next one. Logins are often
cancelled, because their callers give a broker only a few seconds, so the request runs in a thread that outlives them.
A slow or failed token endpoint must not make a healthy broker look dead. Therefore a login waits only briefly if it
has something else to go by: a token that is still valid, or the error of the previous request.
"""

import re
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future, wait
from ssl import SSLContext
from urllib.parse import quote_plus, urlsplit

import trio

from yakt.kafka.client import Exchange, KafkaError, KafkaRefusalError
from yakt.net.address import Address
from yakt.ops.command_config.jaas_file import path_of, system_properties
from yakt.ops.command_config.key_stores import tls_context
from yakt.ops.command_config.token_endpoint import Token, TokenEndpoint, TokenFile, too_slow

OAUTHBEARER = "OAUTHBEARER"
TIMEOUT_MS = 10_000
"""The default of sasl.login.read.timeout.ms."""
BRIEF_WAIT_S = 1.0
RETRY_S = 2.0
"""The pause after a failed request."""
_PREFIX = "sasl.oauthbearer."
_URL = f"{_PREFIX}token.endpoint.url"


def oauth_login(properties: Mapping[str, str], options: Mapping[str, str]) -> "OAuthLogin":
    """The login that the properties and the options of OAuthBearerLoginModule describe. Raises ValueError."""
    url = properties.get(_URL, "")
    if not url:
        raise ValueError(f"{_URL} is missing: add it. Unsecured tokens and other callback handlers are not supported")
    timeout_ms = properties.get("sasl.login.read.timeout.ms") or str(TIMEOUT_MS)
    if not re.fullmatch("[0-9]{1,9}", timeout_ms):
        raise ValueError(f"sasl.login.read.timeout.ms is {timeout_ms[:20]!r}: write a number of milliseconds")
    source = TokenFile(path_of(url)) if url.startswith("file:") else _endpoint(url, properties, options)
    return OAuthLogin(source, _extensions(properties, options), (int(timeout_ms) or TIMEOUT_MS) / 1000)


def _endpoint(url: str, properties: Mapping[str, str], options: Mapping[str, str]) -> TokenEndpoint:
    if not re.fullmatch(r"(?i)https?://[a-z0-9_.:\[\]-]+([/?][!-~]*)?", url):
        raise ValueError(f"{_URL} must be a URL with https://, http:// or file:, and without quotes, spaces or a user")
    credentials = []
    for part in ("id", "secret"):
        java_key = f"{_PREFIX}client.credentials.client.{part}"
        librdkafka_key = f"{_PREFIX}client.{part}"
        option = f"client{part.capitalize()}"
        value = properties.get(java_key) or properties.get(librdkafka_key) or options.get(option, "").strip()
        if not value:
            raise ValueError(
                f"the client {part} is missing: set {java_key}, or {option} in sasl.jaas.config, or {librdkafka_key}. "
                "Only the client credentials grant with a secret is supported, and no JWT assertion"
            )
        is_encoded = properties.get(f"{_PREFIX}header.urlencode", "").lower() == "true"
        credentials.append(quote_plus(value) if is_encoded else value)
    scope = properties.get(f"{_PREFIX}scope") or options.get("scope", "")
    tls = _endpoint_tls(properties, options) if urlsplit(url).scheme == "https" else None
    return TokenEndpoint(url, ":".join(credentials), scope, tls)


def _endpoint_tls(properties: Mapping[str, str], options: Mapping[str, str]) -> SSLContext:
    """As in Kafka's clients, the `ssl.*` properties are only for the brokers."""
    own = {key: value for key, value in options.items() if key.startswith("ssl.")}
    java = system_properties()
    default = {
        "ssl.truststore.certificates": properties.get("https.ca.pem", ""),
        "ssl.truststore.location": properties.get("https.ca.location") or java.get("javax.net.ssl.trustStore", ""),
        "ssl.truststore.password": java.get("javax.net.ssl.trustStorePassword", ""),
    }
    return tls_context(own if "ssl.truststore.location" in own else default | own)


def _extensions(properties: Mapping[str, str], options: Mapping[str, str]) -> dict[str, str]:
    """The SASL extensions (KIP-342)."""
    listed = (pair.strip().partition("=") for pair in properties.get(f"{_PREFIX}extensions", "").split(",") if pair)
    found = {name: value for name, _, value in listed}
    found |= {key.removeprefix("extension_"): value for key, value in options.items() if key.startswith("extension_")}
    for name, value in found.items():
        if name == "auth" or not re.fullmatch("[A-Za-z]+", name) or not re.fullmatch(r"[ -~\t]+", value):
            raise ValueError("a SASL extension is invalid: each needs a name of letters, not auth, and an ASCII value")
    return found


class _Request:
    """One request for a token, in its own thread. Times are those of the wall clock, by which tokens expire."""

    def __init__(self, source: TokenEndpoint | TokenFile, timeout_s: float) -> None:
        self.began = time.time()
        self.result: Future[Token] = Future()
        self.thread = threading.Thread(target=self._run, args=(source, timeout_s), daemon=True)

    def _run(self, source: TokenEndpoint | TokenFile, timeout_s: float) -> None:
        try:
            self.result.set_result(source.fetch(timeout_s))
        except Exception as exc:
            self.result.set_exception(exc)


class OAuthLogin:
    """Tasks may share this object, also in successive runs of Trio."""

    mechanism = OAUTHBEARER
    name = "NAME"
    """The brokers take the user's name from a claim of their choice."""
    refusal_advice = (
        "check that the token's audience, issuer and signing key, and the SASL extensions, are those that it expects; "
        "its log has the reason"
    )

    def __init__(self, source: TokenEndpoint | TokenFile, extensions: Mapping[str, str], timeout_s: float) -> None:
        self._source = source
        self._extensions = extensions
        self._timeout_s = timeout_s
        self._token = ""
        self._expires_at = 0.0
        self._request_at = 0.0
        self._request: _Request | None = None
        self._failure: KafkaError | None = None

    def __str__(self) -> str:
        return f"the token from {self._source}"

    @property
    def awaited_server(self) -> str | None:
        is_asking = self._request is not None and not self._request.result.done()
        return str(self._source) if is_asking and time.time() >= self._expires_at else None

    async def log_in(self, address: Address, exchange: Exchange) -> None:
        """Raises KafkaError."""
        pairs = {"auth": f"Bearer {await self._valid_token()}", **self._extensions}
        message = "n,,\x01" + "".join(f"{name}={value}\x01" for name, value in pairs.items()) + "\x01"
        if await exchange(message.encode()):  # Only a refusal is answered with a challenge.
            self._request_at = min(self._request_at, time.time() + RETRY_S)  # The signing key may have been replaced.
            raise KafkaRefusalError(f"{address} has refused {self}: {self.refusal_advice}")

    async def _valid_token(self) -> str:
        self._take_result()
        if self._request is None and time.time() >= self._request_at:
            self._request = _Request(self._source, self._timeout_s)
            self._request.thread.start()
        while self._request is not None and (left_s := self._patience_ends_at(self._request) - time.time()) > 0:
            await trio.to_thread.run_sync(wait, [self._request.result], left_s, abandon_on_cancel=True)
            self._take_result()
        if time.time() < self._expires_at:
            return self._token
        failure = self._failure or too_slow(self._source, self._timeout_s)
        raise type(failure)(str(failure))

    def _patience_ends_at(self, request: _Request) -> float:
        has_alternative = time.time() < self._expires_at or self._failure is not None
        return request.began + (BRIEF_WAIT_S if has_alternative else self._timeout_s)

    def _take_result(self) -> None:
        """Take the token or the error of a request that has ended, or whose time is over."""
        request = self._request
        if request is None or not (request.result.done() or time.time() >= request.began + self._timeout_s):
            return
        self._request = None
        try:
            token = request.result.result(timeout=0)
        except (KafkaError, TimeoutError) as exc:
            self._failure = exc if isinstance(exc, KafkaError) else too_slow(self._source, self._timeout_s)
            self._request_at = min(time.time(), request.began + self._timeout_s) + RETRY_S
            return
        self._failure = None
        self._token = token.value
        self._expires_at = request.began + token.lifetime_s
        self._request_at = request.began + token.lifetime_s / 2
