"""A clone has the same files everywhere, although Git for Windows changes line ends and creates no symbolic links."""

import subprocess
from pathlib import Path

import pytest

from tests.support.init_directories import init
from yakt.ops.directory import templates

ROOT = Path(__file__).parents[1]
ORIGINALS = {
    "tools/chart/alerts.yml": "tools/alerts.yml",
    "yakt/ops/setup/alerts.yml": "tools/alerts.yml",
    "tools/create-reserves.sh": "yakt/ops/directory/create-reserves.sh",
    "tools/yakt.service": "yakt/ops/setup/yakt.service",
}
"""The package and the chart must each contain their files, and users find them in tools/."""


@pytest.mark.parametrize(("copy", "original"), ORIGINALS.items())
def test_a_copy_equals_its_original(copy, original, rewrite):
    content = (ROOT / original).read_bytes()
    if rewrite:
        (ROOT / copy).write_bytes(content)
    assert (ROOT / copy).read_bytes() == content, f"edit {original}, and run this test with --rewrite"


@pytest.mark.external
def test_a_checkout_with_the_settings_of_windows_has_the_same_bytes(tmp_path):
    if not (ROOT / ".git").exists():
        pytest.skip("a git repository is needed")
    for name, settings in (("linux", ("false", "true")), ("windows", ("true", "false"))):
        options = ["-c", f"core.autocrlf={settings[0]}", "-c", f"core.symlinks={settings[1]}"]
        subprocess.run(
            ["git", *options, "checkout-index", "--all", f"--prefix={tmp_path / name}/"], cwd=ROOT, check=True
        )

    assert (tmp_path / "windows/tools/yakt").read_bytes().startswith(b"#!/bin/sh\n")
    assert subprocess.run(["diff", "-rq", "linux", "windows"], cwd=tmp_path).returncode == 0


@pytest.mark.slow
def test_an_update_replaces_the_alerts_that_came_from_a_clone_without_links(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    alerts = Path("cluster/admin/alerts.yml")
    link = "../../../tools/chart/alerts.yml"
    packaged = templates._packaged
    with monkeypatch.context() as patch:
        patch.setattr(templates, "_packaged", lambda name: link if name == alerts.name else packaged(name))
        init("--hosts n1 --brokers b1 --release-version 4.2")
    assert alerts.read_text() == link

    init("--update")
    assert alerts.read_text() == (ROOT / "tools/alerts.yml").read_text()
