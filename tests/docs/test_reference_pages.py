"""The reference pages say what the code declares. `--rewrite` writes them anew."""

import argparse
import re
from pathlib import Path

import pytest

from tests.docs.error_codes import MEANINGS
from tests.docs.reference import FOR_DEVELOPERS, OPTION_VARIABLES, PAGES, VARIABLES
from yakt.cli import SUBCOMMANDS, load_subcommand

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("name", PAGES)
def test_a_reference_page_is_current(name: str, rewrite: bool) -> None:
    path, made = ROOT / "docs" / name, PAGES[name]()
    if rewrite:
        path.write_text(made, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == made, "run tools/test --rewrite tests/docs/test_reference_pages.py"


def test_the_variables_are_those_that_the_code_reads() -> None:
    source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "yakt").rglob("*.py"))
    read = re.findall(r'(?:environ\.get\(|environ\[|getenv\()"([A-Z_]+)"', source)
    read += re.findall(r'VARIABLE = "(YAKT_[A-Z_]+)"', source)
    read += re.findall(r"\$(YAKT_[A-Z_]+)\b", source)  # as messages name them
    read += re.findall(r"\$\{([A-Z_]+):-", (ROOT / "tools" / "yakt").read_text(encoding="utf-8"))
    assert set(read) == {*VARIABLES, *OPTION_VARIABLES}
    assert [name for name in OPTION_VARIABLES if f"${name}" not in PAGES["cli.md"]()] == []


def test_the_error_codes_are_those_that_a_node_gives() -> None:
    packages = ("controller", "http", "image", "line", "metadata", "node", "queries", "server")
    source = "".join(
        path.read_text(encoding="utf-8") for one in packages for path in (ROOT / "yakt" / one).rglob("*.py")
    )
    assert set(re.findall(r'(?:RefusedError|return kind)\(\s*"([A-Z_]+)"', source)) == MEANINGS.keys()


def test_the_page_on_the_command_line_has_every_option_that_operators_can_give() -> None:
    """The generator replaces repeated rows by references, which must not lose an option."""
    sections = {part.partition("\n")[0]: part for part in PAGES["cli.md"]().split("\n## ")}
    common = sections["Options of the commands for a cluster"]
    parsers = [load_subcommand(name, one)[1] for name, one in SUBCOMMANDS.items()]
    missing = []
    for parser in parsers:
        if parser.prog in FOR_DEVELOPERS:
            continue
        section = sections[parser.prog]
        named = section + common if "All [common options]" in section else section
        for action in parser._actions:
            if isinstance(action, argparse._SubParsersAction):
                parsers += action.choices.values()
            elif action.dest != "help" and action.help != argparse.SUPPRESS:
                missing += [(parser.prog, flag) for flag in action.option_strings if flag not in named]
    assert missing == []
