"""The script that creates the reserves, on small volumes in a mount namespace of its own."""

import os
import shlex

import pytest

from tests.machines import host
from tests.support import manual
from tests.support.init_directories import CLUSTER, edit, init
from tests.support.releases import SOURCES
from yakt.storage.format import RESERVE, UNFINISHED_RESERVE

pytestmark = pytest.mark.external
MIB = 1 << 20
SCRIPT = SOURCES / "tools/create-reserves.sh"


def create_reserves(directories, script=SCRIPT):
    return shlex.join(["sh", str(script), *directories])


@pytest.fixture
def files_after(tmp_path):
    """Run commands beside the volumes `a` and `b` of 100 and 200 MiB. Returns the allocated bytes of each file."""
    if os.geteuid() != 0 or host.run("unshare", "--mount", "true", check=False):
        pytest.skip("volumes need root, and the permission to create namespaces")

    def run(*commands):
        script = [
            "mount -t tmpfs run /run; mount -t tmpfs -o size=1m top $PWD; cd $PWD; mkdir a b",
            "mount -t tmpfs -o size=100m tmpfs a; mount -t tmpfs -o size=200m tmpfs b",
            *commands,
            r"echo FILES; find . -type f ! -name filler -printf '%b %P\n'",
        ]
        printed = host.run("unshare", "--mount", "sh", "-ec", "\n".join(script), cwd=tmp_path)
        files = [line.split(" ", 1) for line in printed.split("FILES\n")[1].splitlines()]
        return {name: int(blocks) * 512 for blocks, name in files}

    return run


def test_each_volume_gets_one_reserve_however_its_directories_are_reached(files_after):
    found = files_after(
        "mkdir a/node a/bound b/linked bound; mount --bind a/bound bound; ln -s b/linked link",
        create_reserves(["a/node"]),
        create_reserves(["a", "a/not/yet", "bound", "link"]),
    )
    assert found == {"a/yakt-reserve": MIB, "b/yakt-reserve": 2 * MIB}


def test_runs_at_the_same_time_do_not_disturb_each_other(files_after):
    runs = [f"({create_reserves(['a'])} || echo failed) >> said 2>&1 &"] * 8
    assert files_after(*runs, "wait") == {"a/yakt-reserve": MIB, "said": 0}


@pytest.mark.parametrize(("free", "expected"), [(4 * MIB, {"a/yakt-reserve": MIB}), (4 * MIB - 4096, {}), (0, {})])
def test_a_reserve_needs_four_times_its_size(files_after, free, expected):
    found = files_after(f"fallocate -l {100 * MIB - free} a/filler", create_reserves(["a", "b"]))
    assert found == expected | {"b/yakt-reserve": 2 * MIB}


def test_a_reserve_has_at_most_a_gibibyte(files_after):
    print_arguments = "ln -s /bin/echo fallocate; PATH=$PWD:$PATH"
    check = "grep -w 1073741824 a/yakt-reserve"
    assert files_after("mount -o remount,size=20t a", print_arguments, create_reserves(["a"]), check)


@pytest.mark.parametrize("obstacle", ["ulimit -c 0; ulimit -f 8", "mount -o remount,ro a"])
def test_a_failed_allocation_leaves_no_file(files_after, obstacle):
    assert files_after(obstacle, create_reserves(["a"])) == {}


@pytest.mark.parametrize("leave", ["echo part >", "ln -s ../victim"])
def test_an_unfinished_reserve_is_replaced(files_after, leave):
    assert files_after(f"{leave} a/yakt-reserve.new", create_reserves(["a"])) == {"a/yakt-reserve": MIB}


def test_paths_stay_text(files_after):
    name = '-it\'s "$(touch x)" * \\n %s é'
    mount = f"mount --mkdir --bind a ./{shlex.quote(name)}; umount a"
    assert files_after(mount, create_reserves([f"{name}/data", name])) == {f"{name}/yakt-reserve": MIB}


def test_the_manuals_command_runs_the_script_from_standard_input(files_after):
    [command] = manual.scripts("full-disks.md", "The reserve")
    on_host = command.removeprefix("ssh HOST sudo ").replace("cluster/HOST", str(SCRIPT.parent))
    assert files_after(on_host.replace("DIRECTORIES", "a b")) == {f"a/{RESERVE}": MIB, f"b/{RESERVE}": 2 * MIB}


def test_the_script_has_the_names_that_nodes_ignore_in_their_directories():
    assert f"RESERVE={RESERVE}\nUNFINISHED={UNFINISHED_RESERVE}\n" in SCRIPT.read_text()


def test_a_run_without_directories_says_what_to_give():
    assert "log directories as arguments" in host.run("sh", SCRIPT, check=False)


@pytest.mark.usefixtures("in_cluster")
def test_added_and_moved_servers_get_reserves_for_their_own_directories():
    for name in ("n1", "b2", "b3"):
        with open(CLUSTER / name / "server.properties", "a") as file:
            file.write("log.dirs=/my disk,relative\n")
    for_broker = create_reserves(["/my disk", "/var/lib/kafka/relative"], SCRIPT.name)

    added = init("--add-brokers b4")
    assert added.index(for_broker) < added.index("kafka-server-start") < added.index("check --bootstrap-server n1:")
    edit("admin/init.toml", "13@b3", "13@b5")
    assert for_broker in init("--update")
    assert create_reserves(["/var/lib/yakt/data/node4"], SCRIPT.name) in init("--move-node n3 n4")
    for name in ("b4", "b5", "n4"):
        assert (CLUSTER / name / SCRIPT.name).read_text() == SCRIPT.read_text()
