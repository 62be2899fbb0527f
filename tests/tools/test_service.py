"""The systemd unit is valid and fits the node that it starts."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from yakt.net import open_files

UNIT = (Path(__file__).parents[2] / "tools" / "yakt.service").read_text(encoding="utf-8")


@pytest.mark.external
def test_systemd_accepts_it(tmp_path: Path) -> None:
    if shutil.which("systemd-analyze") is None:
        pytest.skip("systemd-analyze is needed (Debian: apt-get install systemd)")
    copy = tmp_path / "yakt.service"
    copy.write_text(UNIT.replace("/opt/yakt/bin/yakt", sys.executable), encoding="utf-8")
    done = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", copy], capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_a_node_that_cannot_start_is_not_started_again_at_once() -> None:
    assert re.findall(r"^RestartSec=([0-9]+)s$", UNIT, re.MULTILINE) == ["5"]


def test_a_node_may_have_all_the_open_files_that_it_can_use() -> None:
    assert re.findall(r"^LimitNOFILE=(.*)$", UNIT, re.MULTILINE) == [str(open_files.MOST)]


def test_the_machines_record_has_a_writable_place_outside_the_data() -> None:
    assert "\nStateDirectory=yakt yakt-machine\n" in UNIT
    assert "\nEnvironment=YAKT_MACHINE_DIR=/var/lib/yakt-machine\n" in UNIT
