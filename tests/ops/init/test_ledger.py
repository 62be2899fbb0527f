"""What `yakt init` refuses and prints because of other copies of the directory, and because of `yakt apply`."""

import os
import re
import shutil
import subprocess

import pytest
from msgspec.structs import replace

from tests.support.init_directories import ADMIN, CLUSTER, edit, expire, files, init, refused, rotate, yakt
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory import ledger
from yakt.ops.directory.reading import read

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("in_cluster")]


def note_complete_run():
    directory = read(CLUSTER.absolute())
    ids = frozenset(server.id for server in goal_of(directory).servers)
    ledger.store(CLUSTER, replace(directory.ledger, with_data=ids, stage=goal_of(directory).stage))


@pytest.mark.external
def test_a_copy_that_has_pulled_a_rotation_from_git_cannot_bring_the_old_keys_back(tmp_path, monkeypatch):
    (tmp_path / "ssh").symlink_to(shutil.which("false"))  # Without the refusal, yakt apply would contact the hosts.
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    shutil.copytree(CLUSTER, "second")
    rotate()
    subprocess.run(
        "git init -q && git add . && git checkout-index -af --prefix=../second/", shell=True, cwd=CLUSTER, check=True
    )
    first = CLUSTER.rename("first")
    CLUSTER.with_name("second").rename(CLUSTER)

    before = files()
    for command in (
        "init cluster --renew",
        "init cluster --rotate-ca trust",
        "certs renew cluster/admin",
        "apply cluster",
    ):
        assert "copy the whole directory" in yakt(command, status=1)
    assert files() == before
    shutil.copytree(first, CLUSTER, dirs_exist_ok=True)
    init("--renew")


def test_a_rotation_that_has_recorded_no_digests_is_noticed_too():
    shutil.copytree(CLUSTER, "second")
    rotate()
    shutil.copy(ADMIN / "init.toml", "second/admin")
    (ADMIN / ".authorities").unlink()
    init("--renew")
    assert (ADMIN / ".authorities").read_text()

    shutil.rmtree(CLUSTER)
    CLUSTER.with_name("second").rename(CLUSTER)
    assert "copy the whole directory" in refused("--renew")
    (ADMIN / ".authorities").touch()
    init("--renew")


def test_the_next_stage_waits_until_all_hosts_have_the_last():
    note_complete_run()
    said = init("--rotate-ca trust")
    assert re.search("apply cluster.*application shop", said)
    assert " roll " not in said
    assert "first run `yakt apply DIR`" in refused("--rotate-ca issue")
    note_complete_run()
    init("--rotate-ca issue")
    assert "--rotate-ca issue" in refused("--rotate-ca finish")


def test_an_expired_ca_needs_no_run_between_its_first_stages():
    note_complete_run()
    expire("ca")
    init("--rotate-ca trust")
    assert re.search("stop kafka.*stop yakt.*apply cluster", init("--rotate-ca issue"))


def test_a_node_with_data_must_remain():
    note_complete_run()
    assert "apply cluster --wheel" in init("--add-nodes n4")
    assert "no node that has the metadata" in refused("--remove-nodes n1,n2,n3")
    note_complete_run()
    init("--remove-nodes n1,n2,n3")


def test_an_edit_gets_a_step_and_stays_known_after_its_file_is_replaced():
    edit("b2/server.properties", "node.id", "num.io.threads=3\nnode.id")
    edited = (CLUSTER / "b2/server.properties").read_text()
    assert re.search("You have edited b2/server.properties.* apply cluster", init("--update"))
    assert "You have edited b2/server.properties" in init("--add-clients mail")
    assert re.search(r"yakt-machine/node-4.cluster-id.*enable --now", init("--add-nodes n4"))
    assert ledger.load(CLUSTER).knows(edited)


def test_a_rotation_after_the_loss_of_admin_uses_the_key_of_a_broker():
    shutil.rmtree(ADMIN)
    init("--rotate-ca trust")
    assert read(CLUSTER.absolute()).login.name == "broker11.pem"
    init("--rotate-ca issue")
    assert read(CLUSTER.absolute()).login.name == "admin.pem"
    assert "b3:9092 -cert cluster/admin/rotation/old-admin.pem" in init("--rotate-ca finish")


def test_the_ledger_knows_the_keys_from_before_and_after_a_task():
    certificate = CLUSTER / "n2/node2.pem"
    (ADMIN / ".applied").unlink(missing_ok=True)
    before = certificate.read_text()
    init("--renew")
    assert [ledger.load(CLUSTER).knows(text) for text in (before, certificate.read_text(), "")] == [True, True, False]
