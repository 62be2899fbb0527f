"""After whatever writes a node accepts, every read answers, and replay, a snapshot and a restore give the same state.

The node runs in memory, behind its three adapters. `YAKT_TEST_SEEDS=5-50` tries other seeds.
"""

import os
from collections import Counter
from operator import itemgetter

import pytest
import trio

from tests.controller.cluster import rows_of
from tests.node.cluster import Cluster
from tests.support.extremes import SETUP
from tests.support.ports import Ports, declared_writes
from tests.support.unusual_writes import UnusualWrites, quoted
from yakt.errors import RefusedError
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.ids import format_uuid
from yakt.kafka import apis
from yakt.lab.dev.configs import dev_configs
from yakt.line.declarations import COMMANDS
from yakt.logfiles.state import load_image
from yakt.logger import logger
from yakt.metadata.rows import entity_name
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.one_node import one_node_state
from yakt.ops.backup.restore import restore

FIRST, LAST = map(int, os.environ.get("YAKT_TEST_SEEDS", "1-2").split("-"))
RESTORED_AS_IS = ("topics", "configs", "features", "quotas", "acls", "scram", "tokens", "producers")


async def write_everything(ports, writes):
    """Send each kind of write once, in a random order. Returns how many were committed, by port."""
    steps = declared_writes()
    writes.random.shuffle(steps)
    committed = Counter()
    for number, (write, kind) in enumerate(steps):
        if number % 20 == 0:  # Earlier writes may have removed what later ones need.
            for line in SETUP[:4]:
                await ports.line(line)
        before = ports.service.image.end_offset
        writes.aim(ports.service.image, ports.server.tokens)
        await write(ports, writes, kind)
        committed[write] += ports.service.image.end_offset > before
    return committed


def reading_lines(image):
    yield from (spec.name for spec in COMMANDS if spec.words[-1] == "LIST")
    yield from ("SUMMARY", "CHECK", "HEALTH", "STATUS", "FETCH", "VIEW", "TIMELINE", "LOG from=0", "EXPLAIN write")
    yield from ("BROKER LIST counts=true full=true", "BROKER LIST throttled=true", "TOPIC LIST problems=true")
    yield from ("HISTORY cluster say=true", f"DIFF 3 {image.end_offset}", f"SUMMARY at={image.end_offset // 2}")
    for broker in image.broker_ids():
        yield from (f"BROKER SHOW {broker}", f"EXPLAIN broker/{broker}", f"WHATIF DOWN brokers=[{broker}] min-isr=1")
    for topic in image.topics.rows():
        yield from (f"TOPIC SHOW {quoted(topic.name)}", f"HISTORY topic/{topic.name} say=true")
        yield from [f"EXPLAIN {row.name}" for row in image.partitions_of(topic) if not row.is_deleted][:2]
    for resource in image.configs.all_keys():
        yield from (f"{verb} {quoted(entity_name(resource))}" for verb in ("CONFIG GET", "BLAME"))


def reading_paths(image):
    brokers = [{"id": format_uuid(row.incarnation)} for row in (*image.brokers.rows(), *image.closed.rows())]
    partitions = [row for topic in image.topics.rows() for row in image.partitions_of(topic) if not row.is_deleted]
    yield from ("/metrics", "/status")
    for path in [route.path for route in (*ROUTES, *ALIASES) if route.method == "GET"]:
        if "{partition}" in path:
            yield from (path.format(name=row.topic, partition=row.partition) for row in partitions[:3])
        elif "{name}" in path:
            yield from (path.format(name=name) for name in image.topics.all_keys())
        elif "producers/{id}" in path:
            yield from (path.format(id=producer) for producer in image.producers.all_keys())
        elif "{id}" in path:
            yield from (path.format(**broker) for broker in brokers)
        else:
            yield path


async def read_everything(ports):
    image = ports.service.image
    for line in list(reading_lines(image)):
        result = await ports.line(line)
        assert not isinstance(result, RefusedError), result.message
    for path in list(reading_paths(image)):
        assert await ports.http("GET", path) == 200

    resources = tuple(apis.configs.DescribeConfigsResource(*key) for key in [(4, "1"), *image.configs.all_keys()])
    for api, fields in (
        (apis.DESCRIBE_ACLS, (1, None, 1, None, None, 1, 1)),
        (apis.DESCRIBE_CONFIGS, (resources, True)),
        (apis.DESCRIBE_CLUSTER, (True, 2)),
        (apis.DESCRIBE_DELEGATION_TOKEN, ()),
        (apis.LIST_PARTITION_REASSIGNMENTS, (1000, None)),
        (apis.API_VERSIONS, ()),
    ):
        for version in (api.min_version, api.max_version):
            await ports.kafka(api, version, api.request.cls(*fields))


def assert_copies_agree(node, directory):
    image = node.driver.loader.image
    expected = rows_of(image, offsets=False)
    for name in node.files.names():
        path = directory / ("snapshot" if name.endswith(".checkpoint") else "log") / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(node.files.content(name))
    backup = read_backup(max(directory.glob("snapshot/*/*.checkpoint")))
    for copy in (load_image(directory / "log"), backup.image):
        assert rows_of(copy, offsets=False) == expected
        assert copy.hash == image.hash

    # The command itself would also probe the addresses in the metadata, which are made up.
    [config] = dev_configs(directory, nodes=1, base_port=0)
    state = one_node_state(backup.image, backup.snapshot_id, [config.node.id], bytes(6), image.timestamp_ms)
    restore(backup.image, state, config, lambda: b"d" * 16)
    restored = rows_of(load_image(config.node.data), offsets=False)
    for table in RESTORED_AS_IS:
        assert restored[table] == expected[table]
    for table, fields in (("partitions", ("replicas", "isr", "leader")), ("brokers", ("incarnation", "rack"))):
        kept = itemgetter(*fields)  # A restore raises their epochs.
        assert {key: kept(row) for key, row in restored[table].items()} == {
            key: kept(row) for key, row in expected[table].items()
        }


@pytest.mark.parametrize(
    ("seed", "rounds"),
    [(FIRST, 1), *(pytest.param(seed, 3, marks=pytest.mark.slow) for seed in range(FIRST + 1, LAST + 1))],
)
async def test_accepted_writes_are_readable_and_all_copies_agree(seed, rounds, autojump_clock, tmp_path, monkeypatch):
    logged = []
    monkeypatch.setattr(logger, "write", lambda *line: logged.append(line))
    writes = UnusualWrites(seed)
    cluster = Cluster(size=1, trio_clock=True)
    [node] = cluster.up()
    committed = Counter()
    for number in range(rounds):
        if number:
            cluster.kill(node)
            node.boot()
        async with trio.open_nursery() as nursery:
            ports = Ports(node, nursery, tmp_path)
            if seed % 2 == 0:
                await ports.line("FEATURE SET metadata.version=33 eligible.leader.replicas.version=1")
            for line in SETUP:
                await ports.line(line)
            committed += await write_everything(ports, writes)
            await read_everything(ports)
            if number == rounds - 1:
                await ports.line("SNAPSHOT CREATE wait=true")
                assert_copies_agree(node, tmp_path)
            nursery.cancel_scope.cancel()
    assert len(committed) == 3, "no write was accepted at one of the ports"
    assert [line for line in logged if line[0] == "error"] == []


async def test_brokers_are_found_by_uuid_after_they_have_left_and_returned(autojump_clock, nursery, tmp_path):
    [node] = Cluster(size=1, trio_clock=True).up()
    ports = Ports(node, nursery, tmp_path)
    for _ in range(2):
        await ports.line(SETUP[0])
        path = f"/v1/brokers/{format_uuid(ports.service.image.brokers.get(11).incarnation)}"
        assert await ports.http("GET", "/v1/brokers/unknown") == 404
        assert await ports.http("DELETE", path) == 200
        assert await ports.http("GET", path) == 200
