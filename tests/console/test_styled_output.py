"""Styled text has the same bytes as from Rich's console, which a command does not import."""

import io
import subprocess
import sys
from itertools import product

import pytest
from rich.console import Console

from yakt.console.styled_output import StyledOutput, counts_as_terminal

STYLES = ("", "bold", "dim", "red", "green", "yellow", "cyan", "bold yellow")
TEXTS = ("", "OK ", "\nname  id", "one\n\n  two\n", "注文 👩‍💻 é [red]:smile:", "a\tb", "long " * 50 + "end")


@pytest.mark.parametrize("is_forced", [True, False])
@pytest.mark.parametrize(
    "setting",
    ["NO_COLOR=", "NO_COLOR=1", "TERM=unknown", "COLUMNS=31", "FORCE_COLOR=1", "FORCE_COLOR=", "TTY_COMPATIBLE=1"],
)
def test_the_output_is_that_of_rich(monkeypatch, setting, is_forced):
    monkeypatch.setenv("TERM", "xterm-256color")
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv(*setting.split("="))
    ours = io.StringIO()
    output = StyledOutput(ours, is_terminal=is_forced or counts_as_terminal(ours))
    console = Console(file=io.StringIO(), force_terminal=is_forced or None)
    assert output.width == console.width
    for text, style, end in product(TEXTS, STYLES, ("\n", "")):
        output.print(text, style, end)
        console.out(text, style=style or None, end=end, highlight=False)
        assert ours.getvalue() == console.file.getvalue()


@pytest.mark.slow
def test_a_command_at_a_terminal_and_completion_import_no_slow_package():
    code = (
        "import sys, yakt.cli.completion, yakt.console.one_shot, yakt.console.invocation, yakt.console.render;"
        "print(*sys.modules)"
    )
    imported = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"attr", "hashlib", "rich.console", "trio"}.intersection(imported)
