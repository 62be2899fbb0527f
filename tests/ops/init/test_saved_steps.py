"""A terminal gets one screen, and `STEPS.txt` keeps all steps true."""

import shutil
import sys
from pathlib import Path

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, edit, files, init, yakt
from yakt.cli import main

pytestmark = pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed")
STEPS = CLUSTER / "STEPS.txt"


def saved():
    return " ".join(STEPS.read_text().split())


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize(
    "options",
    [
        "--hosts n1 --brokers b1 --release-version 4.4",
        "--hosts n1=a,n2=a,n3=b --brokers n1,n2 --release-version 3.9",
        "--hosts 127.0.0.1,127.0.0.2,127.0.0.3,127.0.0.4,127.0.0.5 --brokers 127.0.0.1 --release-version 4.4",
    ],
)
def test_the_first_output_fits_a_terminal_with_all_its_warnings(options, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert main(["init", "cluster", *options.split()]) == 0
    # One command has the directory, whose length depends on the system.
    rows = "".join(capsys.readouterr()).replace(str(tmp_path), "/directory" * 8).splitlines()
    assert sum(1 + (len(row) - 1) // 80 if row else 1 for row in rows) <= 23  # The next prompt takes a row.
    assert "Use three in production" in " ".join(saved().split())


def test_a_pipe_gets_all_steps_and_the_wheel_comes_before_its_use(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for text in (init("--hosts n1 --brokers b1 --release-version 4.2"), saved()):
        assert (
            text.index("pip wheel") < text.index(" apply ") < text.index("Prometheus. Copy") < text.index("scram set")
        )
    assert "\n    yakt apply /" in STEPS.read_text()
    assert max(map(len, STEPS.read_text().replace(str(tmp_path), "").splitlines())) < 200


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_each_task_keeps_the_saved_steps_true():
    init("--add-brokers b4")
    assert "(n1, b2, b3, b4)" in saved()
    init("--move-node n1 n4")
    assert ("(n2, n3, n4)" in saved(), "https://n2:7301/" in saved()) == (True, True)

    edit("n2/node.toml", ":7301", ":8443")
    edit("n1/server.properties", ":9092", ":9093")
    init("--update --release-version 4.4")
    assert all(words in saved() for words in ("https://n2:8443/", "8443 for Prometheus", "n1:9093", "Kafka 4.4 or"))

    CLUSTER.rename("moved")
    yakt("init moved --update")
    assert f". {Path.cwd()}/moved/admin/env" in Path("moved/STEPS.txt").read_text()


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_the_saved_steps_do_not_depend_on_how_the_directory_is_typed(monkeypatch):
    monkeypatch.chdir(ADMIN)
    assert yakt("init .. --update") == "No file has changed in ..."


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_an_update_brings_back_deleted_steps_and_keeps_a_copy_of_edited_ones():
    original = saved()
    STEPS.unlink()
    (CLUSTER / "b2/create-reserves.sh").unlink()
    said = init("--update")
    assert ("STEPS.txt now has the steps" in said, "restart" in said, saved()) == (True, False, original)
    assert "b2/create-reserves.sh" in files()

    edit("STEPS.txt", "These are", "My note. These are")
    kept = init("--update").partition("your version of it is now ")[2].removesuffix(".")
    assert (files()[kept][:8], saved()) == (b"My note.", original)
