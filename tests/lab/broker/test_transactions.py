"""Read-process-write through random failures: each record comes out exactly once."""

import contextlib
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

from tests.lab.broker import parties
from tests.lab.broker.records import TRANSACTIONAL, batch, committed, encoded
from tests.lab.broker.scene import IDS, Scene
from tests.lab.broker.wire import WAIT_S, Wire
from tests.support.polling import eventually
from tests.support.seeds import seeds
from yakt.ids import Uuid
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker.batches import Marker, ProducedBatch, marker_batch
from yakt.lab.broker.coordinator import Committed, StoredGroup
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import Log, RecordMemory
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.transactions import EPOCH_MAX, Transactions
from yakt.testing import KafkaCluster

STATE, OFFSETS, *OUTPUTS = KEYS = [(Uuid(bytes(16)), number) for number in range(4)]
INPUT = (Uuid(b"i" * 16), 0)


def stable_values(log: Log, offset: int = 0, end_offset: int | None = None) -> list[bytes]:
    end_offset = log.stable_offset if end_offset is None else end_offset
    aborted = [(one.producer_id, one.first_offset) for one in log.producers.aborted(offset, end_offset)]
    return [value for _, value in committed(b"".join(one.data for one in log.between(offset, end_offset)), aborted)]


class World:
    """Four partitions that fail independently: of the coordinator, of the group's offsets, and two for the output."""

    def __init__(self) -> None:
        self.scenes = {key: Scene(min_isr=2) for key in KEYS}
        self.partitions = {key: scene.partition for key, scene in self.scenes.items()}
        self.group, self.now = StoredGroup("g", 0), 0.0
        self.transactions = Transactions(self.partitions, self._take_marker, lambda: 0, 0.1)
        self.transactions.homes = [self.partitions[STATE]]

    def _take_marker(self, partition: Partition, marker: ProducedBatch) -> None:
        if partition is self.partitions[OFFSETS]:
            self.group.end_transaction(marker.producer_id, is_commit=marker.marker.is_commit)

    def disturb(self, chance: random.Random) -> None:
        scene, broker_id = self.scenes[chance.choice(KEYS)], chance.choice(IDS)
        row, brokers = scene.row, scene.brokers
        match chance.choice(("kill or pause", "lag", "start", "start", "fence", "elect", "isr", "isr")):
            case "kill or pause":
                brokers.running.discard(broker_id)
            case "lag":
                brokers.lagging.add(broker_id)
            case "start":
                brokers.running, brokers.lagging = set(IDS), set()
            case "fence" if len(row.isr) > 1 and broker_id not in brokers.running:
                isr = tuple(one for one in row.isr if one != broker_id)
                scene.decide(isr, row.leader if row.leader in isr else chance.choice(isr))
            case "elect":
                scene.decide(row.isr, chance.choice(row.isr))
            case "isr" if (wanted := scene.partition.wanted_isr()) is not None:
                scene.decide(wanted)
        scene.learn()


def application(world: World, chance: random.Random):
    """Copies the numbers from the committed offset on to both outputs. It yields wherever it waits for a broker."""
    transactions = world.transactions

    def patiently(request):
        while True:
            yield
            try:
                if (result := request()) is not False:
                    return result
            except RequestError as exc:
                if exc.code not in (E.CONCURRENT_TRANSACTIONS, E.COORDINATOR_NOT_AVAILABLE, E.NOT_ENOUGH_REPLICAS):
                    raise

    def append(key, sent):
        partition = world.partitions[key]
        if partition.is_served and not partition.log.producers.is_in_transaction(sent):
            transactions.verify("t", producer, key)
        return partition.is_served and (partition.append(sent, needs_isr=True), partition.row.leader_epoch)

    def commit_offset(offset):
        transactions.verify("t", producer, OFFSETS)
        world.group.commit(INPUT, Committed(offset), producer[0])

    found = yield from patiently(lambda: transactions.init(world.now, "t", 20_000, (-1, -1), lambda: 7))
    producer, sequence = (found.producer_id, found.epoch), 0
    while True:
        yield from patiently(lambda: not world.group.is_pending(INPUT))
        offset = world.group.offsets.get(INPUT, Committed(0)).offset
        yield from patiently(lambda: transactions.add(world.now, "t", producer, [OFFSETS, *OUTPUTS]))
        sent = batch(b"%d" % offset, producer=(*producer, sequence), attributes=TRANSACTIONAL)
        sequence += 1
        for key in OUTPUTS:
            code = None
            while code is not E.NONE:
                written = yield from patiently(lambda: append(key, sent))  # noqa: B023
                while (code := world.partitions[key].acknowledgement(*written)) is None:
                    yield
        yield from patiently(lambda: commit_offset(offset + 1))  # noqa: B023
        is_commit = chance.random() < 0.8
        yield from patiently(lambda: transactions.end(world.now, "t", producer, is_commit=is_commit))  # noqa: B023


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", seeds(quick=3, in_ci=10, total=30))
def test_each_record_comes_out_once_whatever_fails(seed: int) -> None:
    chance, world = random.Random(seed), World()
    running, fenced, seen = [], 0, {key: [] for key in OUTPUTS}
    for step in range(3000):
        world.now += 0.1
        if chance.random() < 0.25:
            world.disturb(chance)
        if not running or chance.random() < 0.005:  # the former instance goes on as a zombie
            running.append(application(world, chance))
        instance = chance.choice(running)
        try:
            next(instance)
        except RequestError as exc:
            assert exc.code in (E.PRODUCER_FENCED, E.INVALID_PRODUCER_EPOCH)  # noqa: PT017
            running.remove(instance)
            fenced += 1
        world.transactions.advance(world.now)
        for key in OUTPUTS:
            if step % 20 == 0 and world.partitions[key].is_served:
                values = stable_values(world.partitions[key].log)
                assert values == [b"%d" % number for number in range(len(values))]
                seen[key] = max(seen[key], values, key=len)
    for scene in world.scenes.values():
        scene.brokers.running, scene.brokers.lagging = set(IDS), set()
        scene.learn()
        scene.decide(IDS)
        scene.learn()
    world.transactions.advance(world.now + 100)
    done = world.group.offsets[INPUT].offset
    assert (done > 10, fenced > 3, world.group.pending) == (True, True, {})
    for key in OUTPUTS:
        assert len(seen[key]) <= done
        for log in world.partitions[key].logs.values():
            assert (stable_values(log), log.stable_offset) == ([b"%d" % one for one in range(done)], log.end_offset)


@pytest.mark.parametrize("seed", range(5))
def test_any_part_of_a_log_hides_what_is_aborted_also_when_memory_is_short(seed: int) -> None:
    chance, memory = random.Random(seed), RecordMemory(20_000)
    log, sequences = Log(memory), [0, 0, 0]
    log.begin_epoch(0)
    undecided, kept = [[], [], []], set()
    for _ in range(300):
        who = chance.randrange(3)
        if chance.random() < 0.7:
            sent = batch(b"%d" % log.end_offset, producer=(who, 0, sequences[who]), attributes=TRANSACTIONAL)
            undecided[who].append(log.append(sent).base_offset)
            sequences[who] += 1
        else:
            log.append(marker_batch(who, 0, Marker(is_commit := chance.random() < 0.5, 0), 0))
            kept.update(undecided[who] if is_commit else ())
            undecided[who] = []
        log.high_watermark = log.end_offset
        memory.make_room()
        first, end = sorted(chance.randint(log.start_offset, log.stable_offset) for _ in "ab")
        assert stable_values(log, first, end) == [b"%d" % one for one in range(first, end) if one in kept]
    assert log.start_offset > 200


def test_a_marker_counts_only_below_the_high_watermark_and_is_lost_with_its_leader() -> None:
    scene = Scene()
    partition = scene.partition
    partition.append(batch(b"a", producer=(7, 0, 0), attributes=TRANSACTIONAL), needs_isr=True)
    scene.brokers.running = {11}
    partition.append(marker_batch(7, 1, Marker(False, 0), 0), needs_isr=True)
    assert (partition.log.high_watermark, partition.log.stable_offset, partition.log.producers.open) == (1, 0, {})
    scene.brokers.running = set(IDS)
    scene.decide(IDS, leader=12)
    scene.learn()
    assert [(log.producers.open, log.producers.known[7].epoch) for log in partition.logs.values()] == [({7: 0}, 0)] * 3


def test_a_producer_whose_epochs_are_used_up_gets_another_id() -> None:
    transactions = World().transactions
    transactions.init(0, "t", 1, (-1, -1), lambda: 7).epoch = EPOCH_MAX
    for _ in range(2):
        found = transactions.init(0, "t", 1, (7, EPOCH_MAX), lambda: 8)
        assert (found.producer_id, found.epoch) == (8, 0)


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.before_release) for seed in range(2, 5))])
def test_a_real_client_copies_each_record_once_through_kills_pauses_and_lags(seed: int) -> None:
    chance, values = random.Random(seed), [b"%d" % number for number in range(60)]
    config = {"min.insync.replicas": 2, "broker.session.timeout.ms": 2000}
    with KafkaCluster(timeout=WAIT_S, config=config) as cluster, ThreadPoolExecutor(1) as threads:
        for name in ("in", "out"):
            cluster.create_topic(name, assignment=[[11, 12, 13]])
        with Wire(cluster.address(11)) as wire:
            wire.produce("in", encoded(*values))
        settings = {**cluster.client_config(), "log_level": 0, "reconnect.backoff.max.ms": 200}
        reading = {"group.id": "g", "group.protocol": "consumer", "auto.offset.reset": "earliest"}

        def harm(action: str, broker_id: int) -> None:
            getattr(cluster, action)(broker_id)
            eventually(
                lambda: all(broker_id not in one.isr or one.leader == broker_id for one in [cluster.partition("out")])
            )
            cluster.start(broker_id)

        def run_instance() -> bool:
            """Whether all is copied. An instance may end in the middle of a transaction."""
            # If the group's coordinator has left the metadata, librdkafka looks for the next one only when some other
            # connection ends, and ignores its timeout until then (confluentinc/librdkafka#5511).
            patient = {"connections.max.idle.ms": 3000, "transaction.timeout.ms": 900_000}
            producer = Producer({**settings, **patient, "transactional.id": "copy"})
            producer.init_transactions(WAIT_S)
            with contextlib.closing(Consumer({**settings, **reading, "enable.auto.commit": False})) as consumer:
                consumer.subscribe(["in"])
                while True:
                    message = eventually(lambda: consumer.poll(0.1), lambda one: one is not None and not one.error())
                    producer.begin_transaction()
                    producer.produce("out", message.value())
                    failure = None
                    if chance.random() < 0.15:
                        failure = threads.submit(harm, chance.choice(("kill", "pause", "lag")), chance.choice(IDS))
                    try:
                        positions = consumer.position(consumer.assignment())
                        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), WAIT_S)
                        if chance.random() < 0.05:
                            producer.flush(WAIT_S)
                            return False
                        producer.commit_transaction(WAIT_S)
                    except KafkaException as exc:
                        if not exc.args[0].txn_requires_abort():
                            raise
                        return False
                    finally:
                        if failure is not None:
                            failure.result()
                    if message.value() == values[-1]:
                        return True

        assert any(run_instance() for _ in range(30))
        with Wire(cluster.address(cluster.partition("out").leader)) as wire:
            assert wire.stable_values("out") == values
            assert len(wire.values("out")) > 2 * len(values)  # markers, and aborted records


@pytest.mark.slow
@pytest.mark.processes
def test_sending_offsets_does_not_hang_in_a_cluster_that_has_never_had_a_group() -> None:
    with KafkaCluster(brokers=1, timeout=WAIT_S) as cluster, Wire(cluster.address(11)) as wire:
        cluster.create_topic("t")
        producer = parties.Producer(wire, wire, "t")
        assert (wire.coordinator("t", key_type=1), parties.patiently(producer.init)) == (11, 0)
        assert producer.add_offsets() == 0  # clients look for the group's coordinator only after this
        assert (wire.coordinator("t"), producer.commit(wire, 5), producer.end(commits=True)) == (11, 0, 0)
        assert wire.committed("t", "t") == (0, 5)
