"""Only a connection that was delayed before its first real request counts as a broker that arrives late."""

import pytest

from tests.kafka.harness import running_server
from tests.kafka.probes import VERSIONS
from yakt import budget
from yakt.controller.delayed_connections import DELAY_MIN_S, DelayedConnections
from yakt.kafka import apis, listener
from yakt.kafka.messages.cluster import DescribeClusterRequest
from yakt.net.accepting import Admission
from yakt.server.admission import ReportedAdmission


@pytest.mark.parametrize("waited_s", [0, DELAY_MIN_S])
def test_only_a_delayed_broker_gives_connections_a_larger_slice(waited_s, monkeypatch):
    favoured = []
    monkeypatch.setattr(budget, "favour", favoured.append)
    now = 0
    admission = ReportedAdmission(DelayedConnections(), lambda: now, "192.0.2.1:5000")
    with admission.waiting():
        now += waited_s
    admission.note_broker()
    assert favoured == ([budget.CONNECTIONS, budget.HEARTBEATS] if waited_s else [])


async def test_the_waits_of_an_established_connection_are_not_reported(monkeypatch):
    class Counted(Admission):
        def waiting(self):
            waits.append(self)
            return super().waiting()

    monkeypatch.setattr(listener, "Admission", Counted)
    waits = []
    describe = DescribeClusterRequest(False, endpoint_type=2)
    async with running_server() as server:
        client = await server.connect()
        await client.ask(apis.API_VERSIONS, 4, VERSIONS)
        await client.ask(apis.DESCRIBE_CLUSTER, 1, describe)
        assert waits

        waits.clear()
        await client.ask(apis.DESCRIBE_CLUSTER, 1, describe)
        await client.ask(apis.API_VERSIONS, 4, VERSIONS)
        assert not waits
