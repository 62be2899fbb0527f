"""The JVM that the tests share for Kafka's tools."""

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tools import running_tools
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_the_jvm_is_ended_only_if_a_tool_has_left_a_client_open(kafka_tools):
    with running_tools(kafka_tools(NEWEST).release) as tools, KafkaCluster() as cluster:
        for tool, word, is_ended in (("transactions", "list", True), ("topics", "--list", False)):
            tools(tool, "--bootstrap-server", cluster.bootstrap_servers, word)
            tools.close_clients()
            assert (tools._process.poll() is not None) == is_ended
