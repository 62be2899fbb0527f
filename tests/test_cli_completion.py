"""`yakt completion` in the shells that are installed here."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pexpect
import pytest

from tests.client.listening_node import HANGS_S, ListeningNode
from yakt import cli

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parents[1]


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    """With a `yakt` command on PATH, and no server."""
    command = tmp_path / "bin" / "yakt"
    command.parent.mkdir()
    command.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m yakt "$@"\n')
    command.chmod(0o700)
    path = f"{command.parent}:{os.environ['PATH']}"
    return {**os.environ, "PATH": path, "PYTHONPATH": str(ROOT), "HOME": str(tmp_path), "YAKT_SERVER": "127.0.0.1:1"}


@pytest.mark.slow
@pytest.mark.external
@pytest.mark.parametrize(
    ("shell", "arguments", "setup"),
    [
        ("bash", ["--norc", "-i"], "source <(yakt completion bash); echo rea''dy"),
        ("zsh", ["-f", "-i"], "autoload -U compinit; compinit -u; source <(yakt completion zsh); echo rea''dy"),
    ],
)
def test_tab_completes_commands_and_options(
    shell: str, arguments: list[str], setup: str, environment: dict[str, str]
) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    terminal = pexpect.spawn(shell, arguments, env=environment, encoding="utf-8", timeout=HANGS_S, dimensions=(30, 200))  # type: ignore[arg-type]
    try:
        terminal.sendline(setup)
        terminal.expect("ready")
        terminal.send("yakt topic cr\t")
        terminal.expect("eate ")
        terminal.send("x part\t")
        terminal.expect("itions=")
        terminal.send("3\x15yakt dev --no\t")
        terminal.expect("des ")
    finally:
        terminal.close(force=True)


@pytest.mark.slow
@pytest.mark.external
def test_fish_completes_commands_and_options(environment: dict[str, str]) -> None:
    if shutil.which("fish") is None:
        pytest.skip("fish is not installed")

    def complete(line: str) -> list[str]:
        script = f"yakt completion fish | source; complete -C '{line}'"
        found = subprocess.run(
            ["fish", "--no-config", "-c", script], env=environment, capture_output=True, text=True, check=True
        )
        return [one.partition("\t")[0] for one in found.stdout.splitlines()]

    assert complete("yakt topic cr") == ["create"]
    assert complete("yakt topic create x part") == ["partitions="]
    assert complete("yakt dev --no") == ["--nodes"]
    assert complete("yakt check-config tools/_se") == ["tools/_setup.py"]


def test_names_come_from_the_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    node = ListeningNode()
    try:
        assert cli.main(["completion", "bash", "--line", f"yakt --server {node.address} topic show t-1"]) == 0
    finally:
        node.stop()
    assert "t-1 " in capsys.readouterr().out.splitlines()


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("yakt swa", ["swarm "]),
        ("yakt completion f", ["fish "]),
        ("yakt topic list --s", ["--server "]),
        ("yakt topic list --server ", []),
        ("yakt topic create t --repl", ["--replication ", "--replication-factor "]),
        ("yakt topic delete t --dr", ["--dry-run "]),
        ("yakt topic describe t --read l", ["local "]),
        ("yakt topic list --read=l", ["local "]),
        ("yakt topic create t --partitions 3 --config retention.m", ["retention.ms="]),
        ("yakt --server localhost reassign pl", ["plan "]),
        ("yakt partition list leaderless=t", ["true "]),
        ("yakt help topic sh", ["show "]),
        ("yakt snapshot s", ["save "]),
        ("yakt snapshot save --o", ["--overwrite "]),
        ("yakt snapshot cr", ["create "]),
        ("yakt snapshot create w", ["wait="]),
    ],
)
def test_words_that_fit(line: str, words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["completion", "bash", "--line", line]) == 0
    assert capsys.readouterr().out.splitlines() == words
