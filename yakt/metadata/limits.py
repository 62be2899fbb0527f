"""Limits that commands are checked against, wherever that is done."""

from yakt.wire.schema import STRING_SIZE_MAX

PARTITIONS_OF_COMMAND_MAX = 10_000
"""How many partitions one command, or one CreateTopics request, may create."""

ELECTIONS_MAX = 100_000
"""The maximum number of elections in one PARTITION ELECT. Other writes wait for it, and this many take a few
seconds.
"""

EPOCH_JUMP = 1_000_000
"""More than the elections, or the changes to one partition, between two backups. This is the fixed jump of epochs in a
restore. Every restore and recovery leaves the epochs at least this high, by which the controller recognizes them.
"""

WHAT_IF_MS = 120_000
"""How long WHATIF may run without a `timeout=`. It takes about 20 µs for each replica that is down."""

SHORT_TEXT_MAX = STRING_SIZE_MAX // 4
"""A string of this many characters is never too long, because a character takes at most four bytes in UTF-8."""


def is_too_long(text: str) -> bool:
    """Whether Kafka's readers of the metadata log would fail on this text: they take 32,767 bytes of UTF-8."""
    return len(text) > SHORT_TEXT_MAX and len(text.encode("utf-8", "surrogatepass")) > STRING_SIZE_MAX
