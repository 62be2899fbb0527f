"""A voter that sends Kafka's brokers to localhost is named, unless the whole cluster is on one machine."""

import re
import socket

import pytest

from tests.controller.cluster import Cluster
from yakt.batch import Endpoint, KRaftVersion, Voter, Voters
from yakt.cli import main
from yakt.config import exposure
from yakt.ids import ReplicaKey
from yakt.metadata.records import ControllerEndpoint, RegisterControllerRecord
from yakt.raft.voters import VoterSet
from yakt.server.advertised import advertised_troubles

MACHINES = ("192.0.2.1", "192.0.2.2", "192.0.2.3")
ONE_MACHINE = [("127.0.0.1", "localhost", "127.0.0.2"), ("192.0.2.1",) * 3, ("192.0.2.1", "127.0.0.1", "[::1]")]


def warnings_of(tmp_path, capsys, hosts, advertised):
    voters = ", ".join(f'{{ id = {number}, address = "{host}:710{number}" }}' for number, host in enumerate(hosts, 1))
    (file := tmp_path / "node.toml").write_text(
        f'[cluster]\nid = "c"\nvoters = [{voters}]\n[node]\nid = 1\ndata = "{tmp_path}/data"\n'
        f'[quorum]\nkraft_version = 1\n[kafka]\nlisten = "0.0.0.0:9093"\nadvertised = "{advertised}"\n'
        "[access]\nrequired = false\n"
    )
    assert main(["check-config", str(file)]) == 0
    return [line for line in capsys.readouterr().err.splitlines() if "to Kafka brokers and tools" in line]


def reasons_of(hosts, advertised, kraft_version=1):
    """`advertised` is the host of voter 1; the others advertise their own."""
    voters = VoterSet(ReplicaKey(1, bytes([1]) * 16), (1, 2, 3), {})
    listed = tuple(
        Voter(number, bytes([number]) * 16, (Endpoint("CONTROLLER", host.strip("[]"), 9093),))
        for number, host in enumerate((advertised, *hosts[1:]), 1)
    )
    cluster = Cluster()
    if kraft_version:
        voters.read(0, KRaftVersion(1))
        voters.read(1, Voters(listed))
    else:
        for voter in listed:
            point = ControllerEndpoint("CONTROLLER", voter.endpoints[0].host, 9093, 0)
            cluster.write(RegisterControllerRecord(voter.id, bytes(16), False, (point,), ()))
    return advertised_troubles(voters, cluster.image, lambda voter: f"{hosts[voter - 1]}:710{voter}")


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_the_advised_address_ends_the_warning_and_the_reason(tmp_path, capsys, host):
    [warning] = warnings_of(tmp_path, capsys, MACHINES, f"{host}:9093")
    [reason] = reasons_of(MACHINES, host)
    assert (reason.code, reason.text in warning) == ("loopback_advertised", True)
    advised = re.search('advertised = "(.*?)"', warning)[1]
    assert advised == "192.0.2.1:9093"
    assert warnings_of(tmp_path, capsys, MACHINES, advised) == []
    assert reasons_of(MACHINES, advised.removesuffix(":9093")) == []


@pytest.mark.parametrize("hosts", ONE_MACHINE)
def test_a_cluster_on_one_machine_is_not_told_that_it_runs_on_several(tmp_path, capsys, hosts):
    assert warnings_of(tmp_path, capsys, hosts, "localhost:9093") == []
    assert reasons_of(hosts, "localhost") == []


def test_a_static_quorum_has_the_same_reason():
    [reason] = reasons_of(MACHINES, "localhost", kraft_version=0)
    assert [reason] == reasons_of(MACHINES, "localhost")
    assert reasons_of(MACHINES, MACHINES[0], kraft_version=0) == []
    assert reasons_of(ONE_MACHINE[0], "localhost", kraft_version=0) == []


def test_the_name_and_an_address_of_this_machine_are_one_machine(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "Here")
    monkeypatch.setattr(exposure, "find_address_problem", lambda at: None if at.host == "192.0.2.1" else "not here")
    assert warnings_of(tmp_path, capsys, ("192.0.2.1", "here", "here"), "localhost:9093") == []
    assert reasons_of(("192.0.2.1", "here", "here"), "localhost") == []
    assert reasons_of(("192.0.2.3", "here", "here"), "localhost") != []
