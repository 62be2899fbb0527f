"""The APIs of delegation tokens, which are all refused.

To create one, a controller needs the brokers' `delegation.token.secret.key`. The APIs are offered anyway, because a
broker offers its clients only what the controllers offer too.
"""

from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import tokens as wire
from yakt.kafka.request_context import RequestContext


def _refusal(context: RequestContext) -> ErrorCode:
    """The error of a Kafka controller that has no secret key."""
    # A broker forwards a request only if its client has authenticated.
    if context.caller.is_forwarded or context.caller.is_proven:
        return ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
    return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED


def create_delegation_token(
    request: wire.CreateDelegationTokenRequest, context: RequestContext
) -> wire.CreateDelegationTokenResponse:
    return wire.CreateDelegationTokenResponse(
        error_code=_refusal(context), issue_timestamp_ms=-1, expiry_timestamp_ms=-1
    )


def renew_delegation_token(
    request: wire.RenewDelegationTokenRequest, context: RequestContext
) -> wire.RenewDelegationTokenResponse:
    return wire.RenewDelegationTokenResponse(_refusal(context), expiry_timestamp_ms=-1)


def expire_delegation_token(
    request: wire.ExpireDelegationTokenRequest, context: RequestContext
) -> wire.ExpireDelegationTokenResponse:
    return wire.ExpireDelegationTokenResponse(_refusal(context), expiry_timestamp_ms=-1)


def describe_delegation_token(
    request: wire.DescribeDelegationTokenRequest, context: RequestContext
) -> wire.DescribeDelegationTokenResponse:
    return wire.DescribeDelegationTokenResponse(error_code=_refusal(context))
