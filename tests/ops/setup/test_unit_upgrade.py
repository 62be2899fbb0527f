"""The manual's upgrade installs the release's unit, and loses no edit. tests/machines runs it with pip and systemd."""

import subprocess

import pytest

from tests.support import manual
from tests.support.releases import SOURCES

NEW = (SOURCES / "tools/yakt.service").read_text()
OLD = NEW.replace("StateDirectory=yakt yakt-machine\n", "StateDirectory=yakt\n")
PACKAGED = "opt/yakt/lib/python3.11/site-packages/yakt/ops/setup/yakt.service"
INSTALLED = "etc/systemd/system/yakt.service"
SCRIPT = manual.scripts("without-init.md", "Upgrade by hand")[0].replace("/etc/", "etc/").replace("/opt/", "opt/")
SUDO = f'sudo() {{ case $1 in */python) cp new {PACKAGED};; install) "$@";; esac; }}\n'


@pytest.fixture
def upgrade(tmp_path):
    """Upgrades a machine below `tmp_path` that has the given unit. Returns its unit afterwards, and the output."""
    for path in (PACKAGED, INSTALLED):
        (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / PACKAGED).write_text(OLD)
    (tmp_path / "new").write_text(NEW)

    def run(unit):
        (tmp_path / INSTALLED).write_text(unit)
        output = subprocess.check_output(["sh", "-ec", SUDO + SCRIPT], cwd=tmp_path, text=True)
        return (tmp_path / INSTALLED).read_text(), output

    return run


@pytest.mark.parametrize("unit", [OLD, NEW], ids=["upgrade", "after a rollback"])
def test_an_edit_is_kept(upgrade, unit):
    edit = ("User=yakt", "User=kafka")
    assert upgrade(unit.replace(*edit)) == (NEW.replace(*edit), "")


def test_a_conflict_is_reported_and_changes_nothing_and_the_upgrade_can_be_repeated(upgrade):
    edited = OLD.replace("StateDirectory=yakt", "StateDirectory=other")
    unit, output = upgrade(edited)
    assert unit == edited
    assert "Resolve the conflicts" in output
    assert upgrade(OLD) == (NEW, "")


@pytest.mark.parametrize("is_accepted", [True, False])
def test_the_node_is_restarted_only_if_the_new_release_accepts_its_file(tmp_path, is_accepted):
    """A person's shell goes on after a failed command, so the script runs without `-e`."""
    sudo = f'sudo() {{ echo "$*"; case "$*" in *check-config*) return {0 if is_accepted else 5};; esac; }}\n'
    typed = subprocess.run(["sh", "-c", sudo + SCRIPT], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ("systemctl restart yakt" in typed.stdout) == is_accepted
