"""The fixture, the listeners and the quick run under the imitation of macOS in like_macos/."""

import faulthandler
import json
import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.loopback import needs_ipv6
from tests.systems.like_macos import macos_environment

pytestmark = [
    pytest.mark.slow,
    pytest.mark.processes,
    pytest.mark.skipif(sys.platform != "linux", reason="the imitation of macOS runs on Linux"),
]

ROOT = Path(__file__).parents[2]
IN_A_CHILD = ("-c", "import subprocess, sys; subprocess.run([sys.executable, *sys.argv[1:]], check=True)")
TRAITS = {
    "platform": ("linux", "darwin"),
    "fdatasync": (True, False),
    "epoll": (True, False),
    "TCP_CORK": (True, False),
    "F_FULLFSYNC": ("EINVAL", "ok"),
    "open in /proc": ("ok", "ENOENT"),
    "listdir in /proc": ("ok", "ENOENT"),
    "stat in /proc": ("ok", "ENOENT"),
    "readlink in /proc": ("ok", "ENOENT"),
    "bound port": ("ECONNREFUSED", "timed out"),
    "listening port": ("ok", "ok"),
    "bind 127.0.0.2": ("ok", "EADDRNOTAVAIL"),
    "connect to 127.0.0.2": ("ok", "timed out"),
    "address after a reset": (True, False),
    "getpeername after a reset": ("ENOTCONN", "EINVAL"),
    "setsockopt after a reset": ("ok", "EINVAL"),
    "length of TMPDIR": (4, 49),
    "TMPDIR is a link": (False, True),
    "socket path of 103 bytes": ("ok", "ok"),
    "socket path of 104 bytes": ("ok", "AF_UNIX path too long"),
    "abstract socket": ("ok", "ENOENT"),
}
"""What macos_traits.py finds on Linux, and under the imitation."""


@pytest.fixture
def macos():
    with macos_environment() as variables:
        yield variables


def run_python(variables, *arguments, cwd=ROOT, timeout=280):
    """The output of a Python that must succeed."""
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=cwd, env=variables, capture_output=True, text=True, timeout=timeout)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@needs_ipv6
def test_each_trait_is_in_force_also_in_child_processes(macos):
    with socket.create_server(("127.0.0.2", 0)) as server:
        program = ("-m", "tests.systems.macos_traits", str(server.getsockname()[1]))
        on_linux = json.loads(run_python(os.environ | {"TMPDIR": "/tmp"}, *program))
        imitated = json.loads(run_python(macos, *program))
        in_child = json.loads(run_python(macos, *IN_A_CHILD, *program))
    assert {name: (on_linux[name], imitated[name]) for name in imitated} == TRAITS
    assert in_child == imitated


def test_yakt_sees_macos_while_libraries_see_linux(macos):
    program = (
        "import platform, selectors, yakt.lab.broker.listener as own;"
        "print(eval('sys.platform', vars(own)), eval('sys.platform', vars(selectors)), callable(platform.platform))"
    )
    assert run_python(macos, "-c", program) == "darwin linux True\n"


def test_the_test_in_the_readme_passes(macos, tmp_path):
    [example] = re.findall(r"^```python\n(.*?)^```$", (ROOT / "README.md").read_text(encoding="utf-8"), re.M | re.S)
    (tmp_path / "test_copied.py").write_text(example)
    variables = macos | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    assert "1 passed" in run_python(variables, "-m", "pytest", "-p", "yakt.testing.fixtures", cwd=tmp_path)


def test_ports_refuse_connections_and_listeners_survive_resets(macos, tmp_path):
    assert " passed" in run_python(macos, "-m", "pytest", f"-ocache_dir={tmp_path}", "tests/systems/macos_cases.py")


@pytest.mark.before_release
def test_the_quick_run_passes(macos, tmp_path):
    faulthandler.cancel_dump_traceback_later()  # This test is long, and its command has a limit.
    printed = run_python(macos, "-m", "pytest", f"-ocache_dir={tmp_path}", timeout=30 * 60)
    print(printed)  # With -rP, pytest shows which tests were skipped.
    assert int(re.findall(r"(\d+) passed", printed)[-1]) > 10_000
