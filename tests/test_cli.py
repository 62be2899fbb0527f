"""The `yakt` command: subcommands, help, errors and exit statuses."""

import argparse
import os
import re
import signal
import subprocess
import sys
import types
from pathlib import Path

import pytest

from yakt import __version__, cli
from yakt.cli import main
from yakt.errors import ConfigError, StorageError, YaktError
from yakt.line.declarations import COMMANDS

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parent.parent


def test_help_names_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["--help"]) == 0
    said = capsys.readouterr().out
    assert all(
        f"  {name} " in said and command.summary in " ".join(said.split()) for name, command in cli.SUBCOMMANDS.items()
    )
    *text, manual = said.splitlines()
    assert max(map(len, text)) <= 80
    assert Path(manual.strip()).samefile(ROOT / "docs")
    assert {spec.words[0].lower() for spec in COMMANDS if len(spec.words) > 1} <= set(re.findall("[a-z]+", said))
    first_group = said.partition("Query a running cluster:\n")[2].partition("\n\n")[0]
    assert re.findall(r"(?m)^  (\S+)", first_group)[:3] == ["health", "explain", "whatif"]


def test_no_words_is_usage(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main([]) == 2
    assert capsys.readouterr().out.startswith("usage: yakt")


@pytest.mark.parametrize("word", ["--version", "version"])
def test_version(word: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main([word]) == 0
    assert capsys.readouterr().out == f"yakt {__version__}\n"


def test_help_in_an_ascii_locale_is_no_traceback() -> None:
    environment = {**os.environ, "LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    done = subprocess.run([sys.executable, "-m", "yakt", "--help"], cwd=ROOT, env=environment, capture_output=True)
    assert (done.returncode, done.stderr) == (0, b"")
    assert rb"COMMAND \u2026" in done.stdout


def test_no_such_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["chek-config", "x"]) == 2
    assert capsys.readouterr().err == "yakt: there is no command chek-config; did you mean check-config?\n"


@pytest.mark.parametrize("name", cli.SUBCOMMANDS)
def test_every_command_explains_itself(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as left:
        cli.main([name, "--help"])
    assert left.value.code == 0
    assert capsys.readouterr().out.startswith(f"usage: yakt {name}")


@pytest.mark.parametrize(
    ("failure", "said"),
    [
        (StorageError("data/log: fsync failed"), "yakt: data/log: fsync failed\n"),
        (ConfigError(["f:1: a", "f:2: b"]), "f:1: a\nf:2: b\n"),
    ],
)
def test_errors_are_lines_and_no_tracebacks(
    failure: YaktError, said: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def run(arguments: argparse.Namespace) -> int:
        raise failure

    module = types.ModuleType("failing_command")
    vars(module).update(add_arguments=lambda parser: None, run=run)
    monkeypatch.setitem(sys.modules, "failing_command", module)
    monkeypatch.setattr(cli, "SUBCOMMANDS", {"fail": cli.Subcommand("failing_command", "fail")})
    assert cli.main(["fail"]) == 1
    assert capsys.readouterr().err == said


def test_ctrl_c_while_a_command_is_imported_shows_no_traceback() -> None:
    report = "import importlib, signal\nfrom yakt.cli import main\n"
    report += "importlib.import_module = lambda name: signal.raise_signal(signal.SIGINT)\nmain(['dev'])\n"
    done = subprocess.run([sys.executable, "-c", report], cwd=ROOT, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (-signal.SIGINT, "")


def test_it_runs_as_a_module_and_imports_little() -> None:
    report = "import sys; from yakt.cli import main; main(['--version']); print(*sorted(sys.modules))"
    output = subprocess.run([sys.executable, "-c", report], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    assert not {"trio", "attr", "yakt.config.settings", "prompt_toolkit"} & set(output.split())
    asked = subprocess.run([sys.executable, "-m", "yakt", "nothing"], cwd=ROOT, capture_output=True, text=True)
    assert asked.returncode == 2


@pytest.mark.parametrize("words", [["--password", "hunter2"], ["--password=hunter2"]])
def test_a_password_given_as_an_option_is_not_repeated(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["health", *words]) == 2
    error = capsys.readouterr().err
    assert "YAKT_PASSWORD" in error
    assert "hunter2" not in error


@pytest.mark.parametrize("words", [["log"], ["snapshot", "verify"], ["example-config"]])
def test_a_path_that_the_system_refuses_is_one_line(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*words, "a" * 5000]) == 1
    assert capsys.readouterr().err.endswith(": File name too long\n")
