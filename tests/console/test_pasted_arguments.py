"""A `~` that the shell has left in a path, and a password on standard input that is none."""

import argparse
import io
import sys
from pathlib import Path

import pytest

from yakt import cli
from yakt.console.command_words import PASSWORD_LENGTH_MAX, read_command


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    return tmp_path / "home"


def path_arguments(parser):
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for verb in action.choices.values():
                yield from path_arguments(verb)
        elif action.metavar in ("FILE", "DIR", "PATH") or action.dest in ("file", "directory", "data", "config"):
            yield parser, action


@pytest.mark.slow
def test_every_path_argument_expands_the_home_directory(home):
    parsers = [cli.load_subcommand(*named)[1] for named in cli.SUBCOMMANDS.items()]
    values = {
        f"{parser.prog} {action.dest}": str(parser._get_value(action, "~/x"))
        for top in parsers
        for parser, action in path_arguments(top)
    }
    assert {"yakt dev data", "yakt snapshot save file", "yakt shell ca"} <= values.keys()
    assert values == dict.fromkeys(values, str(home / "x"))


def test_the_files_of_a_single_command_expand_the_home_directory(home):
    options = read_command(["status", "--ca=~/ca.pem", "--user=~/u"]).options
    assert options == {"--ca": str(home / "ca.pem"), "--user": "~/u"}


def test_a_directory_named_tilde_is_used_only_if_it_exists(home, capsys):
    assert cli.main(["example-config", "~/conf"]) == 0
    assert (home / "conf/node1.toml").exists()
    assert not Path("~").exists()

    Path("~").mkdir()
    assert cli.main(["example-config", "~/conf"]) == 0
    assert Path("~/conf/node1.toml").exists()
    assert "always write ./~" in capsys.readouterr().err


def line_with(monkeypatch, data, errors="surrogateescape"):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data), "utf-8", errors))
    return read_command(["scram", "set", "alice", "password="]).line


@pytest.mark.parametrize("errors", ["strict", "surrogateescape"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_a_password_in_utf_16_is_refused(monkeypatch, encoding, errors):
    with pytest.raises(ValueError, match="save it as UTF-8"):
        line_with(monkeypatch, "secret\r\n".encode(encoding), errors)


def test_an_endless_password_is_not_read_to_its_end(monkeypatch):
    longest = "x" * PASSWORD_LENGTH_MAX
    assert longest in line_with(monkeypatch, f"\ufeff{longest}\r\n".encode())
    with pytest.raises(ValueError, match="longer than 1024 characters"):
        line_with(monkeypatch, b"x" * 100_000)
    assert sys.stdin.read(1) == "x"
