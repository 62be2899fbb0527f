"""The exit status of the command on a real directory. The hosts and the quorum are mocks that have its files."""

from unittest.mock import create_autospec

import attrs
import pytest

from tests.support.init_directories import CLUSTER, yakt
from yakt.client.replies import ReplyRow
from yakt.errors import ConfigError
from yakt.ops.apply import cluster, command
from yakt.ops.apply.directory import read_directory
from yakt.ops.apply.facts import Directory, Found, Process, Quorum, Registration, Service, Voter
from yakt.ops.apply.goal import Release
from yakt.ops.apply.ports import NotYetError, StoppedError

MATCH = "All hosts match the directory."


def matching(goal, server):
    setup = goal.servers[server]
    disk = Directory(meta={"node.id": str(server.id), "cluster.id": goal.cluster_id}, has_metadata_log=True)
    return Found(
        process=Process.RUNNING,
        service=Service.ENABLED,
        setup=setup,
        directories=dict.fromkeys(setup.directories, disk),
        release=Release("0.10.0", ""),
    )


@pytest.fixture
def goal(in_cluster):
    return read_directory(CLUSTER.absolute()).goal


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
    nodes.quorum.return_value = Quorum(
        leader=1,
        voters={node.id: Voter(None, is_fetching=True) for node in goal.nodes},
        brokers={broker.id: Registration(1, is_fenced=False) for broker in goal.brokers},
        tolerates=1,
    )
    monkeypatch.setattr(command, "LineCluster", lambda *_: nodes)
    monkeypatch.setattr(command._Run, "_check", lambda *_: None)
    return nodes


def change(hosts, server, **changes):
    found, _ = hosts.inspect.return_value
    found[server] = attrs.evolve(found[server], **changes)


@pytest.mark.slow_variants
@pytest.mark.parametrize("option", ["--yes", "--dry-run"])
def test_a_disabled_service_is_not_known_to_match(goal, hosts, nodes, option):
    assert yakt(f"apply cluster {option}").endswith(MATCH)
    change(hosts, goal.nodes[2], service=Service.DISABLED)
    assert yakt(f"apply cluster {option}", status=5).endswith("Skipped: n3.")


@pytest.mark.parametrize("failure", [StoppedError("still accepts"), NotYetError("could not be tried")], ids=str)
def test_a_dry_run_finds_no_match_unless_the_brokers_reject_the_old_key(nodes, failure):
    nodes.try_old_key.side_effect = [None, None, failure]
    assert yakt("apply cluster --dry-run", status=5).endswith(str(failure))


@pytest.mark.slow_variants
@pytest.mark.parametrize("failure", [StoppedError("why"), ConfigError(["why"]), OSError("why")], ids=repr)
def test_no_failure_after_a_switch_has_the_status_of_a_refusal(goal, hosts, nodes, failure):
    def switch(servers):
        if servers:
            raise failure

    change(hosts, goal.nodes[2], is_stale=True)
    hosts.switch.side_effect = switch
    assert "yakt: why yakt: The run has stopped" in yakt("apply cluster --yes", status=5)


@pytest.mark.parametrize(("silence_ms", "is_fetching"), [(None, False), (0, True), (cluster.SILENT_MS, False)])
def test_a_voter_counts_only_if_the_leader_has_heard_from_it_lately(silence_ms, is_fetching):
    row = ReplyRow("voter", {"role": "follower", "last_fetch_ms": silence_ms})
    assert cluster._voter(row).is_fetching == is_fetching
