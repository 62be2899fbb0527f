"""`yakt roll` stops at the first real broker that returns with a wrong certificate or without a disk."""

import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import attrs
import pytest

from tests.kafka.lab import checks, load
from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.one_controller import wait_for_isr
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.ops.roll.rolls import Rolls
from tests.support.cluster import steady
from tests.support.polling import eventually
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.ops.certs import make_authority, make_certificates

pytestmark = [pytest.mark.processes, pytest.mark.slow]
BROKERS = (11, 12, 13)
RIGHT, WRONG = "broker1.keystore", "broker2.keystore"
SESSION_MS = 15_000


@pytest.fixture
def tls_cluster(kafka_tools, tmp_path):
    """Brokers that replicate over TLS, and serve clients without it."""

    def configure(config):
        controller = attrs.evolve(config.controller, broker_session_timeout_ms=SESSION_MS)
        return steady(attrs.evolve(config, controller=controller))

    make_authority(tmp_path)
    make_certificates(tmp_path, {}, [], brokers={1: ["127.0.0.1"], 2: ["wrong.invalid"]})
    for store in tmp_path / RIGHT, tmp_path / WRONG:
        store.write_text("".join(store.with_suffix(suffix).read_text() for suffix in (".key", ".pem")))
    with running_cluster((NEWEST, OLDEST, NEWEST), tmp_path, kafka_tools, configure, has_brokers_up=False) as cluster:
        _, ports = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), len(BROKERS))
        for broker in map(cluster.broker, BROKERS):
            listeners = f"PLAINTEXT://{broker.address},INNER://127.0.0.1:{ports[broker.id]}"
            broker.more |= {
                "listeners": listeners,
                "advertised.listeners": listeners,
                "inter.broker.listener.name": "INNER",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INNER:SSL,CONTROLLER:PLAINTEXT",
                "ssl.keystore.type": "PEM",
                "ssl.keystore.location": str(tmp_path / RIGHT),
                "ssl.truststore.type": "PEM",
                "ssl.truststore.location": str(tmp_path / "ca.pem"),
            }
        cluster.start(*BROKERS)
        cluster.ask("TOPIC CREATE orders assignment=[[11,12,13],[12,13,11],[13,11,12]]")
        cluster.ask("CONFIG SET topic/orders min.insync.replicas=2")
        yield cluster
        processes.kill_all(cluster.processes.brokers.values())


@pytest.fixture
def rolls(tls_cluster, tmp_path):
    with Rolls(tmp_path, BROKERS, "--bootstrap-server", tls_cluster.bootstrap) as opened:
        yield opened


def restart_with(cluster, store, change=lambda _broker: None):
    def restart(broker_id):
        broker = cluster.broker(broker_id)
        cluster.terminate(broker_id)
        broker.more["ssl.keystore.location"] = str(broker.directory / store)
        change(broker)
        cluster.start(broker_id)

    return restart


def restart_next(rolls, restart):
    server_id = rolls.until("command")["id"]
    restart(server_id)
    rolls.answer(server_id)


@contextmanager
def writing(cluster, topic):
    """Write with acks=all during the block."""
    results, stop = load.ProducerResults(), threading.Event()
    with ThreadPoolExecutor() as threads:
        writer = threads.submit(load.write, cluster.bootstrap, topic, "p", 30, results, stop)
        try:
            eventually(lambda: results.acknowledged)
            yield results
        finally:
            stop.set()
    writer.result()


@BEFORE_RELEASE
def test_a_wrong_certificate_stops_the_roll_at_the_first_broker_and_the_advice_repairs_it(tls_cluster, rolls):
    cluster = tls_cluster
    cluster.ask("TOPIC CREATE idle assignment=[[11,12,13]]")
    with writing(cluster, "orders") as results:
        rolls.start("--only", "brokers")
        restart_next(rolls, restart_with(cluster, WRONG))
        rolls.until("waiting", "broker 11 has lost all its followers")
        # A new leader also drops followers that have never fetched from it where nobody writes.
        cluster.wait("PARTITION LIST topic=idle", lambda rows: list(rows[0]["isr"]) == [11])
        assert rolls.run(pytest.fail, "--only", "brokers", "--skip", "11", "--timeout", "0.1") == 5
        assert "brokers 12 and 13 left the ISR of idle:0, orders:0" in rolls.values("stopped", "reason")[0]
        assert (rolls.states(), "--skip" in rolls.errors) == ({11: "done", 12: "pending", 13: "pending"}, False)

        restart_with(cluster, RIGHT)(11)
        # While only broker 12 has rejoined an ISR, the roll cannot spare it, and rightly restarts broker 13 first.
        for broker in map(cluster.broker, BROKERS):
            cluster.call(wait_for_isr, broker, "orders", BROKERS)
            cluster.call(wait_for_isr, broker, "idle", BROKERS)
        rolls.start("--only", "brokers")
        assert rolls.until("round")["ids"] == [12]
    assert (checks.check_results(results, load.read_all(cluster.bootstrap, "orders")), results.refused) == ([], {})


@BEFORE_RELEASE
def test_a_wrong_certificate_for_clients_stops_a_roll_through_their_listener(tls_cluster, rolls, tmp_path):
    for one in BROKERS:  # The two listeners swap their roles.
        tls_cluster.broker(one).more["inter.broker.listener.name"] = "PLAINTEXT"
        restart_with(tls_cluster, RIGHT)(one)
    file = tmp_path / "client.properties"
    file.write_text(f"security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={tmp_path}/ca.pem\n")
    address = tls_cluster.broker(12).more["listeners"].rpartition("/")[2]
    rolls.options = ("--bootstrap-server", address, "--command-config", str(file), "--only", "11,12")
    tls_cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)
    assert (rolls.run(restart_with(tls_cluster, WRONG)), rolls.states()) == (5, {11: "restarted", 12: "pending"})
    assert "broker 11 refuses clients since its restart: the certificate" in rolls.values("stopped", "reason")[0]


@BEFORE_RELEASE
def test_a_canary_without_followers_stops_the_roll_without_a_timeout(tls_cluster, rolls):
    assert rolls.run(restart_with(tls_cluster, WRONG), "--only", "brokers") == 5
    assert rolls.values("stopped", "reason")[0].startswith("broker 11 has lost all its followers")


@BEFORE_RELEASE
@pytest.mark.parametrize("broker_id", [11, 12])
def test_a_single_replica_that_returns_empty_stops_the_roll_although_producers_refill_it(tls_cluster, rolls, broker_id):
    def empty(broker):
        for directory in broker.data:
            shutil.rmtree(directory / "single-0", ignore_errors=True)

    def restart(one):
        restart_with(cluster, RIGHT, empty)(one)
        cluster.tool("console-producer", "--topic", "single", stdin="new\n" * 5)

    cluster, options = tls_cluster, ("--only", str(broker_id), "--except-unavoidable", "--canary", "0")
    cluster.ask(f"TOPIC CREATE single assignment=[[{broker_id}]]")
    cluster.tool("console-producer", "--topic", "single", stdin="old\n")
    assert rolls.run(restart_with(cluster, RIGHT), *options) == 0
    assert rolls.run(restart, *options) == 5
    assert "only replica: single:0" in rolls.values("stopped", "reason")[0]
    assert rolls.run(pytest.fail, *options, "--except", "single") == 0


@BEFORE_RELEASE
def test_a_broker_that_returns_without_a_disk_stops_the_roll(tls_cluster, rolls):
    cluster = tls_cluster
    cluster.ask("TOPIC CREATE single assignment=[[11],[11],[11],[11]]")
    with writing(cluster, "single") as results:
        eventually(lambda: len({partition for partition, _ in list(results.acknowledged.values())}) == 4)
    lost = min(cluster.broker(11).data[1].glob("single-*")).name.replace("-", ":")
    rolls.start("--only", "brokers", "--except-unavoidable")
    restart_next(rolls, restart_with(cluster, RIGHT, lambda broker: setattr(broker, "log_dirs", 1)))
    while lost not in (event := rolls.next_event()).get("reason", ""):
        assert event["_"] == "waiting"
    assert rolls.run(pytest.fail, "--only", "brokers", "--except-unavoidable", "--timeout", "0.1") == 5


@BEFORE_RELEASE
def test_the_steps_of_the_manual_repair_a_cluster_whose_certificates_are_all_bad(tls_cluster, rolls):
    cluster, options = tls_cluster, ["--only", "brokers", "--except", "orders"]
    for one in BROKERS:
        cluster.terminate(one)
        cluster.broker(one).more["ssl.keystore.location"] = str(rolls.directory / WRONG)
    cluster.start(*BROKERS)  # Only the broker that stopped last is in sync.
    cluster.wait("PARTITION LIST topic=orders", lambda rows: all(row["leader"] == 13 for row in rows))
    for one in 11, 12:
        rolls.start(*options)
        restart_next(rolls, restart_with(cluster, RIGHT))
        rolls.until("waiting", f"broker {one} has replicas that are not in sync")
        options += ["--skip", str(one)]
    assert rolls.run(restart_with(cluster, RIGHT), *options) == 0
    cluster.wait("PARTITION LIST topic=orders", lambda rows: all(len(row["isr"]) == 3 for row in rows))
