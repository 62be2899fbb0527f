"""Generates the text of HELP from the command declarations."""

from collections.abc import Iterator, Sequence
from functools import lru_cache

from yakt.errors import RefusedError
from yakt.line.common_options import PAGING, SHARED
from yakt.line.declarations import COMMANDS
from yakt.line.grammar import unknown_command
from yakt.line.registry import CommandSpec
from yakt.metadata.answers import Answer, Row
from yakt.metadata.permissions import PERMISSIONS

ABOUT_HELP = (
    "HELP with a command explains it, for instance HELP TOPIC CREATE. Names are case-sensitive, commands are not."
)
ABOUT_VALUES = (
    'Values are bare words or JSON: reason="two words". @tag before a command marks its reply. # is a comment.'
)


def answer_help(topic: tuple[str, ...]) -> Answer | RefusedError:
    """The reply to HELP and the words after it: all commands, those of a noun, or one in full."""
    rows = _rows_of(topic[:2])
    return Answer({}, rows) if rows else unknown_command(tuple(word.upper() for word in topic[:2]))


@lru_cache(64)
def _rows_of(topic: tuple[str, ...]) -> Sequence[Row]:
    """The rows are cached and shared by all replies, so that unread replies take no extra memory."""
    return [Row("text", {"text": line}) for line in help_lines(topic)]


def help_lines(topic: Sequence[str]) -> list[str]:
    """All commands, those that start with these words, or one in full; nothing if there is none."""
    words = tuple("HELP" if word == "?" else word.upper() for word in topic)
    if not words:
        return list(_all_commands())
    one = COMMANDS.find(words[:2])
    found = [one] if one is not None else COMMANDS.starting_with(words)
    return list(_one_command(found[0])) if len(found) == 1 else list(_some_commands(found))


def _some_commands(specs: Sequence[CommandSpec]) -> Iterator[str]:
    for spec in specs:
        yield spec.usage
        yield f"    {spec.text}"


def _all_commands() -> Iterator[str]:
    width = max(len(spec.name) for spec in COMMANDS)
    group = ""
    for spec in COMMANDS:
        noun = spec.words[0] if len(spec.words) > 1 else ""
        if noun != group:
            yield ""
        group = noun
        yield f"{spec.name:<{width}}  {spec.text}"
    yield ""
    yield ABOUT_HELP
    yield ABOUT_VALUES


def _one_command(spec: CommandSpec) -> Iterator[str]:
    yield spec.usage
    yield f"  {spec.text}"
    yield from (f"  {note}" for note in spec.notes)
    permission = PERMISSIONS.get(spec.command)
    if permission is not None:
        yield f"  If logins are required, this command needs {permission.text}."
    for argument in spec.arguments:
        yield f"    {argument.name + ' (' + argument.type.form + ')':<28} {argument.text}"
    for option in spec.options:
        mark = " (required)" if option.required else ""
        yield f"    {option.key + '=' + option.type.form:<28} {option.text}{mark}"
    if spec.free:
        yield f"    {spec.free.prefix + 'KEY=VALUE':<28} {spec.free.text}"
    shared = dict(SHARED[spec.kind])
    if spec.paged:
        shared = {**PAGING, **shared}
    for key, option in shared.items():
        if spec.option(key) is None:
            yield f"    {key + '=' + option.type.form:<28} {option.text}"
    for row in spec.rows:
        yield f"  - {row} …"
    yield "  OK" + "".join(f" {key}=" for key in spec.reply)
    for example in spec.examples:
        yield f"  e.g. {example.line}    {example.text}"
