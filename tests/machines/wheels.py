"""The wheels that guests install. Each is built in an empty directory, and copied to the one that guests share."""

import re
import shutil
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.machines import host
from tests.support.releases import SOURCES, run_release

_NEEDED = ("yakt", "docs", "tools", "pyproject.toml", "README.md", "CHANGELOG.md", "LICENSE")


class Wheel(NamedTuple):
    file: Path
    sources: Path

    @property
    def version(self):
        return self.file.name.split("-")[1]

    def command(self, *arguments):
        """The words that run this wheel's `yakt` on the host."""
        return run_release(self.sources, *arguments)


def of_release(commit, sources, shared):
    if host.run("git", "-C", SOURCES, "cat-file", "-t", commit, check=False) != "commit\n":
        pytest.skip(f"the history of the repository has no {commit}")
    host.run("git", "-C", SOURCES, "archive", "--output", sources / "release.tar", commit, *_NEEDED)
    host.run("tar", "-xf", "release.tar", cwd=sources)
    return _build(sources, shared)


def of_working_tree(sources, shared):
    host.run("cp", "-a", *_NEEDED, sources, cwd=SOURCES)

    # Until a release, the tree has the previous one's version, and pip would take it for installed.
    package = sources / "yakt/__init__.py"
    package.write_text(re.sub(r'(__version__ = "\d+\.\d+)\.\d+', r"\1.99", package.read_text()))
    return _build(sources, shared)


def _build(sources, shared):
    host.run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", "dist", ".", cwd=sources)
    [built] = (sources / "dist").iterdir()
    return Wheel(Path(shutil.copy(built, shared)), sources)
