"""Follows the manual's recipes for a cluster in production."""

import re
from pathlib import Path
from textwrap import dedent

from yakt.config.file import parse_tables
from yakt.metadata import recommended
from yakt.ops.directory.formats import toml_table

DOCS = Path(__file__).parents[2] / "docs"


def blocks(page, language, after=""):
    text = (DOCS / page).read_text()
    return [dedent(block) for block in re.findall(rf"```{language}\n(.*?)```", text[text.index(after) :], re.DOTALL)]


def pasted(text, *examples):
    """A node's file with these examples. Keys go into their table, by default [controller], and policies to the end."""
    for example in examples:
        header, keys = example.split("\n", 1) if example.startswith("[") else ("[controller]", example)
        table = re.search(rf"(?m)^{re.escape(header)}.*\n((?:(?!\[).*\n)*)", text)
        if table is None or header.startswith("[["):
            text += f"{header}\n{keys}"
        else:
            names = "|".join(re.findall(r"(?m)^\w+", keys))
            others = re.sub(rf"(?m)^({names}) = .*\n", "", table[1])
            text = text[: table.start(1)] + keys + others + text[table.end(1) :]
    return text


def controller_of(text):
    return parse_tables(text, "the manual", ["controller"])[0]["controller"]


def recommended_controller():
    """The table [controller] by the declaration, with which its copies are compared."""
    policy = toml_table("[[controller.topic_policies]]", recommended.INTERNAL_TOPICS_POLICY)
    return controller_of(toml_table("[controller]", recommended.controller_settings()) + policy)


def timeouts(where):
    """The settings in those rows of the manual's table of timeouts whose first cell matches."""
    cells = re.findall(rf"^\| (?:{where}) \|(.*?)\|", (DOCS / "broker-failures.md").read_text(), re.MULTILINE)
    return dict(re.findall(r"`([\w.]+)=(\d+)`", "".join(cells)))


def production_settings():
    """The recommended configuration and the example policies, as TOML."""
    default = re.search("`(default_replication = .)`", (DOCS / "policies.md").read_text())[1]
    return pasted("", *blocks("operations.md", "toml"), *blocks("policies.md", "toml"), f"{default}\n")


def raise_feature_levels(ask):
    """`ask` sends a line, and returns the pairs of the reply."""
    for command in blocks("upgrade.md", "sh", "Raise the feature levels\n")[0].splitlines():
        reply = ask(command.removeprefix("yakt "))
    if "hint" in reply:
        ask(reply["hint"])
