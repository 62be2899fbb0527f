"""What the manual and the code refer to is there."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", ROOT / "CHANGELOG.md", *(ROOT / "docs").glob("*.md"), *(ROOT / "yakt").rglob("*.md")]
SOURCES = [path for name in ("yakt", "tests", "tools", "conf") for path in (ROOT / name).rglob("*.*")]
DOCUMENTS = {path.name for path in ROOT.rglob("*.md") if ".venv" not in path.parts}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    links = re.findall(r"\]\((?!https?:|#)([^)#]+)", page.read_text(encoding="utf-8"))
    assert [link for link in links if not (page.parent / link).exists()] == []


def anchors_of(page: Path) -> set[str]:
    text = page.read_text(encoding="utf-8")
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE) + re.findall(r'<a id="([^"]+)">', text)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_headings_that_are_there(page: Path) -> None:
    links = re.findall(r"\]\((?!https?:)([^)#]*)#([^)]+)\)", page.read_text(encoding="utf-8"))
    assert [(name, at) for name, at in links if at not in anchors_of(page.parent / name if name else page)] == []


def test_documents_that_the_code_names_exist() -> None:
    """Rules were explained by references to documents that nobody could open."""
    unknown = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in SOURCES
        if path.suffix in (".py", ".md", ".toml", ".js", ".txt", ".html")
        for name in re.findall(r"\b([A-Za-z][\w-]*\.md)\b", path.read_text(encoding="utf-8"))
        if name not in DOCUMENTS
    ]
    assert unknown == []


def test_the_guide_to_the_code_names_what_is_there() -> None:
    names = re.findall(r"`([a-z_]+/[a-z_/]*(?:\.py)?)`", (ROOT / "yakt" / "README.md").read_text(encoding="utf-8"))
    assert len(names) > 30
    assert [name for name in names if not (ROOT / "yakt" / name).exists() and not (ROOT / name).exists()] == []
