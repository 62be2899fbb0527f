"""Reads Java's system properties from KAFKA_OPTS, and the section KafkaClient of the JAAS file that they name."""

import getpass
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote, urlsplit

from yakt.kafka.jaas import jaas_options
from yakt.logger import logger
from yakt.metadata.secret_text import REDACTED, SECRET_WORD
from yakt.storage.properties import read_file

JAAS_FILE = "java.security.auth.login.config"
_SECTION = "KafkaClient"
_TOKEN = re.compile(
    r"""
    (?P<comment> /\*.*?(?:\*/|\Z) | /[^\r\n]* )  # As in sasl.jaas.config, a single slash starts a comment too.
    | (?P<quote>["']) (?:\\.|(?!(?P=quote))[^\\\r\n])* (?P=quote)?
    | [{};]
    | [^\s{};/"']+
    """,
    re.VERBOSE | re.DOTALL,
)
_SECRET_OPTION = re.compile(rf"(?s)(?:(?<=-D)|(?<=[,;\s])(?!-D))[\w.-]*{SECRET_WORD}[\w.-]*=.*")
"""Without a space, or with quotes around several options, a value swallows the password that follows it."""
_POSSIBLE_SECRET_OPTION = re.compile(rf"(?s)(?<=-D)(?![\w.]*jaas(?:\.conf)?\Z)[\w.]*{SECRET_WORD}.*")
"""A swallowed option that may lack its equals sign. A working value can match too, so only messages are cut there."""
_MODULES = {"PLAIN": "Plain", "SCRAM": "Scram", "GSSAPI": "Krb5", "OAUTHBEARER": "OAuthBearer"}


def system_properties() -> dict[str, str]:
    """The values of the options `-Dname=value` that Kafka's scripts would pass to Java."""
    text = os.environ.get("KAFKA_OPTS", "")
    try:
        words = shlex.split(text)
    except ValueError:  # The scripts take an unmatched quote as an ordinary character.
        words = text.split()
    definitions = (word.removeprefix("-D").partition("=") for word in words if word.startswith("-D"))
    return {name: value for name, _, value in definitions}


def shown_path(path: Path | str) -> str:
    """A path from KAFKA_OPTS for a message, without a password that it may have swallowed. Never open the result."""
    shown = _SECRET_OPTION.sub(REDACTED, str(path))
    return _POSSIBLE_SECRET_OPTION.sub(REDACTED, shown)


def warn_of_system_properties(pattern: str, instead: str) -> None:
    """Say that the system properties with matching names have no effect."""
    if names := [f"-D{name}" for name in system_properties() if re.fullmatch(pattern, name)]:
        logger.warning(f"YAKt ignores {', '.join(names)} in KAFKA_OPTS: {instead}")


def path_of(location: str) -> Path:
    """The file that Java opens for a path or a `file:` URL."""
    return Path(unquote(urlsplit(location).path) if location.startswith("file:") else location)


def jaas_path() -> Path | None:
    """The JAAS file, if KAFKA_OPTS names one. A second `=` only tells Java to ignore its default files."""
    location = system_properties().get(JAAS_FILE, "").removeprefix("=")
    return path_of(location) if location else None


def client_options(path: Path, mechanism: str) -> dict[str, str]:
    """The options of the mechanism's login module, or else of the first. Raises ValueError, without any secret."""
    try:
        entries = list(_client_entries(read_file(path).as_utf_8(_TOKEN)))
        if not entries:
            raise ValueError(f"has no login module in a section {_SECTION} {{ … }}: add one, or set sasl.jaas.config")
    except ValueError as exc:
        problem = str(exc).replace("a Java properties file", "a JAAS file")
        raise ValueError(f"the JAAS file {shown_path(path)} of KAFKA_OPTS {problem}") from None
    module = f"{_MODULES[mechanism.partition('-')[0]]}LoginModule"
    words = next((words for words in entries if words[0].endswith(module)), entries[0])
    return {name: _expanded(name, value) for name, value in jaas_options(" ".join(words) + ";").items()}


def _client_entries(text: str) -> Iterator[list[str]]:
    """The words of each entry in the client's section. A file has the form `NAME { ENTRY; … }; …`."""
    is_inside = False
    words: list[str] = []
    for token in (found[0] for found in _TOKEN.finditer(text) if not found["comment"]):
        if token not in ("{", "}", ";"):
            words.append(token)
            continue
        if token == "{":
            is_inside = bool(words) and words[-1].strip("\"'") == _SECTION
        elif is_inside:
            if words:
                yield words
            if token == "}":
                return
        words = []
    if is_inside:
        raise ValueError(f"ends within its section {_SECTION}: check that the file is complete, and its quotes")


def _expanded(option: str, value: str) -> str:
    """Replace references such as `${user.home}`, as Java does in a JAAS file."""
    known = {"/": "/", "file.separator": "/", "user.home": os.path.expanduser("~"), "user.dir": "."}
    with suppress(KeyError, OSError):  # A container's user may have no name.
        known["user.name"] = getpass.getuser()
    known |= system_properties()
    if not re.search(SECRET_WORD, option):  # Messages may show this option, as they do the user's name.
        known = {name: _SECRET_OPTION.sub(REDACTED, text) for name, text in known.items()}
    return re.sub(r"\$\{([^${}]*)\}", lambda found: known.get(found[1], found[0]), value)
