"""A restore and a recovery advise the service if it runs this node. tests/lifecycle asks a real systemd."""

import os
import shlex
from pathlib import Path

import pytest

from tests.ops.backup.old_log import ME, OLD_VOTERS, old_log, write
from yakt import cli
from yakt.ops.backup import starting
from yakt.ops.backup.starting import START_SERVICE, start_command
from yakt.storage.store import open_store

CONFIG = """\
[cluster]
id = "demo"
voters = [{{ id = 1, address = "127.0.0.1:1" }}]
[node]
id = 1
data = "{data}"
"""
UNIT = """\
ExecStart={{ path=/opt/yakt/bin/yakt ; argv[]=/opt/yakt/bin/yakt serve {file} ; ignore_errors=no ; pid=0 }}
WorkingDirectory={directory}
"""


@pytest.fixture
def systemctl(tmp_path, monkeypatch):
    """A function that installs a script as the only systemctl."""
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "bin").mkdir()

    def install(script):
        (tmp_path / "bin/systemctl").write_text(f"#!/bin/sh\nPATH={os.defpath}\n{script}\n")
        (tmp_path / "bin/systemctl").chmod(0o755)

    return install


@pytest.fixture
def survivor(tmp_path):
    store = open_store(tmp_path / "survivor", "demo", ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
    write(store, old_log())
    store.close()
    return tmp_path / "survivor"


def showing(file, directory=""):
    return f"printf %s {shlex.quote(UNIT.format(file=file, directory=directory))}"


def write_config(file, data):
    file.write_text(CONFIG.format(data=data))
    return file


@pytest.mark.parametrize("data", ["data/node1", "{}/state/data/node1", "{}/link/data/node1"])
@pytest.mark.parametrize("given", [None, Path("a copy.toml")])
def test_the_service_is_advised_however_its_directory_is_named(data, given, systemctl, tmp_path):
    (tmp_path / "link").symlink_to("state")
    file = write_config(tmp_path / "my node.toml", data.format(tmp_path))
    systemctl(showing(file, tmp_path / "state"))
    assert start_command(Path("state/data/node1"), 1, given) == START_SERVICE


def test_a_directory_that_the_service_does_not_use_is_served_by_hand(systemctl, tmp_path):
    file = write_config(tmp_path / "node.toml", "data/node1")
    systemctl(showing(file, tmp_path / "state"))
    assert start_command(Path("data/node1"), 1, Path("a trial.toml")) == "yakt serve 'a trial.toml'"
    assert start_command(Path("data/node1"), 1, None) == "yakt serve CONFIGURATION"


@pytest.mark.parametrize(
    "script",
    [None, "echo 'System has not been booted with systemd' >&2; exit 1", "echo WorkingDirectory=", showing("/missing")],
    ids=["no systemd", "not booted", "no unit", "no file"],
)
def test_without_a_service_the_node_is_served_by_hand(script, systemctl):
    if script:
        systemctl(script)
    assert start_command(Path("data"), 1, Path("node.toml")) == "yakt serve node.toml"


def test_a_systemctl_that_hangs_does_not_hold_up_the_advice(systemctl, monkeypatch):
    monkeypatch.setattr(starting, "SYSTEMCTL_TIMEOUT_S", 0.01)
    systemctl("exec sleep 600")
    assert start_command(Path("data"), 1, Path("node.toml")) == "yakt serve node.toml"


@pytest.mark.parametrize("way", [[], ["--one-node"], ["--only-voter"]])
def test_a_restore_advises_the_service(way, systemctl, tmp_path, survivor, capsys):
    file = write_config(tmp_path / "node.toml", tmp_path / "node1")
    systemctl(showing(file))
    words = ["snapshot", "restore", str(survivor), "--config", str(file), "--unchecked", *way]
    assert cli.main(words) == 0, capsys.readouterr()
    said = capsys.readouterr().out
    assert f"Start this node: {START_SERVICE}\n" in said
    assert "yakt serve" not in said


def test_a_recovery_advises_the_service(systemctl, tmp_path, survivor, capsys):
    systemctl(showing(write_config(tmp_path / "node.toml", survivor)))
    assert cli.main(["recover", survivor.name, "--only-voter", "--yes"]) == 0
    assert f"Start it: {START_SERVICE}\n" in capsys.readouterr().out
