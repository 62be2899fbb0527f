"""Valid writes that Kafka's servers cannot cope with get a warning, or are stored in a form that they can read."""

import pytest

from tests.controller.cluster import Cluster
from tests.controller.lines import send
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.records import ConfigRecord

STUCK = "even if you delete the config"
OVERRIDE = "override-policy=true"
LOWER = "may not fit into a lower"


@pytest.fixture
def cluster():
    made = Cluster()
    made.broker(7)
    made.do(c.CreateTopic("t"))
    return made


def last_warning(cluster, lines):
    return [send(cluster, line) for line in lines.split("; ")][-1].get("warning", "")


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ('CONFIG SET broker/ metric.reporters="org.apache.kafka.common.metrics.JmxReporter,a.B" ' + OVERRIDE, STUCK),
        (f"CONFIG SET broker/7 listener.name.a.principal.builder.class=a.B {OVERRIDE}", STUCK),
        ('CONFIG SET broker/ max.connections.per.ip.overrides="10.0.0.1:5,host.example:1"', STUCK),
        ('CONFIG SET broker/7 max.connections.per.ip.overrides="fe80::1%nic9:5"', STUCK),
        ("CONFIG SET broker/ log.cleaner.dedupe.buffer.size=2000000000", STUCK),
        ("CONFIG SET broker/7 log.cleaner.io.buffer.size=2000000000", STUCK),
        ("CONFIG SET topic/t segment.index.bytes=4096", LOWER),
        ("CONFIG SET broker/7 log.index.size.max.bytes=4096", LOWER),
        ("CONFIG SET topic/t segment.index.bytes=99000000; CONFIG DELETE topic/t segment.index.bytes", LOWER),
        (
            "CONFIG SET broker/ log.index.size.max.bytes=99000000; CONFIG SET topic/t segment.index.bytes=20000000",
            LOWER,
        ),
        ("CONFIG SET broker/ log.index.size.max.bytes=8", "so small"),
        ('TOPIC CREATE u config.segment.index.bytes="\\u00008"', "so small"),
        ('QUOTA SET ip="fe80::1%nic9" connection_creation_rate=5', "network interface"),
        ("PARTITION DELETE t:0", "may also keep them"),
    ],
)
def test_a_risky_write_is_accepted_with_a_warning(cluster, lines, words):
    assert words in last_warning(cluster, lines)


@pytest.mark.parametrize(
    "lines",
    [
        'CONFIG SET broker/ metric.reporters="" plugin.metric.reporters=a.B log.cleaner.dedupe.buffer.size=134217728',
        'CONFIG SET broker/ max.connections.per.ip.overrides="10.0.0.1 : 5, fe80::1%2:7,"',
        "CONFIG SET topic/t segment.index.bytes=10485760",
        "CONFIG SET topic/t segment.index.bytes=4096; CONFIG SET topic/t segment.index.bytes=8192",
        "CONFIG SET topic/t segment.index.bytes=8; CONFIG DELETE topic/t segment.index.bytes",
        "TOPIC CREATE u config.segment.index.bytes=4096",
        'QUOTA SET ip="fe80::1" connection_creation_rate=5',
        'QUOTA SET user="a%b" producer_byte_rate=5',
    ],
)
def test_a_similar_write_without_that_risk_gets_no_warning(cluster, lines):
    assert last_warning(cluster, lines) == ""


def test_the_warning_for_a_topic_without_partitions_says_how_to_add_one(cluster):
    warning = cluster.do(c.CreateTopic("u", partitions=0))["warning"]
    assert last_warning(cluster, warning.partition("run: ")[2]) == ""
    assert cluster.image.topics.get("u").partitions == 1


@pytest.mark.parametrize(
    ("entity", "key", "given", "stored"),
    [
        ("topic/t", "min.insync.replicas", "1 ", "1"),
        ("topic/t", "unclean.leader.election.enable", "\ttrue", "true"),
        ("topic/t", "min.cleanable.dirty.ratio", " 0.5\n", "0.5"),
        ("broker/", "min.insync.replicas", "\x001", "1"),
        ("broker/7", "listener.name.a.max.connections", " 5", "5"),
        ("group/g", "share.delivery.count.limit", "5 ", "5"),
        ("client-metrics/m", "interval.ms", "\x001000", "1000"),
        ("broker/7", "listener.name.a.ssl.key.password", " 123 ", " 123 "),
        ("broker/", "of.a.plugin", " 1", " 1"),
    ],
)
@pytest.mark.slow_variants
def test_numbers_and_booleans_are_stored_without_spaces_and_text_as_it_is(cluster, entity, key, given, stored):
    resource = Entity(*entity.split("/"))
    commands = [c.AlterConfigs(resource, (c.ConfigChange(key, "set", given),), is_forwarded=True)]
    if resource.kind == "topic":
        commands.append(c.CreateTopic("u", configs=((key, given),)))
    for command in commands:
        assert [one.value for one in cluster.records_of(command) if type(one) is ConfigRecord] == [stored]


def test_setting_a_stored_number_with_spaces_again_corrects_it_once(cluster):
    cluster.write(ConfigRecord(2, "t", "min.insync.replicas", "1 "))
    command = parse('CONFIG SET topic/t min.insync.replicas="1 "').command
    assert [record.value for record in cluster.records_of(command)] == ["1"]
    assert cluster.records_of(command) == []


@pytest.mark.parametrize("pattern", ["a{99999999999}", "(" * 999 + ")" * 999], ids=["repeated", "nested"])
def test_a_huge_pattern_is_an_invalid_config_and_no_internal_error(cluster, pattern):
    with pytest.raises(RefusedError, match="Illegal client matching pattern"):
        last_warning(cluster, f'CONFIG SET client-metrics/m match="client_id={pattern}"')
