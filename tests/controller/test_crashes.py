"""The crash detector and a real controller, among modelled brokers and on a virtual clock."""

import random

import pytest
from msgspec.structs import replace

from tests.controller import probed_brokers
from tests.controller.cluster import SESSION_S
from tests.controller.kafka_commands import partition
from tests.controller.probed_brokers import ACCEPTED, REFUSED, UNKNOWN, Broker, World
from yakt.controller import crashes
from yakt.controller.crashes import PortState
from yakt.controller.registrations import FEATURES
from yakt.metadata.commands import CreateTopic, FenceBroker, HeartbeatBroker, SetConfigs
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION, RELEASES
from yakt.metadata.recommended import SKIPPED_MARKER_RELEASES
from yakt.metadata.records import BrokerRegistrationChangeRecord, FeatureLevelRecord
from yakt.queries.explain import ExplainContext
from yakt.queries.explain.brokers import explain_broker

# --- what can make a live broker look dead


def pause(world, broker):
    world.answer(broker, world.random.choice([ACCEPTED, UNKNOWN]))
    world.wait(3)


def lost_connections(world, broker):
    world.answer(broker, world.random.choice([ACCEPTED, UNKNOWN]))
    world.disconnect(broker)


def lost_connections_and_later_a_firewall(world, broker):
    world.disconnect(broker)
    world.wait(0.6)
    world.answer(broker, REFUSED)


def firewall_and_later_lost_connections(world, broker):
    world.answer(broker, REFUSED)
    world.run(world.random.randint(1, 3))
    world.disconnect(broker)


def firewall_and_slow_heartbeat(world, broker):
    world.answer(broker, REFUSED)
    world.disconnect(broker, is_fetching=True)


def firewall_and_connection_closed_by_the_node(world, broker):
    world.answer(broker, REFUSED)
    world.disconnect(broker, by_broker=False)


def firewall_and_quick_reconnections(world, broker):
    world.latency_s = 0.2
    world.crash(broker)
    world.wait(world.random.uniform(0, 0.2))
    world.beat(broker)
    broker.connection, broker.is_fetching = None, False  # The node has not yet noticed that these have ended too.


def refusals_that_arrive_after_the_firewall_is_gone(world, broker):
    world.latency_s = 0.4
    world.crash(broker)
    world.wait(0.1)
    world.latency_s = 0.0
    world.answer(broker, ACCEPTED)
    world.beat(broker)
    world.wait(0.1)
    world.disconnect(broker)


def firewall_and_stalled_node(world, broker):
    world.cluster.now += world.random.uniform(1.1, 3)
    world.crash(broker)


def firewall_and_overloaded_node(world, broker):
    world.latency_s = 2.1
    world.crash(broker)


def firewall_and_stale_heartbeat(world, broker):
    watched, other = world.detector.watched_ports(broker.id), object()
    world.answer(broker, REFUSED)
    world.detector.note_heartbeat(broker.id, broker.epoch - 1, other, "stranger", world.now)
    world.detector.note_disconnect(broker.id, other, world.now, by_broker=True)
    assert world.detector.watched_ports(broker.id) == watched


def removed_listener_and_lost_connections(world, broker):
    world.answer(broker, REFUSED, [world.random.choice(broker.ports)])
    world.disconnect(broker)


def proxy_in_front_of_several_brokers(world, broker):
    neighbours = [one for one in world.brokers if one.host == broker.host]
    for one in neighbours if len(neighbours) > 1 else world.brokers:
        world.crash(one)
        world.wait(0.002)


def failover_and_proxy(world, broker):
    world.fail_over()
    world.beat(broker)
    world.wait(world.random.uniform(0, 0.1))
    world.crash(broker)


MISHAPS = [
    pause, lost_connections, lost_connections_and_later_a_firewall, firewall_and_later_lost_connections,
    firewall_and_slow_heartbeat, firewall_and_connection_closed_by_the_node, firewall_and_quick_reconnections,
    firewall_and_stalled_node, firewall_and_overloaded_node, firewall_and_stale_heartbeat,
    removed_listener_and_lost_connections, proxy_in_front_of_several_brokers, failover_and_proxy,
    refusals_that_arrive_after_the_firewall_is_gone,
]  # fmt: skip


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("seed", range(8))
def test_crashed_brokers_are_fenced_within_a_second_and_live_ones_never(seed):
    chance = random.Random(seed)
    world = World(chance.randint(2, 7), seed, hosts=chance.choice([1, 2, None]))
    for mishap in chance.sample([*MISHAPS, None, None, None], len(MISHAPS) + 3):
        world.run(5)
        broker = chance.choice(world.brokers)
        if mishap is None:
            if chance.random() < 0.5:  # A routine probe is refused before the node notices the closed connection.
                world.beat(broker)
                connection, broker.connection, broker.is_fetching = broker.connection, None, False
                world.answer(broker, REFUSED)
                world.wait(0.01)
                broker.connection = connection
            world.disconnect(broker)
            for port in broker.ports:  # The kernel closes the sockets one by one.
                world.wait(chance.uniform(0, 0.2))
                world.answer(broker, REFUSED, [port])
            world.wait(0.6)
            assert (world.early, world.fenced()) == ([broker.id], {broker.id})
            world.early.clear()
            world.start(broker)
        else:
            mishap(world, broker)
            world.wait(2.5)
            assert (world.early, world.fenced()) == ([], set()), mishap.__name__
            world.latency_s = 0.0
            for one in world.brokers:
                world.answer(one, ACCEPTED)
                world.beat(one)


@pytest.mark.parametrize("count", [1, 2, 3, 6, 7])
def test_at_most_half_of_the_brokers_are_fenced_early_and_the_others_when_their_sessions_end(count):
    world = World(count)
    world.run(1)
    for broker in world.brokers:
        world.crash(broker)
        world.wait(0.1)
    assert world.fenced() == set(range(count // 2))
    world.wait(SESSION_S)
    assert (len(world.early), len(world.fenced())) == (count // 2, count)


def test_a_queued_heartbeat_does_not_unfence_a_crashed_broker_but_a_new_one_does():
    world = World(3)
    world.run(1)
    broker = world.brokers[0]
    world.crash(broker)
    world.wait(0.1)
    world.detector.note_heartbeat(broker.id, broker.epoch, "a closed connection", broker.host, world.now)
    assert world.cluster.do(HeartbeatBroker(broker.id, broker.epoch))["fenced"]
    assert world.fenced() == {0}
    world.beat(broker)
    assert world.fenced() == set()


def test_a_controlled_shutdown_is_no_crash():
    world = World(3)
    world.run(1)
    broker = world.brokers[0]
    world.crash(broker)
    assert world.cluster.do(HeartbeatBroker(broker.id, broker.epoch, shutdown=True))["shutdown"]
    world.wait(1)
    assert world.early == []


def test_a_port_that_two_brokers_claim_counts_for_neither():
    world = World(3, hosts=1)
    behind_nat = Broker(3, "host0", world.brokers[0].ports)
    world.brokers.append(behind_nat)
    world.start(behind_nat)
    world.run(1)
    world.crash(behind_nat)
    world.wait(1)
    assert (world.early, world.detector.watched_ports(0)) == ([], [])
    world.run(5)
    world.answer(world.brokers[0], ACCEPTED)
    world.run(5)
    assert world.detector.watched_ports(0) == [9000, 19000]


def test_an_unreachable_port_is_probed_ever_more_rarely_and_the_other_port_suffices():
    world = World(2)
    world.answer(world.brokers[0], UNKNOWN, [19000])
    world.run(100)
    assert 10 <= sum(probe.port == 19000 for probe in world.probes) <= 13
    world.answer(world.brokers[0], REFUSED, [9000])
    world.disconnect(world.brokers[0])
    world.wait(0.1)
    assert world.fenced() == {0}


def test_after_a_failover_probes_are_bounded_and_those_that_hang_do_not_delay_a_detection():
    world = World(100)
    world.fail_over()
    for broker in world.brokers[60:]:
        world.answer(broker, UNKNOWN)
    world.beat(*world.brokers)
    world.wait(0.2)
    world.crash(world.brokers[59])
    world.wait(0.1)
    assert world.fenced() == {59}
    world.run(5)
    assert 0 < sum(probe.state is PortState.OPEN for probe in world.probes) <= 3 * 120


def test_a_broker_with_too_many_ports_is_not_probed():
    world = World(0)
    for number in (0, 1):
        world.brokers.append(Broker(number, f"host{number}", tuple(range(1, crashes.PORTS_MAX + 1 + number))))
        world.start(world.brokers[-1])
    world.run(1)
    assert {probe.broker_id for probe in world.probes} == {0}


def test_a_port_that_was_unreachable_for_long_is_watched_again_after_the_longest_pause(monkeypatch):
    monkeypatch.setattr(crashes, "RETRY_MAX_S", 2)
    world = World(2)
    world.answer(world.brokers[0], REFUSED)
    world.run(7)
    world.answer(world.brokers[0], ACCEPTED)
    world.run(2)
    assert world.detector.watched_ports(0) == [9000, 19000]


def test_brokers_that_were_registered_by_hand_do_not_raise_the_limit_of_early_fencing():
    world = World(3, hosts=1)
    world.cluster.broker(50)
    world.run(1)
    world.crash(*world.brokers[:2])
    world.wait(0.1)
    assert len(world.early) == 1


@pytest.mark.parametrize("answer_s", [0.55, 1.55], ids=["no loss", "a lost SYN"])
def test_the_crash_of_a_distant_broker_is_found_with_one_probe(answer_s):
    world = World(3)
    broker = world.brokers[0]
    broker.round_trip_s = 0.55
    world.run(2)
    broker.round_trip_s = answer_s
    world.crash(broker)
    world.wait(answer_s + 0.1)
    assert world.fenced() == {0}


def test_a_distant_broker_that_reconnects_is_not_fenced():
    world = World(3)
    broker = world.brokers[0]
    broker.round_trip_s, broker.loss = 0.55, 0.2
    for _ in range(10):
        world.run(2)
        world.disconnect(broker)
        world.wait(3)
        world.beat(*world.brokers)
    assert world.early == []


# --- brokers that skip the transaction markers of a partition without a leader


def with_eligible_replica(monkeypatch, *, release="4.4", has_transactions=True, count=3):
    """Broker 0 leads alone, and broker 1 was shut down, so its replica is eligible."""
    most = max(level for level, name in RELEASES.items() if name == release)
    features = [replace(one, max_supported_version=most) if one.name == METADATA_VERSION else one for one in FEATURES]
    monkeypatch.setattr(probed_brokers, "FEATURES", tuple(features))
    world = World(count)
    cluster = world.cluster
    cluster.write(FeatureLevelRecord(METADATA_VERSION, ELR_LEVEL), FeatureLevelRecord(ELR_VERSION, 1))
    world.fail_over()
    world.beat(*world.brokers)
    cluster.do(CreateTopic("t", assignment=((0, 1),), configs=(("min.insync.replicas", "2"),)))
    if has_transactions:
        cluster.topic("__transaction_state", [2])
    cluster.do(FenceBroker(1))
    world.disconnect(world.brokers[1])
    world.run(2)
    assert (partition(cluster).isr, partition(cluster).elr) == ((0,), (1,))
    return world


@pytest.mark.parametrize("release", SKIPPED_MARKER_RELEASES)
def test_a_partition_keeps_its_crashed_leader_until_the_session_ends_and_its_eligible_replica_is_back(
    monkeypatch, release
):
    world = with_eligible_replica(monkeypatch, release=release)
    leader_epoch = partition(world.cluster).leader_epoch
    world.crash(world.brokers[0])
    world.run(1)
    world.beat(world.brokers[1])
    assert world.fenced() == set()
    world.run(4)
    assert (world.fenced(), world.early) == ({0}, [])
    assert (partition(world.cluster).leader, partition(world.cluster).leader_epoch) == (1, leader_epoch + 1)


@pytest.mark.parametrize(
    "case", ["old release", "no transactions", "eligible replica runs", "no eligible replica", "another broker crashes"]
)
def test_a_crashed_broker_is_fenced_early_if_waiting_would_save_no_marker(monkeypatch, case):
    release = "4.2" if case == "old release" else "4.4"
    world = with_eligible_replica(monkeypatch, release=release, has_transactions=case != "no transactions")
    if case == "eligible replica runs":
        world.beat(world.brokers[1])
    elif case == "no eligible replica":
        world.cluster.do(SetConfigs(Entity("topic", "t"), (("min.insync.replicas", "1"),)))
    crashed = world.brokers[2 if case == "another broker crashes" else 0]
    world.crash(crashed)
    world.wait(0.1)
    assert world.early == [crashed.id]
    assert crashed.id in world.fenced()


def test_an_eligible_replica_in_a_directory_that_its_broker_lacks_does_not_count_as_a_successor(monkeypatch):
    world = with_eligible_replica(monkeypatch)
    cluster = world.cluster
    world.beat(world.brokers[1])
    cluster.write(BrokerRegistrationChangeRecord(1, world.brokers[1].epoch, log_dirs=(cluster.new_uuid(),)))
    world.fail_over()
    assert world.detector.would_skip_markers(0)


def test_an_eligible_replica_whose_fencing_is_under_way_does_not_count_as_a_successor(monkeypatch):
    world = with_eligible_replica(monkeypatch, count=5)
    world.beat(world.brokers[1])
    assert not world.detector.would_skip_markers(0)
    world.cluster.active.sessions.end_by_crash(1, world.now)
    assert world.detector.would_skip_markers(0)


def test_the_decision_about_markers_reads_only_partitions_with_eligible_replicas(monkeypatch):
    world = with_eligible_replica(monkeypatch)
    for method in ("keys_of", "of_broker", "rows"):
        monkeypatch.setattr(type(world.cluster.image.partitions), method, None)
    assert world.detector.would_skip_markers(0)


def test_explain_does_not_promise_crash_detection_for_a_broker_that_would_keep_its_session(monkeypatch):
    world = with_eligible_replica(monkeypatch)

    def explain():
        cluster = world.cluster
        known = {"sessions": cluster.active.sessions, "crashes": world.detector, "now": world.now}
        context = ExplainContext(settings=cluster.settings, leader="", describe_offset=str, **known)
        return str(explain_broker(cluster.image, context, 0))

    assert "Crash detection does not apply to it now" in explain()
    world.beat(world.brokers[1])
    assert "Crash detection works for it" in explain()
