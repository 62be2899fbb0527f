"""Scripts from the manual, for tests that run them."""

import re
from textwrap import dedent

from tests.support.releases import SOURCES

_LINK_TO_MOVE = re.compile(r"(?P<place>On [\w, ]+), \[[^]]+\]\(troubleshooting\.md#move-a-nodes-data-directory-aside\)")


def section(page, heading):
    """The text between a heading of a page in docs/ and the next heading."""
    text = (SOURCES / "docs" / page).read_text(encoding="utf-8")
    return text.split(f"# {heading}\n")[1].split("\n##")[0]


def scripts(page, heading, language="sh"):
    """The code blocks of a section, without a list's indentation.

    Where a step names hosts, and links to the script that moves a data directory aside, that script counts as a block.
    """
    text = _LINK_TO_MOVE.sub(_block_that_moves, section(page, heading))
    blocks = re.findall(rf"^ *```{language}\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL)
    return [dedent(block) for block in blocks]


def _block_that_moves(link):
    [script] = scripts("troubleshooting.md", "Move a node's data directory aside")
    return f"\n```sh\n{script.replace('On that node', link['place'])}```\n"
