"""The finding about stored DENYs and quotas whose names match nobody, by the rules of `metadata.mistyped_names`.

An ALLOW with such a name is not reported: it lets nobody in, and the user who lacks it notices that at once.
A correction restricts clients that work today, so it is advice, and not a command.
"""

import json
from collections.abc import Iterator, Sequence
from itertools import product
from math import prod

from yakt.ids import format_uuid
from yakt.image.state import State
from yakt.metadata import acls
from yakt.metadata.findings import Finding, Risk
from yakt.metadata.mistyped_names import SHOWN_MAX, Mistake, acl_mistakes, quota_mistakes
from yakt.metadata.printable import printable
from yakt.metadata.records import AccessControlEntryRecord, ClientQuotaRecord
from yakt.metadata.rows import quota_entity

_CORRECTIONS_MAX = 10
"""Lists that stand for more ACLs than this are not written out as commands."""
_ADVICE_LENGTH_MAX = 20_000


class NameSurvey:
    """Counts the DENYs and quotas with mistyped names, and keeps the advice for the first `examples` of them."""

    def __init__(self, state: State, examples: int) -> None:
        self._state = state
        self._wanted = max(examples, 1)
        self._count = 0
        self._names: dict[str, None] = {}
        self._advice: list[str] = []
        self._advice_length = 0

    def note_denial(self, record: AccessControlEntryRecord) -> None:
        """Look at one DENY."""
        acl = acls.Acl(
            record.resource_type, record.resource_name, record.pattern_type, record.principal, record.host,
            record.operation, record.permission_type,
        )  # fmt: skip
        if mistakes := acl_mistakes(acl):
            self._note(mistakes, _corrected_denials(acl, mistakes), f"ACL DELETE id={quoted(format_uuid(record.id))}")

    def note_quota(self, record: ClientQuotaRecord) -> None:
        """Look at one quota."""
        entity = {part.entity_type: part.entity_name for part in record.entity}
        if mistakes := list(quota_mistakes(tuple(entity.items()))):
            removal = f"QUOTA DELETE {record.key} {_entity_words(entity)}"
            self._note(mistakes, self._corrected_quota(record, entity, mistakes), removal)

    def findings(self) -> Iterator[Finding]:
        """The finding, if any name is mistyped."""
        if self._count:
            yield Finding(
                Risk.NAMES_MISTYPED,
                "DENY ACLs or quotas have names that probably match nobody.",
                "The clients that they were meant for are not denied or limited.",
                " ".join([*self._advice, "Then check again."]),
                count=self._count,
                examples=list(self._names),
            )

    def _note(self, mistakes: Sequence[Mistake], corrections: Iterator[str], removal: str) -> None:
        self._count += 1
        if len(self._names) < self._wanted:
            self._names[printable(mistakes[0].given[:SHOWN_MAX])] = None
        if len(self._advice) >= self._wanted or self._advice_length > _ADVICE_LENGTH_MAX:
            return

        if 0 < prod(len(mistake.meant) for mistake in mistakes) <= _CORRECTIONS_MAX:
            remedy = f"Unless that name is meant, run {' and '.join([*corrections, removal])} to correct it."
        else:
            remedy = f"Unless that name is meant, add what you need, and then run {removal} to remove it."
        self._advice.append(" ".join([*(mistake.sentence for mistake in mistakes), remedy]))
        self._advice_length += len(self._advice[-1])

    def _corrected_quota(
        self, record: ClientQuotaRecord, entity: dict[str, str | None], mistakes: Sequence[Mistake]
    ) -> Iterator[str]:
        meant = entity | {mistake.part: mistake.meant[0] for mistake in mistakes}
        # A quota under the right name is the one in force, and must not be overwritten.
        if self._state.quotas.get((quota_entity(tuple(meant.items())), record.key)) is None:
            value = int(record.value) if record.value.is_integer() else record.value
            yield f"QUOTA SET {_entity_words(meant)} {record.key}={value}"


def _corrected_denials(acl: acls.Acl, mistakes: Sequence[Mistake]) -> Iterator[str]:
    meant = {mistake.part: mistake.meant for mistake in mistakes}
    pattern = next((mistake.pattern for mistake in mistakes if mistake.pattern is not None), acl.pattern)
    kind = acls.RESOURCE_TYPE_NAMES.get(acl.resource_type, acl.resource_type)
    for name, principal, host in product(
        meant.get("resource_name", [acl.resource_name]),
        meant.get("principal", [acl.principal]),
        meant.get("host", [acl.host]),
    ):
        yield (
            f"ACL ADD {quoted(f'{kind}/{name}')} pattern={acls.PATTERN_NAMES.get(pattern)} "
            f"principal={quoted(principal)} host={quoted(host)} "
            f"operation={acls.OPERATION_NAMES.get(acl.operation)} permission=DENY"
        )


def _entity_words(entity: dict[str, str | None]) -> str:
    return " ".join(f"{kind}={quoted(name or '')}" for kind, name in entity.items())


def quoted(name: str) -> str:
    """Within a sentence, a client would take a bare name for a word, and its last dot for a full stop."""
    return printable(json.dumps(name, ensure_ascii=False))
