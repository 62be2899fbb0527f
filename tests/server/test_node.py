"""How a leader hands over before it stops, and what the hellos of other nodes change."""

import pytest
import trio
import trio.testing

from tests.kafka.harness import Quorum, running_quorum
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.config.settings import ControllerConfig
from yakt.ids import ZERO_UUID, NodeId
from yakt.peer.messages import Identity
from yakt.server.node import hand_over
from yakt.server.peer_requests import PeerEventHandler
from yakt.server.registration import settings_hash

pytestmark = pytest.mark.processes


def lose(nodes: Quorum, node_id: int) -> None:
    """Kill a node, and tell the leader that the link is lost."""
    nodes.kill(node_id)
    nodes.servers[1].service.node.leadership.link_lost(NodeId(node_id))


async def test_a_leader_does_not_wait_for_a_successor_that_cannot_be_elected(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        leader = nodes.servers[1]
        began = trio.current_time()
        ended: list[float] = []

        async def end() -> None:
            await hand_over(leader.node.driver, leader.service.node.leadership)
            ended.append(trio.current_time() - began)

        leader.nursery.start_soon(end)
        await trio.testing.wait_all_tasks_blocked()
        lose(nodes, 2)
        await trio.testing.wait_all_tasks_blocked()
        assert ended == [0.0], "the remaining node cannot be elected"


async def test_a_leader_stops_at_once_if_the_others_would_have_no_majority(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        lose(nodes, 3)
        began = trio.current_time()
        await hand_over(nodes.servers[1].node.driver, nodes.servers[1].service.node.leadership)
        assert trio.current_time() == began


async def test_different_super_users_are_reported_by_health_and_logged_once(
    autojump_clock: trio.testing.MockClock,
) -> None:
    def identity(node_id: int, *super_users: str) -> Identity:
        return Identity(
            protocol_min=1,
            protocol_max=1,
            cluster_id="c",
            node_id=NodeId(node_id),
            directory_id=ZERO_UUID,
            settings=settings_hash(ControllerConfig(super_users=super_users)),
        )

    async with running_quorum(1) as nodes:
        service = nodes.servers[1].service
        desk = PeerEventHandler(identity(1, "User:admin"), service.node.driver, service)
        with capture_logs() as logs:
            for _ in range(3):
                desk.peer_met(identity(2))
            desk.peer_met(identity(3, "User:admin"))
        [log] = [log["event"] for log in logs]
        health = await service.submit(parse("HEALTH"))
        assert health.pairs == {"ready": True, "reasons": [log], "tolerates": 0, "codes": ["settings_differ"]}
        assert log.startswith("node 2 has different [controller] settings than node 1")
        desk.peer_met(identity(2, "User:admin"))
        assert (await service.submit(parse("HEALTH"))).pairs["reasons"] == []
