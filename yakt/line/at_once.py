"""The lines that are answered without the node's service, in the same way at the line port and at `/v1/lines`."""

from collections.abc import Callable, Mapping
from typing import Any

from yakt.errors import RefusedError
from yakt.line.connection_commands import Help, Ping
from yakt.line.grammar import ParsedRequest
from yakt.line.help import answer_help
from yakt.line.mistaken_options import refuse_option_as_config
from yakt.line.nouns.topics import refuse_empty_topic
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import CreateTopic, SetConfigs
from yakt.metadata.request import Request

CHECKS: Mapping[type, Callable[[Any], RefusedError | None]] = {
    CreateTopic: refuse_empty_topic,
    SetConfigs: refuse_option_as_config,
}
"""The only commands for which `answer_at_once` may have an answer, each with the function that may refuse it."""


def answer_at_once(request: ParsedRequest) -> Result | None:
    """Answer a line without the service. Returns None if the service or the connection must handle it."""
    match request:
        case Request(command=command) if type(command) in CHECKS:
            return CHECKS[type(command)](command)
        case RefusedError():
            return request
        case Ping():
            return Answer({})
        case Help(topic=topic):
            return answer_help(topic)
    return None
