"""The lines that are answered without the node's service, in the same way at the line port and at `/v1/lines`."""

from yakt.errors import RefusedError
from yakt.line.connection_commands import Help, Ping
from yakt.line.grammar import ParsedRequest
from yakt.line.help import answer_help
from yakt.line.nouns.topics import refuse_empty_topic
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import CreateTopic
from yakt.metadata.request import Request

CHECKED: frozenset[type] = frozenset({CreateTopic})
"""The only commands for which `answer_at_once` may have an answer."""


def answer_at_once(request: ParsedRequest) -> Result | None:
    """Answer a line without the service. Returns None if the service or the connection must handle it."""
    match request:
        case Request(command=CreateTopic() as command):
            return refuse_empty_topic(command)
        case RefusedError():
            return request
        case Ping():
            return Answer({})
        case Help(topic=topic):
            return answer_help(topic)
    return None
