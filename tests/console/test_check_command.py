"""`yakt check` with simulated brokers: its printed commands are pasted while a producer writes."""

import re
import sys

import pytest

from tests.support.checking import check, printed_commands, problems, producing, screen
from tests.support.polling import eventually
from yakt import cli
from yakt.metadata.recommended import INTERNAL_TOPICS_POLICY, values_of
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

OF_TEST_CLUSTER = ("--ignore", "few_voters,no_metrics", "--ignore", "acls_not_enforced")


@pytest.fixture(scope="module")
def kafka():
    """The brokers 11 and 14 share a rack."""
    policies = [values_of(INTERNAL_TOPICS_POLICY)]
    with KafkaCluster(4, config={"min.insync.replicas": 2}, topic_policies=policies) as cluster:
        yield cluster


@pytest.fixture
def node(kafka):
    return "--server", str(next(iter(kafka.client._routing.in_turn()))), *OF_TEST_CLUSTER


def test_the_printed_commands_end_every_risk_of_topics_while_writes_go_on(kafka, node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    topics = {
        "single": ([11], {}),
        "unclean": ([11, 12, 13], {"unclean.leader.election.enable": "true"}),
        "lone": ([11, 12, 13], {"min.insync.replicas": 1}),
        "racked": ([11, 14], {"min.insync.replicas": 1}),
        "pair": ([11, 12], {}),
        "strict": ([11, 12, 13], {"min.insync.replicas": 3}),
    }
    for name, (replicas, configs) in topics.items():
        kafka.create_topic(name, assignment=[replicas], configs=configs)
    kafka.create_topic("__share_group_state", assignment=[[12, 13]])
    brokers = "--bootstrap-server", kafka.bootstrap_servers
    for findings in check(*node), check(*brokers):
        assert [(code, findings[code]["examples"]) for code in problems(findings)] == [
            ("single_replica", ["single"]),
            ("internal_topic_replicas", ["__share_group_state"]),
            ("unclean_elections", ["unclean"]),
            ("min_isr_one", ["lone"]),
            ("single_rack", ["racked"]),
            ("no_spare_replica", ["__share_group_state", "pair", "strict"]),
        ]

    with producing(kafka.bootstrap_servers, topics):
        for _, *words in printed_commands(*node):
            assert cli.main(words) == 0, words
        eventually(lambda: not problems(check(*node)))  # The controller restores min ISR a moment after the copying.
    eventually(lambda: not problems(check(*brokers)))


def test_simulated_brokers_are_not_suspected_of_bugs_of_kafka(kafka):
    assert {"skipped_markers", "retention_can_reset"}.isdisjoint(check("--bootstrap-server", kafka.bootstrap_servers))


def test_brokers_are_asked_for_the_features_that_can_be_off(kafka):
    kafka.client.ask_line("FEATURE SET group.version=0 downgrade=safe")
    findings = eventually(lambda: check("--bootstrap-server", kafka.bootstrap_servers).get("features_off"))
    kafka.client.ask_line("FEATURE SET group.version=1")
    assert findings["commands"] == ["kafka-features.sh --bootstrap-server BROKER upgrade --feature group.version=1"]


def test_every_remedy_for_the_cluster_of_the_readme_can_be_pasted(kafka_tools):
    tools = kafka_tools("4.3.1")
    with KafkaCluster(3, topics={"orders": 6}) as kafka:
        broker = "--bootstrap-server", kafka.address(11)
        assert cli.main(["check", *broker]) == 5
        for program, *words in printed_commands(*broker):
            tools(program.removeprefix("kafka-").removesuffix(".sh"), *words)
        assert cli.main(["check", *broker]) == 0
        assert "no effect" not in kafka.logs()

        # A program may still raise the levels that are not advised.
        assert re.search(
            r"share.version.*MaxVersion: 0\s+FinalizedVersionLevel: 0", tools("features", *broker, "describe")
        )
        tools("features", *broker, "upgrade", "--feature", "share.version=1", "--feature", "streams.version=1")
        assert re.search(
            r"share.version.*MaxVersion: 1\s+FinalizedVersionLevel: 1", tools("features", *broker, "describe")
        )
        assert cli.main(["check", *broker]) == 0


def test_a_broker_that_is_down_is_unknown_only_to_the_other_brokers(kafka, node):
    brokers = "--bootstrap-server", kafka.bootstrap_servers
    kafka.kill(14)
    assert check(*brokers)["brokers_unknown"]["examples"] == [14]
    assert "brokers_unknown" not in check(*node)
    kafka.start(14)
    eventually(lambda: "brokers_unknown" not in check(*brokers))


@pytest.mark.parametrize("has_extra", [True, False])
def test_a_small_terminal_ends_with_the_codes_and_breaks_no_command(node, has_extra, monkeypatch):
    if not has_extra:
        monkeypatch.setitem(sys.modules, "yakt.console.render", None)
    lines = screen(*node[:2])
    assert all(len(line) <= 80 for line in lines if not line.startswith("    yakt "))
    assert f"    yakt quorum add --id ID --server {node[1]}" in lines
    assert "acls_not_enforced, few_voters" in " ".join(lines[-4:])


def test_a_mistyped_code_is_refused(node, capsys):
    assert cli.main(["check", *node, "--ignore", "elr-off"]) == 1
    assert "unknown name elr-off; choose from logs_conflict" in capsys.readouterr().err


def test_configs_that_brokers_withhold_are_not_taken_for_defaults(tmp_path):
    config = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    with KafkaCluster(security_protocol="SASL_PLAINTEXT", users={"admin": "a", "ann": "b"}, config=config) as kafka:
        kafka.create_topic("mine")
        kafka.create_topic("secret", replication=1)
        login = tmp_path / "ann.properties"
        login.write_text("\n".join(map("=".join, kafka.client_config("java", user="ann").items())))

        def check_with(resource, operation):
            kafka.client.ask("ACL ADD", resource, principal="User:ann", operation=operation)
            options = "--command-config", str(login)
            return check("--bootstrap-server", kafka.bootstrap_servers, *options)

        assert problems(check_with("topic/mine", "DESCRIBE")) == ["not_permitted"]
        assert problems(check_with("cluster/", "DESCRIBE,DESCRIBE_CONFIGS")) == ["not_permitted"]
        findings = check_with("topic/mine", "DESCRIBE_CONFIGS")
        assert problems(findings) == ["min_isr_one", "not_permitted"]
        assert "--entity-name mine" in findings["min_isr_one"]["commands"][0], "a new default could harm hidden topics"
        assert problems(check_with("topic/*", "DESCRIBE,DESCRIBE_CONFIGS")) == ["single_replica", "min_isr_one"]
