"""Directories of the releases since 0.9.0, which have `--update` themselves, are maintained by both releases."""

import shutil
import subprocess

import pytest

from tests.support.init_directories import check_files_agree, edit, files, init, rotate
from tests.support.releases import check_out, each_release, run_release

pytestmark = [
    pytest.mark.external,
    pytest.mark.processes,
    pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed"),
]


@pytest.mark.parametrize("release", each_release("d5f8bf33"))
def test_an_edit_survives_the_upgrade_and_a_rollback(release, tmp_path, tmp_path_factory, monkeypatch):
    sources = check_out(release, tmp_path_factory.mktemp("release"))
    monkeypatch.chdir(tmp_path)

    def old_init(options):
        subprocess.run(run_release(sources, "init", "cluster", *options.split()), check=True)

    old_init("--hosts n1,n2,n3 --brokers b1 --release-version 4.2")
    edit("n1/yakt.service", "65536", "70000")
    init("--update")
    assert init("--update").startswith("No file has changed")
    init("--add-brokers b2")

    old_init("--add-brokers b3")
    rotate()
    check_files_agree({1: "n1", 2: "n2", 3: "n3"})
    assert b"70000" in files()["n1/yakt.service"]
    assert {f"b{number}/server.properties" for number in (1, 2, 3)} <= files().keys()
