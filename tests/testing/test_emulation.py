"""Containers of another architecture run under QEMU's user mode, which makes up parts of /proc for each process."""

import os
import platform
import re
import shlex
import shutil
import sys

import pytest

from tests.support.releases import SOURCES
from tests.testing.child_pytest import run_pytest

pytestmark = [
    pytest.mark.processes,
    pytest.mark.external,
    pytest.mark.skipif(sys.platform != "linux", reason="QEMU's user mode emulates Linux"),
]

CONFTEST = """
import os, pathlib, pytest

def children_of(pid):
    return pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()

@pytest.fixture(autouse=True)
def show_programs(kafka_cluster):
    processes = children_of(os.getpid())
    for pid in processes:
        processes += children_of(pid)
        print("program:", os.readlink(f"/proc/{pid}/exe"))
"""


def test_the_test_in_the_readme_passes_under_qemu(tmp_path, monkeypatch):
    qemu = shutil.which(f"qemu-{platform.machine()}")
    if qemu is None:
        pytest.skip("QEMU's user mode is needed: apt-get install qemu-user")

    # Without binfmt_misc, a program that an emulated one starts would run natively. So each Python is this script.
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec {shlex.join([qemu, sys.executable])} "$@"\n')
    python.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(python))
    (tmp_path / "conftest.py").write_text(f"import sys\nsys.executable = {str(python)!r}\n{CONFTEST}")

    blocks = re.findall(r"(?ms)^```python\n(.*?)^```$", (SOURCES / "README.md").read_text())
    [example] = [block for block in blocks if "(kafka_cluster)" in block]
    (tmp_path / "test_copied.py").write_text(example)
    printed = run_pytest(tmp_path, "-s", "--assert=plain")
    assert re.search(r"= 1 passed(, \d+ warnings?)? in ", printed), printed
    # These processes are the fork server, the brokers and the node.
    assert re.findall(r"program: (.*)", printed) == [os.path.realpath(qemu)] * 3
