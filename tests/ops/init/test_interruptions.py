"""A run of `yakt init` can end at any point, or meet another."""

import errno
import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.support.init_directories import (
    CLUSTER,
    check_files_agree,
    edit,
    files,
    init,
    node,
    refused,
)
from yakt.ops.directory import disk
from yakt.ops.init import running

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("in_cluster")]


def restore(state):
    shutil.rmtree(CLUSTER)
    for name, data in state.items():
        (CLUSTER / name).parent.mkdir(parents=True, exist_ok=True)
        (CLUSTER / name).write_bytes(data)


def fill_disk_at(point, monkeypatch):
    """Fail one sync. The list gets the files of that moment, which is what kill -9 would leave."""
    syncs = iter(range(10_000))
    killed = []

    def sync(_handle):
        if next(syncs) == point:
            killed.append(files())
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", sync)
    return killed


@pytest.mark.parametrize(
    "options",
    [
        "--move-node n3 n4",
        *(
            pytest.param(options, marks=pytest.mark.before_release)
            for options in ("--rotate-ca issue", "--renew", "--add-brokers b4")
        ),
    ],
)
def test_a_run_that_ends_before_or_after_any_write_can_be_repeated(options, monkeypatch):
    init("--rotate-ca trust")
    before = files()
    restore(before)
    plan = running._plan
    plans = []

    def plan_once(*arguments, **keywords):
        """New keys are random, so all runs share one plan. No run may plan from half-changed files."""
        assert {name: data for name, data in files().items() if "unfinished" not in name} == before
        plans.append(plans[0] if plans else plan(*arguments, **keywords))
        return plans[0]

    syncs = []
    monkeypatch.setattr(running, "_plan", plan_once)
    monkeypatch.setattr(os, "fsync", syncs.append)
    steps = init(options)
    after = files()
    assert len(syncs) > len(plans[0].writes)

    for point in range(len(syncs) - 1):  # The last sync comes after the steps.
        restore(before)
        killed = fill_disk_at(point, monkeypatch)
        assert "No space left" in init(options, status=1)
        assert (init(options), files()) == (steps, after)
        restore(*killed)
        assert (init(options), files()) == (steps, after)


def test_an_interrupted_run_comes_before_another_task_and_overwrites_no_later_edit(monkeypatch):
    fill_disk_at(3, monkeypatch)
    init("--add-nodes n4", status=1)
    edit("n2/node.toml", "[node]", "[node] # mine")
    assert "n2/node.toml was edited" in refused("--add-nodes n4")
    (CLUSTER / "n2/node.toml").rename("mine")
    assert re.search("--id 4.*repeat this command", init("--renew", status=1))
    check_files_agree({1: "n1", 2: "n2", 3: "n3", 4: "n4"})


@pytest.mark.processes
def test_runs_at_the_same_time_take_turns():
    command = [sys.executable, "-m", "yakt", "init", "cluster", "--add-nodes"]
    with disk.locked(CLUSTER):
        runs = [subprocess.Popen([*command, host], stderr=subprocess.PIPE) for host in "ab"]
        said = [run.stderr.readline() for run in runs]
    for run in runs:
        run.communicate()
    assert all(line.startswith(b"Waiting") for line in said)
    added = dict(sorted((node(host).node.id, host) for host in "ab"))
    assert list(added) == [4, 5]
    check_files_agree({1: "n1", 2: "n2", 3: "n3"} | added)


@pytest.mark.parametrize("point", [1, 9])
def test_a_first_run_in_an_empty_directory_can_be_repeated(point, monkeypatch):
    restore({})
    CLUSTER.mkdir()
    options = "--hosts n1 --brokers n1 --release-version 4.2"
    killed = fill_disk_at(point, monkeypatch)
    init(options, status=1)
    restore(*killed)
    said = init(options)
    assert f"--cluster-id {node('n1').cluster.id}" in said
    check_files_agree({1: "n1"})
