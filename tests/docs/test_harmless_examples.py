"""No example deletes records of an existing topic if it is pasted into a real cluster.

The reader's values are unknown, so every new limit counts, however high, and so does the deletion of one.
"""

import re

import pytest

from tests.support.releases import SOURCES
from yakt.metadata import retention

KEY_OF = {name: key for key in retention.KEYS for name in (key, *retention.PROPERTIES_OF.get(key, ()))}
CHANGE = re.compile(
    r"""(?:config["', ]+(?:set|delete)\b|--(?:add|delete)-config|\bvalues=\{)(?P<rest>[^`|\n]*)""", re.IGNORECASE
)
SETTING = re.compile(r"""(?<![\w.])(?P<name>[a-z.]+)(?:(?:=|": ?)"?(?P<value>[^\s"'}\\]+))?""")
ON_PURPOSE = {
    "docs/full-disks.md": "The page frees disk space by deleting records.",
    "docs/policies.md": "The page shows how to override a protection.",
}
NO_EXAMPLES = {"yakt/line/mistaken_options.py": "Its docstring explains a mistake that would delete records."}


def losing_changes(text):
    for change in CHANGE.finditer(text):
        for setting in SETTING.finditer(change["rest"]):
            key = KEY_OF.get(setting["name"])
            if key and retention.losses_of_defaults({}, {key: setting["value"] or "unknown"}):
                yield change[0]


@pytest.mark.parametrize(
    ("text", "is_losing"),
    [
        ("CONFIG SET topic/orders segment.ms=1 retention.ms=60000", True),
        ("`yakt config set topic/orders retention.ms=10d`", True),
        ("yakt config set broker/ log.cleanup.policy=compact", True),
        ("yakt config delete topic/orders retention.ms", True),
        ("kafka-configs.sh --alter --topic orders --add-config remote.storage.enable=false", True),
        ('client.ask("CONFIG SET", "topic/orders", values={"retention.ms": 60000})', True),
        ("CONFIG SET topic/orders retention.ms=-1 local.retention.ms=1", False),
        ("TOPIC CREATE log config.retention.ms=60000", False),
    ],
)
def test_a_losing_example_is_recognised(text, is_losing):
    assert any(losing_changes(text)) == is_losing


def test_no_page_help_text_or_message_has_an_example_that_can_delete_records():
    patterns = ["README.md", "docs/**/*.md", *(f"yakt/**/*.{kind}" for kind in ("py", "md", "toml", "js", "html"))]
    found = {}
    for path in (path for pattern in patterns for path in SOURCES.glob(pattern)):
        if changes := list(losing_changes(path.read_text(encoding="utf-8"))):
            found[str(path.relative_to(SOURCES))] = changes
    assert {name: changes for name, changes in found.items() if name not in ON_PURPOSE | NO_EXAMPLES} == {}
    assert found.keys() >= ON_PURPOSE.keys()
