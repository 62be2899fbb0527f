"""YAKt's tables say what the jars of the newest Kafka release say, and the comparison notices when they do not."""

import copy
import json
import re
import subprocess
from pathlib import Path

import pytest

from tests.kafka.lab import compare_release
from tests.kafka.lab.compare_release import differences, report
from tests.kafka.lab.intended_differences import INTENDED
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.support.releases import SOURCES, check_out
from yakt.kafka.apis import APIS
from yakt.lab.broker.config_types import CONFIG_TYPES
from yakt.metadata.rows import ENTITY_KINDS

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture(scope="module")
def kafka(kafka_tools):
    return compare_release.kafka_tables(kafka_tools(NEWEST).release)


@pytest.fixture(scope="module")
def yakt(kafka):
    return compare_release.yakt_tables(SOURCES, kafka)


def test_the_tables_have_all_that_the_newest_release_has(kafka, yakt):
    assert report(differences(kafka, yakt)) == []


def test_nodes_support_every_request_that_a_broker_of_the_oldest_release_forwards(kafka_tools):
    program = Path(compare_release.__file__).with_name("ForwardableApis.java")
    words = kafka_tools(OLDEST).release.command(str(program), level="ERROR")
    forwarded = json.loads(subprocess.run(words, stdout=subprocess.PIPE, check=True).stdout)
    theirs = {
        (int(key), name, version)
        for key, (name, oldest, latest) in forwarded.items()
        for version in range(oldest, latest + 1)
    }
    ours = {
        (api.key, api.name, version)
        for api in APIS.values()
        if api.is_forwardable
        for version in range(api.min_version, api.max_version + 1)
    }
    assert (19, "CreateTopics", 0) in theirs
    assert sorted(theirs - ours) == []


def test_simulated_brokers_report_the_types_that_kafka_declares(kafka):
    wrong = {
        name: theirs["type"]
        for resource_type, types in CONFIG_TYPES.items()
        for name, theirs in kafka["configs"][ENTITY_KINDS[resource_type]].items()
        if name in types and types[name].name != theirs["type"]
    }
    assert wrong == {}


def test_each_intended_difference_still_exists(kafka, yakt):
    found = [str(one) for one in differences(kafka, yakt)]
    assert [pattern for pattern in INTENDED if not any(re.fullmatch(pattern, one) for one in found)] == []


def test_the_tables_of_another_commit_are_compared(kafka, tmp_path):
    found = report(differences(kafka, compare_release.yakt_tables(check_out("02bb32f6", tmp_path), kafka)))
    subjects = {line.partition(":")[0] for line in found}
    assert subjects >= {
        "feature metadata.version",
        "feature share.version",
        "metadata.version 33",
        "error 136 CONTROLLER_ID_NOT_REGISTERED",
        "topic config max.decompressed.message.bytes",
        "topic config leader.replication.throttled.replicas",
        "group config streams.assignor.name",
        "dynamic broker config log.remote.copy.lag.ms",
    }


@pytest.mark.parametrize(
    ("path", "value", "line"),
    [
        (("features", "new.version"), [0, 1], "feature new.version: missing"),
        (("features", "kraft.version"), [0, 3], "feature kraft.version: lacks levels 2 to 3"),
        (("dependencies",), ["a 1 needs b 2"], "dependency of features, a 1 needs b 2: missing"),
        (("records", "2"), ["TopicRecord", 0, 1], "record 2 TopicRecord: lacks version 1"),
        (("records", "99"), ["NewRecord", 0, 0], "record 99 NewRecord: missing"),
        (("apis", "58"), ["Envelope", 0, 1], "API 58 Envelope: lacks version 1"),
        (("errors", "999"), "NEW", "error 999 NEW: missing"),
        (("configs", "topic", "segment.ms", "type"), "LIST", "topic config segment.ms: should have the type LIST"),
        (("configs", "topic", "segment.ms", "default"), "1", "topic config segment.ms: should have the default '1'"),
        (("configs", "topic", "segment.ms", "verdicts", "0"), True, "topic config segment.ms: refuses '0'"),
        (
            ("configs", "client-metrics", "interval.ms", "verdicts", "100"),
            False,
            "client-metrics config interval.ms: accepts '100'",
        ),
        (
            ("configs", "broker", "num.io.threads", "verdicts", "1"),
            False,
            "dynamic broker config num.io.threads: accepts '1'",
        ),
        (
            ("configs", "broker", "broker.rack", "type"),
            "PASSWORD",
            "broker config broker.rack: shows its value, which is a password",
        ),
    ],
)
def test_a_change_in_a_later_release_is_reported(kafka, yakt, path, value, line):
    later = table = copy.deepcopy(kafka)
    for step in path[:-1]:
        table = table[step]
    table[path[-1]] = value
    assert set(report(differences(later, yakt))) - set(report(differences(kafka, yakt))) == {line}
