"""What the quick run must still contain."""

import re
from pathlib import Path

import pytest

from tests.selection import QUICK, is_left_out_whole, is_quick

ROOT = Path(__file__).parent.parent

needs_all_tests = pytest.mark.skipif(
    "config.args_source == config.ArgsSource.ARGS or config.option.keyword or config.option.lf"
    f" or config.option.markexpr not in ('', {QUICK!r})",
    reason="this run has only the tests that were named",
)


@pytest.fixture(scope="module")
def quick_tests(request):
    return list(filter(is_quick, request.session.items))


@needs_all_tests
def test_each_package_has_quick_tests(quick_tests):
    """They are in the directory that mirrors the package. Without such a directory, they import the package."""
    modules = {item.path for item in quick_tests}
    source = "".join(module.read_text() for module in modules)

    def is_tested(package):
        mirror = ROOT / "tests" / package
        if mirror.is_dir():
            return any(module.is_relative_to(mirror) for module in modules)
        return re.search(rf"^from yakt\.{package.replace('/', '.')}\b", source, re.MULTILINE)

    files = [file for parent in ("", "ops", "lab") for file in (ROOT / "yakt" / parent).glob("*/__init__.py")]
    packages = {str(file.parent.relative_to(ROOT / "yakt")) for file in files}
    assert {"raft", "ops/backup", "lab/sim"} < packages
    assert [package for package in packages if not is_tested(package)] == []


@needs_all_tests
@pytest.mark.parametrize("path", ["tests/cluster/test_cluster.py", "tests/http/", "tests/server/", "tests/testing/"])
def test_quick_tests_start_real_nodes(quick_tests, path):
    assert [item for item in quick_tests if item.nodeid.startswith(path) and item.get_closest_marker("processes")]


def test_no_module_with_a_quick_test_is_left_out(quick_tests):
    """Only a run with `--all` has the tests that the quick run would miss."""
    assert list(filter(is_left_out_whole, {item.path for item in quick_tests})) == []


@pytest.mark.parametrize(
    ("line", "is_left_out"),
    [
        ("pytestmark = pytest.mark.slow", True),
        ("pytestmark = [pytest.mark.processes, pytest.mark.external]", True),
        ("pytestmark = [\n    pytest.mark.processes,\n    pytest.mark.slow,\n]", True),
        ("pytestmark = pytest.mark.processes\nLONG = pytest.mark.slow", False),
        ("pytestmark = [pytest.mark.processes]\nLONG = [pytest.mark.slow]", False),
        ("pytestmark = [pytest.mark.parametrize('n', [1, pytest.param(9, marks=pytest.mark.slow)])]", False),
        ("class TestLong:\n    pytestmark = pytest.mark.slow", False),
    ],
)
def test_a_module_is_left_out_only_if_its_marker_applies_to_all_its_tests(tmp_path, line, is_left_out):
    module = tmp_path / "test_it.py"
    module.write_text(f"import pytest\n\n{line}\n")
    assert is_left_out_whole(module) == is_left_out
