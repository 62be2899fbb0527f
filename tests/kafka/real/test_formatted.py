"""New clusters start as `kafka-storage.sh format` would have them, by `release_version` or from its directories."""

import re
import shutil

import attrs
import pytest

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import BEFORE_RELEASE, EACH_RELEASE, NEWEST, OLDEST
from tests.node.cluster import CLUSTER_ID, Cluster
from tests.ops.backup.commands import start, stop_all
from tests.support.bad_days import ask_until, health, logged, write
from tests.support.cluster import ask, ok, steady
from yakt.ids import format_uuid
from yakt.image.lookups import scram_credentials
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.logfiles.state import load_image
from yakt.metadata.features import KRAFT_VERSION, RELEASES
from yakt.metadata.kafka_releases import METADATA_VERSION_NAMES, parse_release
from yakt.metadata.scram import is_password
from yakt.server.parts import new_uuid

pytestmark = [pytest.mark.processes, pytest.mark.slow]
STATIC, STANDALONE, INITIAL, NO_INITIAL = "static", "--standalone", "--initial-controllers", "--no-initial-controllers"


def levels_of(image):
    return {row.name: row.level for row in image.features.rows() if row.name != KRAFT_VERSION}


@pytest.mark.parametrize("release", EACH_RELEASE)
def test_a_release_version_gives_the_levels_that_kafka_formats(kafka_tools, tmp_path, release):
    """Each tool is asked for its default, and for every name up to its own release."""
    tools = kafka_tools(release)
    highest = parse_release(release).metadata_version
    names = [name for level, name in (*RELEASES.items(), *METADATA_VERSION_NAMES.items()) if level <= highest]
    for name in ("", release, *names):
        controller = KafkaController(
            id=1, port=9093, voters=["1@127.0.0.1:9093"], data=tmp_path / f"at{name}", release=tools.release,
            log_path=tmp_path / "kafka.log", report=print,
        )  # fmt: skip
        controller.format(tools, CLUSTER_ID, *(("--release-version", name) if name else ()))
        leader = Cluster(size=1, settings={"release": parse_release(name or release)}).elect()
        assert levels_of(leader.driver.loader.image) == levels_of(load_image(controller.data)), name


def format_directories(tools, configs, kind, *options):
    """Format the data directories of these nodes, which know the same voters."""
    voters = [f"{voter.id}@127.0.0.1:{9090 + voter.id}" for voter in configs[0].cluster.voters]
    initial = ",".join(f"{voter}:{format_uuid(new_uuid())}" for voter in voters)
    for config in configs:
        flags = {STATIC: (), INITIAL: (INITIAL, initial)}.get(kind, (kind,))
        controller = KafkaController(
            id=config.node.id, port=9090 + config.node.id, voters=voters if kind == STATIC else (),
            data=config.node.data, release=tools.release, log_path=config.node.data.with_name("kafka.log"),
            report=print, more={} if kind == STATIC else {"controller.quorum.bootstrap.servers": "127.0.0.1:9091"},
        )  # fmt: skip
        controller.format(tools, config.cluster.id, *flags, *options)


def user(name):
    return "--add-scram", f"SCRAM-SHA-512=[name={name},password=secret]"


@pytest.mark.parametrize(
    ("release", "kind", "replacement"),
    [
        pytest.param(release, *kinds, marks=[] if (release, kinds[0]) == (NEWEST, NO_INITIAL) else [BEFORE_RELEASE])
        for release in (OLDEST, NEWEST)
        for kinds in (
            (STATIC, STATIC),
            (STATIC, INITIAL),
            (STANDALONE, NO_INITIAL),
            (INITIAL, INITIAL),
            (NO_INITIAL, NO_INITIAL),
        )
    ],
)
async def test_formatted_directories_start_a_cluster_and_replace_a_disk(
    kafka_tools, tmp_path, release, kind, replacement
):
    tools = kafka_tools(release)
    configs = [steady(attrs.evolve(config, http=None)) for config in dev_configs(tmp_path, nodes=3, base_port=0)]
    # These levels are neither YAKt's defaults nor the tool's, but a dynamic quorum of 3.9 leaves no choice.
    options = ("--feature", "transaction.version=1")
    if release == OLDEST:
        options = ("--release-version", "3.8" if kind == STATIC else "3.9")
    format_directories(tools, configs[:1] if kind == STANDALONE else configs, kind, *options, *user("ann"))
    if kind == STANDALONE:
        format_directories(tools, configs[1:], NO_INITIAL)
    formatted = levels_of(load_image(configs[0].node.data))

    async with open_cluster(configs, tmp_path, print) as cluster:
        await start(cluster, 1, 2, 3)
        first, replaced = cluster.node(1), cluster.node(3)
        for node in cluster.nodes.values():
            await write(node, f"before{node.id}")
        if kind == STANDALONE:
            for node_id in (2, 3):
                await ask_until(first, f"QUORUM ADD id={node_id}", bool)

        await cluster.kill(3)
        assert load_image(replaced.config.node.data).kraft_version == int(kind in (STANDALONE, INITIAL))
        shutil.rmtree(replaced.config.node.data)
        format_directories(tools, configs[2:], replacement, *user("bob"))
        await start(cluster, 3)
        await ask_until(first, "QUORUM REPLACE id=3", bool)
        await health(replaced, ready=True)
        assert "bob" in await logged(replaced, "lacks users of the formatted directory")
        await cluster.kill(1)
        await write(replaced, "after")

    image = load_image(replaced.config.node.data)
    assert levels_of(image) == formatted
    assert image.features.get(KRAFT_VERSION) is None
    assert image.kraft_version == 1, "a change of the voters makes every quorum dynamic"
    assert is_password("secret", *scram_credentials(image, "ann"))
    assert not scram_credentials(image, "bob")


@BEFORE_RELEASE
@pytest.mark.parametrize("kind", [STATIC, INITIAL])
async def test_a_replaced_disk_with_standalone_stops_leading_when_it_meets_its_cluster(kafka_tools, tmp_path, kind):
    configs = [steady(attrs.evolve(config, http=None)) for config in dev_configs(tmp_path, nodes=3, base_port=0)]
    format_directories(kafka_tools(NEWEST), configs, kind)
    async with open_cluster(configs, tmp_path, print) as cluster:
        await start(cluster, 1, 2, 3)
        for node in cluster.nodes.values():
            await write(node, f"before{node.id}")
        await stop_all(cluster)

        shutil.rmtree(configs[2].node.data)
        format_directories(kafka_tools(NEWEST), configs[2:], STANDALONE, *user("bob"))
        await start(cluster, 3)
        await write(cluster.node(3), "alone")
        await start(cluster, 1, 2)
        await health(cluster.node(3), ready=False, reason="has bootstrapped a new cluster")
        await write(cluster.node(1), "after")
    assert not scram_credentials(load_image(configs[0].node.data), "bob")


@BEFORE_RELEASE
async def test_a_broker_that_is_too_old_joins_after_the_advised_upgrade(kafka_tools, tmp_path):
    [config], ports = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 1)
    config = attrs.evolve(config, http=None, cluster=attrs.evolve(config.cluster, release_version=NEWEST))
    async with open_cluster([config], tmp_path, print) as cluster:
        await start(cluster, 1)
        cluster.add_broker(11, ports[11], kafka_tools(OLDEST).release)
        cluster.start(11)
        refusal = await logged(cluster.node(1), "broker registration refused")
        [advised] = re.findall(r"upgrade the broker to Kafka (\S+) or later", refusal)
        assert NEWEST.startswith(advised)
        assert f"Kafka {advised} or later" in str(await ask(cluster.node(1), "EXPLAIN broker/11"))

        if cluster.brokers[11].state != "down":
            await cluster.kill(11)
        cluster.add_broker(11, ports[11], kafka_tools(NEWEST).release)
        await start(cluster, 11)
        await ok(cluster.node(1), "TOPIC CREATE t")
