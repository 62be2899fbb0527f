"""What may come next in a command: the words of the protocol, and the names that the cluster knows. Pure."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeAlias

from yakt.console.flags import CONFIG, flags_of, is_switch, takes_configs, translate_flags, with_declared_name
from yakt.line.arguments import PartitionName
from yakt.line.completion import Suggestion, complete
from yakt.line.declarations import COMMANDS
from yakt.line.registry import CommandSpec
from yakt.line.requests import looks_like_flag
from yakt.metadata.answers import Row
from yakt.metadata.config_keys import CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS

Ask: TypeAlias = Callable[[str], Sequence[Row]]
"""Sends a line to a server; the rows of the reply, none if there is no answer."""

NAMES_TIMEOUT_S = 2.5
"""How long a completion waits for the cluster's names. With TLS and a login, a lookup takes five round trips."""
NAMES_MAX = 1000
_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.][A-Za-z0-9_.-]*")
"""Only names of this form are offered as completions. Any other name could inject a shell command or an option."""
_NEW = frozenset({"TOPIC CREATE", "BROKER REGISTER"})
"""Commands whose first argument is a name that does not exist yet."""
_CONFIG_KEYS: Mapping[str, Sequence[str]] = {
    "topic": tuple(TOPIC_KEYS),
    "group": tuple(GROUP_KEYS),
    "client-metrics": tuple(CLIENT_METRICS_KEYS),
}


def complete_line(text: str, ask: Ask) -> list[Suggestion]:
    """Suggest completions for the last word of `text`, which may be empty. A complete word ends with a space."""
    words, last = _split(text)
    words = with_declared_name(words)
    spec = _find_command(words)
    if spec is None or text.count('"') % 2:
        return _complete_plain(text, ask)
    flags = flags_of(spec)
    if last.startswith("-") and "=" not in last:
        hints = {flag: option.text for flag, option in flags.items()}
        hints |= {CONFIG: "a config, KEY=VALUE"} if takes_configs(spec) else {}
        return [Suggestion(f"{flag} ", len(last), hint) for flag, hint in hints.items() if flag.startswith(last)]
    flag, value = "", last
    if looks_like_flag(last):
        flag, _, value = last.partition("=")
    elif words[-1] == CONFIG or (words[-1] in flags and not is_switch(flags[words[-1]])):
        flag = words.pop()
    count = len(spec.words)
    try:
        words[count:] = translate_flags(spec, words[count:])
    except ValueError:
        return []
    if flag == CONFIG and takes_configs(spec):
        entity = words[count] if spec.name == "CONFIG SET" and len(words) > count else "topic/"
        return [Suggestion(key, len(value)) for key in _configs("CONFIG SET", entity, ask) if key.startswith(value)]
    return _complete_plain(" ".join([*words, f"{flags[flag].key}={value}" if flag in flags else last]), ask)


def _complete_plain(text: str, ask: Ask) -> list[Suggestion]:
    """As `complete_line`, for a line without flags."""
    words, last = _split(text)
    is_command = _find_command(words) is None or words[0].upper() == "HELP"
    if words and is_command and text.islower():  # commands in the case in which they are typed
        found = [Suggestion(one.text.lower(), one.replaces, one.hint) for one in complete(text)]
    else:
        found = [*_names(text, ask), *complete(text)]
    ended = [Suggestion(_end(one.text), one.replaces, one.hint) for one in found]
    return [one for one in ended if one.text != last]


def _end(text: str) -> str:
    """Add a space, unless more is to be typed: after `partitions=`, `config.`, `topic/` and `orders:`."""
    return text if text.endswith(("=", ".", "/", ":")) else f"{text} "


def _split(text: str) -> tuple[list[str], str]:
    """The words before the last one, without a tag, and the last one, which may be empty."""
    words = text.split()
    last = "" if not words or text[-1].isspace() else words.pop()
    return words[1:] if words and words[0].startswith("@") else words, last


def _find_command(words: Sequence[str]) -> CommandSpec | None:
    """The command that these words name in full."""
    spec = COMMANDS.find(tuple(word.upper() for word in words[:2])) if words else None
    return spec if spec is not None and len(words) >= len(spec.words) else None


def _names(text: str, ask: Ask) -> Iterator[Suggestion]:
    """Topics, brokers, partitions, entities and configs, where the last word is to be one."""
    words, last = _split(text)
    spec = _find_command(words)
    if spec is None or text.count('"') % 2:
        return
    given = words[len(spec.words) :]
    key, equals, value = last.partition("=")
    if equals:
        found = _values(spec, key, value, ask)
        last = value
    else:
        found = _arguments(spec, given, last, ask)
    for name in found:
        if name.startswith(last) and name not in given:
            yield Suggestion(name, len(last))


def _arguments(spec: CommandSpec, given: Sequence[str], last: str, ask: Ask) -> Iterator[str]:
    """The names that the next argument by position can have, and the configs that can be set."""
    position = sum("=" not in word for word in given)
    if spec.name.startswith("CONFIG ") and position:
        yield from _configs(spec.name, given[0], ask)
        return
    if spec.name == "TOPIC CREATE" and position and last.startswith("config."):
        yield from (f"config.{key}=" for key in TOPIC_KEYS)
    if position >= len(spec.arguments) or (spec.name in _NEW and not position):
        return
    argument = spec.arguments[position]
    kind, slash, name = last.partition("/")
    if slash:
        if f"{kind}/" in argument.type.choices:
            yield from _entities(kind, name, ask)
    elif PartitionName().form in argument.type.form:
        yield from _partitions(last, ask)
    elif argument.name in ("name", "topic") and spec.words[0] in ("TOPIC", "PARTITION"):
        yield from _topics(last, ask)
    elif argument.name == "id" and spec.words[0] == "BROKER":
        yield from _brokers(ask)


def _values(spec: CommandSpec, key: str, value: str, ask: Ask) -> Iterator[str]:
    """The names that the value of an option can have."""
    if spec.option(key) is None:
        return
    if key == "topic":
        yield from _topics(value, ask)
    elif key == "broker":
        yield from _brokers(ask)
    elif spec.name == "WHATIF DOWN" and key == "rack":
        rows = [row for row in ask(f"BROKER LIST limit={NAMES_MAX}") if row.pairs.get("rack")]
        yield from sorted(set(_plain(rows, "rack")))


def _plain(rows: Sequence[Row], key: str) -> Iterator[str]:
    """The names in these rows that can be inserted into a line, or a shell's command, as they are."""
    return filter(_PLAIN_NAME.fullmatch, (str(row.pairs.get(key)) for row in rows))


def _topics(start: str, ask: Ask) -> Iterator[str]:
    pattern = f" match={start}*" if start and start.isascii() and not set(start) & set('*?["{}] ') else ""
    yield from _plain(ask(f"TOPIC LIST limit={NAMES_MAX}{pattern}"), "name")


def _brokers(ask: Ask) -> Iterator[str]:
    yield from _plain(ask(f"BROKER LIST limit={NAMES_MAX}"), "id")


def _partitions(start: str, ask: Ask) -> Iterator[str]:
    topic, colon, _ = start.rpartition(":")
    if not colon:
        yield from (f"{name}:" for name in _topics(start, ask))
        return
    for number in _plain(ask(f"PARTITION LIST topic={topic} limit={NAMES_MAX}"), "partition"):
        yield f"{topic}:{number}"


def _entities(kind: str, name: str, ask: Ask) -> Iterator[str]:
    if kind == "topic":
        yield from (f"topic/{topic}" for topic in _topics(name, ask))
    elif kind == "broker":
        yield from (f"broker/{broker}" for broker in _brokers(ask))


def _configs(command: str, entity: str, ask: Ask) -> Iterator[str]:
    """Yield config names: all that Kafka knows for CONFIG SET, and those that are set for CONFIG DELETE."""
    if command == "CONFIG SET":
        yield from (f"{key}=" for key in _CONFIG_KEYS.get(entity.partition("/")[0], ()))
    elif command == "CONFIG DELETE":
        yield from _plain(ask(f"CONFIG GET {entity}"), "key")
