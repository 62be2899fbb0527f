"""What a node's venv gets, from `yakt apply` and from the printed steps. The packages are tiny ones."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.install.packages import BROKEN, versions_in, write_python, write_wheel, write_yakt
from yakt import __version__
from yakt.ops.apply import releases, script_input
from yakt.ops.apply.facts import Found
from yakt.ops.apply.goal import Release
from yakt.ops.apply.wheels import read_wheels
from yakt.ops.init.steps.first_steps import INSTALL_WHEEL

pytestmark = [pytest.mark.processes, pytest.mark.slow]
rarer = pytest.mark.before_release


class Node:
    """Runs the scripts of a node's host as `yakt apply` does, with a directory for `/opt`."""

    def __init__(self, root):
        self.root = root
        self.venv = root / "opt/yakt"
        self.dist = root / "dist"
        self.output = ""
        (root / "opt").mkdir()

    def run(self, wheels, command):
        variables = f"SOFTWARE={self.venv} STAGE={self.root}/stage EXTRAS=http,shell SETTINGS=node.toml"
        functions = script_input._scripts("common", "inspect", "release")
        script = "\n".join(["set -e", variables, wheels.script_variables(), *functions, "sync() { :; }", command])
        done = subprocess.run(["sh"], input=script, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.output += done.stdout
        assert done.returncode == 0, done.stdout
        return lambda name: re.findall(rf"(?m)^fact {name} (.*)", done.stdout)

    def inspect(self, wheel):
        facts = self.run(read_wheels(wheel), "inspect_node")
        release = "".join(facts("release")).split()
        return Found(
            release=Release(*release) if release else None,
            replaced_packages=facts("replaced"),
            declined_packages=facts("declined"),
            unfit_wheels=facts("unfit"),
            lacks=facts("lacks"),
        )

    def plan(self, wheel):
        wanted = read_wheels(wheel).release
        found = self.inspect(wheel)
        return list(releases.describe_changes(wanted, found)) if releases.needs_other_venv(wanted, found) else []

    def apply(self, wheel):
        """Returns the plan. A second run must have nothing to do."""
        plan = self.plan(wheel)
        wheels = read_wheels(wheel)
        stage = self.root / "stage"
        shutil.rmtree(stage, ignore_errors=True)
        (stage / "wheels").mkdir(parents=True)
        (stage / "node.toml").touch()
        self.output = ""
        if not self.run(wheels, wheels.choose_command())("venv"):
            for path in (wheels.main, *wheels.dependencies):
                shutil.copy(path, stage / "wheels")
            self.run(wheels, wheels.build_command())
        self.venv.unlink(missing_ok=True)
        self.venv.symlink_to((stage / "venv").readlink())
        assert self.plan(wheel) == []
        return plan

    @property
    def versions(self):
        return versions_in(self.venv)

    @property
    def warnings(self):
        return re.findall("yakt: warning: (.*)", self.output)


@pytest.fixture
def node(tmp_path, index, pythons):
    return Node(tmp_path)


def test_newer_broken_releases_do_not_reach_a_new_node(node, index):
    index.publish("direct", "2.0", "indirect", code=BROKEN)
    index.publish("indirect", "2.0", code=BROKEN)
    assert node.apply(write_yakt(node.dist)) == ["YAKt 1.0"]
    assert (node.versions, node.warnings) == ("1.0 1.0", [])


def test_a_node_whose_index_lacks_a_pinned_version_says_so_and_keeps_the_other_pins(node, index):
    index.publish("direct", "2.0", "indirect", code=BROKEN)
    index.publish("indirect", "1.1")
    index.hide("indirect", "1.0")
    node.apply(write_yakt(node.dist))
    [warning] = node.warnings
    assert node.versions == "1.0 1.1"
    assert "indirect==1.0" in warning


@rarer
def test_a_wheel_without_pins_gets_the_ranges(node, index):
    index.publish("indirect", "2.0")
    node.apply(write_yakt(node.dist, constraints=""))
    assert (node.versions, node.warnings) == ("1.0 2.0", [])


def test_the_newest_wheel_beside_that_fits_counts_and_no_other(node, index):
    wheel = write_yakt(node.dist)
    node.apply(wheel)
    first = node.venv.readlink()
    write_wheel(node.dist, "indirect", "3.0", tag="cp27-cp27m-linux_i686")
    write_wheel(node.dist, "indirect", "4.0", python="<3")
    for unneeded in ("cryptography", "backport", "torch"):
        write_wheel(node.dist, unneeded, "1.0")
    assert node.plan(wheel) == []
    assert [name.split("-")[1] for name in node.inspect(wheel).unfit_wheels] == ["3.0", "4.0"]

    # The wheel of `direct`, which alone requires this package, is not there.
    fixes = [write_wheel(node.dist, "indirect", version) for version in ("1.9", "1.10")]
    index.publish("indirect", "2.0", code=BROKEN)
    assert node.apply(wheel) == ["indirect 1.10 instead of 1.0"]
    assert (node.versions, node.warnings) == ("1.0 1.10", [])

    for fix in fixes:
        fix.unlink()
    assert node.plan(wheel) == []
    write_wheel(node.dist, "indirect", "1.0")
    assert node.apply(wheel) == ["indirect 1.0 instead of 1.10 (an older version)"]
    assert node.venv.readlink() == first
    assert re.findall("fact lowered (.*)", node.output) == ["indirect 1.0 instead of 1.10"]


@rarer
def test_a_wheel_outside_the_range_causes_no_restart_and_the_next_one_counts(node):
    wheel = write_yakt(node.dist)
    node.apply(wheel)
    write_wheel(node.dist, "direct", "9.0", "indirect")
    assert node.plan(wheel) == []
    write_wheel(node.dist, "direct", "1.1", "indirect")
    write_wheel(node.dist, "indirect", "1.0")
    assert node.apply(wheel) == ["direct 1.1 instead of 1.0"]


@rarer
def test_a_wheel_whose_requirement_is_missing_is_reported_until_that_is_added(node):
    wheel = write_yakt(node.dist)
    write_wheel(node.dist, "indirect", "1.1", "missing")
    node.apply(wheel)
    assert node.versions == "1.0 1.0"
    assert node.inspect(wheel).declined_packages == ["indirect 1.1 instead of 1.0"]

    write_wheel(node.dist, "missing", "1.0")
    assert node.apply(wheel) == ["indirect 1.1 instead of 1.0"]
    assert node.versions == "1.0 1.1"


@rarer
def test_a_rollback_needs_no_index_even_beside_the_wheels_of_a_later_release(node, index):
    old = write_yakt(node.dist, "0.9", constraints="")
    node.apply(old)
    first = node.venv.readlink()
    write_wheel(node.dist, "direct", "1.1")
    assert node.apply(write_yakt(node.dist, "0.10"))[0] == "YAKt 0.10 instead of 0.9"

    write_wheel(node.dist, "direct", "1.1", "indirect")
    assert node.apply(old)[0] == "YAKt 0.9 instead of 0.10 (an older release)"
    assert node.venv.readlink() == first
    assert node.inspect(old).declined_packages == ["direct 1.1 instead of 1.0"]


@rarer
def test_a_venv_that_cannot_be_compared_is_not_taken_for_equal(node):
    wheel = write_yakt(node.dist)
    node.apply(wheel)
    [pip] = node.venv.glob("lib/*/site-packages/pip.pth")
    pip.unlink()
    write_wheel(node.dist, "indirect", "1.0")
    assert node.plan(wheel) == []
    write_wheel(node.dist, "indirect", "1.1")
    assert "could not be compared" in node.apply(wheel)[0]


def make_python3_old(pythons):
    write_python(pythons, "python3", lacks="tomllib")
    write_python(pythons, "python3.12", lacks="ensurepip")


def test_a_node_uses_a_python_with_venv_beside_an_older_python3(node, pythons):
    wheel = write_yakt(node.dist)
    make_python3_old(pythons)
    assert node.inspect(wheel).lacks == ["Python 3.11 or newer with venv"]

    write_python(pythons, "python3.11")
    assert node.inspect(wheel).lacks == []
    node.apply(wheel)
    assert (pythons / "log").read_text() == "python3.11\n"


def test_the_printed_step_finds_that_python_too_and_uses_the_pins_and_the_wheels_beside(node, index, pythons):
    make_python3_old(pythons)
    write_python(pythons, "python3.11")
    index.publish("direct", "2.0", "indirect", code=BROKEN)
    write_yakt(node.dist, __version__)
    write_wheel(node.dist, "indirect", "0.5")
    command = INSTALL_WHEEL.removeprefix("sudo ").replace("/opt/yakt", str(node.venv))
    subprocess.run(["sh", "-c", command], cwd=node.dist, check=True)
    assert Path(pythons, "log").read_text() == "python3.11\n"
    assert node.versions == "1.0 0.5"


@pytest.mark.parametrize(
    ("wanted", "installed", "words"),
    [
        ("0.10.0", "0.9.0", "YAKt 0.10.0 instead of 0.9.0"),
        ("0.9.0", "0.10.0", "YAKt 0.9.0 instead of 0.10.0 (an older release)"),
        ("1.0.0rc1", "1.0.0", "YAKt 1.0.0rc1 instead of 1.0.0 (an older release)"),
        ("1.0.0+fix2", "1.0.0", "YAKt 1.0.0+fix2 instead of 1.0.0"),
        ("0.10.0", "0.10.0", "YAKt 0.10.0 instead of 0.10.0 (another build of the same version)"),
    ],
)
def test_the_plan_names_both_releases(wanted, installed, words):
    assert list(releases.describe_changes(Release(wanted, "a"), Found(release=Release(installed, "b")))) == [words]
