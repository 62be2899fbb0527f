"""Reads the options of `sasl.jaas.config`, which has the form `MODULE FLAG name=value name="value" …;`.

Kafka splits this text with Java's `StreamTokenizer`. Outside of quotes, `/* … */` is a comment, and any other slash
starts a comment that runs to the end of the line. Inside of quotes, a slash is an ordinary character.

A text that Kafka accepts is read as Kafka reads it. YAKt also accepts texts that Kafka refuses, such as one without the
final semicolon, or with a slash in a password that is not in quotes. Comments are left out of those too.
"""

import re

_TOKEN = re.compile(
    r"""
    /\*.*?(?:\*/|\Z) | /.?[^\r\n]*  # Java skips the character after the slash, even if that ends the line.
    | (?P<quote>["']) (?P<quoted>(?:\\.|(?!(?P=quote))[^\\\r\n])*) (?P=quote)?  # The end of a line ends it too.
    | (?P<sign>[=;])
    | (?P<word>[^\x00-\x20=;/"']+)
    """,
    re.VERBOSE | re.DOTALL,
)
_ENTRIES = re.compile(r"(?:ww(?:w=w)*;)+")
"""What Kafka accepts, with `w` for each word or quoted string."""
_LENIENT_OPTION = re.compile(
    r"""
    /\*.*?(?:\*/|\Z) | /[^\r\n]*
    | (?P<name>[^\s=;/"']+) (?>(?:\s|/\*.*?\*/)*) = (?>(?:\s|/\*.*?\*/|(?<=\s)//[^\r\n]*)*)
      (?: (?P<quote>["']) (?P<quoted>(?:\\.|(?!(?P=quote))[^\\])*) (?P=quote) | (?P<word>[^\s;]+) )
    | [^\s=;/"']+
    """,
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(r"\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))", re.DOTALL)
_CONTROL_CHARACTERS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


def jaas_options(text: str) -> dict[str, str]:
    """The options of all login modules by their names. If a name is repeated, its last value counts."""
    tokens = [token for token in _TOKEN.finditer(text) if not token[0].startswith("/")]
    shape = "".join(token["sign"] or "w" for token in tokens)
    if _ENTRIES.fullmatch(shape):
        return {_value(tokens[at - 1]): _value(tokens[at + 1]) for at, kind in enumerate(shape) if kind == "="}
    return {option["name"]: _lenient_value(option) for option in _LENIENT_OPTION.finditer(text) if option["name"]}


def _value(token: re.Match[str]) -> str:
    return token["word"] or _ESCAPE.sub(_unescaped, token["quoted"])


def _unescaped(escape: re.Match[str]) -> str:
    octal, character = escape.groups()
    return chr(int(octal, 8)) if octal else _CONTROL_CHARACTERS.get(character, character)


def _lenient_value(option: re.Match[str]) -> str:
    """The value of an option in a text that Kafka would reject. A backslash only escapes the next character."""
    return re.sub(r"\\(.)", r"\1", option["word"] or option["quoted"])
