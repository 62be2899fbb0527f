"""The test cluster applies topic policies to Kafka's clients."""

import pytest
import tomli
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient

from tests.support.policies import EXAMPLE, policies_of
from yakt import cli
from yakt.config.file import read_policies
from yakt.testing import KafkaCluster


@pytest.mark.slow
@pytest.mark.processes
def test_only_the_protected_topic_of_a_request_is_refused():
    policies = tomli.loads(EXAMPLE)["controller"]["topic_policies"]
    config = {"min.insync.replicas": 2}
    with KafkaCluster(topic_policies=policies, config=config, topics=["payments.eu", "clicks"]) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        deletions = admin.delete_topics(["payments.eu", "clicks"])
        assert deletions["payments.eu"].exception().args[0].code() == KafkaError.POLICY_VIOLATION
        assert deletions["clicks"].exception() is None


@pytest.mark.parametrize("policies", [[{"topics": ["a"], "protect": True}], {"topics": ["a"]}, "a", [object()]])
def test_wrong_policies_are_refused_before_anything_starts(policies):
    with pytest.raises(ValueError, match="topic_policies"):
        KafkaCluster(topic_policies=policies)


def test_yakt_dev_reads_only_the_policies_of_a_file(tmp_path, capsys):
    file = tmp_path / "node.toml"
    file.write_text(f'[node]\nid = "${{UNSET}}"\n{EXAMPLE}')
    assert read_policies(file) == policies_of()
    file.write_text(EXAMPLE.replace("protected", "protect"))
    assert cli.main(["dev", "--base-port", "0", "--topic-policies", str(file)]) != 0
    assert "node.toml:6: unknown key" in capsys.readouterr().err
