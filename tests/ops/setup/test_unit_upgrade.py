"""The manual's upgrade installs the release's unit, and loses no edit. tests/machines runs it with pip and systemd."""

import subprocess

import pytest

from tests.support import manual
from tests.support.releases import SOURCES

NEW = (SOURCES / "tools/yakt.service").read_text()
OLD = NEW.replace("StateDirectory=yakt yakt-machine\n", "StateDirectory=yakt\n")
PACKAGED = "opt/yakt/lib/python3.11/site-packages/yakt/ops/setup/yakt.service"
INSTALLED = "etc/systemd/system/yakt.service"
SUDO = f'sudo() {{ case $1 in */python) cp new {PACKAGED};; install) "$@";; esac; }}\n'


@pytest.fixture
def upgrade(tmp_path):
    """Upgrades a machine below `tmp_path` that has the given unit. Returns its unit afterwards, and the output."""
    for path in (PACKAGED, INSTALLED):
        (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / PACKAGED).write_text(OLD)
    (tmp_path / "new").write_text(NEW)
    script = manual.scripts("without-init.md", "Upgrade by hand")[0].replace("/etc/", "etc/").replace("/opt/", "opt/")

    def run(unit):
        (tmp_path / INSTALLED).write_text(unit)
        output = subprocess.check_output(["sh", "-ec", SUDO + script], cwd=tmp_path, text=True)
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
