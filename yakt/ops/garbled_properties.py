"""Removes the secrets that a mistake has moved to another place in a file of Kafka's properties. Pure.

Messages repeat the names of properties, and values such as paths. But if the first line of an inline key is commented
out, or a backslash is missing, Java reads the other lines as names. And with a backslash too many, a path swallows the
password in the next line. Such text has no meaning to Kafka, so it is replaced before any other code sees it.
"""

import re
from collections.abc import Iterator

from yakt.kafka.jaas import jaas_options
from yakt.metadata.garbled_configs import is_known_key
from yakt.metadata.secret_text import REDACTED, SECRET_KEY, SECRET_WORD, without_certain_secrets
from yakt.storage.properties import LOGICAL_LINE, parse

_SETTING = re.compile(
    r"""\s*(
      [a-z][a-z0-9_-]*(\.[\w-]+)+ \s*[=:]\s*[^=\s]
    | [A-Za-z][a-z]*(\.[a-z]+)+ (\s*=(?!=) | [ \t]+[^=\s])  # Plain words may also lack the value or the equals sign.
    | [a-z_]{1,20} \s*=\s*[^=\s]
    )""",
    re.VERBOSE,
)
_KNOWN_FAMILY = re.compile(
    r"(ssl|sasl|security|enable|oauth|https|super|allow)(\.[a-z]+)+|(listener\.name|config\.providers)\.[\w.-]+"
)
_CHOSEN_NAME = re.compile(r"^(listener\.name\.[^.]+(?=\.)|config\.providers\..+?(?=\.class$|\.param\.))")
"""The start of a key up to the end of a listener's or a provider's name, which may be any word, such as `passwords`."""
_RUNS_INTO_SECRET = re.compile(rf"(?>{SECRET_KEY}|\.password)[^.]")
_PLUG_IN_RUNS_INTO_SECRET = re.compile(rf"{SECRET_WORD}[a-z._-]*[A-Z0-9][^.]*$")
_NEVER_SHOWN = re.compile(rf"{SECRET_WORD}|\.(pem|certificates|chain|extensions|scope|client\.id|master\.key)$")
_NEXT_OPTION = re.compile(rf"(?s)({SECRET_WORD}|user_\w+)\s*=.*")
_UNNAMED = "the property in line "


def parse_without_stray_secrets(text: str) -> dict[str, str]:
    """The properties in a file's text. One whose name may be a secret is named by its line. Raises ValueError."""
    properties = {}
    for number, line in logical_lines(text):
        for key, value in parse(line).items():
            if not _is_name(key, line):
                properties[f"{_UNNAMED}{number}"] = ""
            elif _NEVER_SHOWN.search(key) or (key.endswith(".url") and "?" in value):  # Messages omit a URL's query.
                properties[key] = value
            else:
                properties[key] = without_certain_secrets(value)
    return properties


def jaas_without_stray_secrets(text: str) -> dict[str, str]:
    """The options of `sasl.jaas.config`, without the passwords that a mistake has joined to the name of a user."""
    options = {}
    for name, value in jaas_options(text).items():
        is_quoted = f'"{name}"' in text or f"'{name}'" in text
        lacks_equals_sign = ":" in name or value == "="  # That value is the rest of a password in Base64.
        if is_quoted or not lacks_equals_sign:
            options[name] = value
    if "username" in options:
        options["username"] = _NEXT_OPTION.sub(REDACTED, options["username"])
    return options


def is_unnamed(key: str) -> bool:
    """Whether this key stands in for a name that may be a secret."""
    return key.startswith(_UNNAMED)


def logical_lines(text: str) -> Iterator[tuple[int, str]]:
    """Each comment, and each property with its continuation lines, with the number of its first line."""
    text = re.sub(r"\r\n?", "\n", text) + "\n\n"  # The empty line ends a continuation at the end of the file.
    number = 1
    for found in LOGICAL_LINE.finditer(text):
        line = found[0]
        yield number, line
        number += line.count("\n")


def _is_name(key: str, line: str) -> bool:
    if is_known_key("broker", key):
        return True
    if _RUNS_INTO_SECRET.search(_CHOSEN_NAME.sub("", key)):
        return False
    if _KNOWN_FAMILY.fullmatch(key):
        return True
    # A plug-in's property may have any name, but Base64 has no dots, and a password on its own has no value.
    return bool(_SETTING.match(line)) and not _PLUG_IN_RUNS_INTO_SECRET.search(key)
