"""Fixtures for the command on a real directory. The hosts and the quorum are mocks that have its first files."""

from unittest.mock import create_autospec

import attrs
import pytest

from tests.support.init_directories import CLUSTER, edit, yakt
from yakt.ops.apply import command
from yakt.ops.apply.facts import Directory, Found, Process, Quorum, Registration, Service, StoredDefaults, Voter
from yakt.ops.apply.goal import Release
from yakt.ops.apply.plan import with_files_of
from yakt.ops.apply.setups import setup_of
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory import ledger
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.reading import read


def matching(goal, server):
    setup = goal.servers[server]
    disk = Directory(
        meta={"node.id": str(server.id), "cluster.id": goal.cluster_id},
        has_metadata_log=True,
        has_partitions=server.role == BROKER,
    )
    return Found(
        process=Process.RUNNING,
        service=Service.ENABLED,
        setup=setup,
        directories=dict.fromkeys(setup.directories, disk),
        release=Release("0.10.0", ""),
    )


@pytest.fixture
def goal(in_cluster):
    return goal_of(read(CLUSTER.absolute()))


@pytest.fixture
def hosts(goal, monkeypatch):
    hosts = create_autospec(command.SshHosts, instance=True)
    hosts.inspect.return_value = ({server: matching(goal, server) for server in goal.servers}, {})
    hosts.process.return_value = Process.RUNNING
    monkeypatch.setattr(command, "SshHosts", lambda *_: hosts)
    return hosts


@pytest.fixture
def nodes(goal, hosts, monkeypatch):
    nodes = create_autospec(command.LineCluster, instance=True)
    nodes.conflicts.return_value = {}
    nodes.stored_defaults.return_value = StoredDefaults()
    nodes.cluster_acls.return_value = []
    nodes.closed_ports.return_value = {}
    nodes.metadata_level.return_value = 29
    nodes.quorum.return_value = Quorum(
        leader=1,
        voters={node.id: Voter(None, is_fetching=True) for node in goal.nodes},
        brokers={broker.id: Registration(1, is_fenced=False) for broker in goal.brokers},
        tolerates=1,
    )
    brokers = create_autospec(command.KafkaBrokers, instance=True)
    brokers.retentions.side_effect = lambda asked, **_: ({}, dict.fromkeys(asked, "no answer"))
    monkeypatch.setattr(command, "KafkaBrokers", lambda *_: brokers)
    monkeypatch.setattr(command, "LineCluster", lambda *_: nodes)
    monkeypatch.setattr(command._Run, "_check", lambda *_: None)
    return nodes


def change(hosts, server, **changes):
    found, _ = hosts.inspect.return_value
    found[server] = attrs.evolve(found[server], **changes)


def dry_run(options="", *, status=5):
    return yakt(f"apply cluster --dry-run {options}", status)


def refused(options=""):
    said = yakt(f"apply cluster --yes {options}", 1)
    assert said.endswith("No server has changed.")
    return said


def append(lines, files="*/server.properties"):
    for path in CLUSTER.glob(files):
        path.write_text(f"{path.read_text()}{lines}\n")


def replace(old, new, files="*/server.properties"):
    for path in CLUSTER.glob(files):
        edit(path.relative_to(CLUSTER), old, new)


def install(hosts):
    """The hosts get the directory's present files, as after a run."""
    directory = read(CLUSTER.absolute())
    goal = goal_of(directory)
    found, _ = hosts.inspect.return_value
    found.update({server: matching(goal, server) for server in goal.servers})
    ledger.store(CLUSTER, with_files_of(goal, directory.ledger))


def put_on_host(hosts, server, path, data):
    """Somebody changes one of the host's files by hand. None deletes the file."""
    files = {**hosts.inspect.return_value[0][server].setup.files, path: data and data.decode(errors="surrogateescape")}
    present = {path: text for path, text in files.items() if text is not None}
    change(hosts, server, setup=setup_of(server.role, present))
