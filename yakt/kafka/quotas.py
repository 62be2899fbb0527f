"""AlterClientQuotas."""

from collections import Counter
from collections.abc import Sequence

from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs as wire
from yakt.kafka.plan import Plan, attempt, batch, outcome_of, refusal
from yakt.kafka.request_context import RequestContext
from yakt.metadata import commands
from yakt.metadata.answers import Result


def alter_client_quotas(request: wire.AlterClientQuotasRequest, context: RequestContext) -> Plan:
    """The quotas of one entity are changed together, or not at all."""
    keys = [frozenset(entry.entity) for entry in request.entries]
    counts = Counter(keys)
    entries = dict(zip(keys, request.entries, strict=True))

    def item(entry: wire.AlterClientQuotasEntry, count: int) -> commands.AlterQuota:
        entity = tuple([(part.entity_type, part.entity_name) for part in entry.entity])
        if count > 1:
            parts = ", ".join(f"{kind}={name}" for kind, name in entity)
            why = f"Ignoring duplicate entity ClientQuotaEntity(entries={{{parts}}})"
            raise refusal(ErrorCode.INVALID_REQUEST, why)
        changes = tuple([commands.QuotaChange(op.key, None if op.remove else op.value) for op in entry.ops])
        return commands.AlterQuota(entity, changes)

    def respond(results: Sequence[Result]) -> wire.AlterClientQuotasResponse:
        return wire.AlterClientQuotasResponse(
            entries=tuple(
                wire.AlterClientQuotasEntryResult(*outcome_of(result), entry.entity)
                for entry, result in zip(entries.values(), results, strict=True)
            )
        )

    items = [attempt(item, entry, counts[key]) for key, entry in entries.items()]
    return Plan(items, respond, combine=batch, is_check=request.validate_only)
