"""The messages of SASL as a server reads and writes them: PLAIN (RFC 4616), and SCRAM (RFC 5802, RFC 7677).

A client that uses SCRAM proves with its second message that it knows the password, and the server's answer proves that
the server knows the user. Names and passwords are taken as they come, without SASLprep, as Kafka does.
"""

import base64
import hashlib
import hmac
import re

import attrs

from yakt.errors import RefusedError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.plan import refusal
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.scram_mechanisms import HASHES

PLAIN = "PLAIN"

_FIRST = re.compile(
    r"(?P<header>[ny],(?:a=(?P<authorized>(?:[^=,\0]|=2C|=3D)+))?,)"
    r"(?P<bare>n=(?P<user>(?:[^=,\0]|=2C|=3D)+),r=(?P<nonce>[!-+\--~]+)(?P<extensions>(?:,[A-Za-z]+=[^,\0]+)*))"
)
_FINAL = re.compile(
    r"(?P<unproven>c=(?P<header>[^,]+),r=(?P<nonce>[^,]+)(?:,(?!p=)[A-Za-z]+=[^,\0]+)*),p=(?P<proof>[^,]+)"
)


def failed(why: str) -> RefusedError:
    """The error for a client that failed to authenticate."""
    return refusal(ErrorCode.SASL_AUTHENTICATION_FAILED, f"Authentication failed: {why}")


def read_plain(token: bytes) -> tuple[str, str]:
    """The user and the password. Raises RefusedError."""
    try:
        authorized, user, password = token.decode().split("\0")
    except ValueError:
        raise failed("Invalid SASL/PLAIN response: expected 3 tokens, separated by NUL") from None
    if not user or not password:
        raise failed(f"{'password' if user else 'username'} not specified")
    _check_authorized(authorized, user)
    return user, password


@attrs.frozen
class ClientFirst:
    """The first message of a client: who it is, and its nonce."""

    user: str
    nonce: str
    header: str
    """The GS2 header: whether the client supports channel binding, and the identity that it wants to act as."""
    bare: str
    """The message without the GS2 header."""


def read_client_first(token: bytes) -> ClientFirst:
    """Parse the client's first message. Extensions are ignored, except the one for delegation tokens. Raises
    RefusedError.
    """
    found = _FIRST.fullmatch(_text_of(token))
    if found is None:
        raise failed("Invalid SCRAM client first message")
    user = _unescape(found["user"])
    _check_authorized(_unescape(found["authorized"] or ""), user)
    if "tokenauth=true" in found["extensions"].lower().split(","):
        raise failed("delegation tokens are not supported; use the password of a user")
    return ClientFirst(user, found["nonce"], found["header"], found["bare"])


@attrs.frozen
class ScramExchange:
    """What both sides have said after the server's first message. `nonce` is the server's part of the nonce."""

    first: ClientFirst
    credential: UserScramCredentialRecord
    nonce: str

    @property
    def server_first(self) -> bytes:
        """The message with which the client makes its proof."""
        salt = base64.b64encode(self.credential.salt).decode()
        return f"r={self.first.nonce}{self.nonce},s={salt},i={self.credential.iterations}".encode()

    def server_final(self, token: bytes) -> bytes | None:
        """The server's last message, in response to the client's; None if its proof is wrong.

        Raises RefusedError if it is no such message, or belongs to another exchange.
        """
        found = _FINAL.fullmatch(_text_of(token))
        if found is None:
            raise failed("Invalid SCRAM client final message")
        if found["nonce"] != self.first.nonce + self.nonce:
            raise failed("Invalid client nonce in the final client message")
        if _decode(found["header"]) != self.first.header.encode():
            raise failed("the channel binding of the client's messages differs")
        said = b",".join((self.first.bare.encode(), self.server_first, found["unproven"].encode()))
        hash_name, stored_key = HASHES[self.credential.mechanism], self.credential.stored_key
        signature, proof = hmac.digest(stored_key, said, hash_name), _decode(found["proof"])
        if len(proof) != len(signature):
            return None
        client_key = bytes(one ^ other for one, other in zip(proof, signature, strict=True))
        if not hmac.compare_digest(hashlib.new(hash_name, client_key).digest(), stored_key):
            return None
        return b"v=" + base64.b64encode(hmac.digest(self.credential.server_key, said, hash_name))


def _text_of(token: bytes) -> str:
    try:
        return token.decode()
    except UnicodeDecodeError:
        raise failed("a SCRAM message is not valid UTF-8") from None


def _decode(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise failed("Invalid SCRAM client final message") from None


def _unescape(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")


def _check_authorized(authorized: str, user: str) -> None:
    if authorized not in ("", user):
        raise failed("Client requested an authorization id that is different from username")
