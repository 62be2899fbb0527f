"""The classes that declare a command, and the registry of all declarations. The commands are in `declarations`.

The parser, the formatting of lines, HELP, completion, the clients' usage and the description of the HTTP API are
generated from the declarations.
"""

import functools
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal, TypeAlias

import msgspec

from yakt.line.arguments import ArgumentType

Kind: TypeAlias = Literal["write", "read", "node", "connection"]
"""`write`: decided by the leader. `read`: answered from the metadata. `node`: about one node. `connection`: about the
client's own connection."""

WORD_SIZE_MAX = 32
"""Longer than any word of a command. Longer words are shortened where a refusal shows them, and not compared."""
_OWN_NAME = ("",)


class Argument(msgspec.Struct, frozen=True, kw_only=True):
    """An argument by position. `repeated`: there may be several; only the last argument can have this.

    `fields` are the fields of the command that it fills, by default one with the argument's own name. If there are
    several, the type reads and writes a tuple.
    """

    name: str
    type: ArgumentType
    text: str
    fields: tuple[str, ...] = _OWN_NAME
    required: bool = True
    repeated: bool = False

    def __post_init__(self) -> None:
        if self.fields is _OWN_NAME:
            msgspec.structs.force_setattr(self, "fields", (self.name,))


class Option(msgspec.Struct, frozen=True, kw_only=True):
    """An argument with a key, `key=value`. `fields` as for `Argument`, by default the key with `_` for `-`.

    `waits`: its value is a time in ms that the command waits on purpose. It is added to the default of `timeout=`.
    `secret`: a line with this option is neither shown nor kept.
    """

    key: str
    type: ArgumentType
    text: str
    fields: tuple[str, ...] = _OWN_NAME
    required: bool = False
    waits: bool = False
    secret: bool = False

    def __post_init__(self) -> None:
        if self.fields is _OWN_NAME:
            msgspec.structs.force_setattr(self, "fields", (self.key.replace("-", "_"),))


class FreeOptions(msgspec.Struct, frozen=True, kw_only=True):
    """`KEY=VALUE` for any key that starts with `prefix`; `field` holds pairs of both, in their order.

    `known` are the keys that are usual, with the prefix. They are read faster, and completed.
    """

    prefix: str
    field: str
    type: ArgumentType
    text: str
    known: frozenset[str] = frozenset()
    required: bool = False


class JointField(msgspec.Struct, frozen=True, kw_only=True):
    """A field of a command that several arguments fill together.

    `parts` are the names that these arguments have as their `fields`. `join` is called with the parts that were given,
    in the order of the line. `split` is the reverse, and leaves out the parts for which `join` has a default.
    """

    field: str
    parts: tuple[str, ...]
    join: Callable[..., object]
    split: Callable[[Any], Mapping[str, object]]


class Example(msgspec.Struct, frozen=True, kw_only=True):
    """A line to type, and what it does."""

    line: str
    text: str


class CommandSpec(msgspec.Struct, frozen=True, kw_only=True, eq=False, dict=True):
    """The declaration of one command: its line, and the class of the command that the line stands for.

    `defaults` are values of fields that no argument fills, or whose argument may be left out although the class has no
    default. `paged`: it takes `limit=` and `after=`. `refuse` raises KeysError for fields that cannot be used
    together; the message starts with the key that is wrong. `reply` has the keys of its `OK`, `rows` the kinds of its
    data lines. `works_ms` is added to the default of `timeout=`, for a command that may compute for so long.
    """

    name: str
    kind: Kind
    text: str
    command: type[msgspec.Struct]
    arguments: tuple[Argument, ...] = ()
    options: tuple[Option, ...] = ()
    free: FreeOptions | None = None
    joint: tuple[JointField, ...] = ()
    defaults: Mapping[str, object] = msgspec.field(default_factory=dict)
    paged: bool = False
    works_ms: int = 0
    refuse: Callable[[Mapping[str, object]], None] | None = None
    reply: tuple[str, ...] = ()
    rows: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    examples: tuple[Example, ...] = ()

    @functools.cached_property
    def words(self) -> tuple[str, ...]:
        """The words of the name."""
        return tuple(self.name.split(" "))

    @functools.cached_property
    def _by_key(self) -> dict[str, Option]:
        return {option.key: option for option in self.options}

    def option(self, key: str) -> Option | None:
        """The option of its own that has this key."""
        return self._by_key.get(key)

    def takes(self, count: int) -> bool:
        """Whether a line may have that many arguments by position."""
        least = sum(argument.required for argument in self.arguments)
        return least <= count and (count <= len(self.arguments) or self.arguments[-1].repeated)

    @property
    def usage(self) -> str:
        """What to type, on one line."""
        parts = [self.name]
        for argument in self.arguments:
            name = f"{argument.name} …" if argument.repeated else argument.name
            parts.append(name if argument.required else f"[{name}]")
        parts += [_usage_of(option) for option in self.options if option.required]
        if self.free and self.free.required:
            parts.append(f"{self.free.prefix}KEY=VALUE …")
        parts += [f"[{_usage_of(option)}]" for option in self.options if not option.required]
        if self.free and not self.free.required:
            parts.append(f"[{self.free.prefix}KEY=VALUE …]")
        return " ".join(parts)


def _usage_of(option: Option) -> str:
    return f"{option.key}={'|'.join(option.type.choices)}" if option.type.choices else f"{option.key}="


def find_similar(word: str, words: Collection[str]) -> str | None:
    """The word itself if it is one of `words`; or one that differs in one character, or one that starts with it.

    This is cheap enough for clients that send nothing but nonsense.
    """
    if word in words:
        return word
    if not 1 < len(word) <= WORD_SIZE_MAX:
        return None
    shorter, beginnings = _forms_of(tuple(words))
    return next((shorter[form] for form in _without_one_character(word) if form in shorter), beginnings.get(word))


def _without_one_character(word: str) -> list[str]:
    """Return the word itself, and each variant of it with one character removed.

    Two words that differ in one character, by a typing mistake of any kind, have one of these in common.
    """
    return [word, *(word[:place] + word[place + 1 :] for place in range(len(word)))]


@functools.lru_cache(1024)
def _forms_of(words: tuple[str, ...]) -> tuple[Mapping[str, str], Mapping[str, str]]:
    """Index the words by their variants with one character removed, and by their prefixes. The first word wins
    a tie.
    """
    shorter = {form: word for word in reversed(words) for form in _without_one_character(word)}
    return shorter, {word[:size]: word for word in reversed(words) for size in range(3, len(word))}


_SYNONYMS = {"EXIT": "QUIT", "BYE": "QUIT", "LOGOUT": "QUIT", "CLOSE": "QUIT", "COMMANDS": "HELP", "INFO": "STATUS"}
"""What other programs call some of our commands."""
_ALIKE = (
    frozenset({"SHOW", "DESCRIBE", "GET", "INFO"}),
    frozenset({"LIST", "LS"}),
    frozenset({"CREATE", "ADD", "REGISTER", "NEW", "MAKE"}),
    frozenset({"DELETE", "UNREGISTER", "REMOVE", "RM", "DROP"}),
    frozenset({"SET", "CHANGE", "ALTER", "UPDATE"}),
)
"""Groups of verbs that mean the same as the second word of a command, in YAKt or in other programs."""


class Registry:
    """All commands of this release, in the order of HELP."""

    def __init__(self, specs: Iterable[CommandSpec]) -> None:
        self._by_words = {spec.words: spec for spec in specs}
        self._nouns = tuple(dict.fromkeys(spec.words[0] for spec in self if len(spec.words) > 1))
        self._names = tuple(spec.name for spec in self)
        self._first_words = tuple(dict.fromkeys(spec.words[0] for spec in self))
        self._by_command: dict[type, list[CommandSpec]] = {}
        self._by_beginning: dict[tuple[str, ...], list[CommandSpec]] = {}
        for spec in self:
            self._by_command.setdefault(spec.command, []).append(spec)
            for count in range(len(spec.words) + 1):
                self._by_beginning.setdefault(spec.words[:count], []).append(spec)

    def __iter__(self) -> Iterator[CommandSpec]:
        return iter(self._by_words.values())

    def get(self, name: str) -> CommandSpec:
        """The command of that name, such as `TOPIC CREATE`. Raises KeyError."""
        return self._by_words[tuple(name.split(" "))]

    def of(self, command: type) -> Sequence[CommandSpec]:
        """The declarations whose lines stand for commands of that class: usually one, none for what has no line."""
        return self._by_command.get(command, ())

    def find(self, words: tuple[str, ...]) -> CommandSpec | None:
        """The command whose name these words start with, in upper case."""
        return self._by_words.get(words[:2]) or self._by_words.get(words[:1])

    def starting_with(self, words: tuple[str, ...]) -> Sequence[CommandSpec]:
        """All commands whose names start with these words."""
        return self._by_beginning.get(words, ())

    def asked_name(self, words: tuple[str, ...]) -> str:
        """Return the part of a line that was meant as the command name. `words` are its first two words, in
        upper case.
        """
        count = 2 if words[0] in self._nouns else 1
        return " ".join(word[:WORD_SIZE_MAX] for word in words[:count])

    def find_meant(self, words: tuple[str, ...]) -> str | None:
        """Guess which command was meant by these unknown upper-case words. Returns None if no command is similar."""
        first = words[0]
        if len(words) == 1:
            if first[-1:] == "S" and first[:-1] in self._nouns:  # TOPICS
                return self.find_meant((first, "LIST"))
            return _SYNONYMS.get(first) or find_similar(first, self._first_words)
        second = words[1]
        for name in (f"{first} {second}", f"{second} {first}"):  # TOPIC CREAT, and LIST TOPICS
            found = find_similar(name, self._names)
            if found is not None:
                return found
        for noun, verb in ((first, second), (second, first)):  # TOPIC DESCRIBE, and DESCRIBE TOPIC
            known = find_similar(noun, self._nouns)
            if known is None:
                continue
            verbs = {spec.words[1]: spec.name for spec in self.starting_with((known,)) if len(spec.words) > 1}
            alike = next((group for group in _ALIKE if verb in group), frozenset())
            found = find_similar(verb, verbs) or next((word for word in verbs if word in alike), None)
            if found is not None:
                return verbs[found]
        return _SYNONYMS.get(first)
