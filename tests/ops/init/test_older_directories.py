"""Directories that the real code of 0.8.0 has written and changed."""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.init_directories import (
    ADMIN,
    CLUSTER,
    check_files_agree,
    edit,
    files,
    init,
    is_trusted,
    node,
    rotate,
    wait_until_a_new_ca_is_newer_than,
    yakt,
)
from tests.support.releases import check_out, run_release
from yakt.storage.properties import read_properties

pytestmark = [
    pytest.mark.external,
    pytest.mark.processes,
    pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed"),
]


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    return check_out("1699d8d2", tmp_path_factory.mktemp("0.8.0"))


@pytest.fixture
def old(sources, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return lambda line: subprocess.run(run_release(sources, *shlex.split(line)), check=True)


@pytest.mark.parametrize("prefix", ["n", pytest.param("127.0.0.", marks=pytest.mark.before_release)])
def test_all_that_was_added_is_maintained_and_a_rollback_works(old, prefix):
    hosts = {number: f"{prefix}{number}" for number in range(1, 5)}
    old(f"init earlier --hosts {prefix}1,{prefix}2,{prefix}3 --brokers {prefix}1 --release-version 4.2")
    old(f"example-config earlier/{prefix}4 --join earlier/{prefix}1/node.toml --id 4 --host {prefix}4")
    if prefix != "n":  # --join leaves this to the user while a cluster on this machine has never run.
        old(f"example-config --update earlier/{prefix}1/node.toml --voters 4@{prefix}4:7101")
    Path("earlier").rename(CLUSTER)
    old(f"init cluster --add-brokers {prefix}7,{prefix}8 --add-clients shop,shop.eu")
    old(f"certs add cluster/admin 4={prefix}4 --user ann")
    old("certs renew cluster/admin")

    said = init("--update")
    assert "let shop read and write the topics of shop.eu" in said
    assert "scram set live-page" in said
    assert "Your edits" not in said
    check_files_agree(hosts)
    assert {Path(name).name for name, data in files().items() if b"/earlier/" in data} <= {"node4.toml"}
    assert read_properties(CLUSTER / f"{prefix}8/server.properties")["offsets.topic.replication.factor"] == "3"
    if prefix == "n":
        assert b"YAKT_MACHINE_DIR" in files()["n1/yakt.service"]
    else:
        assert node(hosts[4]).node.data == CLUSTER.absolute() / "127.0.0.1/data/node4"
    assert init("--update").startswith("No file has changed")

    old(f"init cluster --add-brokers {prefix}9")
    rotate()
    check_files_agree(hosts)
    assert is_trusted(ADMIN / "ann.pem", ADMIN / "ca.pem")


def test_a_move_by_hand_is_completed_and_an_edited_unit_stays(old):
    old("init cluster --hosts n1,n2,n3 --brokers b1 --release-version 4.2")
    for host in ("n1", "n2", "n3"):
        edit(f"{host}/node.toml", "n3:7101", "n9:7101")
    edit("n1/yakt.service", "65536", "70000")
    assert "Merge n1/yakt.service.new" in init("--update")
    assert b"70000" in files()["n1/yakt.service"]
    check_files_agree({1: "n1", 2: "n2", 3: "n9"})
    (CLUSTER / "n1/yakt.service.new").unlink()
    assert init("--update") == "No file has changed in cluster."


def test_a_loopback_cluster_follows_its_directory(old):
    old("""init "it's é" --hosts 127.0.0.1 --brokers 127.0.0.1 --release-version 4.2""")
    Path("it's é").rename("second")
    yakt("init second --update")
    Path("second").rename(CLUSTER)
    assert "The directory has moved" in init("--update")
    assert [name for name, data in files().items() if b"/it'" in data or b"/second/" in data] == []
    check_files_agree({1: "127.0.0.1"})


def test_brokers_keep_their_ids_if_their_list_was_edited(old):
    old("init cluster --hosts n1 --brokers b1,b2,b3 --release-version 4.2")
    old("init cluster --add-brokers b4")
    shutil.rmtree(CLUSTER / "b1")
    edit("admin/init.toml", "b1,b2,b3", "b2,b3,b4")
    yakt("certs add cluster/admin --user ann")
    assert "Your edits" not in init("--renew")
    assert '["12@b2", "13@b3", "14@b4"]' in (ADMIN / "init.toml").read_text()
    check_files_agree({1: "n1"})


@pytest.mark.before_release
def test_yakt_certs_renews_after_a_rotation_by_hand_but_not_with_the_replaced_ca(old):
    old("init cluster --hosts n1 --brokers b1 --release-version 4.2")
    ADMIN.rename("backup")
    wait_until_a_new_ca_is_newer_than(Path("backup/ca.pem"))
    old("certs new cluster/admin 1=n1 --broker 11=b1 --user admin --user prometheus")
    (ADMIN / "init.toml").write_text("[")
    assert "node1.pem: valid for 365 days" in yakt("certs renew cluster/admin")
    shutil.copy("backup/init.toml", ADMIN)
    yakt("certs renew cluster/admin")

    shutil.copytree("backup", ADMIN, dirs_exist_ok=True)
    assert "has a newer CA" in yakt("certs renew cluster/admin", status=1)
