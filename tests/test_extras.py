"""An installation without extras, and perhaps without pip, can start a node and is told how to add them."""

import sys

import pytest

from yakt import cli, extras
from yakt.config.file import load_config


@pytest.mark.parametrize(
    ("uv", "command"),
    [("/bin/uv", "uv pip install --python '/a b' rich"), (None, "'/a b' -m ensurepip && '/a b' -m pip install rich")],
)
def test_a_missing_pip_is_not_advised(uv, command, monkeypatch):
    monkeypatch.setitem(sys.modules, "pip", None)
    monkeypatch.setattr(sys, "executable", "/a b")
    monkeypatch.setattr("shutil.which", lambda _name: uv)
    assert extras.command_to_install("rich") == command


def test_the_example_has_no_http_listener_without_its_packages(tmp_path, monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "starlette", None)
    assert cli.main(["example-config", str(tmp_path), "--nodes", "1"]) == 0
    assert load_config(tmp_path / "node1.toml").http is None
    assert extras.command_to_install("starlette") in capsys.readouterr().out
