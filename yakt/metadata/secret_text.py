"""Finds secrets in a text that was not meant to have any, such as a path that has swallowed the next setting.

Nothing tells where such a secret ends, so all the rest of the text counts. Short commands import this module, so it
needs only the standard library, and its patterns are compiled at their first use.
"""

import re

REDACTED = "[redacted]"
SECRET_WORD = r"(?i:pass?w(?:or|ro|r|o)?d|passphrase|pwd|secret|jaas|keystore[._]key)"
"""A pattern for the part of a name that announces a secret, with its usual misspellings."""
SECRET_KEY = (
    r"(?:(?:ssl\.(?:key|keystore|truststore)|sasl)\.password|ssl\.keystore\.key|ssl\.key\.pem|sasl\.jaas\.config"
    r"|(?:client|encoder|encoder\.old)\.secret|private\.key\.passphrase|token\.(?:secret|master)\.key)"
)
"""A pattern for the end of each secret property's name, in Kafka and in librdkafka."""
PRIVATE_KEY = r"PRIVATE[^A-Za-z0-9_]{0,4}KEY-+"
"""The space may be any other one, even a no-break space that was decoded as two characters."""
URL_WITH_PASSWORD = r"://(?=[^\s:/@]*+:[^@]{0,1024}+@)"
LOOKAHEAD_MAX = 1100
"""How many characters after the start of a secret can be needed to recognize it. A URL's password needs the most."""

_OUTSIDE_PLACEHOLDER = r"(?![^{}]{0,200}\})"
_CERTAIN_STARTS = (
    rf"{SECRET_KEY}(?:\s*+=|[:\s]{_OUTSIDE_PLACEHOLDER})",
    rf"\.{SECRET_WORD}(?:\.[a-z]++){{0,5}}\s*+=",
    # The name has run into its value, so the equals sign is a part of the secret.
    rf"\.{SECRET_WORD}(?!(?:\.[a-z]++){{0,5}}\s*+=)(?=[\w.]{{1,50}}\s*+=)",
    # A file may be named PRIVATE-KEY-1.pem, so the label needs more of its PEM header.
    rf"{PRIVATE_KEY}--|BEGIN.{{0,20}}{PRIVATE_KEY}",
)
JOINED_SECRET = "|".join(
    (
        rf"{SECRET_KEY}(?:\s*+=|[:\s]{_OUTSIDE_PLACEHOLDER})",
        rf"[,;\s][\w.-]{{0,100}}{SECRET_WORD}\s*+=",
        rf"[,;\s][\w.-]{{0,100}}{SECRET_KEY}(?=[^.=:\s])",  # The equals sign is missing.
        r"[,;\s]password:(?!//|SASL_)",  # A listener may have that name.
        r"[,;]password\s",
        r"\spassword\s(?![\w./-]{1,200}\.(?:pem|jks|p12|pfx)$)",  # The word may be a part of a store's path.
    )
)
"""A pattern for a secret setting within the value of another."""
_POSSIBLE_STARTS = (
    *_CERTAIN_STARTS,
    PRIVATE_KEY,
    JOINED_SECRET,
    # The equals sign is missing, unless a file is named after the property.
    rf"(?<!/){SECRET_KEY}(?=[^.=}}])(?![\w.-]{{0,50}}\.(?:pem|jks|p12|key)$)",
    rf"{SECRET_WORD}[\"']?\s*+=",
    # A plug-in's password may have any name with a dot. The parameters of a URL are no configs.
    r"(?<![?&\w.-])(?=[\w.-]*?\.[a-z])[\w.-]++\s*+=",
    URL_WITH_PASSWORD,
    r"https?://[\w.-]++:(?![0-9]*+(?![\w!%*+]))",  # No port follows, so the URL may be cut within its password.
)
_ANY_SECRET = f"{SECRET_WORD}|{SECRET_KEY}|{PRIVATE_KEY}|{URL_WITH_PASSWORD}"
_LOGIN_WORDS = ("auth", "authenticate", "login", "scram")


def may_hold_secret(line: str) -> bool:
    """Whether a command may have a secret. In doubt it has, because the answer only delays the command.

    This covers the options that `yakt.line.declarations` declares as secret, and the configs of
    `yakt.metadata.redaction.is_secret`, which a test checks. Importing those would triple the start of a short command.
    """
    words = line.lower().split(maxsplit=3)
    head = words[:3]  # A command's name has at most two words, and may follow a tag.
    if any(word in _LOGIN_WORDS for word in head):
        return True  # People leave out the key of a password.
    if "config" in head and "set" in head and "broker/" in line.lower():
        return True  # A plug-in's password may have any name.

    has_values = "=" in line or len(words) > len(head)
    return has_values and re.search(_ANY_SECRET, line) is not None


def without_secrets(text: str) -> str:
    """The text for showing: it ends with `REDACTED` where a secret may start."""
    return _redacted_after(_POSSIBLE_STARTS, text)


def start_without_secrets(text: str, size: int) -> str:
    """The first `size` characters of `without_secrets`, with an ellipsis if there are more.

    Errors use this function, because the time that it takes does not grow with the text.
    """
    start = without_secrets(text[: size + LOOKAHEAD_MAX])
    return start if len(start) <= size else f"{start[:size]}…"


def without_certain_secrets(text: str) -> str:
    """Like `without_secrets`, but only for private keys and properties with secret names. No working path, address or
    name has those, so the result can be used in place of the text.
    """
    return _redacted_after(_CERTAIN_STARTS, text)


def _redacted_after(patterns: tuple[str, ...], text: str) -> str:
    # No pattern matches a word, numbers such as -1 or 0:11,1:12, or a list of words. Nearly all values are of these
    # kinds, and searching them would add half a second to a description of 10,000 topics.
    if text.isalnum() or not text.lstrip("0123456789:,.-* ") or text.replace(",", "").isalnum():
        return text

    # The match that ends first decides. One that merely starts first could reach into the secret.
    ends = [found.end() for pattern in patterns if (found := re.search(pattern, text))]
    return text[: min(ends)] + REDACTED if ends else text
