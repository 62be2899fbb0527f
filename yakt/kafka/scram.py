"""AlterUserScramCredentials (KIP-554)."""

from collections.abc import Sequence
from typing import TypeAlias

from yakt.kafka.authorization import check_password_change
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import security as wire
from yakt.kafka.plan import Plan, attempt, batch, error_of, message_of, refusal
from yakt.kafka.request_context import RequestContext
from yakt.metadata.answers import Result
from yakt.metadata.commands import DeleteScramCredentials, UpsertScramCredential
from yakt.metadata.scram import check_credential, no_credential

Change: TypeAlias = DeleteScramCredentials | UpsertScramCredential


def alter_user_scram_credentials(request: wire.AlterUserScramCredentialsRequest, context: RequestContext) -> Plan:
    """One change for each user; all valid changes are written in one atomic operation."""
    by_user: dict[str, list[Change]] = {}
    for deletion in request.deletions:
        by_user.setdefault(deletion.name, []).append(DeleteScramCredentials(deletion.name, deletion.mechanism))
    for upsertion in request.upsertions:
        by_user.setdefault(upsertion.name, []).append(
            UpsertScramCredential(
                upsertion.name, upsertion.mechanism, upsertion.iterations, upsertion.salt, upsertion.salted_password
            )
        )

    def item(changes: list[Change]) -> Change:
        check_password_change(context, changes[0].user)
        if len(changes) > 1:
            _check_first(changes[0], context)
            why = "A user credential cannot be altered twice in the same request"
            raise refusal(ErrorCode.DUPLICATE_RESOURCE, why)
        return changes[0]

    def respond(results: Sequence[Result]) -> wire.AlterUserScramCredentialsResponse:
        return wire.AlterUserScramCredentialsResponse(
            results=tuple(
                wire.AlterUserScramCredentialsResult(user, error_of(result), message_of(result))
                for user, result in zip(by_user, results, strict=True)
            )
        )

    return Plan([attempt(item, changes) for changes in by_user.values()], respond, combine=batch)


def _check_first(change: Change, context: RequestContext) -> None:
    """Kafka reports an error of the first change to a user before it reports that there is a second one."""
    check_credential(change)
    if (
        isinstance(change, DeleteScramCredentials)
        and change.mechanism is not None
        and context.image.scram.get((change.user, change.mechanism)) is None
    ):
        raise no_credential(change.user)
