"""`yakt roll`, the repair of a log and crash detection together, with real brokers, TLS, logins and a producer."""

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.log_messages import TOO_FEW_REPLICAS
from tests.kafka.lab.releases import SHARED
from tests.kafka.real.secure_cluster import User, for_known_users, secure_broker
from tests.kafka.real.secure_writes import MECHANISM, PARTITIONS, add_users, checked_writes
from tests.ops.roll.rolls import Rolls
from tests.support import failing_disk, held_repair
from tests.support.cluster import steady
from tests.support.polling import eventually
from yakt.lab.dev import processes

pytestmark = [pytest.mark.processes, pytest.mark.slow]
NODES, BROKERS = (1, 2, 3), (11, 12, 13)
HOUR_MS = 3_600_000
"""The timeout of sessions and of lagging replicas. Within this test, only crash detection can therefore fence a killed
broker or take it out of an ISR, and no time has to be measured."""


@pytest.fixture
def secure_cluster(kafka_tools, tmp_path, certs):
    def configure(config):
        controller = attrs.evolve(config.controller, detect_broker_crashes=True, broker_session_timeout_ms=HOUR_MS)
        return for_known_users(steady(attrs.evolve(config, controller=controller)), certs, BROKERS)

    with running_cluster(SHARED, tmp_path, kafka_tools, configure, has_brokers_up=False) as cluster:
        add_users(cluster)
        for broker in map(cluster.broker, BROKERS):
            broker.more = {"replica.lag.time.max.ms": str(HOUR_MS), "broker.heartbeat.interval.ms": "2000"}
            secure_broker(broker, certs, MECHANISM)
        cluster.start(*BROKERS)
        yield cluster
        processes.kill_all(cluster.processes.brokers.values())  # This saves the time of their controlled shutdown.


async def begin_start(cluster, server_id):
    """Start a server without waiting until it serves."""
    cluster.processes.start(server_id)


def begin_repair(cluster, node, offset):
    """Kill a node, damage a batch of its log, and start it. Returns the file that holds up its repair."""
    cluster.kill(node.id)
    failing_disk.damage_batch(node, offset, "records")
    hold = held_repair.hold_file(node.config_path)
    hold.touch()
    node._command = held_repair.command
    cluster.call(begin_start, cluster, node.id)
    eventually(lambda: "the log is damaged: trying to repair it" in node.log_path.read_text())
    return hold


@pytest.mark.before_release
def test_a_roll_waits_for_a_repairing_node_and_a_crashed_broker_and_no_record_is_lost(secure_cluster, tmp_path, certs):
    cluster, restarted = secure_cluster, []
    created = cluster.ask(f"TOPIC CREATE orders partitions={PARTITIONS} replication=3").pairs["offset"]
    cluster.ask("CONFIG SET topic/orders min.insync.replicas=2")
    admin = User("admin", ("--bootstrap-server", cluster.bootstrap), certs, cluster.tools())

    def restart(server_id):
        cluster.terminate(server_id)
        cluster.call(begin_start, cluster, server_id)  # The roll has to wait for the start by itself.
        restarted.append(server_id)

    with (
        checked_writes(cluster, certs) as wait_writes,
        Rolls(tmp_path, NODES + BROKERS, *admin.server, "--command-config", str(admin.write_properties())) as rolls,
    ):
        # The active controller fails before the first restart command returns, so the roll cannot overtake the test.
        rolls.start("--canary", "1")
        assert rolls.until("command")["id"] == 11
        restart(11)
        node = cluster.processes.node(cluster.leader())
        hold = begin_repair(cluster, node, created)
        rolls.answer(11)

        # All brokers are in sync again, and the repair is the only obstacle. `until` fails if a command runs.
        assert rolls.until("restarted")["id"] == 11
        rolls.until("waiting", f"controller {node.id} is down")
        wait_writes()

        # The new active controller fences a crashed broker, while the quorum has no voter to spare.
        assert 13 in [row.pairs["leader"] for row in cluster.ask("PARTITION LIST topic=orders").rows]
        eventually(lambda: "Crash detection works for it" in str(cluster.ask("EXPLAIN broker/13").rows))
        cluster.kill(13)
        cluster.wait("BROKER SHOW 13", lambda rows: rows[0]["fenced"])
        wait_writes()
        assert (node.state, rolls.asked(0)) == ("starting", None)

        # After the repair, the crashed broker is the only obstacle.
        hold.unlink()
        cluster.call(cluster.processes.wait_serving, node.id)
        [repaired] = [line for line in node.log_path.read_text().splitlines() if "repaired the log" in line]
        assert "records from node" in repaired
        rolls.until("waiting", "broker 13 is down")
        wait_writes()
        assert (rolls.values("round", "ids"), rolls.asked(0)) == ([[11]], None)

        cluster.call(begin_start, cluster, 13)
        assert rolls.finish(restart) == 0, rolls.errors
        assert (sorted(restarted), rolls.file.exists()) == ([*NODES, *BROKERS], False)

    for broker in map(cluster.broker, BROKERS):
        assert TOO_FEW_REPLICAS not in broker.log_path.read_text()
        # A controlled shutdown and a restart of the active controller close connections too, but are no crashes.
        reasons = [row.pairs.get("reason") for row in cluster.ask(f"HISTORY broker/{broker.id}").rows]
        assert reasons.count(f"the process of broker {broker.id} ended") == (1 if broker.id == 13 else 0), reasons
