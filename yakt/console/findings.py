"""Shows the findings of CHECK to a person. This module needs no extra package, so every installation has it."""

import re
import textwrap

from yakt.console.dialect import Dialect
from yakt.console.output import MARKED_COMMAND
from yakt.console.styled_output import StyledOutput
from yakt.metadata.answers import Pairs, Value
from yakt.metadata.printable import printable

_STYLES = {"risk": "bold red", "unchecked": "bold yellow", "note": "bold"}


def show_finding(console: StyledOutput, dialect: Dialect, finding: Pairs) -> None:
    """Print a paragraph, and then each command on one line, so that it can be pasted."""
    severity = str(finding.get("severity"))
    label = printable(f"{severity} {finding.get('code')}:")

    problem = str(finding.get("problem"))
    if examples := _texts(finding.get("examples")):
        more = [] if finding.get("count") == len(examples) else ["…"]
        problem = f"{problem.removesuffix('.')} ({', '.join(examples + more)})."
    advice = dialect.sentence(str(finding.get("advice")))
    text = f"{label} {problem} {finding.get('consequence')} {advice}"

    console.print(label, _STYLES.get(severity, ""), end="")
    console.print(_wrapped(console, text).removeprefix(label))
    for command in _texts(finding.get("commands")):
        console.print(f"    {printable(dialect.step(command))}", "cyan")


def show_verdict(console: StyledOutput, pairs: Pairs) -> None:
    """Print the codes once more, because the worst findings are the first to scroll off a small screen."""
    console.print("")
    if pairs.get("safe") is True:
        other = "other " if pairs.get("ignored") else ""
        console.print(
            _wrapped(console, f"No {other}risk was found in: {', '.join(_texts(pairs.get('scope')))}."), "green"
        )
    for key, title in (("risks", "Risks, the worst first"), ("unchecked", "Not checked"), ("ignored", "Ignored")):
        if codes := _texts(pairs.get(key)):
            console.print(_wrapped(console, f"{title}: {', '.join(codes)}."))
    if pairs.get("safe") is not True:
        console.print("To accept findings, add --ignore CODE,CODE.")


def _wrapped(console: StyledOutput, text: str) -> str:
    width = max(console.width, 40)  # No label is broken.

    # A command between backticks stays in one line, so that it can be pasted.
    unbreakable = re.sub(MARKED_COMMAND, lambda command: command[0].replace(" ", "\0"), printable(text))
    wrapped = textwrap.fill(unbreakable, width, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)
    return wrapped.replace("\0", " ")


def _texts(value: Value) -> list[str]:
    return [str(item) for item in value] if isinstance(value, list) else []
