"""Every command of the manual works when it is typed in order in a fresh checkout."""

import os
import shutil
import socket
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path

import attrs
import pytest

from tests.docs.typist import Step, Typist, steps_of
from tests.support.releases import released_pages, releases_since

pytestmark = [pytest.mark.processes, pytest.mark.external]

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]
RELEASED_PAGES = {
    f"{release}:{name}": text
    for release in reversed(releases_since("53bb25c1"))
    for name, text in released_pages(release).items()
}
"""The pages of the newest release come first."""
PORTS = [base + node for base in (7100, 7200, 7300, 7400) for node in (1, 2, 3)]
PROGRAMS = {"nc": "netcat-openbsd", "curl": "curl", "kcat": "kcat", "java": "default-jdk-headless", "mvn": "maven"}
PATIENCE = {
    "election_timeout_ms = 300": "election_timeout_ms = 1500",
    "fetch_timeout_ms = 600": "fetch_timeout_ms = 3000",
}
"""The disk of a busy machine can stall for a second. The leader would then be lost, and somebody's write with it."""
DEV = Step("tools/yakt dev   # Ctrl-C ends it", ("From elsewhere: …",))


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A copy of this checkout as a clone would have it, with its bytecode and the installed packages."""
    for port in PORTS:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                pytest.skip(f"port {port}, which the manual uses, is taken: is a `yakt dev` running?")
    copy = tmp_path / "yakt"
    shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".*", "data"))
    (copy / ".venv").symlink_to(ROOT / ".venv")
    for file in (copy / "conf").glob("*.toml"):
        text = file.read_text(encoding="utf-8")
        for setting, longer in PATIENCE.items():
            assert setting in text
            text = text.replace(setting, longer)
        file.write_text(text, encoding="utf-8")
    return copy


@pytest.fixture
def typist(checkout: Path) -> Iterator[Typist]:
    """At terminals in that checkout; leaves them all at the end."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("YAKT_")}
    somebody = Typist(checkout, environment)
    try:
        yield somebody
    finally:
        somebody.leave()


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_page(page: Path, typist: Typist) -> None:
    type_all(steps_of(page.read_text(encoding="utf-8")), typist)


@pytest.mark.parametrize("name", RELEASED_PAGES)
def test_page_of_an_earlier_release(name: str, typist: Typist) -> None:
    """Its commands still succeed, though they may print other words. What a later manual has is not typed twice."""
    steps = steps_of(RELEASED_PAGES[name])
    later_pages = [page.read_text(encoding="utf-8") for page in PAGES]
    later_pages += [RELEASED_PAGES[other] for other in takewhile(lambda other: other != name, RELEASED_PAGES)]
    for page in later_pages:
        typed = iter(step.text for step in steps_of(page))
        if all(step.text in typed for step in steps):
            return
    steps = [attrs.evolve(step, in_pipe=True) for step in steps]
    type_all([step if step.needs_what_is_shown else attrs.evolve(step, shown=()) for step in steps], typist)


def type_all(steps: list[Step], typist: Typist) -> None:
    if not steps:
        return
    words = {word for step in steps for word in step.text.replace("|", " ").split()}
    words |= {"java", "mvn"} if "--brokers" in words else set()
    missing = [package for program, package in PROGRAMS.items() if program in words and shutil.which(program) is None]
    if missing:
        pytest.skip(f"the page needs {', '.join(missing)}")
    if not any(step.text.startswith(("tools/yakt dev", "tools/yakt serve")) for step in steps):
        typist.type(DEV)
    for step in steps:
        typist.type(step)
