"""Errors as `application/problem+json` (RFC 9457), with the line protocol's codes and a fitting HTTP status."""

import difflib
import json
from collections.abc import Iterable, Mapping

from yakt.errors import RefusedError
from yakt.line.mistaken_options import find_meant_option
from yakt.line.replies import error_pairs
from yakt.metadata.printable import printable

MEDIA_TYPE = "application/problem+json"

_STATUS: Mapping[str, int] = {
    "UNKNOWN_TOPIC": 404,
    "UNKNOWN_TOPIC_OR_PARTITION": 404,
    "UNKNOWN_TOPIC_ID": 404,
    "UNKNOWN_BROKER": 404,
    "UNKNOWN_PRODUCER_ID": 404,
    "NOT_FOUND": 404,
    "METHOD_NOT_ALLOWED": 405,
    "READ_ONLY": 405,
    "REQUEST_TIMEOUT": 408,
    "TOPIC_EXISTS": 409,
    "TOPIC_DELETION_DISABLED": 409,
    "CONFLICT": 409,
    "DUPLICATE_BROKER": 409,
    "STALE_BROKER_EPOCH": 409,
    "INVALID_UPDATE_VERSION": 409,
    "FENCED_LEADER_EPOCH": 409,
    "INELIGIBLE_REPLICA": 409,
    "NO_REASSIGNMENT_IN_PROGRESS": 409,
    "ELECTION_NOT_NEEDED": 409,
    "ELIGIBLE_LEADERS_NOT_AVAILABLE": 409,
    "OFFSET_COMPACTED": 410,
    "TOO_LARGE": 413,
    "OVERLOADED": 429,
    "UNAUTHENTICATED": 401,
    "FORBIDDEN": 403,
    "NO_LEADER": 503,
    "NOT_CONTROLLER": 503,
    "STOPPING": 503,
    "STORAGE_ERROR": 503,
    "TIMEOUT": 504,
    "UNKNOWN_SERVER_ERROR": 500,
}


def status_of(refusal: RefusedError, *, forwards: bool = True) -> int:
    """The HTTP status; 400 for every code that has none of its own. `forwards`: the request had no `forward=false`."""
    if refusal.code == "NOT_LEADER":
        return 503 if forwards else 421  # 503: the leader was lost, so try again
    return _STATUS.get(refusal.code, 400)


def headers_of(refusal: RefusedError) -> Mapping[str, str]:
    """The headers that a refusal needs: a browser then asks for the user and the password."""
    if refusal.code == "READ_ONLY":
        return {"allow": "GET, HEAD"}
    if refusal.code != "UNAUTHENTICATED":
        return {}
    return {"www-authenticate": 'Basic realm="YAKt", charset="UTF-8"'}


def problem_of(refusal: RefusedError, *, forwards: bool = True) -> dict[str, object]:
    """The body: the members of RFC 9457, then what the line protocol's `ERR` has."""
    pairs = error_pairs(refusal)
    detail = pairs.pop("msg")
    return {
        "type": f"urn:yakt:error:{refusal.code}",
        "title": refusal.code.replace("_", " ").capitalize(),
        "status": status_of(refusal, forwards=forwards),
        "detail": detail,
        "code": refusal.code,
        **{key: value for key, value in pairs.items() if key not in ("type", "title", "status", "detail", "code")},
    }


def unknown_name(name: str, known: Iterable[str], what: str = "field", advice: str = "") -> RefusedError:
    """BAD_ARGUMENT for a field or parameter that does not exist, with the known one that was probably meant."""
    message = f"this request has no {what} {name[:64]}"
    details = {"key": name[:64]}
    by_folded = {one.lower(): one for one in known}
    folded = name[:64].lower()
    near = difflib.get_close_matches(folded, by_folded, n=1, cutoff=0.7)
    near = near or [one for one in by_folded if len(folded) > 1 and one.endswith(folded)]  # host for brokerHost
    if find_meant_option(name) == "check":
        advice = "for a dry run of a write, add ?check=true to the URL"
        details |= {"did-you-mean": "check"} if "check" in known else {}
    elif near:
        details["did-you-mean"] = by_folded[near[0]]
        advice = f"did you mean {by_folded[near[0]]}?"
    if advice:
        message += f"; {advice}"
    return RefusedError("BAD_ARGUMENT", message, hint="GET /docs", details=details)


def bad_value(field: str, why: str, value: object) -> RefusedError:
    """BAD_ARGUMENT that repeats the value of a field: `partitions must be a whole number, not "many"`."""
    if isinstance(value, list | dict):
        shown = "a list" if isinstance(value, list) else "an object"
    else:
        shown = printable(json.dumps(value, ensure_ascii=False))
    return bad_field(field, f"{why}, not {shown if len(shown) <= 40 else shown[:39] + '…'}")


def bad_field(field: str, why: str) -> RefusedError:
    """BAD_ARGUMENT about a field of the body or a parameter. `why` follows its name: "is required"."""
    return RefusedError("BAD_ARGUMENT", f"{field} {why}", details={"key": field})
