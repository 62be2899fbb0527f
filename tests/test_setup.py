"""tools/_setup.py: the scripts create .venv when it is missing or out of date, and report errors in one line."""

import faulthandler
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from tests.docs.typist import Typist, steps_of
from tests.install.packages import BROKEN, write_wheel
from tests.support.sockets import free_ports

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parent.parent
SCRIPTS = ("tools/yakt", "tools/yakt-shell", "tools/test", "tools/pip", "tools/_setup.py", "yakt/install/__main__.py")


def run(*command: str | Path, cwd: Path, timeout: float = 300, **settings: str) -> subprocess.CompletedProcess[str]:
    """Run a command with `settings` added to the environment."""
    environment = {**os.environ, "PYTHONPATH": "", "PYTHON": sys.executable, **settings}
    return subprocess.run(
        command, cwd=cwd, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=timeout
    )


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """A checkout without .venv, in which `yakt` only prints its arguments."""
    root = tmp_path / "check out"
    (root / "tools").mkdir(parents=True)
    (root / "yakt" / "install").mkdir(parents=True)
    for name in SCRIPTS:
        shutil.copy(ROOT / name, root / name)
    (root / "yakt" / "constraints.txt").touch()
    (root / "yakt" / "__main__.py").write_text("import sys\nprint(sys.prefix, *sys.argv[1:], sep='|')\n")
    write_project(root, "pip")
    return root


def write_project(root: Path, *dependencies: str) -> None:
    extras = "shell = []\ntest = []\nlint = []\nkerberos = ['./cannot-be-installed']\n"
    (root / "pyproject.toml").write_text(
        f"[project]\ndependencies = {list(dependencies)!r}\n[project.optional-dependencies]\n{extras}"
    )


@pytest.mark.slow
def test_the_scripts_run_the_checkout_in_a_venv_that_an_editor_has_made(clone: Path, tmp_path: Path) -> None:
    """As with uv, the venv has no pip."""
    run(sys.executable, "-m", "venv", "--without-pip", ".venv", cwd=clone)
    [packages] = clone.glob(".venv/lib/*/site-packages")
    (packages / "of_the_user.py").touch()
    (clone / "yakt" / "__init__.py").touch()
    (clone / "yakt" / "shell.py").write_text(
        "import os, sys\nos.execl(sys.executable, sys.executable, '-Pm', 'yakt')\n"
    )
    assert run(clone / "tools" / "yakt", cwd=tmp_path).stdout == f"{clone / '.venv'}\n"
    assert (packages / "of_the_user.py").exists()

    (packages / "yakt").mkdir()
    (packages / "yakt" / "__init__.py").write_text("raise SystemExit('the installed copy')\n")
    for script in ("yakt", "yakt-shell"):
        assert run(clone / "tools" / script, cwd=tmp_path).stdout == f"{clone / '.venv'}\n"


@pytest.mark.slow
@pytest.mark.before_release
def test_the_installer_keeps_the_python_of_a_venv_without_pip(tmp_path: Path) -> None:
    run(sys.executable, "-m", "venv", "--without-pip", "--prompt", "mine", "venv", cwd=tmp_path)
    settings = (tmp_path / "venv" / "pyvenv.cfg").read_text()
    write_wheel(tmp_path / "dist", "yakt", "1.0")
    [wheel] = tmp_path.glob("dist/*.whl")
    done = run(sys.executable, ROOT / "yakt/install", "venv", "venv", "--no-index", "--wheel", wheel, cwd=tmp_path)
    assert "Successfully installed yakt-1.0" in done.stdout, done.stderr
    assert (tmp_path / "venv" / "pyvenv.cfg").read_text() == settings


@pytest.mark.slow
def test_first_use_and_warm_start_import_nothing_from_the_working_directory(clone: Path, tmp_path: Path) -> None:
    (clone / "yakt" / "shell.py").write_text("print('the shell')\n")
    for name in ("yakt", "venv", "pip"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('imported from the working directory')\n")

    first = run(clone / "tools" / "yakt", "a b", "c", cwd=tmp_path, PYTHONDONTWRITEBYTECODE="1")
    assert list(clone.glob("yakt/__pycache__/__main__.*.pyc")), "the set-up compiles the checkout"
    assert first.stdout == f"{clone / '.venv'}|a b|c\n", first.stderr
    assert all(line.startswith("yakt: ") for line in first.stderr.splitlines())
    assert run(clone / "tools" / "yakt-shell", cwd=tmp_path).stdout == "the shell\n"

    (tmp_path / "link").symlink_to(clone / "tools" / "yakt")
    stamp = clone / ".venv" / "made-for-use.toml"
    made = stamp.stat().st_mtime_ns
    warm = run(tmp_path / "link", "x", cwd=Path("/"))
    assert warm.stdout == f"{clone / '.venv'}|x\n"
    assert warm.stderr == ""
    assert stamp.stat().st_mtime_ns == made, "the second start installs nothing"

    write_project(clone, "no-such-package-of-yakt @ file:///nowhere/none-1.0-py3-none-any.whl")
    changed = run(clone / "tools" / "yakt", cwd=tmp_path)
    assert changed.returncode == 1, "a changed pyproject.toml is noticed"
    assert changed.stdout == ""
    assert changed.stderr.splitlines()[-1].startswith("yakt: pip install failed: ERROR: ")

    write_project(clone, "no-such-package-of-yakt")
    offline = run(clone / "tools" / "yakt", cwd=tmp_path, PIP_NO_INDEX="1", PIP_FIND_LINKS="")
    assert offline.returncode == 1
    assert offline.stderr.splitlines()[-1].startswith(
        "yakt: pip could not download the packages that pyproject.toml names: "
    )

    write_project(clone, "pip")
    moved = clone.rename(tmp_path / "moved")
    assert run(moved / "tools" / "yakt", cwd=tmp_path).stdout == f"{moved / '.venv'}\n"


@pytest.mark.slow
@pytest.mark.before_release
def test_two_at_once_take_turns_and_a_broken_venv_is_replaced(clone: Path) -> None:
    (clone / ".venv" / "bin").mkdir(parents=True)
    (clone / ".venv" / "bin" / "python").symlink_to("/nowhere/python3.9")
    command = [sys.executable, str(clone / "tools" / "_setup.py"), "use"]
    both = [subprocess.Popen(command, stderr=subprocess.PIPE, text=True) for _ in range(2)]
    said = [process.communicate(timeout=300)[1] for process in both]
    assert [process.returncode for process in both] == [0, 0]
    assert sum("creating" in line and "another" not in line for text in said for line in text.splitlines()) == 1
    assert run(clone / "tools" / "yakt", cwd=clone).stdout == f"{clone / '.venv'}\n"


def test_an_old_python_is_refused_in_one_line(clone: Path, tmp_path: Path) -> None:
    """sitecustomize.py makes this Python look old, and PATH has no other."""
    site = tmp_path / "site"
    site.mkdir()
    (site / "sitecustomize.py").write_text("import sys\nsys.version_info = (3, 9, 0)\nsys.version = '3.9.0 (test)'\n")
    for tool in ("cmp", "dirname", "readlink"):
        (site / tool).symlink_to(str(shutil.which(tool)))
    refused = run(clone / "tools" / "yakt", cwd=clone, PYTHONPATH=str(site), PATH=str(site))
    assert refused.returncode == 1
    assert refused.stderr == (
        f"yakt: Python 3.11 or newer is needed, {sys.executable} is 3.9.0: "
        "install one, or name it, PYTHON=/path/to/python3.11\n"
    )


@pytest.mark.parametrize("script", ["yakt", "yakt-shell", "test", "pip"])
@pytest.mark.slow_variants
def test_a_script_finds_its_checkout_through_links_without_gnu_programs(clone, tmp_path, script):
    programs = tmp_path / "programs"
    programs.mkdir()
    (programs / "dirname").symlink_to(shutil.which("dirname"))
    (programs / "readlink").write_text(f'#!/bin/sh\n[ "$1" = -- ] && exec {shutil.which("readlink")} "$@"\n')
    (programs / "readlink").chmod(0o755)
    (tmp_path / "linked tools").symlink_to(clone / "tools")
    (programs / "relative").symlink_to(f"../linked tools/{script}")
    (programs / "absolute").symlink_to(programs / "relative")

    settings = {"PATH": str(programs), "PYTHON": "echo", "CDPATH": str(tmp_path)}
    for link in ("programs/relative", "programs/absolute"):
        assert run(link, cwd=tmp_path, **settings).stdout.startswith(f"{clone}/tools/_setup.py ")


@pytest.mark.parametrize("system", ["linux", "darwin"])
def test_atheris_is_installed_only_on_linux(system):
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    [atheris] = [Requirement(line) for line in project["optional-dependencies"]["test"] if line.startswith("atheris")]
    machine = {"sys_platform": system, "platform_machine": "x86_64", "python_version": "3.11"}
    assert atheris.marker.evaluate(machine) == (system == "linux")


def test_a_python_without_venv_says_what_to_install(clone: Path) -> None:
    site = clone / "site"
    (site / "venv").mkdir(parents=True)
    (site / "venv" / "__main__.py").write_text("raise SystemExit('ensurepip is not available')\n")
    (site / "venv" / "__init__.py").touch()
    refused = run(clone / "tools" / "yakt", cwd=clone, PYTHONPATH=str(site))
    assert refused.returncode == 1
    assert "apt-get install python3." in refused.stderr.splitlines()[-1]


def test_a_venv_of_the_user_that_cannot_be_used_is_kept(clone: Path) -> None:
    (clone / ".venv/lib/python3.9/site-packages/mine-1.dist-info").mkdir(parents=True)
    (clone / "site").mkdir()
    (clone / "site" / "venv.py").write_text("raise SystemExit('this test needs no new venv')\n")
    assert "so it was moved into" in run(clone / "tools" / "yakt", cwd=clone, PYTHONPATH=str(clone / "site")).stderr
    assert list(clone.glob(".venv-old-*/.venv/lib/*/*/mine-1.dist-info"))


@pytest.mark.slow
@pytest.mark.before_release
@pytest.mark.parametrize("has_packages", [False, True])
def test_the_installer_replaces_a_python_without_ensurepip_only_in_an_empty_venv(tmp_path, has_packages):
    (tmp_path / "venv/bin").mkdir(parents=True)
    (tmp_path / "venv/pyvenv.cfg").touch()
    (tmp_path / "venv/bin/python").write_text('#!/bin/sh\n[ "$3" = "import sys" ]\n')
    (tmp_path / "venv/bin/python").chmod(0o755)
    if has_packages:
        (tmp_path / "venv/lib/python3.12/site-packages/mine-1.dist-info").mkdir(parents=True)
    write_wheel(tmp_path / "dist", "yakt", "1.0")
    [wheel] = tmp_path.glob("dist/*.whl")
    done = run(sys.executable, ROOT / "yakt/install", "venv", "venv", "--no-index", "--wheel", wheel, cwd=tmp_path)
    is_untouched = not (tmp_path / "venv/pyvenv.cfg").read_text()
    assert (done.returncode, is_untouched) == (has_packages, has_packages), done.stderr


def test_usage(clone: Path) -> None:
    assert (
        run(sys.executable, clone / "tools" / "_setup.py", cwd=clone).stderr == "yakt: usage: _setup.py use | tests\n"
    )


def clone_this_checkout(tmp_path: Path) -> Path:
    """A clone of the last commit. Skips the test if its packages could not be installed."""
    probe = [sys.executable, "-m", "pip", "download", "--no-deps", "--quiet", "--dest", str(tmp_path), "attrs"]
    try:
        is_reached = subprocess.run(probe, capture_output=True, timeout=120).returncode == 0
    except subprocess.TimeoutExpired:
        is_reached = False
    if not is_reached:
        pytest.skip("pip cannot reach a package index")
    if shutil.which("git") is None or not (ROOT / ".git").exists():
        pytest.skip("git is not installed, or this checkout is not a repository")
    faulthandler.cancel_dump_traceback_later()  # This test is long, and each of its commands has a limit.
    clone = tmp_path / "yakt"
    subprocess.run(["git", "clone", "--quiet", str(ROOT), str(clone)], check=True)
    return clone


@pytest.mark.external
@pytest.mark.slow
@pytest.mark.before_release
def test_a_fresh_clone_of_this_checkout_and_its_wheel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the real packages from pip's index, which also offers broken releases, and lacks one pinned version."""
    clone = clone_this_checkout(tmp_path)
    for name in ("cattrs", "outcome", "flit_core"):
        write_wheel(tmp_path / "newer", name, "999", code=BROKEN)
    monkeypatch.setenv("PIP_FIND_LINKS", f"{os.environ.get('PIP_FIND_LINKS', '')} {tmp_path / 'newer'}")
    pins = clone / "yakt" / "constraints.txt"
    pins.write_text(re.sub(r"(?m)^idna==\S+", "idna==3.0.99", pins.read_text()))

    helped = run(clone / "tools" / "yakt", "--help", cwd=tmp_path)
    assert helped.returncode == 0, helped.stderr
    assert "check-config" in helped.stdout
    assert "warning: pip cannot install the tested idna==3.0.99" in helped.stderr

    built = run(clone / "tools" / "pip", "wheel", "--no-deps", "--wheel-dir", "dist", ".", cwd=clone)
    assert built.returncode == 0, built.stderr
    [wheel] = clone.glob("dist/*.whl")
    installed = run(sys.executable, wheel / "yakt" / "install", "venv", "node", cwd=tmp_path)
    assert installed.stderr.count("warning") == 1, installed.stderr
    for python in (clone / ".venv/bin/python", tmp_path / "node/bin/python"):
        assert run(python, "-c", "import cattrs, trio, yakt.server.serve", cwd=tmp_path).returncode == 0
    assert run(clone / "tools" / "test", "--version", cwd=tmp_path).returncode == 0


@pytest.mark.external
@pytest.mark.slow
@pytest.mark.before_release
def test_the_quick_tests_of_a_fresh_clone_pass_after_the_nodes_of_the_readme_have_run(tmp_path: Path) -> None:
    clone = clone_this_checkout(tmp_path)
    installed = run(clone / "tools" / "yakt", "--help", cwd=clone)
    assert installed.returncode == 0, installed.stderr
    run_nodes_of_readme(clone)
    assert all((clone / f"data/node{node_id}/meta.properties").exists() for node_id in (1, 2, 3))

    tested = run(clone / "tools" / "test", cwd=clone, timeout=20 * 60, CI="")
    assert tested.returncode == 0, tested.stdout[-20_000:] + tested.stderr


def run_nodes_of_readme(clone: Path) -> None:
    """The nodes get free ports, because another worker may be typing the manual at the default ones."""
    originals = {path: path.read_text() for path in clone.glob("conf/*.toml")}
    address = re.compile(r"127\.0\.0\.1:\d+")
    defaults = set(address.findall("".join(originals.values())))
    ports = dict(zip(defaults, free_ports(len(defaults)), strict=True))
    for path, text in originals.items():
        path.write_text(address.sub(lambda default: f"127.0.0.1:{ports[default[0]]}", text))

    typist = Typist(clone, {**os.environ, "PYTHONPATH": ""})
    try:
        for step in steps_of((clone / "README.md").read_text(encoding="utf-8")):
            if step.text.startswith("tools/yakt serve"):
                typist.type(step)
    finally:
        typist.leave()
    for path, text in originals.items():
        path.write_text(text)
