"""Decodes requests and encodes responses, without the length that precedes them on the wire. See FRAMES.md for
examples."""

import struct
from collections.abc import Mapping
from functools import cache
from typing import Any

import msgspec

from yakt.errors import CodecError
from yakt.kafka.apis import API_VERSIONS, APIS, ELEMENTS_MAX, Api
from yakt.wire.codec import codec_of
from yakt.wire.schema import Array, Struct, Type, struct_of

_HEAD = struct.Struct(">hhih")
"""API key, version, correlation id, length of the client id."""
_CORRELATION = struct.Struct(">i")
_NO_TAGS = b"\0"


class _Nothing(msgspec.Struct, frozen=True, gc=False):
    """A struct without fields. Its flexible encoding is a section of tagged fields, which are skipped when read."""


_TAGGED_SECTION = codec_of(struct_of(_Nothing), elements_max=ELEMENTS_MAX)


class Header(msgspec.Struct, frozen=True, gc=False):
    """A request's header. The body starts at byte `body_at` of the frame."""

    api: Api
    version: int
    correlation: int
    client_id: str | None
    body_at: int

    @property
    def is_supported(self) -> bool:
        """Whether the version is supported. The body of another version cannot be decoded."""
        return self.api.min_version <= self.version <= self.api.max_version


def decode_header(frame: bytes, apis: Mapping[int, Api] = APIS) -> Header:
    """The header of a request. Raises CodecError if it is malformed, or names an API that is not one of `apis`."""
    if len(frame) < _HEAD.size:
        raise CodecError(f"{len(frame)} bytes are too few for a request header", 0)
    key, version, correlation, client_size = _HEAD.unpack_from(frame)
    api = apis.get(key)
    if api is None:
        raise CodecError(f"API key {key} is not supported", 0)
    position = _HEAD.size + max(client_size, 0)
    if position > len(frame) or client_size < -1:
        raise CodecError("the client id extends past the end of the request", _HEAD.size)
    try:
        client_id = None if client_size < 0 else frame[_HEAD.size : position].decode()
    except UnicodeDecodeError:
        raise CodecError("the client id is not valid UTF-8", _HEAD.size) from None
    if api.is_flexible(version):
        position = _skip_tags(frame, position)
    return Header(api, version, correlation, client_id, position)


def _skip_tags(frame: bytes, position: int) -> int:
    """The position after the tagged fields of a header, which nearly always has none. Raises CodecError."""
    if frame[position : position + 1] == _NO_TAGS:
        return position + 1
    return _TAGGED_SECTION.read(frame, position, len(frame))[1]


def decode_body(header: Header, frame: bytes) -> Any:
    """The body of a request whose version is supported. Raises CodecError."""
    codec = header.api.request_codec(header.version)
    body, end = codec.read(frame, header.body_at, len(frame))
    if end != len(frame):
        raise CodecError(f"{len(frame) - end} bytes remain after the {header.api.name}", end)
    return body


@cache
def _has_all_fields(kind: Type, version: int) -> bool:
    """Whether `version` has every field of `kind`, nested ones included."""
    if isinstance(kind, Array):
        return _has_all_fields(kind.of, version)
    return not isinstance(kind, Struct) or all(
        field.is_in(version) and _has_all_fields(field.type, version) for field in kind.fields
    )


def at_version(kind: Type, value: Any, version: int) -> Any:
    """`value` with the fields that `version` does not have set to their defaults, without which it cannot be
    encoded."""
    if _has_all_fields(kind, version):
        return value
    if isinstance(kind, Array):
        return value if value is None else tuple(at_version(kind.of, one, version) for one in value)
    if not isinstance(kind, Struct):
        return value
    return msgspec.structs.replace(
        value,
        **{
            field.name: at_version(field.type, getattr(value, field.name), version)
            if field.is_in(version)
            else field.default
            for field in kind.fields
        },
    )


def encode_response(header: Header, body: Any) -> bytes:
    """The response in the version of the request. Fields that this version does not have are left out.

    `body` is a message, or what `encode_body` has made of one.
    """
    return b"".join(response_pieces(header, body))


def response_pieces(header: Header, body: Any) -> tuple[bytes, bytes]:
    """Like `encode_response`, but returns the header and the body separately."""
    api = header.api
    # The header of an ApiVersions response never has tagged fields, so that an old client can read the error (KIP-511).
    tags = _NO_TAGS if api.is_flexible(header.version) and api.key != API_VERSIONS.key else b""
    return _CORRELATION.pack(header.correlation) + tags, body if isinstance(body, bytes) else encode_body(header, body)


def encode_body(header: Header, body: Any) -> bytes:
    """Encode a response body without its header, so that the bytes can answer several requests of this version."""
    api = header.api
    if header.version < api.max_version:
        body = at_version(api.response, body, header.version)
    return api.response_codec(header.version).encode(body)


def encode_unsupported(header: Header, body: Any) -> bytes:
    """The response to an ApiVersions request of an unsupported version, which has version 0 (KIP-511)."""
    return _CORRELATION.pack(header.correlation) + API_VERSIONS.response_codec(0).encode(body)


def encode_request(api: Api, version: int, correlation: int, client_id: str | None, body: Any) -> bytes:
    """A request, as a client sends it."""
    name = b"" if client_id is None else client_id.encode()
    head = _HEAD.pack(api.key, version, correlation, -1 if client_id is None else len(name)) + name
    tags = _NO_TAGS if api.is_flexible(version) else b""
    return head + tags + api.request_codec(version).encode(body)


def decode_response(api: Api, version: int, frame: bytes) -> tuple[int, Any]:
    """The correlation id and body of a response. Raises CodecError."""
    if len(frame) < _CORRELATION.size:
        raise CodecError(f"{len(frame)} bytes are too few for a response header", 0)
    (correlation,) = _CORRELATION.unpack_from(frame)
    position = _CORRELATION.size
    if api.is_flexible(version) and api.key != API_VERSIONS.key:
        position = _skip_tags(frame, position)
    body, end = api.response_codec(version).read(frame, position, len(frame))
    if end != len(frame):
        raise CodecError(f"{len(frame) - end} bytes remain after the {api.name}", end)
    return correlation, body
