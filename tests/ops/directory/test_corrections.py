"""No edit of `init.toml` is undone silently, and the command that each warning names does what the user meant."""

import re
import shutil

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, edit, files, init, node, yakt
from yakt.ops.directory.reading import read

pytestmark = pytest.mark.usefixtures("in_cluster")
MANIFEST = "admin/init.toml"


def servers():
    layout = read(CLUSTER.absolute()).layout
    return {server.id: str(server) for server in (*layout.nodes, *layout.brokers)}


def follow_advice(said):
    [options] = re.findall(r"`yakt init DIR (--(?:add|remove).*?)`", said)
    return init(options)


@pytest.mark.slow
def test_an_appended_broker_keeps_its_id_for_the_advised_command():
    edit(MANIFEST, '"13@b3"', '"13@b3", "14@b4"')
    said = init("--update")
    assert "lists broker 14 on b4, which has no files, so it is not added" in said
    assert "warning" not in follow_advice(said)
    assert servers()[14] == "b4"


@pytest.mark.slow
def test_the_advised_command_does_not_warn_of_the_edit_that_it_carries_out():
    edit(MANIFEST, '"13@b3"', '"13@b3", "14@b4"')
    assert "warning" not in init("--add-brokers b4")
    assert servers()[14] == "b4"


@pytest.mark.slow
@pytest.mark.parametrize("has_record", [True, False])
def test_the_id_of_a_decommissioned_broker_is_never_used_again(has_record):
    edit(MANIFEST, ', "13@b3"', "")
    assert "does not list broker 13 on b3, but b3/server.properties exists, so the broker stays" in init("--update")
    assert 13 in servers()

    shutil.rmtree(CLUSTER / "b3")
    for path in (*ADMIN.glob("broker13.*"), *([] if has_record else [ADMIN / ".init-record"])):
        path.unlink()
    assert "counts as decommissioned" in init("--update")
    assert "warning" not in init("--add-brokers b4")
    assert (13 in servers(), servers()[14]) == (False, "b4")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "words", "gone"),
    [
        (', "3@n3"', "", "does not list node 3 on n3", {3}),
        ('hosts = "n1,n2,n3"', 'hosts = "n1"', "`hosts` in admin/init.toml has no effect, and lacks n2, n3", {2, 3}),
    ],
)
def test_a_deleted_node_is_named_with_the_command_that_removes_it(old, new, words, gone):
    before = servers()
    edit(MANIFEST, old, new)
    said = init("--update")
    assert (words in said, said.count("warning"), servers()) == (True, 1, before)
    follow_advice(said)
    assert before.keys() - servers().keys() == gone


@pytest.mark.slow
def test_a_removed_node_and_its_id_do_not_come_back_silently():
    init("--remove-nodes n3")
    edit(MANIFEST, "removed_ids = [3]", "removed_ids = []")
    assert "Node 3 was removed, and no id is used twice" in init("--update")
    edit(MANIFEST, "removed_ids = [3]", "removed_ids = []")
    edit(MANIFEST, '"2@n2"', '"2@n2", "3@n3"')
    follow_advice(init("--update"))
    assert servers()[4] == "n3"


@pytest.mark.slow
def test_a_broker_that_is_deleted_with_its_entry_gets_no_advice():
    edit(MANIFEST, ', "13@b3"', "")
    for path in (CLUSTER / "b3/server.properties", *ADMIN.glob("broker13.*")):
        path.unlink()
    assert "warning" not in init("--update") + init("--update")


@pytest.mark.slow
def test_an_appended_node_gets_the_steps_of_a_new_node():
    edit("n1/node.toml", "default_replication", "default_partitions = 7\ndefault_replication")
    edit(MANIFEST, '"3@n3"', '"3@n3", "4@n4", "5@n5"')
    said = init("--update")
    assert ("quorum ensure --timeout 60s --id 5" in said, "restart yakt" in said, "`hosts`" in said) == (
        True,
        False,
        False,
    )
    assert node("n4").controller.default_partitions == 7

    edit(MANIFEST, '"5@n5"', '"5@n5", "6@n6"')
    assert "quorum ensure --timeout 60s --id 6" in init("--add-nodes n6")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "words", "result"),
    [
        ('hosts = "n1,n2,n3"', 'hosts = "n1,n2,n9"', "names n9, which `nodes` does not list", {4: "n9"}),
        ('brokers = "n1,b2,b3"', 'brokers = "n1,b2,b3,b4"', "names b4, which adds no broker", {14: "b4"}),
    ],
)
def test_a_host_in_a_list_without_effect_is_added_by_the_advised_command(old, new, words, result):
    edit(MANIFEST, old, new)
    said = init("--update")
    assert words in said
    assert "init.toml" not in follow_advice(said).partition("warning")[2]
    assert result.items() <= servers().items()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("13@b3", "23@b3", "that broker has had the id 13"),
        ("3@n3", "3@n9", "then run `yakt init DIR --move-node n3 n9`"),
        (
            'brokers = "n1,b2,b3"',
            'brokers = "n1,b2"',
            "has become shorter, but new topics keep the replication factor 3",
        ),
        ('brokers = "n1,b2,b3"', 'brokers = "n1,b2,b9"', "names b9, but broker 13 is on b3"),
        ('brokers = "n1,b2,b3"', 'brokers = "n1=a,b2=b,b3=c"', "gives b2 a rack, which has no effect"),
    ],
)
def test_an_edit_that_does_something_else_than_it_seems_is_named_and_can_be_taken_back(old, new, words):
    settings = {name: data for name, data in files().items() if name.endswith(("node.toml", "server.properties"))}
    edit(MANIFEST, old, new)
    assert words in init("--update")
    edit(MANIFEST, new, old)
    init("--update")
    assert settings.items() <= files().items()
    if "--move-node" in words:
        init("--move-node n3 n9")
        assert (node("n9").node.id, 3 in servers()) == (4, False)


@pytest.mark.slow
def test_several_edits_are_all_named_unless_this_run_carries_them_out():
    edit(MANIFEST, 'hosts = "n1,n2,n3"', 'hosts = "n1,n2=b,n3"')
    edit(MANIFEST, '"13@b3"', '"13@b3", "14@n4"')
    said = init("--add-nodes n4")
    assert ("gives n2 a rack" in said, "lists broker 14 on n4" in said) == (True, True)


@pytest.mark.slow
def test_a_list_from_before_a_move_is_corrected_aloud_and_the_advice_moves_the_broker_back():
    backup = {name: files()[f"admin/{name}"] for name in ("init.toml", ".init-record")}
    edit(MANIFEST, "13@b3", "13@b5")
    assert "warning" not in init("--update")
    for name, data in backup.items():
        (ADMIN / name).write_bytes(data)
    assert "lists broker 13 on b3, but that broker has moved to b5" in init("--update")
    edit(MANIFEST, "13@b5", "13@b3")
    init("--update")
    assert servers()[13] == "b3"


@pytest.mark.slow
def test_apply_names_an_entry_that_it_will_not_install(nodes):
    edit(MANIFEST, '"13@b3"', '"13@b3", "14@b4"')
    assert "warning: admin/init.toml lists broker 14 on b4" in yakt("apply cluster --dry-run")


@pytest.mark.slow
@pytest.mark.parametrize("patterns", [["b3"], ["b3", "admin/broker13.*"]], ids=["its directory", "all its files"])
def test_a_broker_whose_files_were_only_moved_aside_comes_back_with_its_id(patterns, tmp_path):
    moved = {path: tmp_path / path.name for pattern in patterns for path in CLUSTER.glob(pattern)}
    edit(MANIFEST, ', "13@b3"', "")
    for path, aside in moved.items():
        path.rename(aside)
    init("--update")

    edit(MANIFEST, '"12@b2"', '"12@b2", "13@b3"')
    for path, aside in moved.items():
        aside.rename(path)
    assert "warning" not in init("--update")
    assert servers()[13] == "b3"


@pytest.mark.slow
def test_the_entry_of_a_removed_broker_without_files_is_dropped_and_its_id_stays_used():
    edit(MANIFEST, ', "13@b3"', "")
    shutil.rmtree(CLUSTER / "b3")
    for path in ADMIN.glob("broker13.*"):
        path.unlink()
    init("--update")
    before = files()[MANIFEST]

    edit(MANIFEST, "12@b2", "13@b2")  # That broker could not use its disks with another id.
    assert "has or had the id 13" in init("--update", status=1)

    edit(MANIFEST, '"13@b2"', '"12@b2", "13@b3"')
    said = init("--update")
    assert "lists broker 13 on b3, which has no files" in said
    assert files()[MANIFEST] == before
    follow_advice(said)
    assert (servers()[14], 13 in servers()) == ("b3", False)
