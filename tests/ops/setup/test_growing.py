"""Whoever grows a cluster with `yakt example-config --join` ends with no file that lets a minority found another."""

import pytest

from yakt.cli import main
from yakt.config.file import load_config


def named(file):
    return [voter.id for voter in load_config(file).cluster.voters]


def join(directory, node, *more):
    assert (
        main(["example-config", str(directory), "--join", str(directory / "node1.toml"), "--id", str(node), *more]) == 0
    )


def test_no_file_names_a_minority_while_one_node_becomes_seven(tmp_path, capsys):
    assert main(["example-config", str(tmp_path), "--hosts", "n1.example"]) == 0
    sizes = []
    for node in range(2, 8):
        join(tmp_path, node, "--host", f"n{node}.example")
        files = sorted(tmp_path.iterdir())
        assert main(["check-config", *map(str, files)]) == 0
        sizes.append(len(named(files[0])))
    assert sizes == [2, 3, 3, 3, 6, 6]
    addresses = {one.id: one.address for one in load_config(tmp_path / "node1.toml").cluster.voters}
    assert str(addresses[5]) == "n5.example:7101"
    assert (
        "node1.toml: changed; its node needs no restart. If it is a copy, install it on n1.example"
        in capsys.readouterr().out
    )


def test_the_file_of_a_cluster_that_has_not_begun_stays_so_that_its_node_can_begin_alone(tmp_path, capsys):
    assert main(["example-config", str(tmp_path), "--nodes", "1"]) == 0
    join(tmp_path, 2)
    assert named(tmp_path / "node1.toml") == [1]
    assert "yakt example-config --update FILE --voters 2@127.0.0.1:7102" in capsys.readouterr().out
    log = load_config(tmp_path / "node1.toml").node.data / "__cluster_metadata-0"
    log.mkdir(parents=True)
    (log / "00000000000000000000.log").write_bytes(b"records")
    join(tmp_path, 3)
    assert [named(tmp_path / f"node{node}.toml") for node in (1, 2, 3)] == [[1, 2, 3]] * 3


@pytest.mark.parametrize(
    "voters",
    [
        'voters = [{ id = 1, address = "[::1]:7101" }]  # ours',
        'voters=[\r\n  { id = 1, address = "[::1]:7101" }  # the first, {or} so ]\r\n]  # ours',
        'voters = [\n  { id = 1, address = "[::1]:7101" },\n  # ours\n]',
    ],
)
def test_update_keeps_all_else(tmp_path, voters):
    file = tmp_path / "node.toml"
    rest = '[node]\nid = 1\ndata = "data"\n[peer]\nlisten = "[::1]:7101"\n[line]\nlisten = "[::1]:7201"\n'
    file.write_bytes(f'[cluster]\nid = "demo"\n{voters}\n{rest}'.encode())
    for _ in range(2):
        assert main(["example-config", "--update", str(file), "--voters", "3@n3:7101,1@moved:7101,2@[::2]:7101"]) == 0
    assert [str(voter.address) for voter in load_config(file).cluster.voters] == ["[::1]:7101", "[::2]:7101", "n3:7101"]
    assert "# ours" in file.read_text()


@pytest.mark.parametrize(
    "words", [["--voters", "2@a:1"], ["--update", "node.toml"], ["x", "--update", "f", "--voters", "2@a:1"]]
)
def test_update_and_voters_go_together(words, capsys):
    assert main(["example-config", *words]) == 1
    assert "--update and --voters go together" in capsys.readouterr().err
