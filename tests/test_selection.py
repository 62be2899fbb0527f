"""What `tools/test` runs, tried on a small suite."""

import getpass
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.testing.child_pytest import run_pytest

pytestmark = [pytest.mark.processes, pytest.mark.slow]

ROOT = Path(__file__).parent.parent
SETTINGS = """
[pytest]
testpaths = tests_of_it
markers =
    slow
    external
    before_release
"""
TESTS = """
import pytest

@pytest.fixture
def browser(): pytest.skip("chromium is not installed")

def test_quick(): pass

@pytest.mark.slow
def test_long(): pass

def test_page(browser): pass

@pytest.mark.slow
@pytest.mark.before_release
def test_variant(): pass
"""
OUTSIDE_CI = {"quick": "PASSED", "long": "PASSED", "page": "SKIPPED", "variant": "PASSED"}


@pytest.mark.parametrize(
    ("arguments", "ci", "outcomes", "has_workers"),
    [
        ([], "", {"quick": "PASSED"}, True),
        (["--all"], "", OUTSIDE_CI, True),
        (["--all"], "true", OUTSIDE_CI | {"page": "ERROR", "variant": "SKIPPED"}, True),
        (["tests_of_it/test_it.py"], "", OUTSIDE_CI, False),
        (["-k", "long"], "", {"long": "PASSED"}, False),
    ],
    ids=["quick", "all", "ci", "file", "keyword"],
)
def test_which_tests_run(
    tmp_path: Path, arguments: list[str], ci: str, outcomes: dict[str, str], has_workers: bool
) -> None:
    (tmp_path / "pytest.ini").write_text(SETTINGS)
    (tmp_path / "tests_of_it").mkdir()
    (tmp_path / "tests_of_it" / "test_it.py").write_text(TESTS)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-v", "-rN", "-p", "xdist.plugin", "-p", "tests.selection", *arguments],
        cwd=tmp_path,
        env={**os.environ, "CI": ci, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    seen = {
        name[1]: outcome[0]
        for line in done.stdout.splitlines()
        if (name := re.search(r"::test_(\w+)", line)) and (outcome := re.search("PASSED|SKIPPED|ERROR", line))
    }
    assert seen == outcomes, done.stdout + done.stderr
    assert (f"{3 if '--all' in arguments else 2} workers" in done.stdout) == has_workers
    assert done.returncode == ("ERROR" in outcomes.values())


def test_a_nested_pytest_does_not_delete_the_files_of_earlier_runs(tmp_path):
    earlier = [tmp_path / f"pytest-of-{getpass.getuser()}" / f"pytest-{number}" for number in range(5)]
    for directory in earlier:
        directory.mkdir(parents=True)
    (tmp_path / "test_it.py").write_text("def test_files(tmp_path): pass")
    assert "1 passed" in run_pytest(tmp_path, TMPDIR=str(tmp_path))
    assert [directory for directory in earlier if not directory.exists()] == []
