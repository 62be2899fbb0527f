"""`yakt reassign` on plain Kafka with small disks, working throttles, and a broker that is down.

Broker 11 is also the only controller. Sizes are in MiB. Each scenario deletes its topics, so that they share a cluster.
"""

import itertools
import json
import re
import shutil
import subprocess
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial

import pytest
import trio
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab import checks, load
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.real.reassigning import LISTS, RATES, SESSION_MS, TOPIC, WAIT_S, Scene, writing
from tests.ops.reassign.clusters import arguments
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import until
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.own_command import yakt_command
from yakt.ops.brokers.admin import ConfigChange, Operation, Resource
from yakt.ops.brokers.cluster_arguments import open_admin

pytestmark = [pytest.mark.processes, pytest.mark.slow]

MIB = 1 << 20
DISKS = {11: (200,), 12: (100,), 13: (100, 100)}
RECORDS_PER_MIB = 8
PADDING = bytes(MIB // RECORDS_PER_MIB)


def mount(stack, path, size):
    path.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}m", "none", path], check=False).returncode:
        pytest.skip("mounting a file system needs root")
    stack.callback(subprocess.run, ["umount", "--lazy", path], check=True)


@asynccontextmanager
async def running(tools, directory, disks):
    """A disk of size 0 is a further directory on the broker's first disk."""
    [config], ports = for_brokers(configs_like_kafka(directory, nodes=1, base_port=0), 3)
    async with AsyncExitStack() as stack:
        brokers = {}
        for number, port in ports.items():
            more = {
                "metadata.log.dir": str(directory / f"metadata{number}"),
                "initial.broker.registration.timeout.ms": "600000",
                "broker.session.timeout.ms": str(SESSION_MS),
                "auto.leader.rebalance.enable": "false",
                "auto.create.topics.enable": "false",
                "offsets.topic.replication.factor": "4",  # Impossible, so that no scenario meets this topic.
                "log.cleaner.enable": "false",
                "log.initial.task.delay.ms": "100",
                "log.segment.delete.delay.ms": "100",
            }
            if number == 11:
                more["process.roles"] = "broker,controller"
                more["listeners"] = f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://{config.kafka.listen}"
            broker = brokers[number] = BrokerProcess(
                id=number, port=port, cluster_id=config.cluster.id, directory=directory, log_dirs=len(disks[number]),
                log_path=directory / f"broker{number}.log", voters=[f"11@{config.kafka.listen}"],
                release=tools.release, report=lambda _line: None, more=more,
            )  # fmt: skip
            for path, size in zip(broker.data, disks[number], strict=True):
                if 0 not in disks[number]:
                    mount(stack, path, size)
                    continue
                volume = directory / f"volume{number}"
                if size:
                    mount(stack, volume, size)
                (volume / path.name).mkdir()
                path.symlink_to(volume / path.name)
            broker.prepare()
            for path in broker.data:
                (path / "meta.properties").unlink()
            words = "storage", "format", f"--cluster-id={config.cluster.id}", "-c", str(broker.properties_path)
            await trio.to_thread.run_sync(tools, *words)
        nursery = await stack.enter_async_context(trio.open_nursery())
        stack.callback(processes.kill_all, [*brokers.values()])
        for broker in brokers.values():
            broker.start(nursery)
        await processes.wait_serving([*brokers.values()], WAIT_S)
        admin = await stack.enter_async_context(open_admin(arguments("--bootstrap-server", brokers[11].address)))

        async def are_listed():
            return len((await admin.metadata(())).brokers) == 3

        await until(are_listed)
        yield Scene(brokers, tools, admin, directory, None)


def client_of(kind, scene, **settings):
    return kind({"bootstrap.servers": scene.brokers[11].address, "log_level": 0, **settings})


async def create(scene, topic, assignment, sizes=(), configs=None):
    """Create a topic, and fill its partitions. The bytes are in the keys, and the values are those of `load`."""

    def note(error, message):
        assert error is None
        if topic == TOPIC:
            scene.results.acknowledged[message.value().decode()] = message.partition(), message.offset()

    def fill():
        producer, numbers = client_of(Producer, scene, **{"enable.idempotence": True}), itertools.count()
        for partition, size in enumerate(sizes):
            for _ in range(round(size * RECORDS_PER_MIB)):
                producer.produce(topic, f"padding-{next(numbers)}", PADDING, partition, on_delivery=note)
        assert producer.flush(WAIT_S) == 0

    async def exists():
        found = await scene.admin.describe_log_dirs(dict.fromkeys(scene.brokers))
        logs = sum(name[0] == topic for own in found.values() for one in own for name in one.sizes)
        return logs == sum(map(len, assignment)) and (await scene.admin.metadata([topic])).topics

    client = client_of(AdminClient, scene)
    new = NewTopic(topic, len(assignment), replica_assignment=assignment, config=configs or {})
    await trio.to_thread.run_sync(client.create_topics([new])[topic].result)
    await until(exists)
    await trio.to_thread.run_sync(fill)


async def delete_topics(scene):
    client = client_of(AdminClient, scene)
    for future in client.delete_topics(list((await scene.admin.metadata()).topics)).values():
        await trio.to_thread.run_sync(future.result)
    await until(partial(holds_at_most, scene, dict.fromkeys(scene.brokers, 1)))


async def holds_at_most(scene, limits):
    return all(sum(used(scene, broker)) <= most for broker, most in limits.items())


def used(scene, broker):
    return [shutil.disk_usage(path).used / MIB for path in scene.brokers[broker].data]


async def state_of(scene, topic):
    return (await scene.admin.metadata([topic])).topics[topic].partitions[0]


def write_move(scene, topic, replicas):
    rows = [{"topic": topic, "partition": 0, "replicas": replicas}]
    (path := scene.directory / "move.json").write_text(json.dumps({"version": 1, "partitions": rows}))
    return str(path)


@asynccontextmanager
async def producing(scene, topic, rate):
    """Write so many MiB a second during the block."""
    producer = client_of(Producer, scene)

    async def produce():
        for due in itertools.count(trio.current_time(), 1 / (rate * RECORDS_PER_MIB)):
            await trio.sleep_until(due)
            producer.produce(topic, PADDING, partition=0)
            producer.poll(0)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(produce)
        yield
        nursery.cancel_scope.cancel()
    await trio.to_thread.run_sync(producer.flush, WAIT_S)


async def apply_until(scene, wanted, *words):
    """Interrupt `apply` when its output matches, and return that output."""
    command, said = yakt_command("reassign", "apply", *words, "--bootstrap-server", scene.bootstrap), ""
    process = await trio.lowlevel.open_process(command, cwd=scene.directory, stdout=subprocess.PIPE)
    try:
        with trio.fail_after(WAIT_S):
            while not re.search(wanted, said):
                more = await process.stdout.receive_some()
                assert more, said
                said += more.decode()
    finally:
        process.kill()
        await process.wait()
        await process.stdout.aclose()
        print(f"$ yakt reassign apply {' '.join(words)}\n{said}")
    return said


async def use_the_disk_that_has_room(scene):
    """Kafka itself would take the full disk, because it has the fewest logs."""
    full, empty = map(str, scene.brokers[13].data)
    paths = {("large", 0): full} | {("empty", number): empty for number in range(3)}
    await scene.admin.choose_log_dirs({13: paths})  # The broker answers that the topics are unknown, but remembers.
    await create(scene, "large", [[13]], [70])
    await create(scene, "empty", [[13]] * 3)
    assert len(list(scene.brokers[13].data[1].glob("empty-*"))) == 3
    await create(scene, "moved", [[12]], [40])
    await scene.reassign("apply", write_move(scene, "moved", [13]), "--throttle", "none")
    assert used(scene, 13) == pytest.approx([70, 40], abs=1)


async def apply_the_rollback_file_of_kafkas_tool(scene):
    move = write_move(scene, "moved", [11])
    said = await scene.tool("reassign-partitions", "--execute", "--reassignment-json-file", move)
    [rollback] = (line for line in said.splitlines() if line.startswith("{"))
    assert scene.tools.release.version != NEWEST or str(scene.brokers[13].data[1]) in rollback
    await until(partial(holds_at_most, scene, {13: 71}))
    (scene.directory / "rollback.json").write_text(rollback)
    await scene.reassign("apply", "rollback.json", "--throttle", "none")
    assert used(scene, 13) == pytest.approx([70, 40], abs=1)


async def cancel_a_copy_that_outgrows_its_disk(scene):
    await create(scene, "resident", [[12]], [40])
    await create(scene, "growing", [[11]], [50])
    move = write_move(scene, "growing", [12])

    async def produce_once_it_moves():
        await until(scene.admin.list_reassignments)
        async with producing(scene, "growing", 2):
            await has_ended.wait()

    has_ended = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(produce_once_it_moves)
        said = await scene.reassign("apply", move, "--throttle", "1MiB", status=5)
        has_ended.set()
    assert re.search("will be 90% full.*was cancelled.*would pass --max-disk-use 95", said, re.DOTALL)
    await until(partial(holds_at_most, scene, {12: 41}))
    assert ((await state_of(scene, "growing")).replicas, scene.brokers[12].state) == ((11,), "serving")
    assert "create a new plan" in await scene.reassign("apply", move, "--throttle", "1MiB", status=1)


async def drain_the_controller_to_the_broker_that_has_room(scene):
    await create(scene, "idle", [[13]] * 2)  # By counts, broker 12 is the emptier one.
    await scene.reassign("plan", "drain.json", "--drain", "11")
    assert scene.targets("drain.json") == {0: (13,)}
    said = await scene.reassign("apply", "drain.json", "--throttle", "none")
    assert "- drained id=11 replicas=0 voter=true" in said
    assert "can be stopped" not in said


async def balance_bytes_under_a_producer(scene):
    await create(scene, TOPIC, [[11, 12], [12, 11]] * 8, [12, 9, 7, 6, 5, 4, 3, 3, 2, 2, 2, 1, 1, 1, 0.5, 0.5])
    async with writing(scene):
        said = await scene.reassign("plan", "bytes.json", "--balance-bytes")
        assert "warning" not in said
        await scene.reassign("apply", "bytes.json", "--throttle", "20MiB")
        await scene.wait_applied("bytes.json")
    planned = {int(one): int(size) for one, size in re.findall(r"id=(\d+) .* stored=\[\d+,(\d+)\]", said)}
    mean = sum(planned.values()) / sum(map(sum, DISKS.values()))
    assert [planned[one] / sum(DISKS[one]) for one in DISKS] == pytest.approx([mean] * 3, rel=0.05)
    await until(partial(holds_at_most, scene, {one: size / MIB + 3 for one, size in planned.items()}))
    read = await trio.to_thread.run_sync(load.read_all, scene.bootstrap, TOPIC)
    print(f"{len(scene.results.acknowledged)} records were acknowledged, and {len(read)} read back")
    assert (checks.check_results(scene.results, read), scene.results.refused) == ([], {})


async def work_while_a_broker_is_down(scene):
    await create(scene, "demoted", [[12, 13, 11]])
    await create(scene, "usurped", [[12, 11]])
    await create(scene, "shrunk", [[13, 11]])
    await create(scene, "drained", [[12, 13]] * 3, [1] * 3)
    assert await scene.admin.alter_reassignments({("usurped", 0): (11, 12)}) == {}  # Broker 12 still leads.
    await processes.stop([scene.brokers[13]], WAIT_S, print)

    async def is_fenced():
        return 13 not in (await scene.admin.metadata(())).brokers

    await until(is_fenced)
    await scene.reassign("plan", "demote.json", "--demote", "12")
    await scene.reassign("apply", "demote.json", "--throttle", "none")
    assert [(await state_of(scene, topic)).leader for topic in ("demoted", "usurped")] == [11, 11]
    await scene.reassign(
        "plan", "one.json", "--replication", "1", "--topics", "shrunk,demoted,usurped", "--drain", "12"
    )
    assert "OK done=3 skipped=0" in await scene.reassign("apply", "one.json", "--throttle", "none", status=5)
    assert (await state_of(scene, "shrunk")).replicas == (11,)
    await scene.reassign("plan", "rest.json", "--drain", "12")
    words = "rest.json", "--throttle", "10MiB", "--per-broker", "1"
    if scene.tools.release.version != NEWEST:
        await apply_until(scene, "(?s)(keeps the move open until broker 13.*){3}", *words)
        assert "cancelled=3" in await scene.reassign("cancel", "rest.json")
        await scene.reassign("plan", "rest.json", "--overwrite", "--drain", "12,13", "--replication=1", "--topics=*")
    assert "broker 12 is empty" in await scene.reassign("apply", *words)


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
@BEFORE_RELEASE
async def test_no_move_fills_a_disk_and_a_dead_broker_blocks_none(kafka_tools, version, tmp_path):
    async with running(kafka_tools(version), tmp_path, DISKS) as scene:
        await use_the_disk_that_has_room(scene)
        await apply_the_rollback_file_of_kafkas_tool(scene)
        await delete_topics(scene)
        await cancel_a_copy_that_outgrows_its_disk(scene)
        await drain_the_controller_to_the_broker_that_has_room(scene)
        await delete_topics(scene)
        await balance_bytes_under_a_producer(scene)
        await delete_topics(scene)
        await work_while_a_broker_is_down(scene)


@BEFORE_RELEASE
async def test_a_volume_with_several_directories_does_not_fill_when_other_data_arrives(kafka_tools, tmp_path):
    async def copies_run():
        return len(await scene.admin.list_reassignments()) == 4

    async def add_other_data():
        await until(copies_run)
        (tmp_path / "volume13" / "other").write_bytes(bytes(85 * MIB))
        await until(have_two_ended)
        # The cancellations have come while each copy alone would still have fitted. Now the others may hurry.
        assert used(scene, 13)[0] < 150
        rates = [ConfigChange(key, Operation.SET, str(100 * MIB)) for key in RATES]
        await scene.admin.alter_configs({Resource.broker(one): rates for one in scene.brokers})

    async def have_two_ended():
        return len(await scene.admin.list_reassignments()) <= 2

    async with running(kafka_tools(NEWEST), tmp_path, {11: (200,), 12: (20,), 13: (200, 0, 0, 0)}) as scene:
        await create(scene, "moved", [[11]] * 4, [40] * 4)
        await scene.reassign("plan", "drain.json", "--drain", "11", "--avoid", "12")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(add_other_data)
            said = await scene.reassign("apply", "drain.json", "--throttle", "1MiB", "--per-broker", "4", status=5)
        assert (said.count("would pass --max-disk-use 95"), "OK done=2 skipped=2" in said) == (2, True)
        directories = (await scene.admin.describe_log_dirs({13: ()}))[13]
        assert (len(directories), used(scene, 13)[0] <= 190) == (4, True)


async def raise_the_throttle_to_what_is_needed(scene):
    await create(scene, "busy", [[11, 12]], [40])
    move = write_move(scene, "busy", [11, 13])
    async with producing(scene, "busy", 1):
        said = await apply_until(scene, r"needs=\d+\n", move, "--throttle", "1.2MiB")
        needs = int(re.search(r"needs=(\d+)", said)[1])
        assert needs == pytest.approx(2 * MIB, rel=0.2)
        await scene.reassign("apply", move, "--throttle", f"{3 * needs}B")


async def delete_the_lists_that_starve_a_move(scene):
    await create(scene, "forgotten", [[11, 12]], configs={LISTS[0]: "0:11,0:12"})
    await create(scene, "quiet", [[11]], [30])
    move = write_move(scene, "quiet", [13])
    async with producing(scene, "forgotten", 2):
        said = await apply_until(scene, "the replication of forgotten counts", move, "--throttle", "1MiB")
        assert "the throttle also applies to forgotten" in said
        deletions = [ConfigChange(key, Operation.DELETE) for key in LISTS]
        assert await scene.admin.alter_configs({Resource.topic("forgotten"): deletions}) == {}
        await scene.reassign("apply", move, "--throttle", "1MiB")


async def go_around_a_failed_directory(scene):
    await create(scene, "unlucky", [[11]], [60])
    move = write_move(scene, "unlucky", [13])

    async def targets():
        return [path for path in scene.brokers[13].data if (path / "unlucky-0").exists()]

    async def has_failed():
        return any(one.is_failed for one in (await scene.admin.describe_log_dirs({13: ()}, with_failed=True))[13])

    await apply_until(scene, "moving=1", move, "--throttle", "1MiB")
    await until(targets)
    with suppress(OSError):
        ((await targets())[0] / "filler").write_bytes(bytes(100 * MIB))
    await until(has_failed)
    await apply_until(
        scene, "has failed: run cancel, and create a new plan with --avoid 13", move, "--throttle", "1MiB"
    )
    await scene.reassign("cancel", move)
    assert "--avoid 13" in await scene.reassign("apply", move, "--throttle", "none", status=5)
    assert "has failed" in await scene.reassign("plan", "around.json", "--drain", "11", "--avoid", "13")
    await scene.reassign("apply", "around.json", "--throttle", "none")


@BEFORE_RELEASE
async def test_the_advice_for_a_stalled_move_lets_it_finish(kafka_tools, tmp_path):
    """Each stall takes a minute to be reported. tests/ops/reassign/executor has the same cases on a virtual clock."""
    async with running(kafka_tools(NEWEST), tmp_path, {11: (600,), 12: (600,), 13: (300, 300)}) as scene:
        await raise_the_throttle_to_what_is_needed(scene)
        await delete_topics(scene)
        await delete_the_lists_that_starve_a_move(scene)


@BEFORE_RELEASE
async def test_the_advice_for_a_failed_directory_lets_the_move_finish(kafka_tools, tmp_path):
    async with running(kafka_tools(NEWEST), tmp_path, DISKS) as scene:
        await go_around_a_failed_directory(scene)
