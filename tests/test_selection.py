"""What `tools/test` runs, tried on a small suite."""

import getpass
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.parts import PARTS
from tests.selection import WORKERS_FOR_ALL
from tests.support.releases import have_changed
from tests.testing.child_pytest import run_pytest

pytestmark = [pytest.mark.processes, pytest.mark.slow]

ROOT = Path(__file__).parent.parent
SETTINGS = """
[pytest]
testpaths = tests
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

@pytest.mark.before_release
def test_variant(): pass
"""
OUTSIDE_CI = {"quick": "PASSED", "long": "PASSED", "page": "SKIPPED", "variant": "PASSED"}


def run_suite(tmp_path, arguments, ci="", directory="tests/node", source=TESTS):
    (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "pytest.ini").write_text(SETTINGS)
    (tmp_path / directory / "test_it.py").write_text(source)
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-v", "-rN", "-p", "xdist.plugin", "-p", "tests.selection", *arguments],
        cwd=tmp_path,
        env={**os.environ, "CI": ci, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


@pytest.mark.parametrize(
    ("arguments", "ci", "outcomes", "has_workers"),
    [
        ([], "", {"quick": "PASSED"}, True),
        (["--all"], "", OUTSIDE_CI | {"variant": "SKIPPED"}, True),
        (["--all"], "true", OUTSIDE_CI | {"page": "ERROR", "variant": "SKIPPED"}, True),
        (["tests/node/test_it.py"], "", OUTSIDE_CI, False),
        (["-k", "long"], "", {"long": "PASSED"}, False),
        (["--before-release", "-n0"], "", {"variant": "PASSED"}, False),
        (["--before-release", "nodes"], "true", {"variant": "PASSED"}, True),
    ],
    ids=["quick", "all", "ci", "file", "keyword", "parts", "part"],
)
def test_which_tests_run(
    tmp_path: Path, arguments: list[str], ci: str, outcomes: dict[str, str], has_workers: bool
) -> None:
    done = run_suite(tmp_path, arguments, ci)
    seen = {
        name[1]: outcome[0]
        for line in done.stdout.splitlines()
        if (name := re.search(r"::test_(\w+)", line)) and (outcome := re.search("PASSED|SKIPPED|ERROR", line))
    }
    assert seen == outcomes, done.stdout + done.stderr
    assert (f"{WORKERS_FOR_ALL if '--all' in arguments else 2} workers" in done.stdout) == has_workers
    assert done.returncode == ("ERROR" in outcomes.values())


def test_a_file_stays_with_one_worker_also_if_the_number_of_workers_is_given(tmp_path):
    assert len(set(re.findall(r"\[(gw\d)\] .*PASSED", run_suite(tmp_path, ["--all", "-n2"]).stdout))) == 1


VARIANTS = """
import pytest

@pytest.mark.slow_variants
@pytest.mark.parametrize("case", [pytest.param(0, marks=pytest.mark.external), 1, 2])
def test_one(case): pass

@pytest.mark.slow_variants(quick=3)
@pytest.mark.parametrize("case", range(7))
def test_three(case): pass
"""


def test_the_quick_run_has_some_of_the_slow_variants_and_a_full_run_has_all(tmp_path):
    quick = run_suite(tmp_path / "quick", ["-n0"], source=VARIANTS).stdout
    assert re.findall(r"::test_(\S+) PASSED", quick) == ["one[1]", "three[0]", "three[3]", "three[6]"]
    assert "= 10 passed in" in run_suite(tmp_path / "all", ["--all", "-n0"], "true", source=VARIANTS).stdout


def test_a_nested_pytest_does_not_delete_the_files_of_earlier_runs(tmp_path):
    earlier = [tmp_path / f"pytest-of-{getpass.getuser()}" / f"pytest-{number}" for number in range(5)]
    for directory in earlier:
        directory.mkdir(parents=True)
    (tmp_path / "test_it.py").write_text("def test_files(tmp_path): pass")
    assert "1 passed" in run_pytest(tmp_path, TMPDIR=str(tmp_path))
    assert [directory for directory in earlier if not directory.exists()] == []


@pytest.mark.parametrize("arguments", [["--all"], ["--before-release", "rolls"]])
def test_a_test_that_belongs_to_no_part_fails(tmp_path, arguments):
    done = run_suite(tmp_path, [*arguments, "-n0", "-k", "variant"], "true", directory="tests/new")
    assert done.returncode == 1
    assert "belongs to no part" in done.stdout


MISSING = """
import pytest

pytestmark = pytest.mark.before_release

def test_program(): pytest.skip("kubelet is needed")

@pytest.mark.skipif(True, reason="root is needed")
def test_root(): pass
"""


def test_a_release_run_fails_if_anything_is_missing(tmp_path):
    done = run_suite(
        tmp_path, ["--before-release", "kubernetes"], directory="tests/machines/kubernetes", source=MISSING
    )
    assert done.returncode == 1
    assert "1 worker " in done.stdout
    assert "= 1 failed, 1 error in" in done.stdout


def test_a_part_runs_no_test_of_another_part(tmp_path):
    assert "no tests ran" in run_suite(tmp_path, ["--before-release", "rolls", "-n0"]).stdout


def test_the_paths_of_the_parts_exist_and_the_guide_names_each_part():
    assert [path for paths in PARTS.values() for path in paths if not (ROOT / path).exists()] == []
    guide = (ROOT / "tests" / "README.md").read_text()
    assert [name for name in PARTS if f"| `{name}` |" not in guide] == []


BUSY_CHILDREN = """
import subprocess, sys

BUSY = [sys.executable, "-uc", "import sys, time\\nwhile time.process_time() < 0.8: pass\\nprint(); sys.stdin.read()"]

def test_ended_child():
    subprocess.run(BUSY, input=b"")

def test_running_child():
    global child
    child = subprocess.Popen(BUSY, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    child.stdout.readline()
"""


def test_a_full_run_charges_a_file_with_its_processes_and_ends_with_the_closing_line(tmp_path):
    output = run_suite(tmp_path, ["--all", "-n1"], source=BUSY_CHILDREN).stdout
    [cpu_s] = re.findall(r"^ +(\d+) +\d+  tests/node/test_it.py$", output, re.MULTILINE)
    assert int(cpu_s) >= 2
    assert "The fixed computation took" in output
    assert "2 passed" in output.splitlines()[-1]


CONDITIONAL = """
import pytest

@pytest.mark.before_release(only_if=lambda: True)
def test_changed(): pass

@pytest.mark.before_release(only_if=lambda: False)
def test_unchanged(): assert False
"""


def test_a_release_leaves_out_a_test_whose_condition_is_false(tmp_path):
    done = run_suite(tmp_path, ["--before-release", "nodes", "-n0"], source=CONDITIONAL)
    assert (done.returncode, re.findall(r"::test_(\w+)", done.stdout)) == (0, ["changed"]), done.stdout


@pytest.mark.external
def test_files_count_as_changed_unless_git_knows_that_they_are_not(tmp_path):
    if shutil.which("git") is None:
        pytest.skip("git is not installed")
    for name in ("same", "edited"):
        (tmp_path / name).write_text("released")
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for words in ("init -q", "add .", "-c commit.gpgsign=false commit -qm release"):
        subprocess.run([*git, *words.split()], check=True)
    (tmp_path / "edited").write_text("edited")
    assert not have_changed(["same"], "HEAD", tmp_path)
    assert have_changed(["same", "edited"], "HEAD", tmp_path)
    assert have_changed(["same"], "unknown-commit", tmp_path)
