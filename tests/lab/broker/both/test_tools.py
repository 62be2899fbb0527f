"""Kafka's own tools administer simulated brokers as they do real ones."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.kafka.lab.tools import Tools
from tests.lab.broker.both.conftest import VERSION
from tests.lab.broker.stage import Stage
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.external]


def test_administration(stage: Stage, kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    tools = kafka_tools(VERSION)

    def do(line: str, stdin: str = "") -> str:
        tool, *words = line.split()
        return tools(tool, "--bootstrap-server", stage.address(11), *words, stdin=stdin)

    def shows(line: str, text: str) -> None:
        """A real broker may not have heard of the last change yet."""
        tool, *words = line.split()
        eventually(
            lambda: tools.run(tool, "--bootstrap-server", stage.address(11), *words), lambda said: text in said.out
        )

    def file(content: object) -> Path:
        (tmp_path / "file.json").write_text(json.dumps(content))
        return tmp_path / "file.json"

    do("topics --create --topic tools --replica-assignment 11:12 --config retention.ms=9999999")
    stage.wait(["tools"], lambda partition: partition.leader_id == 11)
    shows("topics --describe --topic tools", "Leader: 11\tReplicas: 11,12\tIsr: 11,12\tElr: \t")
    do("console-producer --topic tools", stdin="a\nb\nc\n")
    assert do("console-consumer --topic tools --group tools --from-beginning --max-messages 3").split() == list("abc")
    shows("consumer-groups --list", "tools")
    do("consumer-groups --group tools --reset-offsets --topic tools --to-offset 1 --execute")
    assert "tools tools 0 1 3 2" in " ".join(do("consumer-groups --describe --group tools").split())
    do("consumer-groups --delete --group tools")
    partition = {"topic": "tools", "partition": 0}
    do(f"delete-records --offset-json-file {file({'version': 1, 'partitions': [{**partition, 'offset': 2}]})}")
    assert do("get-offsets --topic tools --time earliest").split() == ["tools:0:2"]
    plan = file({"version": 1, "partitions": [{**partition, "replicas": [13, 11]}]})
    do(f"reassign-partitions --execute --reassignment-json-file {plan}")
    shows(f"reassign-partitions --verify --reassignment-json-file {plan}", "tools-0 is completed")
    do("leader-election --election-type preferred --topic tools --partition 0")
    shows("topics --describe --topic tools", "Leader: 13\tReplicas: 13,11")
    shows("log-dirs --describe --broker-list 13 --topic-list tools", '"partition":"tools-0"')
    do("topics --alter --topic tools --partitions 2")
    shows("topics --describe --topic tools", "PartitionCount: 2")
    for entity, setting, shown in (
        ("--topic tools", "retention.ms=8888888", "retention.ms=8888888"),
        ("--broker 11", "log.cleaner.threads=2", "log.cleaner.threads=2"),
        ("--client app", "producer_byte_rate=1000", "client-id 'app' are producer_byte_rate=1000.0"),
        ("--user ann", "SCRAM-SHA-256=[password=secret]", "SCRAM-SHA-256=iterations=4096"),
    ):
        do(f"configs --alter {entity} --add-config {setting}")
        shows(f"configs --describe {entity}", shown)
    shows("features describe", "metadata.version")
    shows("metadata-quorum describe --status", "LeaderId:")
    shows("broker-api-versions", "Produce(0): 0 to 13")
    do("topics --delete --topic tools")
    eventually(lambda: "tools" not in do("topics --list").split())


def test_the_java_producer_splits_an_oversized_first_batch(stage, kafka_tools, leader, topic) -> None:
    """With more requests in flight, a later part could overtake one that has to be split again."""
    values = [str(number) * 900 for number in range(8)]
    settings = ("enable.idempotence=true", "linger.ms=5000", "max.in.flight.requests.per.connection=1")
    words = [word for one in settings for word in ("--command-property", one)]
    words += ["--bootstrap-server", stage.address(11), "--topic", topic]
    kafka_tools(VERSION)("console-producer", *words, stdin="\n".join(values))
    assert leader.values(topic) == [value.encode() for value in values]
