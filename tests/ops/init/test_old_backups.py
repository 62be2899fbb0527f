"""An administrator's directory from a backup: which commands refuse it, and how the user goes on."""

import json
import re
import shutil
import subprocess
from contextlib import chdir
from pathlib import Path

import pytest

from tests.support import manual
from tests.support.init_directories import (
    ADMIN,
    CLUSTER,
    STAGES,
    check_files_agree,
    expire,
    files,
    init,
    is_trusted,
    names,
    yakt,
)
from tests.support.init_fixtures import copy_cluster
from yakt.ops.directory import disk
from yakt.ops.directory.paths import RECORD

pytestmark = pytest.mark.slow
NODES = {1: "n1", 2: "n2", 3: "n3"}
RENEW = "certs renew cluster/admin"
ADD = "certs add cluster/admin 4=n4"


@pytest.fixture(scope="module")
def history(first_day, tmp_path_factory):
    """A directory with the whole cluster as it was before a rotation (`none`) and after each stage."""
    with chdir(tmp_path_factory.mktemp("history")):
        copy_cluster(first_day)
        shutil.copytree(CLUSTER, "none")
        for stage in STAGES:
            init(f"--rotate-ca {stage}")
            shutil.copytree(CLUSTER, stage)
        return Path.cwd()


@pytest.fixture
def start_at(history, tmp_path, monkeypatch):
    """Make `cluster` the directory of a stage, perhaps with the `admin` of another."""
    monkeypatch.chdir(tmp_path)

    def start(stage, admin=None):
        shutil.copytree(history / stage, CLUSTER)
        if admin is not None:
            restore(history / admin / "admin")

    return start


def restore(backup):
    shutil.rmtree(ADMIN)
    shutil.copytree(backup, ADMIN)


def advice_of_manual():
    [script] = manual.scripts("certificates.md", "If `cluster/admin` is lost")
    return script.removeprefix("yakt ").strip()


@pytest.mark.parametrize("backup", ["none", "trust", "issue"])
@pytest.mark.parametrize("has_manifest", [True, False])
def test_yakt_certs_refuses_a_backup_from_before_the_end_of_a_rotation(start_at, backup, has_manifest):
    start_at("finish", admin=backup)
    if not has_manifest:
        (ADMIN / "init.toml").write_text("[")
    before = files()
    for command in (RENEW, ADD):
        assert "has a newer CA" in yakt(command, status=1)
    assert files() == before


def test_both_ways_out_of_that_refusal_keep_the_old_key_locked_out(start_at, history):
    start_at("finish", admin="none")
    said = yakt(RENEW, status=1)
    assert "restore a newer backup of admin, or move that directory away and replace the CA" in said
    restore(history / "finish/admin")
    yakt(RENEW)
    check_files_agree(NODES)

    restore(history / "none/admin")
    ADMIN.rename("away")
    yakt(re.search("`yakt (.+)`", said)[1].replace("DIR", "cluster"))
    assert not any(is_trusted("away/admin.pem", trusted) for trusted in CLUSTER.rglob("ca.pem"))
    init("--rotate-ca issue")
    yakt(RENEW)
    check_files_agree(NODES)


@pytest.mark.parametrize("stage", STAGES)
def test_yakt_certs_works_in_each_stage_of_a_rotation_even_without_init_toml(start_at, stage):
    start_at(stage)
    yakt(ADD)
    (ADMIN / "init.toml").write_text("[")
    assert "node1.pem: valid for 365 days" in yakt(RENEW)


def test_an_unrelated_ca_and_that_of_a_stale_host_stop_no_renewal(start_at, history):
    start_at("finish")
    shutil.copy(history / "none/b2/ca.pem", CLUSTER / "b2")
    yakt("certs new cluster/other --user ann")
    (ADMIN / "init.toml").write_text("[")
    assert "node1.pem: valid for 365 days" in yakt(RENEW)
    assert "ann.pem: valid for 365 days" in yakt("certs renew cluster/other")


def test_an_admin_directory_on_its_own_is_renewed(start_at):
    start_at("finish")
    ADMIN.rename("admin")
    (Path("admin") / "init.toml").unlink()
    assert "node1.pem: valid for 365 days" in yakt("certs renew admin")


def test_a_host_directory_that_cannot_be_read_stops_no_renewal(start_at, monkeypatch):
    start_at("finish")
    read = disk.read

    def read_unless_of_b2(path):
        if path.parent.name == "b2":
            raise PermissionError(13, "Permission denied", str(path))
        return read(path)

    monkeypatch.setattr(disk, "read", read_unless_of_b2)
    assert re.search("node1.pem: valid for 365 days.*Permission denied", yakt(RENEW))


def test_a_copy_that_has_pulled_a_rotation_without_digests_can_neither_renew_nor_rotate(start_at, history):
    start_at("none")
    shutil.copy(history / "finish/admin/init.toml", ADMIN)
    before = files()
    for command in (RENEW, ADD, "init cluster --rotate-ca trust"):
        assert "copy the whole directory" in yakt(command, status=1)
    assert files() == before


@pytest.mark.parametrize("has_digests", [True, False])
def test_a_rotation_replaces_lost_keys_although_a_removed_node_has_an_older_ca(start_at, history, has_digests):
    start_at("finish")
    (CLUSTER / "a").mkdir()
    (CLUSTER / "a/removed-node9").touch()
    shutil.copy(history / "none/n1/ca.pem", CLUSTER / "a")
    for path in (*ADMIN.rglob("*.pem"), *ADMIN.rglob("*.key"), *([] if has_digests else [ADMIN / ".authorities"])):
        path.unlink()
    init("--rotate-ca trust")
    assert not is_trusted(history / "none/admin/admin.pem", ADMIN / "ca.pem")


@pytest.mark.parametrize(
    ("accepted", "passes"), [("*/admin.pem", True), ("*.pem", False), ("*/old-admin.pem", False), ("nothing", False)]
)
def test_the_last_stage_waits_until_a_broker_accepts_the_new_key_and_only_that(history, accepted, passes):
    steps = json.loads((history / "finish" / RECORD).read_text())["steps"]
    [probe] = [line for line in steps.splitlines() if "s_client" in line and "b2:" in line]
    broker = f'openssl() {{ case "$*" in {accepted}) true;; *) false;; esac; }}; sleep() {{ exit 1; }}'
    assert (subprocess.run(["sh", "-c", f"{broker}; {probe}"], check=False).returncode == 0) == passes


@pytest.mark.usefixtures("in_cluster")
def test_the_manuals_command_after_a_restore_keeps_all_that_has_happened_since_the_backup():
    expire("broker12")
    shutil.copytree(ADMIN, "backup")
    for options in ("--renew", "--move-node n3 n4", "--add-brokers b4 --add-clients mail"):
        init(options)
    yakt("certs add cluster/admin 1=n1,n1.example")
    restore("backup")

    said = yakt(advice_of_manual())
    assert "have expired:" not in said
    assert re.search(r"\(n1, n2, n4\).*\(n1, b2, b3, b4\).* roll .*application mail", said)
    check_files_agree({1: "n1", 2: "n2", 4: "n4"})
    assert names("n1/node1.pem") == {"n1", "n1.example"}
    assert is_trusted(CLUSTER / "clients/mail/mail.pem", CLUSTER / "b4/ca.pem")
    assert init("--update").startswith("No file has changed")
