"""Users keep their copies of the Containerfile, the units, the chart and the scripts when they upgrade YAKt."""

import re
import shutil
import subprocess
from importlib import import_module

import pytest

from tests.support.releases import RELEASES, SOURCES

COPIED = ("tools/Containerfile", "tools/chart/**/*", "tools/yakt*", "tools/*.sh", "yakt/**/*.service")
PUBLIC_MODULES = {"yakt", "yakt.shell"}
"""`python -m` runs these as the commands `yakt` and `yakt-shell`."""
PUBLIC_PROGRAMS = {"yakt/install"}


def modules_in(text):
    """The modules of YAKt that a text imports, or runs with `python -m`."""
    names = re.findall(r"(?:\bimport|\bfrom|-m)[\"', ]+([\w., ]+)", text)
    return set(re.findall(r"\byakt(?:\.\w+)*", " ".join(names)))


@pytest.mark.parametrize("pattern", COPIED)
def test_files_that_users_copy_call_only_public_commands(pattern):
    files = [path for path in SOURCES.glob(pattern) if path.is_file()]
    assert files
    for file in files:
        code = re.sub(r"(?m)^\s*#.*", "", file.read_text(encoding="utf-8"))
        assert modules_in(code) <= PUBLIC_MODULES, file
        assert not re.search(r"\bimport .*\byakt\b|\bfrom yakt\S* import", code), file
        assert set(re.findall(r"(?<!-)python[\d.]*\"? \S*?(yakt/[\w./]+)", code)) <= PUBLIC_PROGRAMS, file


@pytest.mark.external
def test_the_modules_that_copies_from_any_release_name_can_be_imported():
    if not shutil.which("git"):
        pytest.skip("git is not installed")
    command = ["git", "-C", SOURCES, "--glob-pathspecs", "grep", "-h", "yakt", *RELEASES, "--", *COPIED]
    found = subprocess.run(command, capture_output=True, text=True, check=False)
    if found.stderr:
        pytest.skip(f"the history of the repository lacks a release: {found.stderr.strip()}")

    modules = modules_in(found.stdout)
    assert {"yakt.client.probe", "yakt.console.probe"} <= modules
    for module in modules:
        import_module(module)
