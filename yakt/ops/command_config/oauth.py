"""Logs in with an OAuth access token: the SASL mechanism OAUTHBEARER (RFC 7628), as in KIP-768 and librdkafka.

All connections share one token. The first login after half of its lifetime requests the next one. Logins are often
cancelled, because their callers give a broker only a few seconds, so the request runs in a thread that outlives them.
A slow or failed token endpoint must not make a healthy broker look dead. Therefore a login waits only briefly if it
has something else to go by: a token that is still valid, or the error of the previous request.
"""

import re
import threading
import time
from collections import ChainMap
from collections.abc import Mapping
from concurrent.futures import Future, wait
from ssl import SSLContext
from typing import NamedTuple
from urllib.parse import quote_plus, urlsplit

import trio

from yakt.kafka.client import Exchange, KafkaError, KafkaRefusalError
from yakt.logger import logger
from yakt.net.address import Address
from yakt.ops.command_config.jaas_file import path_of, system_properties, warn_of_system_properties
from yakt.ops.command_config.key_stores import java_truststore, tls_context
from yakt.ops.command_config.options import Options
from yakt.ops.command_config.token_endpoint import Token, TokenEndpoint, TokenFile, too_slow

OAUTHBEARER = "OAUTHBEARER"
TIMEOUT_MS = 10_000
"""The default of sasl.login.read.timeout.ms."""
BRIEF_WAIT_S = 1.0
RETRY_S = 2.0
"""The pause after a request has failed with all its attempts."""
_PREFIX = "sasl.oauthbearer."
_URL = f"{_PREFIX}token.endpoint.url"
_ALLOWED_URLS = "org.apache.kafka.sasl.oauthbearer.allowed.urls"


class Timing(NamedTuple):
    """Each attempt may take `timeout_s`. As in Kafka's clients, the pauses between attempts start at `backoff_s` and
    double, and no attempt begins later than `retries_s` after the first.
    """

    timeout_s: float
    backoff_s: float
    retries_s: float


def oauth_login(properties: Mapping[str, str], options: Options) -> "OAuthLogin":
    """The login that the properties and the options of OAuthBearerLoginModule describe. Raises ValueError."""
    url = properties.get(_URL, "")
    if not url:
        raise ValueError(f"{_URL} is missing: add it. Unsecured tokens and other callback handlers are not supported")
    timing = Timing(
        timeout_s=_seconds(properties, "sasl.login.read.timeout.ms", TIMEOUT_MS) or TIMEOUT_MS / 1000,
        backoff_s=_seconds(properties, "sasl.login.retry.backoff.ms", 100),
        retries_s=_seconds(properties, "sasl.login.retry.backoff.max.ms", 10_000),
    )
    if url not in system_properties().get(_ALLOWED_URLS, url).split(","):
        warn_of_system_properties(_ALLOWED_URLS, f"check {_URL}, which is not in that list")
    source = TokenFile(path_of(url)) if url.startswith("file:") else _endpoint(url, properties, options)
    return OAuthLogin(source, _extensions(properties, options), timing)


def _seconds(properties: Mapping[str, str], key: str, default_ms: int) -> float:
    text = properties.get(key) or str(default_ms)
    if not re.fullmatch("[0-9]{1,19}", text):
        raise ValueError(f"{key} is {text[:20]!r}: write a number of milliseconds")
    return min(int(text), 2**31) / 1000  # Threads cannot wait as long as Java's Long.MAX_VALUE.


def _endpoint(url: str, properties: Mapping[str, str], options: Options) -> TokenEndpoint:
    if not re.fullmatch(r"(?i)https?://[a-z0-9_.:\[\]-]+([/?][!-~]*)?", url):
        raise ValueError(f"{_URL} must be a URL with https://, http:// or file:, and without quotes, spaces or a user")
    warn_of_system_properties(
        r"(?i).*prox(yHost|ies|yHosts)", "for an HTTPS endpoint, export https_proxy=http://HOST:PORT and no_proxy"
    )
    is_encoded = properties.get(f"{_PREFIX}header.urlencode", "").lower() == "true"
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
        credentials.append(quote_plus(value) if is_encoded else value)
    scope = properties.get(f"{_PREFIX}scope") or options.get("scope", "").strip()
    scopes = [quote_plus(scope)] if is_encoded else _encodings(scope)
    tls = _endpoint_tls(properties, options) if urlsplit(url).scheme == "https" else None
    return TokenEndpoint(url, ":".join(credentials), scopes, tls)


def _encodings(scope: str) -> list[str]:
    """What the scope may have to look like in the request's form, with the likelier choice first.

    Kafka 3.9 encodes a scope. Its latest releases and librdkafka do not, so their users may have done that, or may
    have appended a field such as `&audience=kafka`. The file does not say for which client it was written.
    """
    encoded = quote_plus(scope)
    as_written = quote_plus(scope, safe="%+&=")
    if re.search(r"%[0-9A-Fa-f]{2}|^[^?]*&\w+=", scope):
        return [as_written, encoded]
    return [encoded, as_written] if "+" in scope else [encoded]


def _endpoint_tls(properties: Mapping[str, str], options: Options) -> SSLContext:
    """As in Kafka's clients, the `ssl.*` properties are only for the brokers, and the host name is always checked."""
    of_librdkafka = {
        "ssl.truststore.certificates": properties.get("https.ca.pem", ""),
        "ssl.truststore.location": properties.get("https.ca.location", ""),
    }
    own = ChainMap({"enable.ssl.certificate.verification": "true"}, options)
    context = tls_context(own, of_librdkafka if any(of_librdkafka.values()) else java_truststore())
    if not context.check_hostname:
        logger.warning("the token endpoint's host name is checked despite ssl.endpoint.identification.algorithm")
        context.check_hostname = True
    return context


def _extensions(properties: Mapping[str, str], options: Options) -> dict[str, str]:
    """The SASL extensions (KIP-342). In librdkafka's list, a backslash makes a comma a part of the value."""
    pairs = re.split(r"(?<!\\),", properties.get(f"{_PREFIX}extensions", ""))
    listed = (pair.strip().partition("=") for pair in pairs if pair)
    found = {name: value.replace("\\,", ",") for name, _, value in listed}
    found |= {key.removeprefix("extension_"): options[key] for key in options if key.startswith("extension_")}
    for name, value in found.items():
        if name == "auth" or not re.fullmatch("[A-Za-z]+", name) or not re.fullmatch(r"[ -~\t]+", value):
            raise ValueError("a SASL extension is invalid: each needs a name of letters, not auth, and an ASCII value")
    return found


class _Request:
    """One request for a token, in its own thread. Times are those of the wall clock, by which tokens expire."""

    def __init__(self, source: TokenEndpoint | TokenFile, timing: Timing) -> None:
        self.began = time.time()
        self.attempted_at = self.began
        self.deadline = self.began + timing.retries_s + timing.timeout_s
        self.result: Future[Token] = Future()
        self.thread = threading.Thread(target=self._run, args=(source, timing), daemon=True)

    def _run(self, source: TokenEndpoint | TokenFile, timing: Timing) -> None:
        pause_s = timing.backoff_s
        while True:
            self.attempted_at = time.time()
            try:
                self.result.set_result(source.fetch(timing.timeout_s))
                return
            except Exception as exc:
                may_pass = isinstance(exc, KafkaError) and not isinstance(exc, KafkaRefusalError)
                left_s = self.began + timing.retries_s - time.time()
                if not (may_pass and 0 < pause_s <= left_s):
                    self.result.set_exception(exc)
                    return
            time.sleep(pause_s)
            pause_s *= 2


class OAuthLogin:
    """Tasks may share this object, also in successive runs of Trio."""

    mechanism = OAUTHBEARER
    name = "NAME"
    """The brokers take the user's name from a claim of their choice."""
    refusal_advice = (
        "check that the token's audience, issuer and signing key, and the SASL extensions, are those that it expects; "
        "its log has the reason"
    )

    def __init__(self, source: TokenEndpoint | TokenFile, extensions: Mapping[str, str], timing: Timing) -> None:
        self._source = source
        self._extensions = extensions
        self._timing = timing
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
            self._request = _Request(self._source, self._timing)
            self._request.thread.start()
        while self._request is not None and (left_s := self._patience_ends_at(self._request) - time.time()) > 0:
            await trio.to_thread.run_sync(wait, [self._request.result], left_s, abandon_on_cancel=True)
            self._take_result()
        if time.time() < self._expires_at:
            return self._token
        failure = self._failure or too_slow(self._source, self._timing.timeout_s)
        raise type(failure)(str(failure))

    def _patience_ends_at(self, request: _Request) -> float:
        has_alternative = time.time() < self._expires_at or self._failure is not None
        return request.began + BRIEF_WAIT_S if has_alternative else request.deadline

    def _take_result(self) -> None:
        """Take the token or the error of a request that has ended, or whose time is over."""
        request = self._request
        if request is None or not (request.result.done() or time.time() >= request.deadline):
            return
        self._request = None
        try:
            token = request.result.result(timeout=0)
        except (KafkaError, TimeoutError) as exc:
            self._failure = exc if isinstance(exc, KafkaError) else too_slow(self._source, self._timing.timeout_s)
            self._request_at = min(time.time(), request.attempted_at + self._timing.timeout_s) + RETRY_S
            return
        self._failure = None
        self._token = token.value
        self._expires_at = request.attempted_at + token.lifetime_s
        self._request_at = request.attempted_at + token.lifetime_s / 2
