"""A reader of the changelog can check out each earlier release."""

import re

from tests.support.releases import RELEASES, SOURCES


def test_each_earlier_release_names_its_commit():
    changelog = (SOURCES / "CHANGELOG.md").read_text(encoding="utf-8")
    sentences = re.findall(r"(?m)^## \d.*\n\nThis release is commit (.*)", changelog)
    assert re.findall(r"`(\w+)`", " ".join(sentences)) == list(reversed(RELEASES))
