"""The manual's "Failures that the cluster tolerates", each at the active controller: no real broker is fenced.

The brokers are of the oldest and the newest release, and have Kafka's default timeouts.
"""

import re
import shutil
import time
from contextlib import contextmanager

import attrs
import pytest
import trio

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.log_messages import COMPLAINTS
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support import bad_machine, failing_disk, held_repair
from tests.support.bad_days import ask_until, health, logged, roles, set_fault
from tests.support.cluster import ask, ok
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.slow]

BROKERS = (11, 12)
SESSION_S = 9
COMPLAINT = re.compile("|".join(COMPLAINTS))
COMPLAINTS_MAX = 100


def with_default_session(config):
    return attrs.evolve(config, controller=attrs.evolve(config.controller, broker_session_timeout_ms=SESSION_S * 1000))


@pytest.fixture(scope="module")
def cluster(kafka_tools, tmp_path_factory):
    directory = tmp_path_factory.mktemp("tolerated")
    with running_cluster(
        [OLDEST, NEWEST],
        directory,
        kafka_tools,
        with_default_session,
        has_brokers_up=False,
        command=bad_machine.command,
    ) as opened:
        for broker_id in BROKERS:
            opened.broker(broker_id).more = {"broker.heartbeat.interval.ms": "2000"}
        opened.start(*BROKERS)
        opened.ask("TOPIC CREATE witness assignment=[[11],[12]]")  # Fencing a broker changes a leader epoch.
        yield opened


def write(cluster, node):
    """Commit a record, and return its offset."""
    line = f"CONFIG SET client-metrics/mark metrics={time.time_ns()}"
    return cluster.call(ask_until, node, line, bool)["offset"]


def rows(cluster, node, line):
    found, _ = eventually(lambda: cluster.call(ask, node, line), lambda reply: reply[1].kind == "ok")
    return [row.pairs for row in found]


def wait_until_brokers_follow(cluster, node):
    offset = write(cluster, node)
    eventually(
        lambda: {row["id"]: row["end"] or 0 for row in rows(cluster, node, "QUORUM SHOW")},
        lambda ends: all(ends.get(broker_id, 0) > offset for broker_id in BROKERS),
        within_s=5 * SESSION_S,
    )


def wait_until_deposed(cluster, node):
    other = cluster.processes.node(node.id % 3 + 1)
    cluster.call(ask_until, other, "STATUS", lambda said: said["leader"] not in (None, node.id))


@contextmanager
def faults(node, **values):
    for kind, value in values.items():
        set_fault(node, kind, value)
    try:
        yield
    finally:
        for kind in values:
            set_fault(node, kind, 0)


# --- Each failure lasts until its `yield` returns


def hung_disk_at_a_node_that_answers(cluster, node):
    set_fault(node, "sync", 0.06)  # After one slow sync, the next ones run in a thread.
    write(cluster, node)
    write(cluster, node)
    with faults(node, sync="hang"):
        wait_until_deposed(cluster, node)
        yield
        cluster.call(lambda: health(node, ready=False, reason="does not finish a sync"))


def hung_disk_that_blocks_the_node(cluster, node):
    with faults(node, write="hang"):
        wait_until_deposed(cluster, node)
        yield


def slow_disk(cluster, node):
    with faults(node, sync=0.3):
        yield


def slow_network(cluster, node):
    with faults(node, link=5000):
        yield


def lost_messages(cluster, node):
    with faults(node, loss=0.3):
        yield


def cut_off_from_its_peers(cluster, node):
    with faults(node, loss=1, link="cut"):
        wait_until_deposed(cluster, node)
        yield


def deaf_to_its_peers(cluster, node):
    with faults(node, link="cut"):
        wait_until_deposed(cluster, node)
        yield


def cut_off_from_everything(cluster, node):
    cluster.pause(node.id)
    yield


def killed(cluster, node):
    cluster.kill(node.id)
    yield


def all_nodes_killed(cluster, node):
    for node_id in cluster.processes.nodes:
        cluster.kill(node_id)
    cluster.start(*cluster.processes.nodes.keys() - {node.id})
    yield


def lost_disk(cluster, node):
    cluster.kill(node.id)
    shutil.rmtree(node.config.node.data)
    cluster.start(node.id)
    yield
    cluster.call(ok, node, f"QUORUM REPLACE id={node.id} timeout=60000")


def damage_while_running(cluster, node):
    failing_disk.damage(node, failing_disk.log_files(node, "*.log")[-1], "missing")
    cluster.call(logged, node, "repaired from memory")
    yield


def damage_found_at_the_start(cluster, node):
    offset = write(cluster, node)
    write(cluster, node)
    cluster.kill(node.id)
    failing_disk.damage_batch(node, offset, "records")
    hold = held_repair.hold_file(node.config_path)
    hold.touch()
    node._command = held_repair.command
    cluster.call(start_without_waiting, cluster, node)
    cluster.call(logged, node, "trying to repair it")
    node._command = bad_machine.command
    yield
    hold.unlink()
    cluster.call(logged, node, "repaired the log")
    cluster.kill(node.id)


async def start_without_waiting(cluster, node):
    cluster.processes.start(node.id)


def full_disk(cluster, node):
    with faults(node, free=1):
        cluster.call(lambda: health(node, ready=False, reason="has no space"))
        with faults(node, write="full"):
            cluster.call(node.wait_until, "down")
    expected = cluster.call(logged, node, "No space left on device")
    node.log_path.write_text(node.log_path.read_text().replace(expected, ""))  # The fixture allows no error in a log.
    yield


def overloaded(cluster, node):
    """Clients send writes and read the log as fast as the node takes their lines, for two sessions."""
    reads = f"LOG from={write(cluster, node)} limit=500\n" * 5
    served = set()

    async def send(stream):
        while True:
            await stream.send_all(f"CONFIG SET client-metrics/load metrics={time.time_ns()}\n{reads}".encode() * 50)

    async def client():
        async with await trio.open_tcp_stream(*node.line_address) as stream, trio.open_nursery() as nursery:
            nursery.start_soon(send, stream)
            async for data in stream:
                if b"ConfigRecord" in data:
                    served.add(stream)

    async def overload():
        with trio.move_on_after(2 * SESSION_S):
            async with trio.open_nursery() as nursery:
                for _ in range(200):
                    nursery.start_soon(client)

    cluster.call(overload)
    assert served
    yield


def removed(cluster, node):
    cluster.ask(f"QUORUM REMOVE id={node.id}")
    with faults(node, loss=1, link="cut"):
        yield
    cluster.call(ask_until, node, f"QUORUM ADD id={node.id}", bool)


FURTHER_FAILURES = [
    slow_disk,
    slow_network,
    lost_messages,
    cut_off_from_its_peers,
    deaf_to_its_peers,
    cut_off_from_everything,
    killed,
    all_nodes_killed,
    lost_disk,
    damage_while_running,
    damage_found_at_the_start,
    full_disk,
    removed,
    overloaded,
]


@pytest.mark.parametrize(
    "failure",
    [
        hung_disk_at_a_node_that_answers,
        hung_disk_that_blocks_the_node,
        *(pytest.param(failure, marks=BEFORE_RELEASE) for failure in FURTHER_FAILURES),
    ],
)
def test_no_broker_is_fenced_if_the_active_controller_fails(cluster, failure):
    def complaints():
        return sum(len(COMPLAINT.findall(cluster.broker(one).log_path.read_text())) for one in BROKERS)

    def leaderships():
        return [(row["leader"], row["leader_epoch"]) for row in rows(cluster, healthy, "TOPIC SHOW witness")]

    cluster.restore()
    wait_until_brokers_follow(cluster, cluster.processes.node(1))
    leader, healthy, _ = cluster.call(roles, cluster.processes)
    before = leaderships()
    complaints_before = complaints()
    with contextmanager(failure)(cluster, leader):
        wait_until_brokers_follow(cluster, healthy)
        time.sleep(SESSION_S + 1)  # Only the end of a session would show that heartbeats do not arrive.
        wait_until_brokers_follow(cluster, healthy)
    assert leaderships() == before
    assert complaints() - complaints_before < COMPLAINTS_MAX
