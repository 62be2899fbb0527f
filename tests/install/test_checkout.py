"""A fresh clone gets the pinned versions, and works without them too. The packages are tiny ones."""

import ast
import runpy
import shutil
import subprocess
import sys

import pytest

from tests.install.packages import BROKEN, INSTALLER, ROOT, write_python
from yakt.install import __main__ as installer

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PINS = "direct==1.0  # via yakt\nindirect==1.0  # via direct\n"
_BACKEND = """
def build_wheel(directory, config_settings=None, metadata_directory=None):
    import os, shutil
    return os.path.basename(shutil.copy({wheel!r}, directory))
"""


@pytest.fixture
def clone(tmp_path, pythons, monkeypatch):
    """Its .venv has only pip, and the scripts have not run yet."""
    root = tmp_path / "clone"
    shutil.copytree(ROOT / "yakt/install", root / "yakt/install")
    (root / "tools").mkdir()
    for name in ("yakt", "yakt-shell", "test", "pip", "_setup.py"):
        shutil.copy(ROOT / "tools" / name, root / "tools")
    for program in ("yakt/__main__.py", "yakt/shell.py", "pytest.py"):
        (root / program).write_text("import direct, indirect\nprint(direct.VERSION, indirect.VERSION)\n")
    (root / "yakt/constraints.txt").write_text(PINS)
    (root / "pyproject.toml").write_text(
        "[build-system]\nrequires = ['backend']\nbuild-backend = 'backend'\n"
        "[project]\ndependencies = ['direct']\n[project.optional-dependencies]\n"
    )
    subprocess.run(["python3", "-m", "venv", root / ".venv"], check=True)
    monkeypatch.setenv("PYTHONPATH", str(root))
    monkeypatch.setenv("PYTHON", sys.executable)
    return root


def run(clone, script="yakt", *arguments):
    """Returns the output and the warnings."""
    done = subprocess.run([clone / "tools" / script, *arguments], cwd=clone, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip(), [line for line in done.stderr.splitlines() if "yakt: warning" in line]


@pytest.mark.parametrize(
    "script", ["yakt", *(pytest.param(one, marks=pytest.mark.before_release) for one in ("yakt-shell", "test"))]
)
def test_newer_broken_releases_do_not_reach_a_clone_but_a_changed_pin_does(clone, index, script):
    index.publish("direct", "2.0", "indirect", code=BROKEN)
    index.publish("indirect", "2.0", code=BROKEN)
    index.publish("indirect", "1.1")
    assert run(clone, script) == ("1.0 1.0", [])

    (clone / "yakt/constraints.txt").write_text("direct==1.0\nindirect==1.1\n")
    assert run(clone, script) == ("1.0 1.1", [])


def hide(index):
    index.hide("direct", "1.0")


def block_download(index):
    index.file("direct", "1.0").unlink()


def build_for_other_python(index):
    index.hide("direct", "1.0")
    index.publish("direct", "1.0", tag="cp27-cp27m-linux_i686")


def require_other_python(index):
    index.publish("direct", "1.0", python="<3")


def offer_only_source_that_fails(index):
    directory = index.file("direct", "1.0").parent
    index.hide("direct", "1.0")
    (directory / "source").mkdir()
    (directory / "source/pyproject.toml").write_text("[build-system]\nrequires = []\nbuild-backend = 'compiler'\n")
    shutil.make_archive(directory / "direct-1.0", "gztar", directory, "source")
    index.list_files("direct")


@pytest.mark.before_release
def test_an_older_wheel_replaces_a_pin_that_cannot_be_compiled(clone, index):
    index.publish("direct", "0.9", "indirect")
    offer_only_source_that_fails(index)
    assert run(clone)[0] == "0.9 1.0"


_RARER = (block_download, build_for_other_python, require_other_python, offer_only_source_that_fails)


@pytest.mark.parametrize("spoil", [hide, *(pytest.param(one, marks=pytest.mark.before_release) for one in _RARER)])
def test_a_pin_that_cannot_be_installed_is_named_and_the_others_stay(clone, index, spoil):
    index.publish("direct", "1.1", "indirect")
    index.publish("indirect", "2.0", code=BROKEN)
    spoil(index)
    printed, [warning] = run(clone)
    assert printed == "1.1 1.0"
    assert "the tested direct==1.0 with" in warning


@pytest.mark.before_release
def test_a_wheel_is_built_by_the_pinned_backend(clone, index):
    index.publish("backend", "1.0", code=_BACKEND.format(wheel=str(index.file("direct", "1.0"))))
    index.publish("backend", "2.0", code=BROKEN)
    (clone / "yakt/constraints.txt").write_text(f"{PINS}backend==1.0\n")
    assert run(clone, "pip", "wheel", "--no-deps", "--wheel-dir", "dist", ".")[1] == []
    assert len(list(clone.glob("dist/*.whl"))) == 1


def test_a_clone_uses_another_python_if_its_own_lacks_venv(pythons, monkeypatch):
    set_up = runpy.run_path(str(ROOT / "tools/_setup.py"))
    monkeypatch.delenv("PYTHON", raising=False)
    write_python(pythons, "python3", lacks="ensurepip")
    monkeypatch.setattr(sys, "executable", str(pythons / "python3"))
    assert set_up["suitable_python"](set_up["load_installer"]()) == str(pythons / "python3")

    write_python(pythons, "python3.12")
    assert set_up["suitable_python"](set_up["load_installer"]()) == str(pythons / "python3.12")


def test_the_python_that_the_user_names_is_never_replaced_silently(pythons, monkeypatch, capsys):
    set_up = runpy.run_path(str(ROOT / "tools/_setup.py"))
    installer = set_up["load_installer"]()
    write_python(pythons, "named", lacks="ensurepip")
    monkeypatch.setenv("PYTHON", "named")
    monkeypatch.setattr(sys, "executable", str(pythons / "named"))
    assert set_up["suitable_python"](installer) == str(pythons / "named")

    with monkeypatch.context() as patch:
        patch.setattr(sys, "version_info", (3, 9, 0))
        assert set_up["suitable_python"](installer) == str(pythons / "python3")
    assert f"is too old, so {pythons}/python3 is used" in capsys.readouterr().err


def test_an_old_python_can_read_the_programs_that_look_for_a_newer_one():
    for path in (INSTALLER, "tools/_setup.py"):
        ast.parse((ROOT / path).read_text(), feature_version=(3, 7))


def test_a_network_that_fails_once_costs_no_pin(monkeypatch):
    attempts = []

    def pip(_command, constraints, _show):
        attempts.append(constraints)
        return (0, "") if attempts[1:] else (1, "Retrying (Retry(total=0\nNo matching distribution found for direct")

    monkeypatch.setattr(installer, "_run_pip", pip)
    assert installer.run_pinned([], {"direct": [installer.Pin("direct==1.0")]}, print) == []
    assert attempts == [["direct==1.0"]] * 2


def test_a_companys_own_constraints_stay_in_force(tmp_path, monkeypatch):
    (tmp_path / "pip.conf").write_text("[global]\nconstraint =\n  /a.txt\n  /b.txt\n[download]\nconstraint = /c.txt\n")
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    found = [installer._configured([sys.executable, word], "PIP_CONSTRAINT").split() for word in ("wheel", "download")]
    assert found == [["/a.txt", "/b.txt"], ["/c.txt"]]


def test_no_venv_is_created_in_a_directory_with_other_files(tmp_path):
    (tmp_path / ".gitignore").touch()
    done = subprocess.run([sys.executable, ROOT / INSTALLER, "venv", tmp_path], capture_output=True, text=True)
    assert ("has files, but is no venv" in done.stderr, len(list(tmp_path.iterdir()))) == (True, 1)
