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


def explained(history: History, query: ReadHistory | Blame | Compare, refusal: RefusedError) -> RefusedError:
    """The refusal with the same code, and with what the start of the log has to do with it."""
    is_complete = history.start_offset == 0
    hint = refusal.hint
    found_no_change = isinstance(query, Blame) and hint == f"FETCH since={history.start_offset}"
    if found_no_change and is_complete:
        message = "no change was found, although the log reaches back to the start of the cluster"
        hint = None
    elif found_no_change:
        message = f"no change was found, but {history.describe_start()}"
        hint = None
    elif refusal.code in _UNKNOWN_ENTITY and not is_complete:
        message = f"{refusal.message}. It may have existed earlier: {history.describe_start()}"
    else:
        return refusal
    return RefusedError(refusal.code, message, kafka=refusal.kafka, hint=hint, details=refusal.details)
