"""Follows the manual's recipes for a cluster in production."""

import re
from pathlib import Path

DOCS = Path(__file__).parents[2] / "docs"


def blocks(page, language, after=""):
    text = (DOCS / page).read_text()
    return re.findall(rf"```{language}\n(.*?)```", text[text.index(after) :], re.DOTALL)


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


def production_settings():
    """The recommended configuration and the example policies, as TOML."""
    default = re.search("`(default_replication = .)`", (DOCS / "policies.md").read_text())[1]
    return pasted("", *blocks("operations.md", "toml"), *blocks("policies.md", "toml"), f"{default}\n")


def raise_feature_levels(ask):
    """`ask` sends a line, and returns the pairs of the reply."""
    for command in blocks("operations.md", "sh", "Raise the feature levels\n")[0].splitlines():
        reply = ask(command.removeprefix("yakt "))
    if "hint" in reply:
        ask(reply["hint"])
