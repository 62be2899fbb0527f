"""The excerpts in the README are taken from pages whose commands test_pages.py runs."""

import re
from pathlib import Path

from tests.docs.typist import steps_of

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")


def test_each_use_shows_commands_and_output_from_the_page_that_it_links_to():
    uses = re.findall(r"^\*\*\[[^]]+\]\((docs/[\w-]+\.md)\)[^|]*?^```shell-session\n(.*?)^```$", README, re.M | re.S)
    assert len(uses) == README.count("```shell-session") == 4
    for page, block in uses:
        excerpt = steps_of(f"```console\n{block}```")
        assert excerpt[-1].shown, page
        tested = iter(steps_of((ROOT / page).read_text(encoding="utf-8")))
        for step in excerpt:
            assert any(
                other.text.partition("#")[0].strip() == step.text and set(step.shown) <= set(other.shown)
                for other in tested
            ), f"{page} does not have {step}"
