"""The user's own keys in init.toml."""

from pathlib import Path

import pytest
import tomli

from tests.support.init_directories import ADMIN, edit, init
from yakt.errors import ConfigError
from yakt.ops.directory.layout import plan_cluster
from yakt.ops.directory.manifest import format_manifest, parse_manifest, rewrite_manifest

LAYOUT = plan_cluster(Path("/c"), "A" * 22, "4.2", "n1,n2,n3", "b1")
TEXT = format_manifest(LAYOUT)
OWN_TABLES = r"""
[notes]  # for the inventory
"a b" = { list = [1, 2.5, -inf, true], "" = 'c:\dir', empty = {} }
text = '''
two "lines" é😀'''
odd = "\u007f\u0000"
when = [2026-01-02, 03:04:05, 2026-01-02T03:04:05Z]
[notes.deeper]
x = 1
[[racks]]
name = "a"
[[racks]]
["my table"]
"""


def test_unknown_keys_keep_their_values_and_only_those_in_yakts_tables_get_a_warning():
    text = 'owner = "ops"\n' + TEXT.replace("[cluster]\n", "[cluster]\nsite = 1\n") + "ticket.id = 7\n" + OWN_TABLES
    rewritten, warnings = rewrite_manifest(LAYOUT, text)
    assert tomli.loads(rewritten) == tomli.loads(text)
    assert "# for the inventory" in rewritten
    assert [warning.split("unknown key ")[1].split(",")[0] for warning in warnings] == [
        "site in [cluster]",
        "ticket in [current]",
    ]
    assert rewrite_manifest(LAYOUT, rewritten) == (rewritten, warnings)


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        (TEXT + 'broker = ["12@b2"]', "brokers in [current]"),
        (TEXT + 'release-version = "4.4"', "release_version in [cluster]"),
        (TEXT + 'release_version = "4.4"', "release_version in [cluster]"),
        (TEXT + "[Curent]", "[current]"),
        ('nodes = ["4@n4"]\n' + TEXT, "nodes in [current]"),
    ],
    ids=range(5),
)
def test_a_probable_misspelling_is_named(text, meant):
    _, [warning] = rewrite_manifest(LAYOUT, text)
    assert warning.endswith(f"Did you mean {meant}?")


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_a_task_keeps_unknown_keys():
    edit("admin/init.toml", "removed_ids", 'broker = "b4"\nremoved_ids')
    assert "Did you mean brokers in [current]?" in init("--add-brokers b4")
    assert tomli.loads((ADMIN / "init.toml").read_text())["current"]["broker"] == "b4"


def test_a_curly_quote_is_named():
    with pytest.raises(ConfigError, match=r'line \d+: column \d+ has the character U\+201C .*: replace it by "'):
        parse_manifest(Path("/c"), TEXT.replace('"4.2"', "“4.2”"))
