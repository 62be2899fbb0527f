"""The options that commands share, by the kind of command."""

from collections.abc import Mapping

from yakt.line.arguments import Boolean, Choice, Integer, OffsetOrTime, Text
from yakt.line.registry import CommandSpec, Kind, Option
from yakt.metadata.properties import ROWS_MAX

TIMEOUT_MS_MAX = 3_600_000

_TIMEOUT = Option(
    key="timeout",
    type=Integer(0, TIMEOUT_MS_MAX),
    text="the maximum time to wait, in ms (default: 5000)",
    fields=("timeout_ms",),
)
_FORWARD = Option(
    key="forward",
    type=Boolean(),
    text="false: a node that is not the active controller answers NOT_LEADER instead of forwarding the command",
)
_REQUEST = Option(
    key="request", type=Text(128), text="an id of your choice: a command repeated with the same id is applied only once"
)
_CHECK = Option(
    key="check",
    type=Boolean(),
    text="true: dry run; show the records that the command would write, without writing them",
)
_IF_OFFSET = Option(
    key="if-offset",
    type=Integer(),
    text="the offset= in the OK line of an earlier read: refuse with CONFLICT if the entity has changed since then",
)
_BY = Option(key="by", type=Text(256), text="who is making the change; stored with its records for auditing")
_REASON = Option(key="reason", type=Text(1024), text="why the change is made; stored with its records for auditing")
_OVERRIDE_POLICY = Option(
    key="override-policy",
    type=Boolean(),
    text="true: ignore the topic policies, the protection of Kafka's internal topics, the check that a restarted "
    "broker can apply its configs, and the checks for slips in ACLs and user names; "
    "needs ALTER on cluster/, and is stored with the records for auditing",
)
_READ = Option(
    key="read",
    type=Choice(("fresh", "local")),
    text="local: answer immediately from this node's own state, which may be stale",
)
_MIN = Option(
    key="min",
    type=Integer(),
    text="the offset= of a write: wait until this node has applied it",
    fields=("min_offset",),
)
_AT = Option(
    key="at",
    type=OffsetOrTime(),
    text="read the past: the state below this offset, or just before this time (2026-03-01T14:05:00Z; no zone: UTC)",
    fields=("at_offset",),
)

LIMIT = Option(key="limit", type=Integer(1, ROWS_MAX), text="the maximum number of rows per page (default: 1000)")
AFTER = Option(key="after", type=Text(1024), text="continue a list: the next= value of the previous page")
FULL = Option(key="full", type=Boolean(), text="true: include the offset= of each entity's last change")
PAGING: Mapping[str, Option] = {option.key: option for option in (LIMIT, AFTER)}


def _by_key(*options: Option) -> Mapping[str, Option]:
    return {option.key: option for option in options}


SHARED: Mapping[Kind, Mapping[str, Option]] = {
    "write": _by_key(_REQUEST, _TIMEOUT, _CHECK, _IF_OFFSET, _FORWARD, _BY, _REASON, _OVERRIDE_POLICY),
    "read": _by_key(_READ, _MIN, _AT, _TIMEOUT, _FORWARD),
    "node": _by_key(_TIMEOUT, _FORWARD),
    "connection": {},
}
ORIGIN_KEYS = frozenset({"request", "by", "reason", "override-policy"})
"""The options that are fields of an Origin; the others are fields of Options."""


def option_of(spec: CommandSpec, key: str) -> Option | None:
    """Look up the option `key=` of this command: one of its own, a paging option, or a shared option."""
    own = spec.option(key)
    if own is not None:
        return own
    if spec.paged and key in PAGING:
        return PAGING[key]
    return SHARED[spec.kind].get(key)


def keys_of(spec: CommandSpec) -> list[str]:
    """All keys that a line of this command accepts, with the command's own keys first."""
    keys = [option.key for option in spec.options]
    if spec.paged:
        keys += PAGING
    return keys + [key for key in SHARED[spec.kind] if key not in keys]
