"""The reference pages say what the code declares. `--rewrite` writes them anew."""

import re
from pathlib import Path

import pytest

from tests.docs.error_codes import MEANINGS
from tests.docs.reference import PAGES, VARIABLES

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
    assert set(read) == set(VARIABLES)


def test_the_error_codes_are_those_that_a_node_gives() -> None:
    packages = ("controller", "http", "image", "line", "metadata", "node", "queries", "server")
    source = "".join(
        path.read_text(encoding="utf-8") for one in packages for path in (ROOT / "yakt" / one).rglob("*.py")
    )
    assert set(re.findall(r'RefusedError\(\s*"([A-Z_]+)"', source)) == MEANINGS.keys()
