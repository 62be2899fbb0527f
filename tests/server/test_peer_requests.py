"""Whatever a peer's frames say, they may cost a request or a connection, but they never end a node."""

from random import Random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from tests.node.cluster import parse
from tests.node.trimming import SMALL_LOG, take_snapshot
from tests.repair.disks import Disk
from tests.server.faulty_peers import FaultyCluster
from yakt.errors import RemoteProtocolError
from yakt.image.access import AccessRules
from yakt.metadata.request import Origin
from yakt.peer.messages import Addresses, ForwardResponse, ForwardResult, PingRequest
from yakt.raft import events
from yakt.raft.effects import Effects
from yakt.raft.foreign_logs import ForeignLog, ForeignLogsReport
from yakt.raft.messages import FetchResponse
from yakt.server.environment import ServerEnvironment


def write(cluster, node):
    """The batch has several records, so that a wrong offset can point into it."""
    number = cluster.random.randrange(1000, 9999)
    node.write(f"CONFIG SET client-metrics/m metrics={str(number) * 350} interval.ms={number} match=client_id={number}")


def diverge(cluster, node):
    for leader in cluster.leaders():
        cluster.cut = {(leader.id, other.id) for other in cluster.others(leader)}
        write(cluster, leader)
        cluster.run(1)
        cluster.cut = set()


def lose_disk(cluster, node):
    cluster.kill(node)
    node.files = Disk()
    node.boot()
    for other in cluster.others(node):
        node.meet(cluster.distorted(other.hello))


def read(cluster, node):
    node.read("TOPIC LIST")


def transfer(cluster, node):
    for leader in cluster.leaders():
        leader.driver.take(events.TransferRequested(cluster.random.choice(cluster.others(leader)).id))


def greet(cluster, node):
    node.meet(cluster.distorted(cluster.random.choice(cluster.others(node)).hello))


def report_foreign_logs(cluster, node):
    sender = cluster.random.choice(cluster.others(node))
    log = sender.driver.core.quorum.log
    entry = ForeignLog(sender.driver.core.me, log.end, log.end_offset)
    report = ForeignLogsReport(log.last_epoch, log.marks.get(log.last_epoch, 0), (entry,))
    if report := cluster.distorted(PingRequest(report)).foreign_logs:
        node.handler.foreign_logs_reported(sender.id, report)


def restart(cluster, node):
    cluster.kill(node)
    node.boot()


def fall_behind_a_snapshot(cluster, node):
    cluster.kill(node)
    for leader in cluster.leaders() * 2:
        applied = leader.driver.loader.end_offset
        for _ in range(3):
            write(cluster, leader)
        cluster.run(0.05)
        if leader.driver.loader.active and leader.driver.loader.end_offset > applied:
            take_snapshot(leader)
            if oldest := leader.store.clean(leader.wall_ms()):
                leader.driver.take(events.LogTrimmed(oldest))
    node.boot()


STEPS = {
    write: 8, read: 2, transfer: 2, diverge: 3, greet: 4, report_foreign_logs: 1, restart: 2, lose_disk: 1,
    fall_behind_a_snapshot: 2,
}  # fmt: skip
"""Each step with its weight."""


def check_nodes(cluster):
    """No node has failed, and nothing that it has stored prevents its next start."""
    for node in cluster.up():
        assert node.driver.failure is None
        restart(cluster, node)


def run_steps(seed):
    random = Random(seed)
    cluster = FaultyCluster(random=random, limits=SMALL_LOG, kraft_version=seed % 2)
    if random.random() < 0.8:
        cluster.elect()
    cluster.fault_rate = random.choice([0.02, 0.05, 0.15])
    for step in random.choices(list(STEPS), STEPS.values(), k=15):
        step(cluster, random.choice(cluster.up()))
        cluster.run(random.choice([0, 0.02, 0.7]))
    check_nodes(cluster)


def run_join(seed):
    """An empty node believes more of a hello than any other, and stores some of it."""
    cluster = FaultyCluster(random=Random(seed), limits=SMALL_LOG, kraft_version=seed % 2)
    leader = cluster.elect()
    node = cluster.others(leader)[0]
    if seed % 3 == 0:
        fall_behind_a_snapshot(cluster, node)
    lose_disk(cluster, node)
    cluster.run(0.5)
    check_nodes(cluster)


@pytest.mark.parametrize("run", [run_steps, run_join])
@pytest.mark.parametrize("seeds", [6, pytest.param(500, marks=[pytest.mark.slow, pytest.mark.before_release])])
async def test_no_message_of_a_peer_ends_a_node(run, seeds):
    for seed in range(seeds):
        try:
            run(seed)
        except Exception as exc:
            raise AssertionError(f"{run.__name__}({seed}) has failed") from exc


@pytest.fixture
async def follower():
    cluster = FaultyCluster(random=Random(0))
    return cluster.others(cluster.elect())[0]


async def test_forwarded_commands_never_get_an_id_of_the_raft_core(follower):
    follower.cluster.run(3)
    assert follower.driver.core.quorum.correlation < 100, "the ids of nodes in memory wrap soon after their start"
    assert follower.driver.forwarding.next_correlation() >= 2**31


async def test_a_divergence_inside_a_batch_ends_the_connection_and_keeps_the_log():
    cluster = FaultyCluster(random=Random(0))
    former = cluster.elect()
    quorum = former.driver.core.quorum
    batch_start = quorum.log.end
    diverge(cluster, former)
    [leader] = cluster.leaders()
    response = FetchResponse(leader.id, quorum.epoch, diverging=batch_start._replace(offset=batch_start.offset + 1))
    correlation = quorum.role.inflight.correlation

    former.handler.received(leader.id, response, correlation - 1)  # A late response is ignored.
    with pytest.raises(RemoteProtocolError, match=f"inside the batch that starts at {batch_start.offset}"):
        former.handler.received(leader.id, response, correlation)
    assert former.store.end_offset == batch_start.offset + 3

    former.handler.received(leader.id, replace(response, diverging=batch_start), correlation)
    assert former.store.end_offset == batch_start.offset


async def test_a_negative_voter_in_a_leaders_record_is_not_stored(follower):
    effects = Effects(follower.now())
    follower.driver.core.quorum.trust.take_voters(effects, (2, -1, 1))
    assert effects.in_order == []


@pytest.mark.parametrize(
    "text", [b'ERR INVALID_TOPIC msg="m" near=[]\n', b'- record fields={"topicId":"x","partitionId":0}\nOK\n']
)
async def test_a_leaders_result_that_cannot_be_filtered_fails_only_its_command(follower, text):
    handler = follower.handler
    handler.service.submissions.access = AccessRules(frozenset(), allow_without_acl=True)
    request = replace(parse("TOPIC CREATE t check=true"), origin=Origin(principal="User:alice"))
    results = []
    correlation = follower.driver.forwarding.next_correlation() + 1
    handler.service.submissions.submit(SimpleNamespace(requests=[request], answer=results.extend))
    handler.turn_ended()

    # The result waits for the next record, so it is delivered inside the driver's turn.
    [leader] = follower.cluster.leaders()
    result = ForwardResult(text, leader.driver.core.log_end_offset, leader.driver.core.epoch)
    handler.forward_answered(leader.id, ForwardResponse((result,)), correlation)
    write(follower.cluster, leader)
    follower.cluster.run(0.1)
    assert [result.code for result in results] == ["UNKNOWN_SERVER_ERROR"]


async def test_brokers_get_the_logged_address_of_a_peer_whose_hello_has_an_invalid_one():
    environment = ServerEnvironment({})
    environment.voters = FaultyCluster(random=Random(0), kraft_version=1).elect().driver.core.voters
    environment.links = SimpleNamespace(addresses=lambda _: Addresses(kafka="no port"))
    assert environment.kafka_address(2) == ("127.0.0.1", 7402)
