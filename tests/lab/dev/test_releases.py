"""Where the jars of Kafka come from, and the errors if something is missing. Scripts stand in for Java and Maven."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from yakt.errors import ConfigError
from yakt.lab.dev import command
from yakt.lab.dev.releases import find_release

pytestmark = pytest.mark.processes


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A machine without programs; the directory to install some in."""
    programs = tmp_path / "bin"
    programs.mkdir()
    monkeypatch.setenv("PATH", str(programs))
    monkeypatch.setenv("YAKT_KAFKA", str(tmp_path / "cache"))
    for name in ("KAFKA_HOME", "JAVA_HOME"):
        monkeypatch.delenv(name, raising=False)
    return programs


def install(programs: Path, name: str, script: str) -> None:
    # A shebang cannot name an interpreter whose path has a space.
    command = shlex.join([sys.executable, "-c", f"import os, sys\n{script}"])
    (programs / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    (programs / name).chmod(0o700)


def install_java(programs: Path, version: str = "17.0.15") -> None:
    install(programs, "java", f"""print('openjdk version "{version}" 2025-04-15', file=sys.stderr)""")


def refusal(version: str | None = None) -> str:
    with pytest.raises(ConfigError) as caught:
        find_release(version, lambda line: None)
    [problem] = caught.value.problems
    return problem


def test_without_java(machine: Path) -> None:
    assert "there is no java on PATH: install Java 17 or newer (Debian: apt-get install" in refusal()
    assert "install Java 11 or newer" in refusal("3.9.1")


def test_one_line_names_both_java_and_maven_if_both_are_needed(machine: Path) -> None:
    assert refusal().endswith("default-jre-headless), and Maven for the download of Kafka (apt-get install maven)")
    install(machine, "mvn", "")
    assert "Maven" not in refusal()


def test_with_an_old_java(machine: Path) -> None:
    install_java(machine, "1.8.0_392")
    assert f"{machine}/java is Java 8, but Kafka 4.4.0 needs more: install Java 17 or newer" in refusal()


def test_without_maven(machine: Path) -> None:
    install_java(machine)
    assert "set KAFKA_HOME to an unpacked Kafka, or install Maven" in refusal()


@pytest.mark.parametrize("version", ["3.8.1", "2.13", "latest", ""])
def test_releases_that_are_refused(machine: Path, version: str) -> None:
    assert "cannot run on YAKt, which needs 3.9.0 or newer; tested are 3.9.1" in refusal(version or "4")


@pytest.mark.parametrize(
    "printed",
    [
        "[INFO] x\n[ERROR] no such artifact\n[ERROR] help",
        "[ERROR] \n[ERROR] no such artifact",
        "\x1b[0m[ERROR] no such artifact\n[ERROR] \n[ERROR] help\n\x1b[0m",
    ],
)
def test_a_failed_download_names_the_first_reason_that_maven_gives(machine: Path, printed: str) -> None:
    install_java(machine)
    install(machine, "mvn", f"print({printed!r}); sys.exit(1)")
    assert refusal("4.9.9").endswith(
        "Maven could not download Kafka 4.9.9 (tested are 3.9.1, 4.1.1, 4.2.1, 4.3.1, 4.4.0): no such artifact"
    )


def test_a_release_is_downloaded_once(machine: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.lab.dev.releases._PROGRESS_S", 0.0)
    install_java(machine)
    install(
        machine,
        "mvn",
        "assert '-Dkafka.version=4.4.0' in sys.argv and 'log4j2' in sys.argv\n"
        "[place] = [word.partition('=')[2] for word in sys.argv if word.startswith('-DoutputDirectory=')]\n"
        "print('Progress: Downloaded from central: a.jar')\nopen(place + '/a.jar', 'w').close()",
    )
    said: list[str] = []
    release = find_release(None, said.append)
    assert (release.version, release.jars) == ("4.4.0", tmp_path / "cache" / "4.4.0")
    assert (release.jars / "a.jar").exists()
    assert [line.split()[0] for line in said] == ["Maven", "1"]
    (machine / "mvn").unlink()
    assert find_release("4.4.0", said.append) == release
    assert len(said) == 2


def test_kafka_home(machine: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    install_java(machine)
    monkeypatch.setenv("KAFKA_HOME", str(tmp_path))
    assert f"KAFKA_HOME={tmp_path}: {tmp_path}/libs has no kafka_2.13-….jar" in refusal()
    (tmp_path / "libs").mkdir()
    (tmp_path / "libs" / "kafka_2.13-4.1.0.jar").touch()
    assert find_release(None, print).jars == find_release("4.1.0", print).jars == tmp_path / "libs"
    assert "Kafka 4.4.0 is not installed" in refusal("4.4.0")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--brokers", "3", "--tour"], "leave out --brokers"),
        (["--kafka-version", "4.4.0"], "--kafka-version needs --brokers, for instance --brokers 3"),
        (["--brokers", "3", "--kafka-version", ","], "--kafka-version ',' names no release; use for instance 4.4.0"),
        (["--brokers", "3", "--kafka-version", ""], "names no release"),
        (["--brokers", "3"], "there is no java on PATH"),
    ],
)
def test_wrong_options_are_refused_before_anything_starts(machine: Path, arguments: list[str], words: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "yakt", "dev", *arguments], capture_output=True, text=True, check=False, timeout=60
    )
    assert (done.returncode, done.stdout) == (1, "")
    assert words in done.stderr


def test_several_releases_in_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str | None] = []

    def find(version: str | None, say: object) -> str | None:
        asked.append(version)
        return version

    monkeypatch.setattr(command, "find_release", find)
    assert command._find_releases(3, "4.1.1,") == ["4.1.1"] * 3
    assert command._find_releases(3, " 3.9.1, 4.4.0") == ["3.9.1", "4.4.0", "3.9.1"]
    assert command._find_releases(1, None) == [None]
    assert asked == ["4.1.1", "3.9.1", "4.4.0", None]
