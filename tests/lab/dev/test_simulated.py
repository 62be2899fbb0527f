"""`yakt dev --simulated`, as a script drives it."""

import os
import shutil
import socket
from pathlib import Path

import pytest
import yaml
from confluent_kafka import Consumer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.lab.broker.confluent import write
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire, free_ports
from tests.lab.dev.running import running
from tests.support.manual import scripts
from tests.support.polling import eventually
from yakt.cli import main
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker import apis
from yakt.lab.broker.messages import descriptions, groups
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes


@pytest.mark.slow
def test_typed_orders() -> None:
    with running("--simulated=120") as dev:
        with Wire(dev.address) as wire:
            brokers = wire.metadata().brokers
        assert [(one.node_id, one.rack) for one in brokers] == [(11 + n, f"r{n % 3 + 1}") for n in range(120)]
        dev.type("topic create t assignment=[[11,12,13]]", "t:0 was created")
        dev.type("stop 11 for=0.1", "t:0 is now led by broker 12")
        dev.type("", "broker 11 joined the in-sync replicas")
        dev.type("lag 13", "left the in-sync replicas")
        dev.type("kill 100-101\nstatus", "117 serving")
        dev.type("pause 100", "broker 100 is down; `start 100` starts it")
        dev.type("stop 12\nstart 12", "broker 12 joined the in-sync replicas")
        dev.type("kill 2", "there is no broker 2")
        dev.type("kill 1", "node 1 was killed")
        dev.type("help", "lag WHO")


@pytest.mark.slow
def test_strict_brokers_with_the_variables_of_a_container() -> None:
    variables = ("--broker-config=KAFKA_NODE_ID=1", "--broker-config=KAFKA_LOG_RETENTION_HOURS=1")
    with running("--simulated=1", "--strict", *variables) as dev, Wire(dev.address) as wire:
        assert "a container and its listeners: KAFKA_NODE_ID" in dev.printed
        assert wire.metadata("t", creates=True).topics[0].error_code == 3
        eventually(lambda: wire.metadata("t").topics[0].partitions)
        dev.type("fail all api=Produce error=POLICY_VIOLATION topic=t delay=0.01", "topic=t delay=0.01")
        assert [wire.produce("t", encoded(b"from 2023")) for _ in range(2)] == [(44, -1), (0, 0)]
        dev.type("coordinator", "coordinator needs the id of a consumer group")
        dev.type("coordinator Billing", "the coordinator of group Billing is broker 11")
        dev.type("fail all api=OffsetCommit error=POLICY_VIOLATION group=Billing", "count=1 group=Billing")
        assert [wire.commit(group, "t", 1) for group in ("other", "Billing")] == [0, 44]
        dev.type("clean logs", "the logs were cleaned")
        assert wire.list_offset("t", -2).offset == 1


@pytest.mark.slow
def test_requests_that_are_sent_without_waiting_do_not_find_what_the_first_one_creates() -> None:
    """This test does not run on real brokers: there, the creation overtakes some of these requests."""
    asked = (descriptions.MetadataRequestTopic(name="t"),)
    for_topic = [descriptions.MetadataRequest(asked, creates) for creates in (True, True, False)]
    for_coordinator = [groups.FindCoordinatorRequest(coordinator_keys=("g",))] * 2
    with running("--simulated=1", "--strict") as dev, Wire(dev.address) as wire:
        responses = wire.ask_together(apis.METADATA, for_topic)
        assert [one.topics[0].error_code for one in responses] == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 3
        responses = wire.ask_together(apis.FIND_COORDINATOR, for_coordinator)
        assert [one.coordinators[0].error_code for one in responses] == [ErrorCode.COORDINATOR_NOT_AVAILABLE] * 2
        assert wire.coordinator("g") == 11

        # A new client of librdkafka sends two requests, and shows the second response. A stall can delay that one.
        names = [f"listed-{number}" for number in range(10)]
        listed = [AdminClient({"bootstrap.servers": dev.address}).list_topics(name, WAIT_S) for name in names]
        errors = [one.topics[name].error for name, one in zip(names, listed, strict=True)]
        assert [error and error.code() for error in errors].count(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) > len(names) / 2


@pytest.mark.slow
def test_the_manuals_command_for_a_compose_service_advertises_kafka_9092() -> None:
    [recipe] = scripts("testing.md", "A service in a Compose file", "yaml")
    flags = yaml.safe_load(recipe)["services"]["kafka"]["command"].split()[1:]
    at = flags.index("--broker-port") + 1
    shift = free_ports(6) - int(flags[at])
    flags[at] = str(int(flags[at]) + shift)
    with running(*flags), Wire(f"127.0.0.1:{9092 + shift}") as wire:
        advertised = [(one.host, one.port - shift) for one in wire.metadata().brokers]
    assert advertised == [("kafka", 9092), ("kafka", 9093), ("kafka", 9094)]


@pytest.mark.slow
def test_kept_topics_return_empty(tmp_path: Path) -> None:
    for is_first in (True, False):
        with running("--simulated=1", f"--data={tmp_path}") as dev, Wire(dev.address) as wire:
            assert ("all topics are empty again" not in dev.printed) == is_first
            assert wire.metadata("t", creates=is_first).topics[0].partitions[0].leader_id == 11
            assert wire.produce("t", encoded(b"a")) == (0, 0)


@pytest.mark.slow
def test_clients_of_a_secure_cluster_log_in_and_the_controller_knows_who_they_are(tmp_path: Path) -> None:
    if shutil.which("openssl") is None:
        pytest.skip("openssl is not installed")
    arguments = "--simulated=3", "--secure", f"--data={tmp_path}", "--broker-config=num.partitions=2"
    with running(*arguments, path=os.environ["PATH"]) as dev:
        settings = {
            "bootstrap.servers": dev.address,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(tmp_path / "certs" / "ca.pem"),
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "alice",
            "sasl.password": (tmp_path / "certs" / "alice.password").read_text().strip(),
        }
        admin = AdminClient(settings)
        made = admin.create_topics([NewTopic("orders"), NewTopic("other")])
        assert made["other"].exception(WAIT_S).args[0].name() == "TOPIC_AUTHORIZATION_FAILED"
        made["orders"].result(WAIT_S)
        assert len(admin.list_topics(timeout=WAIT_S).topics["orders"].partitions) == 2
        assert "As alice, who may only use the topic orders" in dev.printed
        as_admin = {
            "sasl.username": "admin",
            "sasl.password": (tmp_path / "certs" / "admin.password").read_text().strip(),
        }
        assert write({**settings, **as_admin}, "other", value=b"secret") is None
        assert [write(settings, topic, value=b"a") for topic in ("orders", "other")] == [
            None,
            "TOPIC_AUTHORIZATION_FAILED",
        ]
        assert list(admin.list_topics(timeout=WAIT_S).topics) == ["orders"]
        consumer = Consumer({**settings, "group.id": "any", "auto.offset.reset": "earliest"})
        try:
            consumer.subscribe(["orders"])
            assert consumer.poll(WAIT_S).value() == b"a"
            consumer.subscribe(["other"])
            assert consumer.poll(WAIT_S).error().name() == "TOPIC_AUTHORIZATION_FAILED"
        finally:
            consumer.close()


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("--simulated 0", "0 is not from 1 to 1000"),
        ("--simulated 1001", "1001 is not from 1 to 1000"),
        ("--simulated 3 --brokers 3", "together with --brokers"),
        ("--simulated 3 --broker-config num.partition=3", "did you mean num.partitions?"),
        ("--simulated 3 --broker-config max.connections=3", "auto.create.topics.enable, "),
        ("--strict", "--strict needs --simulated"),
        ("--simulated 3 --broker-config KAFKA_LOG_RETENTION_MS=3", "remove it or set it to -1"),
        ("--topic orders", "--topic needs brokers"),
        ("--broker-port 9092", "--broker-port needs brokers"),
        ("--security-protocol SSL", "--security-protocol needs brokers"),
        ("--simulated 3 --topic orders=6", "'orders=6' is not NAME or NAME:PARTITIONS"),
        ("--simulated 3 --topic orders:0", "orders cannot have 0 partitions"),
        ("--simulated 3 --topic a:1 --topic a:2", "a is given twice"),
        ("--simulated 3 --topic a/b", "choose another name"),
        ("--simulated 3 --security-protocol PLAINTEXT,TLS", "'TLS' is not one of"),
        ("--simulated 3 --broker-port 0", "use --base-port 0"),
        ("--simulated 3 --broker-port -1", "-1 is not a port"),
        ("--simulated 3 --broker-port 65533 --security-protocol SSL,PLAINTEXT", "need 6 consecutive ports"),
        ("--simulated 3 --broker-config num.partitions", "not KEY=VALUE"),
        ("--simulated 3 --broker-config num.partitions=x", "must be a number"),
        ("--simulated 2 --broker-config default.replication.factor=3", "the cluster has 2"),
        ("--brokers 1 --broker-config num.partition=3", "no setting num.partition;"),
        ("--broker-config num.partitions=3", "needs brokers"),
        ("--simulated 3 --advertise kafka:9092", "without a port"),
        ("--advertise kafka", "needs --simulated"),
        ("--simulated 3 --tour", "together with --tour"),
        ("--simulated 3 --simulated-memory 5", "such as 64MiB"),
        ("--simulated-memory 1G", "needs --simulated"),
        ("--simulated 1000 --base-port 65000", "lower --base-port"),
    ],
)
def test_refusals(arguments: str, words: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["dev", *arguments.split()]) != 0
    assert words in capsys.readouterr().err


def test_a_second_port_that_is_in_use_gives_no_traceback(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    base = dev_configs(tmp_path, nodes=3, base_port=0)[0].peer.listen.port - 1
    with socket.create_server(("127.0.0.1", base + 412)):
        assert main(["dev", "--simulated", "1", "--advertise", "localhost", "--base-port", str(base)]) != 0
    assert f"port {base + 412} (broker 11, for --advertise)" in capsys.readouterr().err
