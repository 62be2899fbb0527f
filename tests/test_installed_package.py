"""An installed package works as a checkout does: it is built, installed with pip, and used in another directory."""

import os
import re
import signal
import subprocess
import sys
import urllib.request
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.sockets import free_ports

pytestmark = [pytest.mark.processes, pytest.mark.external]

ROOT = Path(__file__).parent.parent
BUILD = """
import sys
sys.path.insert(0, sys.argv[1])
from flit_core import buildapi
print(buildapi.build_sdist(sys.argv[2]))
"""
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "YAKT", "VIRTUAL"))}


def run(*command: str | Path, cwd: Path, text: str = "") -> str:
    """Run a command that must succeed; its output."""
    done = subprocess.run(
        command, cwd=cwd, env=ENVIRONMENT, input=text, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@contextmanager
def running(*command: str | Path, cwd: Path, until: str) -> Iterator[str]:
    """Run a command in the background; its output up to the line that contains `until`. Ctrl-C must end it."""
    process = subprocess.Popen(
        command, cwd=cwd, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True,
    )  # fmt: skip
    try:
        assert process.stdout is not None
        lines: list[str] = []
        for line in process.stdout:
            lines.append(line)
            if until in line:
                break
        assert until in lines[-1], "".join(lines)
        yield "".join(lines)
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)
    finally:
        process.kill()
        process.wait()


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The programs of an environment that has only YAKt and what it needs, installed from a source distribution."""
    directory = tmp_path_factory.mktemp("installed")
    run(sys.executable, "-m", "venv", "venv", cwd=directory)
    pip = directory / "venv" / "bin" / "pip"
    try:
        run(pip, "install", "--target", "build", "flit_core", cwd=directory)
    except AssertionError as exc:
        pytest.skip(f"pip cannot reach a package index: {str(exc).splitlines()[-1]}")
    (directory / "dist").mkdir()
    name = run(sys.executable, "-c", BUILD, directory / "build", directory / "dist", cwd=ROOT).strip()
    run(pip, "install", "--no-compile", f"{directory / 'dist' / name}[http,shell]", cwd=directory)
    return directory / "venv" / "bin"


def test_a_node_with_a_written_configuration_the_shell_and_the_swarm(installed: Path, tmp_path: Path) -> None:
    run(installed / "yakt", "example-config", "cluster", "--nodes", "1", cwd=tmp_path)
    config = tmp_path / "cluster" / "node1.toml"
    text = config.read_text()
    ports = free_ports(4)
    for old, new in zip((7101, 7201, 7301, 7401), ports, strict=True):
        text = text.replace(f"127.0.0.1:{old}", f"127.0.0.1:{new}")
    config.write_text(text)
    server = f"--server=127.0.0.1:{ports[1]}"
    with running(installed / "yakt", "serve", config, cwd=tmp_path, until="serving"):
        run(installed / "yakt", "status", server, cwd=tmp_path)
        assert "OK" in run(installed / "yakt-shell", server, cwd=tmp_path, text="PING\n")
        with urllib.request.urlopen(f"http://127.0.0.1:{ports[2]}/", timeout=30) as page:
            assert b"<title>" in page.read()
        with running(installed / "yakt", "swarm", "3", "--topics=1", server, cwd=tmp_path, until="ready:"):
            assert "topic" in run(installed / "yakt", "topic", "list", server, cwd=tmp_path)
    assert "no errors found" in run(
        installed / "yakt", "log", tmp_path / "cluster/data/node1", "--verify", cwd=tmp_path
    )


def test_yakt_init_has_the_systemd_unit_and_the_alerts(installed: Path, tmp_path: Path) -> None:
    run(installed / "yakt", "init", "cluster", "--hosts=n1", "--brokers=n1", "--release-version=4.4", cwd=tmp_path)
    unit = (ROOT / "tools/yakt.service").read_text().replace("=/var/lib/yakt/data\n", "=/var/lib/yakt/data/node1\n")
    assert (tmp_path / "cluster/n1/yakt.service").read_text() == unit
    assert (tmp_path / "cluster/admin/alerts.yml").read_text() == (ROOT / "tools/alerts.yml").read_text()


def test_the_help_leads_to_every_page_of_the_manual(installed: Path, tmp_path: Path) -> None:
    manual = Path(run(installed / "yakt", "--help", cwd=tmp_path).splitlines()[-1].strip())
    assert manual.is_relative_to(installed.parent)
    assert set(os.listdir(manual)) == {*os.listdir(ROOT / "docs"), "project", "CHANGELOG.md", "LICENSE", "tools"}
    for name in ("tools/alerts.yml", "tools/grafana.json"):
        assert (manual / name).read_bytes() == (ROOT / name).read_bytes()


def links_of(page: Path) -> list[str]:
    """The targets of a page's links to other files."""
    return re.findall(r"\]\((?!https?:|#)([^\s)]+)\)", page.read_text())


def test_no_installed_page_has_a_dead_link(installed: Path) -> None:
    [package] = (installed.parent / "lib").glob("python3.*/site-packages/yakt")
    targets = {(page.parent / link.partition("#")[0]) for page in package.rglob("*.md") for link in links_of(page)}
    assert [target for target in targets if not (target.exists() and target.resolve().is_relative_to(package))] == []

    # The manual loses only its links to the tests, which are not installed.
    for page in (ROOT / "README.md", ROOT / "CHANGELOG.md", *ROOT.glob("docs/*.md")):
        kept = [Path(link).name for link in links_of(page) if "tests/" not in link]
        directory = "docs/project" if page == ROOT / "README.md" else "docs"
        assert [Path(link).name for link in links_of(package / directory / page.name)] == kept, page
    assert "(`tests/README.md` in YAKt's repository)" in (package / "docs/contributing.md").read_text()


def test_yakt_apply_has_its_scripts(installed: Path, tmp_path: Path) -> None:
    """The stand-in for ssh reaches no host. By then, the command has read the directory and its scripts."""
    run(installed / "yakt", "init", "cluster", "--hosts=n1", "--brokers=n1", "--release-version=4.4", cwd=tmp_path)
    (tmp_path / "ssh").write_text('#!/bin/sh\necho "no route" >&2\nexit 255\n')
    (tmp_path / "ssh").chmod(0o755)
    script = f'PATH={tmp_path}:$PATH {installed}/yakt apply cluster --dry-run 2>&1; echo "status $?"'
    said = run("sh", "-c", script, cwd=tmp_path)
    assert "n1: no route" in said
    assert said.endswith("status 1\n")
    [package] = (installed.parent / "lib").glob("python3.*/site-packages/yakt")
    for file in (*ROOT.glob("yakt/ops/apply/scripts/*"), ROOT / "yakt/ops/apply/kafka.service"):
        assert (package.parent / file.relative_to(ROOT)).read_bytes() == file.read_bytes()


def test_yakt_dev_has_its_page(installed: Path, tmp_path: Path) -> None:
    with running(installed / "yakt", "dev", "--base-port=0", cwd=tmp_path, until="http://") as output:
        url = next(word for word in output.split() if word.startswith("http://"))
        with urllib.request.urlopen(url, timeout=30) as page:
            assert b"<title>" in page.read()


def test_the_roll_and_the_kafka_fixture_need_no_extra(installed: Path, tmp_path: Path) -> None:
    run(sys.executable, "-m", "venv", "--without-pip", "venv", cwd=tmp_path)
    python, [sdist] = tmp_path / "venv" / "bin" / "python", (installed.parents[1] / "dist").iterdir()
    run(installed / "pip", "--python", python, "install", "--no-compile", sdist, "pytest", cwd=tmp_path)
    assert "--parallel" in run(python.with_name("yakt"), "roll", "--help", cwd=tmp_path)
    check_fixture(python, tmp_path)


def check_fixture(python, tmp_path):
    (tmp_path / "test_mine.py").write_text(
        "def test_mine(kafka_cluster):\n"
        "    kafka_cluster.create_topic('t', assignment=[[11, 12]])\n"
        "    kafka_cluster.kill(11)\n"
        "    assert kafka_cluster.partition('t').leader == 12\n"
    )
    assert "1 passed" in run(python, "-m", "pytest", "test_mine.py", cwd=tmp_path)


@pytest.mark.before_release
@pytest.mark.parametrize("source", ["wheel", "git"])
def test_dev_init_apply_and_the_fixture_work_from_a_wheel_and_from_a_git_url(source, tmp_path, tmp_path_factory):
    """tests/lifecycle runs `yakt apply` from a wheel against real hosts."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    programs = tmp_path / "venv/bin"
    requirement = f"yakt[http,shell] @ git+file://localhost{ROOT}"
    if source == "wheel":
        run(programs / "pip", "wheel", "--no-deps", ROOT, cwd=tmp_path)
        [wheel] = tmp_path.glob("*.whl")
        requirement = f"{wheel}[http,shell]"
    run(programs / "pip", "install", "--no-compile", requirement, "pytest", cwd=tmp_path)

    test_yakt_dev_has_its_page(programs, tmp_path_factory.mktemp("dev"))
    test_yakt_init_has_the_systemd_unit_and_the_alerts(programs, tmp_path_factory.mktemp("init"))
    test_yakt_apply_has_its_scripts(programs, tmp_path_factory.mktemp("apply"))
    check_fixture(programs / "python", tmp_path_factory.mktemp("fixture"))


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion(installed: Path, tmp_path: Path, shell: str) -> None:
    assert "yakt" in run(installed / "yakt", "completion", shell, cwd=tmp_path)


@pytest.mark.before_release
def test_a_git_url_gives_the_same_files(installed: Path, tmp_path: Path) -> None:
    if not (ROOT / ".git").exists():
        pytest.skip("this checkout is not a git repository")
    if run("git", "status", "--porcelain", "yakt", "docs", "tools", cwd=ROOT):
        pytest.skip("this checkout has changes that a clone would lack")
    run("git", "clone", "--quiet", ROOT, "clone", cwd=tmp_path)
    run(installed / "pip", "wheel", "--no-deps", f"git+file://{tmp_path}/clone", cwd=tmp_path)
    [wheel] = tmp_path.glob("*.whl")
    files = {name for name in zipfile.ZipFile(wheel).namelist() if name.startswith("yakt/")}
    [package] = (installed.parent / "lib").glob("python3.*/site-packages/yakt")
    present = {f"yakt/{path.relative_to(package)}" for path in package.rglob("*") if "__pycache__" not in path.parts}
    assert files == {name for name in present if (package.parent / name).is_file()}
