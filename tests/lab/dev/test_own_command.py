"""The child processes of `yakt dev` and `yakt bench` run the same YAKt as their parent."""

import subprocess
import sys
from pathlib import Path

import pytest

from yakt import __version__

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parents[3]
PARENT = (
    "import subprocess; from yakt.lab.dev.own_command import yakt_command; subprocess.run(yakt_command('--version'))"
)


def test_a_child_imports_nothing_from_the_working_directory(tmp_path: Path) -> None:
    (tmp_path / "difflib.py").write_text("raise SystemExit('imported from the working directory')\n")
    done = subprocess.run([sys.executable, "-P", "-c", PARENT], cwd=tmp_path, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == (f"yakt {__version__}\n", "")


def test_a_child_finds_the_checkout_that_its_parent_runs_from(tmp_path: Path) -> None:
    (tmp_path / "yakt").mkdir()
    (tmp_path / "yakt" / "lab").symlink_to(ROOT / "yakt" / "lab")
    (tmp_path / "yakt" / "__init__.py").touch()
    (tmp_path / "yakt" / "__main__.py").write_text("print('another checkout')\n")
    done = subprocess.run([sys.executable, "-c", PARENT], cwd=tmp_path, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("another checkout\n", "")
