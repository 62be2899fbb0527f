"""Adds to the answers about the past that earlier changes are unknown, wherever a reader could miss that."""

from yakt.errors import RefusedError
from yakt.metadata.answers import Answer
from yakt.metadata.entities import CLUSTER
from yakt.metadata.queries import Blame, Compare, ReadHistory, ShowTimeline
from yakt.past.history import History

_UNKNOWN_ENTITY = ("UNKNOWN_TOPIC", "UNKNOWN_BROKER")


def with_note(history: History, query: ReadHistory | Blame | Compare | ShowTimeline, answer: Answer) -> Answer:
    """The answer with `note=`, if it reaches the start of a log whose earlier records were deleted."""
    if history.start_offset == 0 or answer.pairs.get("since") != history.start_offset:
        return answer
    is_newest_first = isinstance(query, ReadHistory) and (query.newest or query.subject == CLUSTER)
    if is_newest_first and "next" in answer.pairs:
        return answer
    return Answer({**answer.pairs, "note": history.describe_start()}, answer.rows)


def explained(history: History, refusal: RefusedError) -> RefusedError:
    """The refusal with the same code, and with what the start of the log has to do with it."""
    if refusal.code not in _UNKNOWN_ENTITY or history.start_offset == 0:
        return refusal
    message = f"{refusal.message}. It may have existed earlier: {history.describe_start()}"
    return RefusedError(refusal.code, message, kafka=refusal.kafka, hint=refusal.hint, details=refusal.details)


def no_change_found(history: History) -> RefusedError:
    """BLAME's refusal if the log has no change of the entity."""
    if history.start_offset == 0:
        message = "no change was found, although the log reaches back to the start of the cluster"
    else:
        message = f"no change was found, but {history.describe_start()}"
    compacted = history.compacted("since")
    return RefusedError(compacted.code, message, kafka=compacted.kafka, details=compacted.details)
