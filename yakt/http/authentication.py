"""Authenticates an HTTP request as the user of its Basic authentication (RFC 7617), or of the connection's
certificate.
"""

import base64

from starlette.requests import Request

from yakt.errors import RefusedError
from yakt.node.interface import MetadataService

CERTIFICATE_PRINCIPAL = "certificate_principal"
"""The key of the connection's state, in the ASGI scope, under which the listener puts the principal of its
certificate.
"""
_HINT = "curl -u USER, or another client with Basic authentication"


async def find_principal(request: Request, service: MetadataService) -> str:
    """The principal, such as `User:alice`; "" for an unknown client, at a node that serves everybody.

    Such a node ignores the header, which may be meant for a proxy in front of it. Raises RefusedError: UNAUTHENTICATED,
    or OVERLOADED if too many passwords are being checked.
    """
    header = request.headers.get("authorization")
    if header is not None and service.requires_login:
        user, password = _read_basic(header)
        address = "" if request.client is None else request.client.host
        try:
            return await service.authenticate(user, password, address)
        except RefusedError as refusal:
            if refusal.code != "UNAUTHENTICATED":
                raise
            raise _unauthenticated(refusal.message) from None
    principal: str = request.scope.get("state", {}).get(CERTIFICATE_PRINCIPAL, "")
    if not principal and service.requires_login:
        raise _unauthenticated("this cluster serves known users only")
    return principal


def user_with_password(request: Request, service: MetadataService) -> str:
    """The user whose password `find_principal` has checked for this request; "" if there was none to check."""
    header = request.headers.get("authorization")
    return _read_basic(header)[0] if header is not None and service.requires_login else ""


def _read_basic(header: str) -> tuple[str, str]:
    """The user and the password. No error repeats any of the header."""
    scheme, _, encoded = header.partition(" ")
    if scheme.lower() != "basic":
        raise _unauthenticated("the Authorization header does not use the Basic scheme")
    try:
        user, colon, password = base64.b64decode(encoded.strip(), validate=True).decode().partition(":")
    except ValueError:
        raise _unauthenticated("the Authorization header is not USER:PASSWORD in Base64") from None
    if not colon or not user:
        raise _unauthenticated("the Authorization header has no user")
    return user, password


def _unauthenticated(message: str) -> RefusedError:
    return RefusedError("UNAUTHENTICATED", message, hint=_HINT)
