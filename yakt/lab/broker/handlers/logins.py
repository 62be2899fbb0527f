"""SaslHandshake and SaslAuthenticate. `yakt.kafka.login` has the protocol."""

from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.login import illegal_authenticate
from yakt.kafka.messages import connections as wire
from yakt.lab.broker.call import Call

NO_LOGIN = (
    "this listener does not use SASL; connect to one that does, or add one with security_protocol= in Python, "
    "or with --security-protocol or --secure in yakt dev"
)


def sasl_handshake(request: wire.SaslHandshakeRequest, call: Call) -> wire.SaslHandshakeResponse:
    """Choose the SASL mechanism. After a handshake of version 0, the client sends raw tokens instead of requests."""
    login, mechanisms = call.client.login, call.shared.config.names("sasl.enabled.mechanisms")
    if login is None:
        call.shared.report_once(f"a client was refused: {NO_LOGIN}")
    if login is None or call.failure is not None:
        return wire.SaslHandshakeResponse(ErrorCode.ILLEGAL_SASL_STATE)
    if request.mechanism not in mechanisms:
        if request.mechanism in ("GSSAPI", "OAUTHBEARER"):
            call.shared.leave_out("Kerberos and OAuth")
        login.failure = f'Unsupported SASL mechanism "{request.mechanism[:64]}": use {", ".join(mechanisms)}'
        return wire.SaslHandshakeResponse(ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms)
    login.shake_hands(request, version=1)
    call.client.sends_bare_tokens = call.version == 0
    return wire.SaslHandshakeResponse(mechanisms=mechanisms)


async def sasl_authenticate(request: wire.SaslAuthenticateRequest, call: Call) -> wire.SaslAuthenticateResponse:
    """Process one token of the SASL exchange."""
    if call.client.login is None:
        return illegal_authenticate(f"YAKt: {NO_LOGIN}.")
    if call.failure is not None:
        return illegal_authenticate("The simulated broker was ordered to fail this request.")
    return await call.client.login.authenticate(request)
