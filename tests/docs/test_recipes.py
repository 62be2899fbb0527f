"""The recipes of different pages work together, on new and on migrated clusters, and when they are repeated."""

import re

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster, code_of
from tests.node.cluster import parse
from tests.support.policies import policies_of
from tests.support.recipes import (
    DOCS,
    blocks,
    controller_of,
    pasted,
    production_settings,
    raise_feature_levels,
    recommended_controller,
    timeouts,
)
from yakt.cli import main
from yakt.config.file import parse_config
from yakt.config.remarks import notation_warnings
from yakt.metadata import recommended
from yakt.metadata.commands import RegisterKafkaBroker
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION, SUPPORTED
from yakt.metadata.records import BrokerFeature
from yakt.queries.newer_features import upgrade_advice

KAFKA = """process.roles=controller
node.id=1
controller.quorum.voters=1@127.0.0.1:9093
controller.listener.names=CONTROLLER
listeners=CONTROLLER://127.0.0.1:9093
log.dirs=kafka
"""


@pytest.mark.parametrize("properties", [None, KAFKA, KAFKA + "default.replication.factor=3\nlog.retention.hours=48\n"])
def test_all_toml_examples_fit_into_one_generated_file(tmp_path, monkeypatch, properties):
    """Of two examples that set the same key, the later one counts."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "kafka").mkdir()
    (tmp_path / "kafka/meta.properties").write_text(f"version=1\nnode.id=1\ncluster.id={SETTINGS.cluster_id}\n")
    (tmp_path / "k.properties").write_text(properties or "")
    main(["example-config", ".", *(["--from-kafka", "k.properties"] if properties else [])])
    text = re.sub(r"(?m)^# (?=\[\[|topics =|topic_policies =|protected =)", "", (tmp_path / "node1.toml").read_text())
    examples = [one for page in sorted(DOCS.glob("*.md")) for one in blocks(page.name, "toml")]
    for _ in range(2):
        text = pasted(text, *examples)
        config = parse_config(text, "node1.toml")
        assert set(config.controller.topic_policies) == set(policies_of(production_settings()))
        assert (config.controller.detect_broker_crashes, config.access.required) == (True, True)
        assert list(notation_warnings(config)) == []


def test_the_manual_recommends_the_declared_configuration():
    assert controller_of(pasted("", *blocks("operations.md", "toml"))) == recommended_controller()
    rows = {
        "brokers": recommended.BROKER_TIMEOUTS,
        "all producers|Java": recommended.JAVA_PRODUCER,
        "all producers|librdkafka[^|]*": recommended.LIBRDKAFKA_PRODUCER,
    }
    for where, settings in rows.items():
        assert timeouts(where) == {key: str(value) for key, value, _ in settings}


@pytest.fixture
def cluster():
    policies = policies_of(production_settings())
    return Cluster(
        attrs.evolve(SETTINGS, controller_ids=frozenset({1}), default_replication=3, topic_policies=policies)
    )


@pytest.mark.parametrize(("present", "highest"), [(21, 25), (25, 25), (21, 33), (27, 30), (33, 33)])
def test_the_feature_levels_are_raised_from_wherever_they_are(cluster, present, highest):
    def ask(line):
        if line == "feature list":
            return upgrade_advice(cluster.image, (), None)
        cluster.do(parse(line).command)
        return {}

    wanted = {METADATA_VERSION: highest, ELR_VERSION: 1, "group.version": 1, "transaction.version": 2}
    features = tuple(BrokerFeature(name, SUPPORTED[name].least, level) for name, level in wanted.items())
    cluster.do(
        RegisterKafkaBroker(11, SETTINGS.cluster_id, cluster.new_uuid(), (), features, None, (cluster.new_uuid(),))
    )
    ask(f"feature set metadata.version={present}")
    for _ in range(2):
        raise_feature_levels(ask)
        assert {row.name: row.level for row in cluster.image.features.rows()} == wanted


def test_the_policies_allow_the_ordinary_work_of_other_programs(cluster):
    for broker_id in (11, 12, 13):
        cluster.broker(broker_id)
    for line in (
        "TOPIC CREATE __consumer_offsets config.cleanup.policy=compact",
        "TOPIC CREATE __remote_log_metadata config.cleanup.policy=delete config.retention.ms=-1",
        "TOPIC CREATE __debezium-heartbeat.shop",
        "CONFIG SET broker/ log.retention.ms=7776000000",
        "TOPIC CREATE __KafkaCruiseControlPartitionMetricSamples replication=2",
        "PARTITION ADD __KafkaCruiseControlPartitionMetricSamples count=32",
        "TOPIC CREATE schema-history.shop config.retention.ms=-1",
    ):
        cluster.do(parse(line).command)
    assert code_of(cluster.submit(parse("TOPIC DELETE __remote_log_metadata").command)) == "POLICY_VIOLATION"
