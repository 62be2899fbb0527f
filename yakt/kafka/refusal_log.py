"""Logs the refused requests of Kafka's protocol for `--log-level debug`.

The codes are read back from the encoded response. That is slow, but it finds the refusals of every handler, also in
shared and forwarded responses, and leaves no trace in the code that answers while the level is higher.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from yakt.errors import CodecError, RefusedError
from yakt.kafka import apis, codec, envelope
from yakt.kafka.error_codes import ErrorCode
from yakt.net.debug_log import log_refused

_CLIENT_ID_SIZE_MAX = 100
_ACLS_ERROR_SIZE_MAX = 64 * 1024
"""A larger response to DescribeAcls has no error. It was built in pieces, and decoding it would stall the node."""


def log_response(client: str, principal: str, request: bytes, response: Sequence[bytes]) -> None:
    """Log each error code of a response once, with the number of items that have it."""
    header = codec.decode_header(request)
    if not header.is_supported:
        _log(client, header, ErrorCode.UNSUPPORTED_VERSION.name, principal=principal)
        return
    if header.api is apis.DESCRIBE_ACLS and sum(map(len, response)) > _ACLS_ERROR_SIZE_MAX:
        return

    _, body = codec.decode_response(header.api, header.version, b"".join(response))
    forwarded_by = ""
    if header.api is apis.ENVELOPE and not body.error_code:
        forwarded = envelope.open_envelope(codec.decode_body(header, request))
        forwarded_by = client
        header, client, principal = forwarded.header, forwarded.caller.address, forwarded.caller.principal
        _, body = codec.decode_response(header.api, header.version, body.response_data)
    for code, count in Counter(_error_codes(body)).items():
        _log(client, header, ErrorCode(code).name, principal=principal, forwarded_by=forwarded_by, count=count)


def log_unanswered(client: str, principal: str, request: bytes, error: CodecError | RefusedError) -> None:
    """Log a request that gets no response, and ends its connection."""
    try:
        header = codec.decode_header(request)
    except CodecError:
        log_refused("kafka", client, "unknown", ErrorCode.INVALID_REQUEST.name, principal=principal)
        return
    unreadable = ErrorCode.INVALID_REQUEST if header.is_supported else ErrorCode.UNSUPPORTED_VERSION
    _log(client, header, error.code if isinstance(error, RefusedError) else unreadable.name, principal=principal)


def _log(client: str, header: codec.Header, code: str, **details: object) -> None:
    client_id = (header.client_id or "")[:_CLIENT_ID_SIZE_MAX]
    log_refused("kafka", client, header.api.name, code, client_id=client_id, **details)


def _error_codes(part: Any) -> Iterator[int]:
    """The error codes other than NONE in a response or a part of one, at any depth."""
    if isinstance(part, msgspec.Struct):
        for name in part.__struct_fields__:
            value = getattr(part, name)
            if not name.endswith("error_code"):
                yield from _error_codes(value)
            elif value:
                yield value
    elif isinstance(part, tuple):
        for item in part:
            yield from _error_codes(item)
