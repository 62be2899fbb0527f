"""The replication factor of a small cluster rises with its brokers, and an upgrade changes no broker's min ISR."""

import shutil
import subprocess
import tomllib

import pytest

from tests.support.init_directories import ADMIN, CLUSTER, edit, files, init
from tests.support.releases import check_out, run_release
from yakt.storage.properties import read_properties

pytestmark = [pytest.mark.slow, pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed")]
NODES = ("n1", "n2", "n3")
FACTORS = ("default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor")
WITH_FIXED_FACTORS = "282c3a05"
"""The last release whose factors stayed those of the first brokers, and which wrote no line for one broker."""


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def old_init(tmp_path_factory):
    sources = check_out(WITH_FIXED_FACTORS, tmp_path_factory.mktemp("release"))
    return lambda options: subprocess.run(run_release(sources, "init", "cluster", *options.split()), check=True)


def first_options(brokers):
    return f"--hosts {','.join(NODES)} --brokers {brokers} --release-version 4.2"


def factor_of_nodes():
    tables = [tomllib.loads((CLUSTER / host / "node.toml").read_text())["controller"] for host in NODES]
    [factor] = {table.get("default_replication") for table in tables}
    return factor


def properties(host):
    return read_properties(CLUSTER / host / "server.properties")


def factors_of_broker(host):
    return {int(properties(host)[key]) for key in FACTORS}


def changed_settings(before):
    """The settings files of existing servers that differ from `before`."""
    after = files()
    return {
        name for name in before if name.endswith(("node.toml", "server.properties")) and after[name] != before[name]
    }


def test_added_brokers_raise_the_factor_up_to_three_and_only_the_nodes_restart():
    init(first_options("b1"))
    assert factor_of_nodes() == 1
    for count in (2, 3):
        before = files()
        said = init(f"--add-brokers b{count}")
        assert factor_of_nodes() == count
        assert factors_of_broker(f"b{count}") == {count}
        assert changed_settings(before) == {f"{host}/node.toml" for host in NODES}

        # With the higher factor, the nodes would refuse new topics until the new broker has registered.
        assert said.index("kafka-storage.sh format") < said.index("ssh n1 sudo systemctl restart yakt")
        assert "has changed" not in said

    before = files()
    assert "No other server needs a restart" in init("--add-brokers b4")
    assert changed_settings(before) == set()


def test_the_advised_update_raises_the_factors_of_the_first_brokers_although_their_files_are_edited():
    init(first_options("b1,b2"))
    edit("b1/server.properties", "process.roles", "log.retention.hours=1000\nprocess.roles")
    assert "run `yakt init DIR --update`" in init("--add-brokers b3")
    assert factors_of_broker("b1") == {2}
    assert "--except-unavoidable" in init("--update")
    assert factors_of_broker("b1") == factors_of_broker("b2") == {3}
    assert properties("b1")["transaction.state.log.min.isr"] == "2"
    assert init("--update") == "No file has changed in cluster."


def test_the_factor_rises_in_an_edited_file_and_a_factor_of_the_users_stays():
    init(first_options("b1"))
    edit("n1/node.toml", "default_replication = 1", "default_partitions = 7\ndefault_replication = 1")
    edit("n2/node.toml", "default_replication = 1", "default_replication = 2")
    said = init("--add-brokers b2,b3")
    assert "default_partitions = 7\ndefault_replication = 3" in (CLUSTER / "n1/node.toml").read_text()
    assert "default_replication = 2" in (CLUSTER / "n2/node.toml").read_text()
    assert "In n2/node.toml, set: default_replication = 3" in said


def test_a_new_application_changes_no_factor():
    init(first_options("b1"))
    before = files()
    init("--add-clients shop")
    assert changed_settings(before) == set()


def test_a_longer_list_of_first_brokers_raises_the_factor_with_a_warning():
    init(first_options("b1,b2"))
    edit("admin/init.toml", 'brokers = "b1,b2"', 'brokers = "b1,b2,b3"')
    assert "the replication factor 3 instead of 2. No topic can be created" in init("--update")


def test_a_cluster_that_has_replaced_its_only_broker_gets_one_replica_again():
    init(first_options("b1"))
    init("--add-brokers b2")
    for path in (CLUSTER / "b1/server.properties", *ADMIN.glob("broker11.*")):
        path.unlink()
    assert "lowers the replication factor of new topics from 2 to 1" in init("--update")
    assert factor_of_nodes() == 1


@pytest.mark.parametrize("has_record", [True, False])
def test_all_brokers_of_a_new_directory_have_min_isr_2_in_their_files(has_record):
    init(first_options("b1,b2,b3"))
    if not has_record:
        (ADMIN / ".init-record").unlink()
    init("--add-brokers b4")
    init("--update")
    assert [properties(f"b{number}")["min.insync.replicas"] for number in range(1, 5)] == ["2"] * 4


@pytest.mark.external
@pytest.mark.processes
@pytest.mark.parametrize("brokers", ["b1", "b1,b2", "b1,b2,b3"])
def test_an_update_of_an_older_directory_only_adds_the_line_that_one_broker_needs(old_init, brokers):
    old_init(first_options(brokers))
    before = files()
    said = init("--update")
    assert factor_of_nodes() == len(brokers.split(","))
    assert changed_settings(before) == ({f"{host}/node.toml" for host in NODES} if brokers == "b1" else set())
    assert "warning" not in said

    init("--add-brokers b9")
    assert "min.insync.replicas" not in properties("b9")


@pytest.mark.external
@pytest.mark.processes
@pytest.mark.parametrize("brokers", ["b1", "b1,b2"])
@pytest.mark.parametrize("adds_itself", [True, False])
def test_an_older_directory_that_grows_or_has_grown_gets_three_replicas(old_init, brokers, adds_itself):
    old_init(first_options(brokers))
    if adds_itself:
        said = init("--add-brokers b3,b4")
    else:
        old_init("--add-brokers b3,b4")
        said = init("--update")
    assert factor_of_nodes() == 3
    assert factors_of_broker("b3") == {3}
    assert "The length of" not in said
