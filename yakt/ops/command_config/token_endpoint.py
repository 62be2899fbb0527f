"""Gets an OAuth access token: by the client credentials grant (RFC 6749, section 4.4), or from a file. This blocks.

A server may repeat a secret in its response, so no message quotes a response, apart from the error codes of the RFC.
"""

import base64
import http.client
import json
import re
import ssl
import time
import urllib.error
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import attrs

from yakt import __version__
from yakt.kafka.client import KafkaError, KafkaRefusalError
from yakt.metadata.printable import printable

SIZE_MAX = 1 << 20
"""Bytes of a response, or of a file."""
ASSUMED_LIFETIME_S = 60.0
"""How long a token is used if nothing says when it expires."""
_TOKEN = re.compile(r"[A-Za-z0-9._~+/-]+=*")
"""RFC 6750, section 2.1."""
_ADVICE = {
    "invalid_client": "check the client id and the client secret",
    "invalid_grant": "check the client id and the client secret",
    "invalid_request": "check the URL and the scope",
    "invalid_scope": "check the scope",
    "unauthorized_client": "check the client secret, and that the client may use the client credentials grant",
    "unsupported_grant_type": "enable the client credentials grant",
}


@attrs.frozen
class Token:
    """An access token, which expires `lifetime_s` after it was requested."""

    value: str = attrs.field(repr=False)
    lifetime_s: float


@attrs.frozen
class TokenFile:
    """A file in which another program keeps a token."""

    path: Path

    def __str__(self) -> str:
        return f"the token file {printable(str(self.path))}"

    def fetch(self, _timeout_s: float) -> Token:
        """Raises KafkaError."""
        try:
            with self.path.open(encoding="utf-8-sig", errors="replace") as file:
                value = file.read(SIZE_MAX).strip()
        except OSError as exc:
            raise KafkaRefusalError(f"{self} cannot be read: {exc.strerror}") from None
        return _checked_token(self, value, None)


@attrs.frozen(repr=False)
class TokenEndpoint:
    """An HTTP or HTTPS URL. `credentials` are the client's id and secret, with a colon between them."""

    url: str
    credentials: str
    scopes: list[str]
    """One or two encodings of the scope. The second is tried if the server answers `invalid_scope`."""
    tls: ssl.SSLContext | None

    def __str__(self) -> str:
        parts = urlsplit(self.url)
        return printable(f"the token endpoint {parts.scheme}://{parts.netloc}{parts.path}"[:300])

    def fetch(self, timeout_s: float) -> Token:
        """Raises KafkaError, or KafkaRefusalError if trying again cannot help."""
        try:
            status, body = self._post(self.scopes[0], timeout_s)
            if len(self.scopes) > 1 and _json_object(body).get("error") == "invalid_scope":
                status, body = self._post(self.scopes[1], timeout_s)
        except OSError as exc:
            raise self._explain(exc.reason if isinstance(exc, urllib.error.URLError) else exc, timeout_s) from None
        except (http.client.HTTPException, ValueError):
            raise KafkaError(f"{self} does not answer in HTTP: check its URL") from None
        fields = _json_object(body)
        if status >= 500 or status in (408, 429):
            raise KafkaError(f"{self} has failed with HTTP status {status}: try again later")
        if status not in (200, 201):
            code = next((code for code in _ADVICE if code == fields.get("error")), None)
            advice = _ADVICE[code or ("invalid_client" if status in (401, 403) else "invalid_request")]
            detail = f"HTTP status {status}" + (f", {code}" if code else "")
            raise KafkaRefusalError(f"{self} has refused the request ({detail}): {advice}")
        return _checked_token(self, fields.get("access_token") or fields.get("id_token"), fields.get("expires_in"))

    def _post(self, scope: str, timeout_s: float) -> tuple[int, bytes]:
        """The secret goes only to this URL: no redirect is followed, and a proxy is used only as a tunnel for TLS."""
        proxies = {scheme: url for scheme, url in urllib.request.getproxies().items() if scheme == "https"}
        opener = urllib.request.OpenerDirector()
        opener.add_handler(urllib.request.ProxyHandler(proxies))
        opener.add_handler(urllib.request.HTTPHandler())
        opener.add_handler(urllib.request.HTTPSHandler(context=self.tls))
        form = "grant_type=client_credentials" + (f"&scope={scope}" if scope else "")
        headers = {
            "Authorization": f"Basic {base64.b64encode(self.credentials.encode()).decode()}",
            "Accept": "application/json",
            "User-Agent": f"yakt/{__version__}",
        }
        request = urllib.request.Request(self.url, form.encode(), headers)
        deadline = time.monotonic() + timeout_s
        body = b""
        with opener.open(request, timeout=timeout_s) as response:
            while len(body) < SIZE_MAX and (piece := response.read1(SIZE_MAX - len(body))):
                body += piece
                if time.monotonic() > deadline:
                    raise TimeoutError
            return response.status, body

    def _explain(self, cause: object, timeout_s: float) -> KafkaError:
        if isinstance(cause, TimeoutError):
            return too_slow(self, timeout_s)
        if isinstance(cause, ssl.SSLCertVerificationError):
            return KafkaRefusalError(
                f"the certificate of {self} is not trusted ({cause.verify_message}): use a host that it names, and "
                "name its CA with ssl.truststore.location inside sasl.jaas.config, or with the key https.ca.location"
            )
        reason = getattr(cause, "strerror", None) or "the connection was closed"
        return KafkaError(f"{self} cannot be reached ({reason}): check its URL, and https_proxy in the environment")


def too_slow(source: TokenEndpoint | TokenFile, timeout_s: float) -> KafkaError:
    """The error for a request that has not ended in time."""
    return KafkaError(
        f"{source} has not answered within {timeout_s:g} s: check that it works, or raise sasl.login.read.timeout.ms"
    )


def _checked_token(source: TokenEndpoint | TokenFile, value: object, expires_in: object) -> Token:
    if not isinstance(value, str) or not _TOKEN.fullmatch(value):
        raise KafkaError(f"{source} has not provided an access token: check sasl.oauthbearer.token.endpoint.url")
    stated_s = _seconds(expires_in)
    expiry = _seconds(_claims(value).get("exp"))
    left_s = expiry - time.time()
    if expiry and left_s <= 0:
        raise KafkaRefusalError(f"the token from {source} expired {-left_s:.0f} s ago: renew it, and check the clocks")
    return Token(value, min((one for one in (stated_s, left_s) if one > 0), default=ASSUMED_LIFETIME_S))


def _seconds(value: Any) -> int:
    """A number from JSON, which some servers send as a string; 0 if there is none."""
    with suppress(TypeError, ValueError, OverflowError):
        return int(float(value))
    return 0


def _claims(token: str) -> dict[str, Any]:
    """The claims of a JWT, which only the broker verifies. Other tokens have none."""
    with suppress(IndexError, ValueError):
        return _json_object(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    return {}


def _json_object(data: bytes) -> dict[str, Any]:
    with suppress(ValueError, RecursionError):
        if isinstance(found := json.loads(data), dict):
            return found
    return {}
