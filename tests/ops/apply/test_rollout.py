"""What a run does and refuses in particular situations, on modelled hosts."""

import attrs
import pytest

from tests.ops.apply import model
from tests.ops.apply.model import Copy, World, interrupt
from tests.ops.apply.modelled_runs import ROLL, done, unit
from yakt.ops.apply.facts import Registration, Service
from yakt.ops.apply.ports import StoppedError
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.ledger import Ledger

HOSTS = ["n1", "n2", "n3", "b2", "b3"]


@pytest.fixture
def directory():
    return Copy()


@pytest.fixture
def world(directory):
    world = World()
    assert done(world, directory) == ["start 1", "start 2", "start 3", "start 11", "start 12", "start 13"]
    return world


def refused(world, directory, **options):
    problem = world.apply(directory, **options)
    assert (problem[:8], world.actions) == ("refused:", []), problem
    return problem


def test_the_leader_restarts_last(world, directory):
    directory.release += 1
    assert done(world, directory) == ["restart 2", "restart 3", "restart 1"]


def test_nodes_reload_keys_and_brokers_restart(world, directory):
    directory.renewal += 1
    assert done(world, directory) == ["reload 2", "reload 3", "reload 1", *ROLL]


def test_a_node_restarts_if_it_can_reload_only_some_of_its_changed_files(world, directory):
    directory.renewal += 1
    directory.edits[NODE] = "second"
    assert done(world, directory) == ["restart 2", "restart 3", "restart 1", *ROLL]


def test_a_new_voter_comes_first_and_the_old_one_stops_last_and_no_node_restarts(world, directory):
    directory.add_node()
    directory.remove_node(3)
    assert done(world, directory) == ["start 4", "add 4", "remove 3", "reload 2", "reload 1", *ROLL, "retire 3"]


def test_a_removed_node_stays_while_its_successor_is_skipped(world, directory):
    directory.add_node()
    directory.remove_node(3)
    assert "--skip" in world.apply(directory, skip=["n4"])
    assert len(world.working_voters()) == 3


def test_a_removed_node_stays_while_the_quorum_needs_it(world, directory):
    directory.remove_node(3)
    world.crash(world.at(2))
    assert "node 3 to leave" in world.apply(directory, skip=["n2"])


def test_a_removed_node_that_is_dead_is_retired_when_it_returns(world, directory):
    directory.add_node()
    directory.remove_node(3)
    world.crash(world.at(3))
    world.no_ssh.add("n3")
    assert world.apply(directory) == ""
    world.end_faults()
    assert done(world, directory) == ["retire 3"]


def test_replacing_all_nodes_at_once_starts_no_second_cluster(world, directory):
    directory.ledger = Ledger(digests=directory.ledger.digests)
    for node_id in (1, 2, 3):
        directory.add_node()
        directory.remove_node(node_id)
    assert done(world, directory)[3:7] == ["add 4", "add 5", "add 6", "remove 1"]


def test_a_process_that_is_older_than_its_files_restarts(world, directory):
    unit(world, 12).loaded[BROKER.settings] += "old = 1\n"
    assert done(world, directory) == ["restart 12"]


def test_no_voter_restarts_while_a_skipped_one_is_down(world, directory):
    world.crash(world.at(3))
    world.no_line_port.add("n2")
    directory.release += 1
    assert "a voter to spare" in world.apply(directory, skip=["n3"])
    assert world.actions == []


@pytest.mark.parametrize(("role", "first"), [(NODE, 2), (BROKER, 11)])
def test_a_bad_change_reaches_one_server_however_often_it_is_applied(world, directory, role, first):
    directory.edits[role] = "broken"
    for actions in ([f"restart {first}"], []):
        assert f"{role.name} {first}" in world.apply(directory)
        assert world.actions == actions
    directory.edits[role] = "corrected"
    assert done(world, directory)[0] == f"restart {first}"


def test_a_roll_that_has_objected_to_its_last_broker_judges_it_again(world, directory, monkeypatch):
    def object_at_the_end(run, brokers, *others):
        roll(run, brokers, *others)
        run.progress()[13] = "done"
        raise StoppedError("damage", brokers[-1])

    roll = model._Run.roll
    monkeypatch.setattr(model._Run, "roll", object_at_the_end)
    directory.renewal += 1
    assert [world.apply(directory), world.apply(directory)] == ["stopped: damage"] * 2


def test_fenced_brokers_take_turns(world, directory):
    world.cut_off |= {world.at(12), world.at(13)}
    directory.edits[BROKER] = "second"
    assert "broker 12" in world.apply(directory)
    assert world.actions == ["restart 12"]


@pytest.mark.parametrize("service", [Service.DISABLED, Service.MASKED])
def test_a_disabled_service_is_skipped_and_the_stage_is_not_complete(world, directory, service):
    unit(world, 3).service = service
    world.unmount(world.at(3))
    directory.rotate()
    assert f"node 3 its service is {service}" in world.apply(directory)
    assert directory.ledger.stage != directory.goal().stage


def test_a_decommissioned_broker_stays_down_even_after_a_power_cut(world, directory):
    for server in world.units:
        world.crash(server)
    del world.registered[13]
    assert "broker 13 it was unregistered" in world.apply(directory)
    assert "start 13" not in world.actions


def test_an_unreachable_host_is_named(world, directory):
    world.no_ssh.add("b3")
    directory.renewal += 1
    assert "--skip b3" in refused(world, directory)


def test_an_edit_on_a_host_is_named_without_its_value(world, directory):
    unit(world, 12).files[BROKER.settings] += "ssl.key.password = hunter2\n"
    problem = refused(world, directory, overwrite=["b3"])
    assert ("server.properties (ssl.key.password)" in problem, "hunter2" in problem) == (True, False)
    assert done(world, directory, overwrite=["b2"]) == ["restart 12"]


def test_an_unknown_voter_is_refused(world, directory):
    old = directory.clone()
    directory.add_node()
    done(world, directory)
    assert "the voter 4" in refused(world, old, overwrite=HOSTS)


def test_a_skipped_stage_needs_stopped_servers(world, directory):
    directory.rotate()
    directory.rotate()
    assert "more than one stage" in refused(world, directory)
    for server in world.units:
        world.crash(server)
    done(world, directory)


def test_no_option_brings_an_old_ca_back(world, directory):
    copies = []
    for _ in range(3):
        copies.append(directory.clone())
        directory.rotate()
        done(world, directory)
    for server in world.units:
        world.crash(server)
    for old in copies:
        assert "bring back a CA" in refused(world, old, overwrite=HOSTS)


def test_a_conflict_of_logs_is_refused(world, directory, monkeypatch):
    monkeypatch.setattr(model._Run, "conflicts", lambda _, nodes: {nodes[1]: "another lineage"})
    assert "n2: node 2: it reports logs" in refused(world, directory)


def test_running_nodes_that_do_not_answer_are_not_restarted(world, directory):
    world.no_line_port |= set(HOSTS)
    directory.release += 1
    assert "The cluster may be healthy" in refused(world, directory)
    world.no_line_port.clear()
    world.cut_off |= set(world.units)
    assert "no restart is known to be safe" in refused(world, directory)


@pytest.mark.parametrize(
    ("server_id", "has_restarted", "actions"),
    [(13, False, ["start 13"]), (3, False, ["start 3", "add 3"]), (3, True, ["add 3"])],
)
def test_a_lost_disk_needs_the_option(world, directory, server_id, has_restarted, actions):
    server = world.at(server_id)
    directory.ledger = Ledger()
    world.unmount(server)
    if has_restarted:
        world.start(server)
    assert f"--empty-disk {server.host}" in refused(world, directory, empty_disk=["n2"])
    world.unit(server).unmounted = {}
    assert done(world, directory, empty_disk=[server.host]) == actions


@pytest.mark.parametrize("witness", ["ledger", "record", "broker"])
def test_one_witness_prevents_a_new_cluster(world, directory, witness):
    if witness != "ledger":
        directory.ledger = Ledger()
    for server in world.units:
        world.unit(server).has_record = (witness, server.id) == ("record", 2)
        if (witness, server.id) != ("broker", 12):
            world.unmount(server)
    assert "none of these nodes has its log" in refused(world, directory, empty_disk=HOSTS)


def test_a_new_cluster_needs_all_its_nodes(directory):
    assert "n3: no other host has data" in refused(World(), directory, skip=["n3"])


@pytest.mark.parametrize(("meta", "words"), [(None, "has data, but no"), ({"node.id": "12"}, "belongs to server 12")])
def test_no_option_touches_a_directory_with_data(world, directory, meta, words):
    disks = unit(world, 13).disks
    disks["/a"] = attrs.evolve(disks["/a"], meta=meta)
    assert words in refused(world, directory, empty_disk=HOSTS, overwrite=HOSTS)


@pytest.mark.parametrize(("log_dirs", "words"), [("/typo", "/a has partitions"), ("/b /a", "keep /a first")])
def test_a_change_of_log_dirs_loses_nothing(world, directory, log_dirs, words):
    directory.log_dirs = log_dirs
    assert words in refused(world, directory)


def test_a_directory_that_is_gone_can_be_dropped_only_if_its_data_has_moved(world, directory):
    directory.log_dirs = "/b"
    for broker_id in directory.brokers:
        world.unmount(world.at(broker_id))
    assert "/a is no longer in log.dirs" in refused(world, directory)
    for broker_id in directory.brokers:
        unit(world, broker_id).disks["/b"] = unit(world, broker_id).unmounted.pop("/a")
    done(world, directory)


def test_a_moved_broker_does_not_start_on_a_copy_of_a_running_one(world, directory):
    old = world.at(13)
    directory.move_broker(13)
    assert "--empty-disk b3x" in refused(world, directory)
    unit(world, 13).disks = dict(world.unit(old).disks)
    assert "still runs on b3" in refused(world, directory)
    world.crash(old)
    assert done(world, directory) == ["retire 13", "start 13"]


def test_a_moved_broker_waits_for_an_old_host_that_cannot_be_reached(world, directory):
    directory.move_broker(13)
    world.no_ssh.add("b3")
    assert "the earlier process" in world.apply(directory, empty_disk=["b3x"])


def test_a_moved_broker_is_not_stopped_while_it_is_needed(world, directory):
    directory.move_broker(13)
    world.crash(world.at(12))
    assert "a safe moment" in world.apply(directory, empty_disk=["b3x"], skip=["b2"])


def test_another_servers_host_is_never_overwritten(world, directory):
    unit(world, 13).files[BROKER.settings] = unit(world, 12).files[BROKER.settings]
    assert "is that of broker 12" in refused(world, directory, overwrite=HOSTS)


def test_a_node_leaves_its_log_only_if_the_directory_was_moved():
    world, directory = World(), Copy(nodes={1: "n1"})
    done(world, directory)
    directory.data = "/new"
    disks = unit(world, 1).disks
    assert "its log is in /node" in refused(world, directory, empty_disk=HOSTS)
    disks["/new"] = attrs.evolve(disks["/node"], inode="copy")
    assert "its log is in /node" in refused(world, directory)
    world.crash(world.at(1))
    disks["/new"] = disks.pop("/node")
    assert done(world, directory) == ["start 1"]


def test_voters_with_hidden_directories_are_not_restarted_together(world, directory):
    for hidden in (unit(world, 2), unit(world, 3)):
        hidden.disks, hidden.unmounted = {}, hidden.disks
    assert "n2: node 2: it still votes" in refused(world, directory, empty_disk=HOSTS)


def test_a_broker_of_another_copy_stops_only_a_rotation(world, directory):
    other = directory.clone()
    other.brokers[14] = "b4"
    done(world, other)
    directory.renewal += 1
    assert world.apply(directory) == ""
    directory.rotate()
    assert "broker 14 runs" in refused(world, directory)
    world.crash(world.at(14))
    del world.registered[14]
    done(world, directory)


def test_a_copy_from_before_a_rotation_is_not_told_to_stop_the_servers(world, directory):
    old = directory.clone()
    for _ in range(2):
        directory.rotate()
        done(world, directory)
    problem = refused(world, old, overwrite=HOSTS)
    assert ("newest copy" in problem, "Stop" in problem) == (True, False)


def test_hosts_that_have_missed_a_whole_rotation_can_catch_up(world, directory):
    for _ in range(4):
        directory.rotate()
    for server in world.units:
        world.crash(server)
    done(world, directory)


def test_an_unregistered_broker_starts_on_a_new_host(world, directory):
    world.crash(world.at(13))
    del world.registered[13]
    directory.move_broker(13)
    assert done(world, directory, empty_disk=["b3x"]) == ["retire 13", "start 13"]


def test_of_two_moved_brokers_the_stopped_one_goes_first(world, directory):
    world.crash(world.at(13))
    directory.move_broker(12)
    directory.move_broker(13)
    assert done(world, directory, empty_disk=["b2x", "b3x"]) == ["retire 13", "start 13", "retire 12", "start 12"]


@pytest.mark.parametrize("cluster_id", [model.CLUSTER_ID, "another"])
def test_the_disk_tells_whether_a_former_host_with_unknown_settings_is_still_ours(world, directory, cluster_id):
    old = world.unit(world.at(13))
    world.crash(world.at(13))
    old.files[BROKER.settings] = old.files[BROKER.settings].replace(model.CLUSTER_ID, "")
    old.disks["/a"] = attrs.evolve(old.disks["/a"], meta={"node.id": "13", "cluster.id": cluster_id})
    directory.move_broker(13)
    assert world.apply(directory, empty_disk=["b3x"]) == ""
    assert old.service == (Service.RETIRED if cluster_id == model.CLUSTER_ID else Service.ENABLED)


def while_preparing(monkeypatch, change):
    prepare = model._Run.prepare
    monkeypatch.setattr(model._Run, "prepare", lambda run, switches: (change(), prepare(run, switches)))


def test_an_edit_on_a_host_after_the_first_plan_is_not_overwritten(world, directory, monkeypatch):
    files = unit(world, 12).files
    edited = f"{files[BROKER.settings]}late = 1\n"
    while_preparing(monkeypatch, lambda: files.update({BROKER.settings: edited}))
    directory.edits[BROKER] = "second"
    assert "has never had" in world.apply(directory)
    assert world.actions == []


def test_a_server_that_stops_after_its_turn_fails_the_run(world, directory, monkeypatch):
    roll = model._Run.roll
    monkeypatch.setattr(model._Run, "roll", lambda *arguments: (roll(*arguments), world.crash(world.at(2))))
    directory.edits[BROKER] = "second"
    assert "node 2: it has stopped or changed since its turn" in world.apply(directory)


def test_a_started_broker_is_not_taken_for_its_earlier_process(world, directory, monkeypatch):
    """The controller has not yet fenced the process that has died."""
    registrations = {13: Registration(world.registered[13], is_fenced=False)}
    ask = model._Run.quorum
    monkeypatch.setattr(
        model._Run, "quorum", lambda run: attrs.evolve(ask(run), brokers=ask(run).brokers | registrations)
    )
    world.crash(world.at(13))
    assert world.apply(directory) == "stopped: b3: broker 13: it to serve"


def test_the_old_key_is_tried_at_every_broker(world, directory, monkeypatch):
    tried = []
    monkeypatch.setattr(model._Run, "try_old_key", lambda _, broker: tried.append(broker.id))
    done(world, directory)
    assert tried == [11, 12, 13]


def test_the_host_is_told_which_directories_must_still_be_without_partitions(world, directory, monkeypatch):
    directory.log_dirs = "/a /b"
    done(world, directory)
    for broker_id in directory.brokers:
        disks = unit(world, broker_id).disks
        disks["/b"] = attrs.evolve(disks["/b"], has_partitions=False)
    directory.log_dirs = "/a"
    prepared = []
    monkeypatch.setattr(model._Run, "prepare", lambda _, switches: prepared.extend(switches) or interrupt())
    world.apply(directory)
    assert [switch.dropped_directories for switch in prepared] == [("/b",)] * 3


def test_a_ca_from_the_same_second_as_its_successor_does_not_come_back(world, directory):
    old = directory.clone()
    for _ in range(3):
        directory.rotate()
        done(world, directory)
    for server in world.units:
        world.crash(server)
    old.authorities = ("2.0",)  # This is another CA than 2, with the same date.
    assert "bring back a CA" in refused(world, old, overwrite=HOSTS)


def test_a_second_mistake_in_tiered_storage_stops_no_second_broker(world, directory):
    world.crash(world.at(11))
    directory.edits[BROKER] = "tiered, with no login"
    assert "broker 11: it has started, but has not kept running" in world.apply(directory)
    assert world.actions == ["start 11", "watch"]

    directory.edits[BROKER] = "tiered"
    assert done(world, directory) == ["start 11", "watch", "restart 12", "restart 13"]


def test_a_started_broker_is_not_watched_if_no_other_has_to_stop(world, directory):
    directory.edits[BROKER] = "tiered"
    done(world, directory)
    world.crash(world.at(11))
    assert done(world, directory) == ["start 11"]
