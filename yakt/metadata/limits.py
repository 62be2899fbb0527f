"""Limits that commands are checked against, wherever that is done."""

from yakt.wire.schema import STRING_SIZE_MAX

PARTITIONS_OF_COMMAND_MAX = 10_000
"""How many partitions one command, or one CreateTopics request, may create."""

ELECTIONS_MAX = 100_000
"""Elections that one PARTITION ELECT holds. Other writes wait for it, and so many take a few seconds."""

WHAT_IF_MS = 120_000
"""How long WHATIF may work, unless it has a `timeout=`. It takes some 20 µs for each replica that is away."""

SHORT_TEXT_MAX = STRING_SIZE_MAX // 4
"""A text of so many characters is never too long: none takes more than four bytes in UTF-8."""


def is_too_long(text: str) -> bool:
    """Whether Kafka's readers of the metadata log would fail on this text: they take 32,767 bytes of UTF-8."""
    return len(text) > SHORT_TEXT_MAX and len(text.encode("utf-8", "surrogatepass")) > STRING_SIZE_MAX
