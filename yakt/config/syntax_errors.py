"""Explains syntax errors in files that people edit, and names the characters that word processors put there."""

import unicodedata

import tomli

LOOKALIKES = {
    **dict.fromkeys("“”„‟«»″", '"'),
    **dict.fromkeys("‘’‚‛`´′", "'"),
    **dict.fromkeys("‐‑‒–—−", "-"),
}
"""Characters from word processors and web pages that look like TOML syntax, and that Unicode does not map to it."""
_SYNTAX_ADVICE = {
    "Cannot mutate immutable namespace ('controller', 'topic_policies')": (
        "rewrite the earlier topic_policies = […] as [[controller.topic_policies]] too"
    ),
    "Invalid statement": "a line is [table], key = value, or a comment after #",
    "Expected '=' after a key in a key/value pair": "a setting is written key = value",
    "Invalid value": "write strings in quotes, and true and false in lower case",
    "Expected newline or end of document after a statement": "write strings in quotes, and numbers without units",
    "Illegal character '\\n'": "the closing quotation mark is missing",
    "Invalid hex value": r"write a backslash as \\",
    "Unescaped '\\' in a string": r"write a backslash as \\",
    "Unclosed array": "] or a comma is missing",
}
"""Advice for the most common messages of the TOML parser."""


def explain_toml_error(error: tomli.TOMLDecodeError) -> str:
    """Name a character that is easily overlooked, or else repeat the parser's message, with advice."""
    line = error.doc.split("\n")[error.lineno - 1]
    if line.startswith("```"):
        return "a line with ``` is not TOML: it marks code in Markdown, so remove it"
    character = line[error.colno - 1 : error.colno]
    if character in LOOKALIKES or not (character.isascii() and character.isprintable()):
        return f"column {error.colno} has {explain_character(character)}"
    advice = f": {_SYNTAX_ADVICE[error.msg]}" if error.msg in _SYNTAX_ADVICE else ""
    return f"this is not TOML: {error.msg}, column {error.colno}{advice}"


def explain_character(character: str) -> str:
    """A character that TOML and JSON do not allow outside of strings, and what to do about it."""
    name = unicodedata.name(character, "control character").lower()
    meant = LOOKALIKES.get(character) or unicodedata.normalize("NFKC", character)
    if meant.isspace():
        advice = "replace it by a normal space"
    elif not meant.isprintable():
        advice = "remove it"
    elif meant.isascii():
        advice = f"replace it by {meant}"
    else:
        advice = "write strings in quotes"
    return f"the character U+{ord(character):04X} ({name}): {advice}"
