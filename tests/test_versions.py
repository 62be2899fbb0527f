"""The versions that pyproject.toml declares work: clusters and clients run with the lowest and with the newest.

Each test makes an environment of its own, and runs some of the other tests in it. No process may give a warning.
"""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external]

ROOT = Path(__file__).parent.parent
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
EXTRAS = PROJECT["optional-dependencies"]
FOR_USE = EXTRAS.keys() - {"test", "lint", "kerberos"}
REQUIREMENTS = PROJECT["dependencies"] + [one for name in FOR_USE for one in EXTRAS[name]]
FOR_TESTS = ("hypothesis", "pexpect", "pyte", "pytest", "pytest-trio")
TESTS = (
    "tests/cluster/test_cluster.py::test_after_sigterm_a_leader_hands_over_before_it_stops",
    "tests/server/test_tls.py::test_each_listener_with_tls_and_a_renewed_certificate",
    "tests/http/test_acceptance.py",
    "tests/http/test_event_stream.py",
    "tests/http/test_http2.py",
    "tests/kafka/fake/test_scenarios.py::test_the_life_cycle_of_a_broker",
    "tests/client/test_blocking_client.py",
    "tests/client/test_trio_client.py",
    "tests/shell/test_shell.py",
    "tests/config/test_file.py",
)
SENSITIVE_TO_PYTHON = (
    # OpenSSL: how connections end, and which certificates are refused.
    "tests/net",
    "tests/client/test_tls.py",
    "tests/lab/dev/test_run.py",
    "tests/line/port/test_close_notify.py",
    "tests/line/port/test_handshakes.py",
    "tests/server/test_tls.py::test_each_listener_ends_with_close_notify",
    # The errors of `json` and `pathlib`, and the functions that a build of `os` may lack.
    "tests/http/test_fields.py",
    "tests/line/test_words.py::test_bad_syntax_says_where",
    "tests/server/test_own_file.py::test_a_node_keeps_running_while_the_directory_of_its_file_is_unreadable",
    "tests/lab/dev/test_processes.py::test_no_node_outlives_a_killed_dev",
)
"""Only the newest Python runs these too. If `PYTHON=… tools/test` fails with a new Python, add a test that failed."""
NEWEST_PYTHON = next(filter(None, (shutil.which(f"python3.{n}") for n in range(30, sys.version_info[1], -1))), None)
SHOW_WARNINGS = """
import pathlib, sys, warnings

def show(message, category, filename, lineno, file=None, line=None):
    with pathlib.Path(sys.prefix, "warnings.txt").open("a") as found:
        found.write(warnings.formatwarning(message, category, filename, lineno, line))

warnings.showwarning = show
warnings.simplefilter("default")
"""
"""Imported by every process of the environment, since the tests do not read all that their nodes print."""


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    return subprocess.run(
        command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True, timeout=900, check=False,
    )  # fmt: skip


def check_environment(python: str, requirements: list[str], tests: tuple[str, ...], directory: Path) -> None:
    venv = directory / "venv"
    made = run(python, "-m", "venv", venv)
    assert made.returncode == 0, made.stdout
    installed = run(venv / "bin" / "pip", "install", "--no-input", "--no-compile", *requirements, *FOR_TESTS)
    if "(from versions: none)" in installed.stdout:
        pytest.skip("pip cannot reach a package index")
    assert installed.returncode == 0, installed.stdout
    [packages] = venv.glob("lib/python3.*/site-packages")
    # Up to Python 3.11, a venv comes with setuptools. That would hide a dependency that needs it without declaring it.
    if (packages / "pkg_resources").is_dir():
        removed = run(venv / "bin" / "pip", "uninstall", "--yes", "setuptools")
        assert removed.returncode == 0, removed.stdout
    (packages / "show_warnings.py").write_text(SHOW_WARNINGS)
    (packages / "checkout.pth").write_text(f"{ROOT}\nimport show_warnings\n")
    options = ("-q", "-p", "no:cacheprovider", f"--basetemp={directory / 'tests'}")
    tested = run(venv / "bin" / "python", "-m", "pytest", *options, *tests)
    assert tested.returncode == 0, tested.stdout
    assert [path.read_text() for path in venv.glob("warnings.txt")] == []
    assert [path for path in directory.glob("tests/**/node*.log") if "Traceback" in path.read_text()] == []


@pytest.mark.before_release
def test_the_lowest_versions_of_the_dependencies(tmp_path: Path) -> None:
    """No node started with msgspec 0.18.0, and with Trio 0.25 streamed HTTP responses ended in a TypeError."""
    lowest = [re.sub(r">=([\d.]+)", r"==\1", requirement) for requirement in REQUIREMENTS]
    assert all("==" in requirement for requirement in lowest), "each requirement needs a lower bound"
    check_environment(
        sys.executable,
        lowest,
        (
            *TESTS,
            "tests/main_commands.py",
            "tests/lab/broker/test_compaction.py",
            "tests/lab/broker/test_compression.py",
        ),
        tmp_path,
    )


@pytest.mark.skipif(NEWEST_PYTHON is None, reason="PATH has no newer Python than this one")
@pytest.mark.before_release
def test_the_newest_python_with_the_newest_dependencies(tmp_path: Path) -> None:
    check_environment(str(NEWEST_PYTHON), REQUIREMENTS, TESTS + SENSITIVE_TO_PYTHON, tmp_path)


@pytest.mark.before_release
def test_the_source_uses_nothing_that_macos_lacks() -> None:
    checked = run(sys.executable, "-m", "mypy", "--platform", "darwin", "--cache-dir", "/dev/null", "yakt")
    assert checked.returncode == 0, checked.stdout
