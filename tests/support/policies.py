"""Topic policies for tests."""

import re
from pathlib import Path

from yakt.config.file import parse_tables

EXAMPLE = re.search("```toml\n(.*?)```", (Path(__file__).parents[2] / "docs" / "policies.md").read_text(), re.DOTALL)[1]
"""The example of the manual."""
WITH_RETENTION = EXAMPLE.replace("configs = {", 'configs = { "retention.ms" = { max = "30d" },')


def policies_of(text=EXAMPLE):
    return parse_tables(text, "node.toml", ["controller"])[0]["controller"].topic_policies
