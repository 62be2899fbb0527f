"""Two processes with one directory id are reported for as long as both run, and one healthy process never is."""

import itertools
import random

import attrs
import pytest
import trio

from tests.logs import capture_logs
from tests.peer.network import Network
from tests.peer.nodes import ASK, Node, identity
from yakt.ids import ZERO_UUID, NodeId
from yakt.peer import accepting, addresses, codec, duplicates
from yakt.peer.connection import receive_welcome, send_hello
from yakt.peer.duplicates import FORGET_S, DuplicateDetector
from yakt.peer.links import Links
from yakt.peer.messages import PeerAddress, Welcome


class Machines:
    """Node 1, and the processes that run as node 2. Node 1 sees from which host each connection comes."""

    def __init__(self, nursery):
        self.nursery, self.network, self.source_hosts = nursery, Network(), {}
        self._incarnations = (number.to_bytes(16) for number in itertools.count(1))
        self.first = Node(identity(1, incarnation=next(self._incarnations)), {2: self.network.dial(2)})
        nursery.start_soon(self.first.links.run, [self.network.listen(1)])

    def identity(self, **changes):
        return identity(2, **{"incarnation": next(self._incarnations), "peer": "n2:7101", **changes})

    async def connect_from(self, host):
        stream = await self.network.connect(1)
        self.source_hosts[id(self.network.streams[-1])] = host() if callable(host) else host
        return stream

    def boot(self, host, *, listens_as=2, can_dial=True, **changes):
        """Start a process of node 2; `stop` ends it. Node 1 dials the one that `listens_as` 2."""
        node = Node(self.identity(**changes), {})
        dials = {NodeId(1): (lambda: self.connect_from(host)) if can_dial else self.network.dial(99)}
        node.links = Links(node.me, dials, node, random=random.Random(node.me.incarnation).random)
        scope, listener = trio.CancelScope(), self.network.listen(listens_as)

        async def run():
            with scope:
                await node.links.run([listener])

        def stop():
            del self.network.listeners[listens_as]
            scope.cancel()

        node.stop = stop
        self.nursery.start_soon(run)
        return node


@pytest.fixture
async def machines(autojump_clock, nursery, monkeypatch):
    made = Machines(nursery)
    monkeypatch.setattr(accepting, "remote_address", lambda stream: (made.source_hosts.get(id(stream), "n1"),) * 2)
    monkeypatch.setattr(addresses, "dial_text", lambda _: made.network.dial(2))
    return made


def reports(node):
    """What the node has reported about node 2, in order and without repetitions; None stands for the end."""
    texts = [event[2] and event[2].text for event in node.events if event[:2] == ("duplicate", 2)]
    return [text for text, _ in itertools.groupby(texts)]


@pytest.mark.slow
async def test_a_clone_is_reported_steadily_by_all_three_processes_until_it_is_stopped(machines):
    original = machines.boot("10.0.0.2")
    await trio.sleep(60)
    with capture_logs() as lines:
        clone = machines.boot("10.0.0.9", listens_as=9)
        await trio.sleep(5)
        [text] = reports(machines.first)
        assert "two processes run as node 2 with one directory id (AgICAgICAgICAgICAgICAg)" in text
        assert "at 10.0.0.2 (advertises n2:7101) and at 10.0.0.9 (advertises n2:7101)" in text
        await trio.sleep(145)
    assert reports(machines.first) == reports(original) == reports(clone) == [text]
    assert str(lines).count(text) == 3 * 3, "each process logs it once a minute"
    clone.stop()
    await trio.sleep(FORGET_S + 3)
    assert reports(machines.first) == reports(original) == [text, None]
    assert original.links.send(NodeId(1), ASK, 7)
    await trio.sleep(0.1)
    assert machines.first.events[-1] == ("received", 2, ASK, 7)


async def test_a_clone_behind_the_same_nat_gateway_is_reported(machines):
    machines.boot("192.0.2.1")
    machines.boot("192.0.2.1", listens_as=9)
    await trio.sleep(30)
    assert "all at 192.0.2.1 (advertises n2:7101), which is one machine, a NAT" in reports(machines.first)[-1]


async def test_a_clone_is_reported_if_the_two_processes_do_not_displace_each_other(machines):
    machines.boot("10.0.0.2", can_dial=False)
    await trio.sleep(60)
    machines.boot("10.0.0.9", listens_as=9, peer="n9:7101")
    await trio.sleep(60)
    [text] = reports(machines.first)
    assert "at 10.0.0.9 (advertises n9:7101) and at n2:7101" in text


@pytest.mark.slow_variants
@pytest.mark.parametrize("runs_s", [0.05, 1.5, 30])
@pytest.mark.parametrize("moves", [False, True])
async def test_a_node_that_restarts_is_not_reported_whether_or_not_its_address_changes(machines, runs_s, moves):
    for number in range(12):
        host = f"10.0.0.{number if moves else 2}"
        node = machines.boot(host, peer=f"{host}:7101")
        await trio.sleep(runs_s)
        node.stop()
        await trio.sleep(0.001)
        assert reports(node) == []
    assert machines.first.events.count(("met", 2, True)) >= 12
    assert reports(machines.first) == []


async def test_a_node_that_reconnects_through_changing_proxies_is_not_reported(machines):
    proxies = itertools.cycle(["192.0.2.1", "192.0.2.2"])
    machines.boot("10.0.0.2").stop()
    node = machines.boot(lambda: next(proxies))
    for _ in range(20):
        await trio.sleep(1.3)
        machines.network.cut()
    assert machines.first.events.count(("met", 2, True)) >= 20
    assert reports(machines.first) == reports(node) == []


async def test_late_hellos_of_a_process_that_has_ended_are_not_reported(machines):
    """A proxy delivers them between the hellos of the next process, and keeps their connections open."""
    ended = machines.boot("10.0.0.2")
    await trio.sleep(5)
    ended.stop()
    await trio.sleep(0.001)
    node = machines.boot("10.0.0.3")
    for _ in range(10):
        await trio.sleep(1.5)
        stream = await machines.connect_from("10.0.0.2")
        await send_hello(stream, ended.me)
        assert (await receive_welcome(stream)).duplicates == ()
    assert reports(machines.first) == reports(node) == []


def test_a_late_answer_of_a_process_that_has_ended_proves_nothing():
    old, new = (identity(2, incarnation=bytes([number]) * 16) for number in (1, 2))
    detector = DuplicateDetector(identity(1).key)
    detector.note_connected(old, 0)
    detector.note_connected(new, 2)
    detector.note_answer(new, pinged_at=3)
    detector.note_answer(old, pinged_at=1)
    assert detector.reasons(4) == {}
    detector.note_answer(old, pinged_at=3)
    assert detector.reasons(4).keys() == {2}
    assert detector.addresses_for(attrs.evolve(new, incarnation=b"3" * 16), 4) == (), "a third process is not told"
    detector.note_answer(new, pinged_at=3 + FORGET_S)
    assert detector.reasons(4 + FORGET_S) == {}, "the old process has stopped answering"


@pytest.mark.slow_variants
@pytest.mark.parametrize("changes", [{"directory_id": b"d" * 16}, {"incarnation": ZERO_UUID}], ids=["disk", "release"])
async def test_another_directory_or_a_hello_without_an_incarnation_is_no_duplicate(machines, changes):
    machines.boot("10.0.0.2")
    machines.boot("10.0.0.9", listens_as=9, **changes)
    await trio.sleep(30)
    assert reports(machines.first) == []


def test_many_clones_with_long_addresses_still_fit_into_a_welcome():
    detector = DuplicateDetector(identity(1).key)
    clones = [identity(2, incarnation=bytes([number]) * 16, peer="é\n" * 1000) for number in range(1, 50)]
    for now, clone in enumerate(clones):
        detector.note_connected(clone, now / 100, "10.0.0.9")
        detector.note_answer(clone, 1)
    told = detector.addresses_for(clones[-1], 2)
    assert len(told) == duplicates.ADDRESSES_MAX
    assert detector.reasons(2)[2].text.isprintable()
    others = (PeerAddress(NodeId(3), "h" * 250),) * (addresses.TOLD_SIZE_MAX // 250)
    welcome = Welcome(identity=identity(1, peer="h" * 250), others=others, duplicates=told)
    assert codec.decode_welcome(codec.encode_welcome(welcome)[4:]) == welcome
