"""The messages that clients get with an error code. They keep the wording of Kafka's own messages, which scripts search
for.
"""

from collections.abc import Mapping

from yakt.errors import RefusedError
from yakt.metadata.errors import FENCED_BROKER_ADVICE
from yakt.metadata.limits import is_too_long

_MESSAGES = {
    "TOPIC_EXISTS": "Topic '{topic}' already exists.",
    "UNKNOWN_TOPIC": "This server does not host this topic-partition.",
    "UNKNOWN_TOPIC_OR_PARTITION": "This server does not host this topic-partition.",
    "UNKNOWN_BROKER": "Broker ID {broker} is not currently registered",
    "NOT_LEADER": "The active controller appears to be node {leader}.",
}
"""Kafka's messages by `RefusedError.code`. The placeholders are keys of `RefusedError.details`."""
NO_MESSAGES: Mapping[str, str] = {}
ALTER_CONFIGS = {
    "UNKNOWN_TOPIC": "The topic '{topic}' does not exist.",
    "UNKNOWN_BROKER": "No node with id {broker} found.",
}
REASSIGNMENTS = {
    "UNKNOWN_TOPIC": "Unable to find a topic named {topic}.",
    "UNKNOWN_TOPIC_OR_PARTITION": "Unable to find partition {topic}:{partition}.",
}
ELECTIONS = {
    "UNKNOWN_TOPIC": "No such topic as {topic}",
    "UNKNOWN_TOPIC_OR_PARTITION": "No such partition as {topic}-{partition}",
}


def kafka_message(refused: RefusedError, messages: Mapping[str, str] = NO_MESSAGES) -> str:
    """The message of an error. `messages` are those that an API words in its own way."""
    details = refused.details
    if refused.code == "INVALID_REPLICATION_FACTOR" and "registered" in details:
        asked, registered = details["asked"], details["registered"]
        why = (
            "All brokers are currently fenced."
            if details.get("unfenced") == 0
            else f"The target replication factor of {asked} cannot be reached because only {registered} broker(s) are "
            "registered."
        )
        kafkas_words = f"Unable to replicate the partition {asked} time(s): {why}"

        # Kafka's controllers would have created this topic, so their words alone do not lead to the remedy.
        return f"{kafkas_words} In YAKt, {refused.message}." if "setting" in details else kafkas_words
    if refused.code == "NOT_LEADER" and details.get("leader") is None:
        return "No controller appears to be active."
    if refused.code == "INVALID_UPDATE_VERSION" and FENCED_BROKER_ADVICE in refused.message:
        return refused.message.partition(FENCED_BROKER_ADVICE)[0]
    template = messages.get(refused.code) or _MESSAGES.get(refused.code)
    message = refused.message if template is None else template.format_map(details)
    if not is_too_long(message):
        return message
    return f"{message[:1000]}…{message[-1000:]}"  # it repeats a very long name, and would not fit into the response
