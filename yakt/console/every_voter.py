"""`health --voter` with several servers: asks each of them, and combines their replies.

Scripts use this command to see that a restarted node is back before they stop the next. So no server may answer for
another. The result is a single line, because a script that looks for `ready=true` would find it in one line of several.
"""

import ssl
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from yakt.client.blocking_connection import BlockingConnection
from yakt.client.replies import parse_line
from yakt.console.exit_status import DONE, NOT_REACHED, REFUSED, TROUBLE, UNKNOWN, USAGE, status_of_end
from yakt.errors import RemoteProtocolError
from yakt.line.replies import ReplyFormat, ReplyLine, format_end, format_json
from yakt.metadata.answers import Answer, Pairs
from yakt.metadata.reasons import ReasonCode
from yakt.net.address import Address

ANSWER_S = 10.0
"""The wait for each reply. A node answers HEALTH within half of this time, even on a long link and without a leader."""
_THREADS_MAX = 16
_BEST_TO_WORST = (DONE, TROUBLE, REFUSED, USAGE, UNKNOWN, NOT_REACHED)


class Verdict(NamedTuple):
    """The line that stands for all servers, and the worst of their exit statuses."""

    end: bytes
    status: int


class _Received(NamedTuple):
    sent: bytes
    parsed: ReplyLine


def ask_every_voter(
    line: str, servers: Sequence[Address], tls: ssl.SSLContext | None, auth_line: str | None, form: ReplyFormat
) -> Verdict:
    """Send a line with HEALTH to all servers at once, after the line that logs in."""
    with ThreadPoolExecutor(_THREADS_MAX) as pool:
        received = list(pool.map(lambda server: _ask(line, server, tls, auth_line), servers))

    replies = [one if isinstance(one, str) else one.parsed for one in received]
    statuses = [NOT_REACHED if isinstance(reply, str) else status_of_end(reply) for reply in replies]
    status = max(statuses, key=_BEST_TO_WORST.index)

    # If all servers that answer refuse, the request or the login is at fault, and not the quorum.
    answers = [one for one in received if not isinstance(one, str)]
    if answers and all(answer.parsed.kind != "ok" for answer in answers):
        return Verdict(_as_json(answers[0].parsed) if form == "json" else answers[0].sent, status)

    pairs = _combine({server: _health_of(reply) for server, reply in zip(servers, replies, strict=True)})
    first_word = line.split(maxsplit=1)[0]
    tag = first_word[1:] if first_word.startswith("@") else ""
    end = format_end(Answer(pairs), tag, form).rstrip("\n").encode()
    return Verdict(end, status)


def _ask(line: str, server: Address, tls: ssl.SSLContext | None, auth_line: str | None) -> _Received | str:
    """The server's reply, or why there is none."""
    try:
        with BlockingConnection(server, tls=tls) as connection:
            if auth_line is not None and (reply := _exchange(connection, auth_line)).parsed.kind != "ok":
                return reply
            return _exchange(connection, line)
    except OSError as exc:
        return exc.strerror or str(exc) or "connection lost before the reply"
    except RemoteProtocolError:
        return "this is not the line port of a node"


def _exchange(connection: BlockingConnection, line: str) -> _Received:
    connection.send(line, "")
    sent = connection.receive_lines(time.monotonic() + ANSWER_S)[0]
    return _Received(sent, parse_line(sent))


def _as_json(refusal: ReplyLine) -> bytes:
    """The line that the node would have sent after `HELLO format=json`."""
    tag = {"tag": refusal.tag} if refusal.tag else {}
    return format_json({"_": "err", **tag, "code": refusal.name, **refusal.pairs}).encode()


def _health_of(reply: ReplyLine | str) -> Pairs:
    if isinstance(reply, str):
        text = f"the node does not answer ({reply})"
    elif reply.kind != "ok":
        text = f"the node refuses the request with {reply.name} ({reply.pairs.get('msg', '')})"
    else:
        return dict(reply.pairs)
    return {"ready": False, "reasons": [text], "codes": [ReasonCode.VOTER_NOT_COUNTED.value], "tolerates": 0}


def _combine(replies: Mapping[Address, Pairs]) -> Pairs:
    """Each reason appears once, after the addresses of the servers that give it."""
    givers: dict[tuple[str, str], list[str]] = {}
    for server, reply in replies.items():
        texts = _strings(reply.get("reasons"))
        codes = _strings(reply.get("codes"))
        for reason in zip(codes, texts, strict=False):
            givers.setdefault(reason, []).append(str(server))

    margins = [margin for reply in replies.values() if isinstance(margin := reply.get("tolerates"), int)]
    pairs: Pairs = {
        "ready": all(reply.get("ready") is True for reply in replies.values()),
        "reasons": [f"{', '.join(servers)}: {text}" for (_, text), servers in givers.items()],
        "tolerates": min(margins, default=None),
    }
    if givers:
        pairs["codes"] = [code for code, _ in givers]
    return pairs


def _strings(value: object) -> list[str]:
    return [str(item) for item in value] if isinstance(value, list) else []
