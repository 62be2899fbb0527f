"""The exit statuses of the command line, which scripts rely on."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from yakt.line.replies import ReplyLine

DONE, REFUSED, USAGE, NOT_REACHED, UNKNOWN, TROUBLE = range(6)
MEANINGS = {
    DONE: "The command was carried out.",
    REFUSED: "The command was refused, or it failed. This includes a command that was sent to a node with a missing "
    "or invalid argument.",
    USAGE: "The command line was not understood: an unknown command or flag, or a bad argument of a command that is "
    "not sent to a node, such as `yakt init`.",
    NOT_REACHED: "No node was reached, or there is no active controller. Nothing was applied.",
    UNKNOWN: "The outcome is unknown: a write may have been applied.",
    TROUBLE: "The command was carried out, but a check found a problem, or the output could not be written.",
}

VERDICTS = ("ready", "safe")
"""The keys with which the OK of CHECK, HEALTH or WHATIF says whether all is well."""
_STATUSES = {"UNKNOWN_COMMAND": USAGE, "BAD_SYNTAX": USAGE, "NO_LEADER": NOT_REACHED}


def status_of_end(end: "ReplyLine") -> int:
    """The exit status for the last line of a reply."""
    if end.kind == "ok":
        return TROUBLE if any(end.pairs.get(key) is False for key in VERDICTS) else DONE
    return UNKNOWN if end.pairs.get("applied") == "maybe" else _STATUSES.get(end.name, REFUSED)
