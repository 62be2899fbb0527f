"""A node's file and its formatted directory decide how a new cluster starts, and nothing later."""

import attrs
import pytest
import trio

from tests.config.samples import SMALL
from tests.kafka.harness import Client, running_server
from tests.logs import capture_logs
from tests.ops.backup.commands import restore, start, yakt
from tests.support.bad_days import logged, write
from tests.support.cluster import ok
from yakt.cli import main
from yakt.config.file import parse_config
from yakt.image.lookups import scram_credentials
from yakt.kafka import apis
from yakt.kafka.messages import topics
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.logfiles.state import load_image
from yakt.metadata import codec
from yakt.metadata.commands import SetScramCredential
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.kafka_releases import parse_release
from yakt.metadata.records import ConfigRecord, FeatureLevelRecord, UserScramCredentialRecord
from yakt.metadata.request import THIS_NODE, Request
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.scram import is_password
from yakt.server.bootstrap import first_records, read_bootstrap, report_unused
from yakt.wire.snapshot import SnapshotEncoder

LEVEL = FeatureLevelRecord(METADATA_VERSION, 20)
MIN_ISR = ConfigRecord(BROKER_CONFIG, "", "min.insync.replicas", "2")
ANN = UserScramCredentialRecord("ann", 1, b"salt", bytes(32), bytes(32), 4096)


def checkpoint(*records):
    encoder = SnapshotEncoder(0, 0)
    return encoder.header() + encoder.data([codec.encode(record) for record in records]) + encoder.footer()


def config_for(directory, more=""):
    return parse_config(SMALL.replace('"d"', f'"{directory}"') + more, "node.toml")


def at_release(config, release):
    return attrs.evolve(config, cluster=attrs.evolve(config.cluster, release_version=release))


@pytest.mark.parametrize("name", ["3.9.1-standalone", "3.9.1-no-initial", "4.3.1-standalone", "4.3.1-no-initial"])
def test_directories_from_before_kafka_4_4_keep_their_levels(kafka_logs, name):
    directory = kafka_logs / "formatted" / name
    bootstrap = read_bootstrap(config_for(directory, "[controller]\nmin_insync_replicas = 2\n"))
    formatted = {row.name: row.level for row in load_image(directory).features.rows() if row.name != "kraft.version"}
    assert (bootstrap.levels, bootstrap.warnings) == (formatted, [])


def test_an_unusable_checkpoint_is_named_and_no_part_of_it_is_taken(tmp_path):
    config, file, whole = config_for(tmp_path), tmp_path / "bootstrap.checkpoint", checkpoint(LEVEL, ANN)
    cut = [whole[:size] for size in range(len(whole))]
    invalid = checkpoint(LEVEL, FeatureLevelRecord("group.version", -1))
    for content in (*cut, whole.replace(b"ann", b"bob"), invalid, checkpoint(LEVEL, *[ANN] * 10_000)):
        file.write_bytes(content)
        bootstrap = read_bootstrap(config)
        assert bootstrap.records == [FeatureLevelRecord(METADATA_VERSION, 21), MIN_ISR]
        assert bootstrap.warnings[0].startswith(f"{file}: ")
    file.write_bytes(whole)
    assert first_records(config) == [LEVEL, MIN_ISR, ANN]


def test_formatted_users_do_not_lock_the_first_user_out(tmp_path):
    (tmp_path / "bootstrap.checkpoint").write_bytes(checkpoint(LEVEL, ANN))
    access = f'[access]\nfirst_password_file = "{tmp_path}/password"\nfirst_user = '
    with capture_logs() as lines:
        assert first_records(config_for(tmp_path, f'{access}"admin"')) == [LEVEL, MIN_ISR]
    assert lines[-1]["event"].startswith("the formatted users are left out")

    (tmp_path / "password").write_text("secret\n")
    *_, admin = first_records(config_for(tmp_path, f'{access}"admin"'))
    assert (admin.name, is_password("secret", admin)) == ("admin", True)
    assert first_records(config_for(tmp_path, f'{access}"ann"')) == [LEVEL, MIN_ISR, ANN]


@pytest.mark.parametrize(("first_user", "warned"), [("admin", ["admin"]), ("ann", [])])
async def test_a_node_says_if_the_first_leader_left_out_its_first_user(autojump_clock, tmp_path, first_user, warned):
    (tmp_path / "bootstrap.checkpoint").write_bytes(checkpoint(LEVEL, ANN))
    config = config_for(tmp_path, f'[access]\nfirst_password_file = "password"\nfirst_user = "{first_user}"')
    async with running_server() as server:
        await server.service.submit(Request(SetScramCredential("ann", 1, "secret", 4096), THIS_NODE))
        with capture_logs() as lines:
            await report_unused(config, server.service, is_first_start=True)
    assert [line["user"] for line in lines] == warned


@pytest.mark.parametrize(
    ("release", "missing"), [("", []), ("4.0", []), ("4.1", []), ("4.2-IV0", ["metadata.version=28 share.version=1"])]
)
async def test_a_node_names_the_levels_that_the_first_leader_did_not_write(autojump_clock, tmp_path, release, missing):
    async with running_server(release=parse_release("4.1")) as server:
        with capture_logs() as lines:
            await report_unused(at_release(config_for(tmp_path), release), server.service, is_first_start=True)
    assert [line["missing"] for line in lines] == missing


@pytest.mark.parametrize(
    ("release", "min_isr", "status", "words"),
    [
        ("4.4.0", 1, 0, "a new cluster gets min.insync.replicas=1"),
        ("", 1, 5, "use one value @ $.cluster.release_version"),
        ("4.4", None, 5, "use one value @ $.controller.min_insync_replicas"),
        ("4.4", 2, 5, "use one value @ $.controller.min_insync_replicas"),
        ("44", 1, 5, 'the text "44" is not allowed: choose a Kafka release'),
    ],
)
def test_check_config_compares_what_the_nodes_would_bootstrap(tmp_path, capsys, release, min_isr, status, words):
    one, other, _ = dev_configs(tmp_path, nodes=3, base_port=0)
    one = attrs.evolve(one, controller=attrs.evolve(one.controller, min_insync_replicas=1))
    other = attrs.evolve(other, controller=attrs.evolve(other.controller, min_insync_replicas=min_isr))
    (tmp_path / "1.toml").write_text(format_config(at_release(one, "4.4")))
    (tmp_path / "2.toml").write_text(format_config(at_release(other, release)))
    assert main(["check-config", str(tmp_path / "1.toml"), str(tmp_path / "2.toml")]) == status
    assert words in capsys.readouterr().err


@pytest.mark.processes
@pytest.mark.slow
async def test_a_restored_cluster_keeps_its_levels_and_reports_the_defaults_of_its_file(tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    controller = attrs.evolve(config.controller, broker_properties=("log.retention.hours=1",))
    config = attrs.evolve(at_release(config, "4.0"), http=None, controller=controller)
    async with open_cluster([config], tmp_path, print) as cluster:
        node = cluster.node(1)
        await start(cluster, 1)
        await write(node, "before")
        await yakt("snapshot", "save", str(tmp_path / "backup"), "--server", str(node.line_address))

    async with open_cluster([at_release(config, "4.4")], tmp_path, print) as cluster:
        node = cluster.node(1)
        await restore(node, tmp_path / "backup")
        (config.node.data / "bootstrap.checkpoint").write_bytes(checkpoint(LEVEL, ANN))
        await start(cluster, 1)
        assert "metadata.version=33" in await logged(node, "lower feature levels than release_version")

        await ok(node, "BROKER REGISTER 11 host=127.0.0.1 port=9092 alive=true session=600000")
        async with await trio.open_tcp_stream(*config.kafka.listen) as stream:
            request = topics.CreateTopicsRequest((topics.CreatableTopic("t", 1, 1),))
            [created] = (await Client(stream).ask(apis.CREATE_TOPICS, 7, request)).topics
        assert topics.CreatableTopicConfigs("retention.ms", "3600000", config_source=4) in created.configs

    image = load_image(config.node.data)
    assert {row.name: row.level for row in image.features.rows()} == parse_release("4.0").levels
    assert not scram_credentials(image, "ann")
