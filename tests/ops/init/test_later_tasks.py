"""The tasks of `yakt init` after the first day."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.init_directories import (
    ADMIN,
    CLUSTER,
    STAGES,
    check_files_agree,
    edit,
    expire,
    files,
    init,
    is_trusted,
    node,
    refused,
    rotate,
    yakt,
)
from yakt.ops import certs

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("in_cluster")]
FIRST = {1: "n1", 2: "n2", 3: "n3"}
MOVED = {1: "n1", 2: "n2", 4: "n4"}


def keys(texts):
    return {key for text in texts for key in re.findall(rb"BEGIN PRIVATE KEY-----([^-]+)", text)}


def test_an_update_of_a_current_directory_changes_nothing():
    before = files()
    assert init("--update") == "No file has changed in cluster."
    assert files() == before


@pytest.mark.parametrize("command", ["init cluster --renew", "certs renew cluster/admin"])
def test_a_renewal_reaches_every_copy_and_restarts_only_brokers_and_applications(command):
    before = files()
    said = yakt(command)
    changed = {name for name, text in files().items() if text != before[name]} - {
        "admin/.init-record",
        "admin/.applied",
    }
    assert changed == {name for name in before if name.endswith(".pem") and not name.endswith("/ca.pem")}
    assert re.search(r"\(n1, n2, n3\).*--voter --server n3.*\(n1, b2, b3\).* roll .*application shop.*Prometheus", said)
    assert "restart yakt" not in said
    check_files_agree(FIRST)


def test_a_new_node_votes_before_the_old_one_leaves_which_stops_last():
    said = init("--move-node n3 n4")
    assert re.search(r"a\+rX.*enable --now.*--id 4.*--id 3 votes=false.*\(n1, n2\).* roll .*ssh n3 .*disable", said)
    assert init("--move-node n3 n4").startswith(said)
    check_files_agree(MOVED)


def test_no_id_is_used_twice():
    yakt("certs add cluster/admin --broker 5=b5")
    init("--add-nodes n4")
    init("--remove-nodes n4")
    shutil.rmtree(CLUSTER / "n4")
    init("--remove-nodes n3")
    init("--add-nodes n3,a,b,c,d,e")
    assert [node(host).node.id for host in ("n3", *"abcde")] == [6, 7, 8, 9, 10, 9001]
    assert "broker 14 on" in init("--add-brokers b4")


def test_a_broker_whose_files_were_deleted_is_forgotten():
    init("--add-brokers b4")
    shutil.rmtree(CLUSTER / "b4")
    assert "broker 15 on b4" in init("--add-brokers b4")
    assert len(files(CLUSTER / "b4")) == 4
    shutil.rmtree(CLUSTER / "b4")
    (ADMIN / "broker15.pem").unlink()
    assert "b4" not in init("--move-node n3 n4").split("roll")[0]


def test_edits_stay_and_a_new_node_inherits_them():
    for host in FIRST.values():
        edit(f"{host}/node.toml", '"User:all-brokers"]', '\n  "User:all-brokers",\n  "User:ann",\n]')
        edit(f"{host}/node.toml", "[kafka]\n", f'[kafka]\nadvertised = "{host}:7401"\n')
    edit("n1/node.toml", '"n2:7101" },', '"n2:7101" }, # in the cellar')
    edit("n2/node.toml", "\n", "\r\n")
    edit("b2/server.properties", "servers=n1:7401,", "servers = n1:7401,\\\n  ")
    edit("b2/server.properties", "node.id", "# café\nnum.io.threads=3\nnode.id")
    edit("admin/prometheus.yml", '7301"]\n', '7301"]\n  - job_name: x\n    static_configs:\n      - targets: ["x:1"]\n')
    (CLUSTER / "n1/node.toml").chmod(0o640)

    assert "Your edits" not in init("--move-node n3 n4")
    check_files_agree(MOVED)
    assert all("User:ann" in node(host).super_users for host in MOVED.values())
    assert b"# in the cellar" in files()["n1/node.toml"]
    assert b"# caf\xe9\nnum.io.threads=3" in files()["b2/server.properties"]
    assert (CLUSTER / "n1/node.toml").stat().st_mode & 0o777 == 0o640


def test_an_edit_that_is_in_the_way_is_reported_until_it_is_corrected():
    edit("b2/server.properties", "n1:7401,n2:7401,n3:7401", "quorum:7401")
    advice = "In b2/server.properties, set: controller.quorum.bootstrap.servers=n1:7401,n2:7401,n4:7401"
    said = init("--move-node n3 n4")
    assert said.index(advice) < said.index("(n1, b2, b3)")
    assert advice in init("--update")
    edit("b2/server.properties", "quorum:7401", advice.partition("=")[2])
    assert "Your edits" not in init("--update")


def test_a_later_release_of_kafka_needs_no_restart():
    assert "systemctl" not in init("--update --release-version 4.4")
    assert node("n2").cluster.release_version == "4.4"


def test_neighbouring_stages_of_a_rotation_trust_each_other_and_no_old_key_stays_in_use():
    yakt("certs add cluster/admin --user ann")
    first = shutil.copytree(CLUSTER, Path("first"))
    for stage in STAGES:
        before = shutil.copytree(CLUSTER, Path(stage))
        steps = init(f"--rotate-ca {stage}").partition("Take these steps")[2]
        assert "of their own: ann" in steps
        after = files()
        assert init(f"--rotate-ca {stage}").endswith(steps)
        assert files() == after
        assert is_trusted(before / "n2/node2.pem", CLUSTER / "b2/ca.pem")
        assert is_trusted(CLUSTER / "n2/node2.pem", before / "b2/ca.pem")
        init(f"--add-brokers {stage}")

    check_files_agree(FIRST)
    assert re.search("scram list.*token list.*acl list", steps)
    assert not any(is_trusted(first / "admin/admin.pem", trusted) for trusted in CLUSTER.rglob("ca.pem"))
    in_use = [text for name, text in files().items() if not name.startswith(("admin/retired/", "admin/rotation/"))]
    assert keys(files(first).values()).isdisjoint(keys(in_use))
    assert keys(files(first).values()) < keys(files().values())
    assert files(first)["admin/live-page.password"] not in in_use
    assert [path for path in CLUSTER.rglob("*") if path.stat().st_mode & 0o077] == [ADMIN / "ann.pem"]

    subprocess.run("git init -q && git add -A", shell=True, cwd=CLUSTER, check=True)
    tracked = subprocess.check_output(["git", "grep", "--cached", ""], cwd=CLUSTER)
    assert b"PRIVATE KEY" not in tracked
    assert files()["admin/live-page.password"].strip() not in tracked

    shutil.rmtree(ADMIN)
    shutil.copytree(first / "admin", ADMIN)
    assert "has a newer CA" in refused("--renew")


def test_no_stage_can_be_skipped():
    for stage, too_early in (("trust", "issue"), ("issue", "finish"), ("finish", "trust")):
        assert f"--rotate-ca {stage}" in refused(f"--rotate-ca {too_early}")
        init(f"--rotate-ca {stage}")


def test_the_users_own_certificates_survive_a_rotation():
    own = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=corp -keyout node2.key -out node2.pem"
    subprocess.run(f"{own}; cat node2.pem >>ca.pem", shell=True, cwd=CLUSTER / "n2", check=True, capture_output=True)
    before = files(CLUSTER / "n2")
    assert re.search("n2/node2.pem is from another CA.*Another CA remains in n2/ca.pem", rotate()[-1])
    assert files(CLUSTER / "n2") == before | {"ca.pem": files()["admin/ca.pem"] + before["node2.pem"]}


@pytest.mark.parametrize(
    ("damage", "said"),
    [
        (lambda: expire("ca"), "has expired"),
        pytest.param((ADMIN / "ca.key").unlink, "ca.key is missing", marks=pytest.mark.before_release),
        (lambda: shutil.copy(ADMIN / "node1.key", ADMIN / "node2.key"), "node2.key: is not the key"),
        (lambda: shutil.rmtree(ADMIN), "--rotate-ca trust"),
    ],
)
def test_a_rotation_cures_what_stops_the_other_tasks(damage, said):
    init("--move-node n3 n4")
    damage()
    assert said in refused("--renew")
    assert said in refused("--add-nodes n5")
    assert (" roll cluster" in rotate()[1]) == (said != "has expired")
    check_files_agree(MOVED)
    assert files()["b2/ca.pem"].count(b"BEGIN") == 1


def test_brokers_restart_without_a_roll_only_if_their_newest_certificates_have_expired():
    for broker_id, host in enumerate(("n1", "b2", "b3"), 11):
        expire(f"broker{broker_id}")
        shutil.copy(ADMIN / f"broker{broker_id}.pem", CLUSTER / host)
    shutil.copytree(CLUSTER, "expired", ignore=shutil.ignore_patterns("admin"))
    assert "ssh b2 sudo systemctl restart kafka" in init("--renew")
    shutil.copytree("expired", CLUSTER, dirs_exist_ok=True)
    assert " roll cluster" in init("--renew")


def test_a_manifest_that_is_cut_short_anywhere_is_refused():
    text = (ADMIN / "init.toml").read_text().rstrip()
    for end in (found.start() for found in re.finditer(r"\n|,|.$", text)):
        (ADMIN / "init.toml").write_text(text[:end])
        assert "init.toml" in refused("--update")


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("--add-nodes N1", "two servers"),
        ("--add-nodes 127.0.0.1", "loopback"),
        ("--add-nodes b2=a", "has a rack"),
        ("--add-nodes ''", "not a host"),
        ("--move-node n4 n4", "n4 has no node"),
        ("--remove-nodes n1,n2,n3", "no node would be left"),
        ("--renew --update", "one at a time"),
        ("--renew --days 0", "between 1 and"),
        ("--update --release-version 9.9", "not a supported release"),
        ("--add-clients shop.eu", "let shop read and write the topics of shop.eu"),
        ("--add-clients a.b,a", "let a read and write the topics of a.b"),
    ],
)
def test_a_bad_task_changes_nothing(options, said):
    assert said in refused(options)


def test_the_only_node_is_not_replaced_by_one_that_would_bootstrap():
    init("--remove-nodes n2,n3")
    assert "use --add-nodes" in refused("--move-node n1 n4")


def test_the_older_commands_add_a_whole_node():
    yakt("example-config cluster/n7 --join cluster/n2/node.toml --id 7 --host n7")
    assert files()["n7/node7.toml"] == files()["n7/node.toml"]
    yakt("certs add cluster/admin 7=n7,n7.example")
    check_files_agree(FIRST | {7: "n7"})
    assert "--move-node n3 n8" in yakt("certs add cluster/admin 3=n8", status=1)


def test_certs_renew_needs_only_a_valid_ca():
    (ADMIN / "node2.key").unlink()
    assert "node2.key is missing" in yakt("certs renew cluster/admin")
    assert files()["n1/node1.pem"] == files()["admin/node1.pem"]
    (ADMIN / "init.toml").write_text("[")
    assert "still have the old certificates" in yakt("certs renew cluster/admin")
    expire("ca")
    yakt("certs renew cluster/admin", status=1)


def test_no_backup_from_before_the_end_of_a_rotation_brings_the_old_ca_back():
    for stage in STAGES:
        shutil.copytree(ADMIN, stage)
        init(f"--rotate-ca {stage}")
    for backup in STAGES:
        shutil.rmtree(ADMIN)
        shutil.copytree(backup, ADMIN)
        assert "has a newer CA" in refused("--renew")
        assert "has a newer CA" in refused("--add-brokers n2")
    init("--rotate-ca finish")
    check_files_agree(FIRST)


def test_no_backup_from_before_a_move_brings_the_old_node_back():
    shutil.copytree(ADMIN, "backup")
    init("--move-node n3 n4")
    shutil.rmtree(ADMIN)
    shutil.copytree("backup", ADMIN)
    assert "Your edits" not in init("--update")
    check_files_agree(MOVED)

    init("--remove-nodes n1,n2")
    shutil.copy("backup/init.toml", ADMIN)
    assert "lists only nodes that were removed" in refused("--update")


def test_no_backup_from_before_a_renewal_brings_expired_certificates_back():
    for name in ("node1", "broker11", "broker12", "broker13", "shop"):
        expire(name)
    shutil.copytree(ADMIN, "backup")
    init("--renew")
    renewed = files()
    shutil.copytree("backup", ADMIN, dirs_exist_ok=True)
    assert "have expired" not in init("--update")
    for name in ("n1/node1.pem", "b2/broker12.pem", "clients/shop/shop.pem"):
        assert files()[name] == renewed[name]
    check_files_agree(FIRST)


def test_brokers_with_certificates_from_the_new_ca_are_rolled_although_the_old_one_has_expired():
    expire("ca")
    init("--rotate-ca trust")
    assert " roll cluster" not in init("--rotate-ca issue")
    assert " roll cluster" in init("--add-nodes n4")


def test_files_from_an_editor_for_windows_keep_their_settings_and_comments():
    edit("n1/node.toml", '"User:CN=admin"', '"User:CN=admin", "User:CN=ann"')
    comments = '# ask "ops" first\n# last'
    for path, encoding in ((CLUSTER / "n1/node.toml", "utf-8-sig"), (ADMIN / "init.toml", "utf-16")):
        path.write_text(path.read_text() + comments, encoding, newline="\r\n")
    init("--add-nodes n4")
    assert b"User:CN=ann" in files()["n4/node.toml"]
    assert comments in (ADMIN / "init.toml").read_text()


def test_an_invalid_file_of_a_node_is_named():
    edit("n1/node.toml", "[node]", "[node")
    assert "n1/node.toml is not valid" in init("--update")


def test_openssl_may_ask_for_the_passphrase_of_the_ca(monkeypatch):
    key = ADMIN / "ca.key"
    key.write_bytes(subprocess.check_output(["openssl", "pkey", "-in", key, "-aes128", "-passout", "pass:typed"]))
    run = certs._run_openssl

    def with_passphrase(*arguments):
        needs_it = any(str(argument).endswith("ca.key") for argument in arguments)
        return run(*arguments, *(["-passin", "pass:typed"] if needs_it else []))

    monkeypatch.setattr(certs, "_run_openssl", with_passphrase)
    init("--add-clients billing")
    assert is_trusted(ADMIN / "billing.pem", ADMIN / "ca.pem")


def test_a_rotation_that_starts_again_ends_the_trust_in_the_abandoned_ca_too():
    init("--rotate-ca trust")
    (ADMIN / "rotation/ca.key").unlink()
    assert "start again with --rotate-ca trust" in refused("--rotate-ca issue")
    rotate()
    assert {path.read_text().count("BEGIN") for path in CLUSTER.rglob("ca.pem")} == {1}
