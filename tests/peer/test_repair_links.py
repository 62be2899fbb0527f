"""Whom a node that waits for a repair asks, and what it believes."""

from contextlib import AsyncExitStack

import pytest

from tests.repair.disks import Node, epoch_batches
from tests.repair.links import Ports
from yakt.ids import ReplicaKey
from yakt.peer import addresses

OURS, OTHER = b"a" * 16, b"b" * 16


@pytest.fixture
def ports(nursery, monkeypatch, autojump_clock):
    made = Ports(nursery)
    monkeypatch.setattr(addresses, "dial_text", made.dial_text)
    return made


def node(node_id):
    return Node(node_id, epoch_batches(0, 3, [2]), leader_epoch=3).write().start()


async def ask(links):
    async with AsyncExitStack() as closing:
        return await links.ask_all(closing)


def kinds(answers):
    return {at: "absent" if one.is_absent else "refused" if one.has_refused else "offer" for at, one in answers.items()}


async def test_only_a_node_that_answers_can_refuse(ports):
    links = ports.listen("n:1", node(1), knows={other: f"n:{other}" for other in range(2, 8)}, lineage=OURS)
    ports.listen("n:2", node(2), lineage=OURS)
    ports.listen("n:3", node(3), lineage=OTHER)
    ports.listen("n:4", node(4), lineage=OURS, cluster="other")
    ports.listen("n:5", node(9), lineage=OURS)
    ports["n:6"] = None
    assert kinds(await ask(links)) == {2: "offer", 3: "refused", 4: "refused", 5: "refused", 6: "absent", 7: "absent"}
    assert [kinds(await ask(ports[at])) for at in ("n:2", "n:3", "n:4")] == [{1: "offer"}, {}, {}]


@pytest.mark.parametrize(("outdated", "current"), [("n:2", "m:2"), ("m:2", "n:2")])
async def test_a_refusal_at_an_outdated_address_does_not_count(ports, outdated, current):
    links = ports.listen("n:1", node(1), knows={2: "n:2"}, logged={2: "m:2"})
    ports.listen(outdated, node(9))
    assert kinds(await ask(links)) == {2: "absent"}
    ports.listen(current, node(2))
    del ports[outdated]
    assert kinds(await ask(links)) == {2: "offer"}


async def test_the_nodes_that_a_peer_names_are_asked_too(ports):
    ports.listen("n:2", node(2), logged={1: "n:1", 3: "n:3"})
    ports.listen("n:3", node(3))
    assert kinds(await ask(ports.listen("n:1", node(1), knows={2: "n:2"}))) == {2: "offer", 3: "offer"}


async def test_neither_a_voter_with_another_disk_nor_a_node_without_a_lineage_counts_as_a_leader(ports):
    knows = {other: f"n:{other}" for other in (2, 3, 4)}
    links = ports.listen("n:1", node(1), knows=knows, lineage=OURS, disks=(ReplicaKey(3, b"x" * 16),))
    for other, lineage in ((2, OURS), (3, OURS), (4, None)):
        ports.listen(f"n:{other}", node(other), lineage=lineage)
    offers = [answer.supply[0] for answer in (await ask(links)).values()]
    assert [(offer.leader_epoch, bool(offer.spans)) for offer in offers] == [(3, True), (None, True), (None, False)]
