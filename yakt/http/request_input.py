"""Reads the parts of an HTTP request: its sender, its query parameters, and its body."""

import codecs
import json
from collections.abc import Iterable
from email.message import Message

import trio
from msgspec.structs import replace
from starlette.requests import Request

from yakt.errors import RefusedError
from yakt.http.problems import bad_field
from yakt.metadata.request import Origin
from yakt.net.address import Address

BODY_SIZE_MAX = 2 * 1024 * 1024
DISCARDED_SIZE_MAX = 16 * 1024 * 1024
"""A body that is too large is still read up to this size: many clients read the answer only once they have sent all."""
BODY_S = 30.0
"""The time in which the whole body must arrive."""
CHARSETS = ("ascii", "utf-8", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "iso8859-1", "iso8859-15", "cp1252")
"""The encodings that a Content-Type may declare, as Python names them."""
_KEY_SIZE_MAX = 64
_CLIENT_SIZE_MAX = 128


def read_parameters(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """The query parameters. Raises RefusedError if one is given twice or cannot be the name of a parameter."""
    parameters: dict[str, str] = {}
    for key, value in pairs:
        shown = key[:_KEY_SIZE_MAX]
        if key in parameters:
            raise bad_field(shown, "is given twice")
        if not _is_key(key):
            raise RefusedError("BAD_ARGUMENT", f"{shown!r} is not a parameter", details={"key": shown})
        parameters[key] = value
    return parameters


def _is_key(key: str) -> bool:
    is_plain = key.isascii() and all(one.isalnum() or one in "._-" for one in key)
    return is_plain and 0 < len(key) <= _KEY_SIZE_MAX and key[0].isalpha()


def read_origin(request: Request, client: str | None) -> Origin:
    """Who sends the request. `client` is the name in the `client` parameter; request ids are unique for each client."""
    address = "" if request.client is None else str(Address(request.client.host, request.client.port))
    state = request.state
    origin = Origin(address=address, principal=getattr(state, "principal", ""), login=getattr(state, "login", b""))
    if client is None:
        return origin
    if len(client.encode("utf-8", "surrogatepass")) > _CLIENT_SIZE_MAX:
        raise bad_field("client", f"may have at most {_CLIENT_SIZE_MAX} bytes")
    return replace(origin, client=client)


async def read_body(request: Request) -> bytes:
    """The whole body. Raises RefusedError: TOO_LARGE, REQUEST_TIMEOUT."""
    too_large = RefusedError("TOO_LARGE", f"the body may have at most {BODY_SIZE_MAX} bytes")
    length = request.headers.get("content-length", "0")
    if length.isascii() and length.isdigit() and int(length) > DISCARDED_SIZE_MAX:
        raise too_large
    parts: list[bytes] = []
    size = 0
    with trio.move_on_after(BODY_S) as scope:
        async for part in request.stream():
            size += len(part)
            if size > DISCARDED_SIZE_MAX:
                raise too_large
            if size > BODY_SIZE_MAX:
                parts.clear()
            else:
                parts.append(part)
    if size > BODY_SIZE_MAX:
        raise too_large
    if scope.cancelled_caught:
        raise RefusedError("REQUEST_TIMEOUT", f"the body did not arrive within {BODY_S:.0f} s", retry=True)
    return b"".join(parts)


async def read_text(request: Request) -> bytes:
    """The whole body in UTF-8, without a byte order mark. Raises RefusedError as `read_body`, and BAD_SYNTAX."""
    return to_utf8(await read_body(request), request.headers.get("content-type", ""))


def to_utf8(body: bytes, content_type: str = "") -> bytes:
    """Convert a body that is marked as something else: by a byte order mark, by the zero bytes of UTF-16, or by the
    `charset` of its Content-Type. Raises RefusedError (BAD_SYNTAX).

    Bytes of an encoding that nothing declares stay as they are: what they mean cannot be known.
    """
    encoding: str = json.detect_encoding(body)
    if encoding == "utf-8-sig":
        return body[len(codecs.BOM_UTF8) :]
    if encoding == "utf-8":
        header = Message()
        header["content-type"] = content_type
        encoding = _find_charset(header.get_content_charset("utf-8"))
    if encoding == "utf-8":
        return body
    try:
        return body.decode(encoding).encode()
    except UnicodeError:
        raise RefusedError("BAD_SYNTAX", f"the body is not valid {encoding.upper()}: send it as UTF-8") from None


def _find_charset(name: str) -> str:
    try:
        found = codecs.lookup(name).name
    except LookupError:
        found = ""
    if found not in CHARSETS:
        raise RefusedError("BAD_SYNTAX", f"the charset {name[:32]} is not supported: send the body as UTF-8")
    return found
