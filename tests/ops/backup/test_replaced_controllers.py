"""Restores whose voters are not those of the source, as when combined servers migrate and go back."""

from functools import partial

import pytest
import trio

from tests.ops.follow.scripted_controller import ScriptedController
from tests.support.kafka_directories import CLUSTER_ID, UUID, broker, controller, formatted, with_log
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.cli import main
from yakt.image.listener_names import listener_names
from yakt.ops.backup.backup_file import read_backup


def restore_node(tmp_path, node_id, *records, way=("--one-node",), cluster=CLUSTER_ID):
    """The image of a single node that was restored from a log with these records; None if the restore was refused."""
    source = with_log(tmp_path / "kafka", 1, *records)
    config = tmp_path / "node.toml"
    config.write_text(
        f'cluster = {{ id = "{cluster}", voters = [{{ id = {node_id}, address = "127.0.0.1:7101" }}] }}\n'
        f'node = {{ id = {node_id}, data = "{tmp_path}/node" }}\n'
    )
    status = main(["snapshot", "restore", str(source), "--config", str(config), *way])
    assert (tmp_path / "node").exists() is (status == 0)
    return None if status else read_backup(tmp_path / "node").image


@pytest.mark.parametrize("way", [(), ("--one-node",), ("--only-voter",)])
def test_only_the_controllers_that_stay_are_still_registered(tmp_path, way):
    image = restore_node(tmp_path, 2, controller(1), controller(2), controller(3), way=way)
    assert list(image.controllers.all_keys()) == [2]


def test_the_name_of_the_listener_outlives_all_controllers(tmp_path):
    image = restore_node(tmp_path, 7, controller(1, listener="CTRL"))
    assert (list(image.controllers.all_keys()), listener_names(image, 7)) == ([7], ("CTRL",))


def test_nobody_is_advised_to_make_a_combined_server_a_voter(tmp_path, capsys):
    assert not len(restore_node(tmp_path, 3001, controller(1), broker(1)).controllers)
    out, err = capsys.readouterr()
    assert "does not name" not in err
    assert "may still run" in err
    assert "as a broker only" in out


def test_a_node_with_the_id_of_a_broker_gets_a_warning(tmp_path, capsys):
    assert restore_node(tmp_path, 1, controller(1), broker(1)) is not None
    assert "gives nodes the ids of brokers (1)" in capsys.readouterr().err


async def test_combined_servers_that_still_run_are_restored_only_as_another_cluster(tmp_path, nursery, capsys):
    kafka = ScriptedController([(1, ""), (1, "a")], 2)
    [listener] = await nursery.start(partial(trio.serve_tcp, kafka.serve, 0, host="127.0.0.1"))
    restore = partial(restore_node, tmp_path, 3001, controller(1, listener.socket.getsockname()[1]), broker(1))
    assert await trio.to_thread.run_sync(restore) is None
    assert {name for name, _ in kafka.requests if "Fetch" in name} == {"Fetch"}
    assert "Stop all servers" in capsys.readouterr().err
    assert await trio.to_thread.run_sync(partial(restore, cluster="trial")) is not None


@pytest.mark.parametrize("is_dynamic", [False, True])
def test_a_rollback_leaves_no_trace_of_the_nodes(tmp_path, capsys, is_dynamic):
    control = (KRaftVersion(1), Voters((Voter(3001, UUID, ()),))) if is_dynamic else ()
    source = with_log(tmp_path / "node", 3001, controller(3001), broker(1), control=control)
    server = formatted(tmp_path / "kafka", 1)
    words = ["snapshot", "restore", str(source), "--kafka", str(server), "--again", "0"]
    if is_dynamic:
        assert main(words) == 1
        assert "add --static-quorum" in capsys.readouterr().err
        words.append("--static-quorum")
    assert main(words) == 0
    image = read_backup(server).image
    assert (image.voters, image.kraft_version, len(image.controllers)) == (None, 0, 0)
    assert '"data_version":0' in (server / "__cluster_metadata-0/quorum-state").read_text()
