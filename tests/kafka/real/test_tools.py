"""Kafka's own command-line tools on a cluster with YAKt as its controllers."""

import json
import re
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import confluent_kafka
import pytest

from tests.kafka.lab.cluster import WAIT_S, KafkaCluster
from tests.kafka.lab.releases import EACH_BROKER, EACH_RELEASE
from tests.lab.broker.wire import Wire
from yakt.kafka import apis
from yakt.kafka.messages.replicas import MetadataRequest, MetadataRequestTopic

pytestmark = [pytest.mark.processes, pytest.mark.slow]
VERSIONS = pytest.mark.parametrize("version", EACH_RELEASE)


@VERSIONS
def test_topics_and_configs(cluster: KafkaCluster, version: str) -> None:
    name = f"clicks-{version}"

    def topics(*arguments: str) -> str:
        return cluster.tool("topics", *arguments, version=version)

    assert f"Created topic {name}" in topics(
        "--create", "--topic", name, "--partitions", "3", "--replication-factor", "3", "--config", "retention.ms=777000"
    )
    described = cluster.tool_until("retention.ms=777000", "topics", "--describe", "--topic", name, version=version)
    assert "PartitionCount: 3\tReplicationFactor: 3\tConfigs: " in described
    topics("--alter", "--topic", name, "--partitions", "5")
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: [len(row["isr"]) for row in rows] == [3] * 5)  # type: ignore[arg-type]
    cluster.tool_until(name, "topics", "--list", version=version)
    again = cluster.tools(version).run(
        "topics", "--bootstrap-server", cluster.bootstrap, "--create", "--topic", name, "--partitions", "1"
    )
    assert again.status == 1
    assert "TopicExistsException" in again.err

    def configs(*arguments: str) -> str:
        return cluster.tool("configs", *arguments, version=version)

    entity = ("--entity-type", "topics", "--entity-name", name)
    configs("--alter", *entity, "--add-config", "cleanup.policy=[compact,delete],max.message.bytes=5000")
    configs("--alter", *entity, "--delete-config", "retention.ms")
    kept = {row.pairs["key"]: row.pairs["value"] for row in cluster.ask(f"CONFIG GET topic/{name}").rows}
    assert kept == {"cleanup.policy": "compact,delete", "max.message.bytes": "5000"}
    cluster.tool_until("max.message.bytes=5000", "configs", "--describe", *entity, version=version)
    everywhere = ("--entity-type", "brokers", "--entity-default")
    configs("--alter", *everywhere, "--add-config", "log.cleaner.threads=2")
    cluster.tool_until("log.cleaner.threads=2", "configs", "--describe", *everywhere, version=version)
    configs("--alter", *everywhere, "--delete-config", "log.cleaner.threads")

    topics("--delete", "--topic", name)
    assert name not in [row.pairs["name"] for row in cluster.ask("TOPIC LIST").rows]


@VERSIONS
def test_quorum_features_and_cluster(cluster: KafkaCluster, version: str) -> None:
    tools = cluster.tools(version)

    def describe(*where: str) -> tuple[str, str]:
        status, replication = (
            tools("metadata-quorum", *where, "describe", what) for what in ("--status", "--replication")
        )
        return status, replication

    for where in (("--bootstrap-server", cluster.bootstrap), ("--bootstrap-controller", cluster.controllers)):
        leader, (status, replication) = cluster.under_one_leader(describe, *where)
        assert re.search(rf"LeaderId:\s+{leader}\b", status)
        assert re.search(r"MaxFollowerLag:\s+\d", status)
        roles = dict(re.findall(r"^(\d+)\s.*\s(Leader|Follower|Observer)\s*$", replication, re.MULTILINE))
        assert sorted(roles.items(), key=lambda item: int(item[0])) == sorted(
            [(str(node), "Leader" if node == leader else "Follower") for node in (1, 2, 3)]
            + [(str(broker), "Observer") for broker in (11, 12, 13)],
            key=lambda item: int(item[0]),
        )
        features = tools("features", *where, "describe")
        assert re.search(r"Feature: metadata.version\s.*FinalizedVersionLevel: 3\.9-IV0\s", features)
        assert cluster.processes.node(1).config.cluster.id in tools("cluster", "cluster-id", *where)


@VERSIONS
def test_reassignment_and_preferred_leaders(cluster: KafkaCluster, version: str, tmp_path: Path) -> None:
    name = f"moved-{version}"
    cluster.ask(f"TOPIC CREATE {name} assignment=[[11,12],[12,13]]")
    plan = tmp_path / "plan.json"
    plan.write_text(
        json.dumps(
            {
                "version": 1,
                "partitions": [
                    {"topic": name, "partition": 0, "replicas": [13, 11]},
                    {"topic": name, "partition": 1, "replicas": [11, 12, 13]},
                ],
            }
        )
    )
    move = ("reassign-partitions", "--reassignment-json-file", str(plan))
    cluster.tool_until("Successfully started", *move, "--execute", version=version)
    cluster.wait(
        f"TOPIC SHOW {name}",
        lambda rows: [(row["replicas"], row["adding"]) for row in rows] == [([13, 11], []), ([11, 12, 13], [])],
    )
    for partition in (0, 1):
        cluster.tool_until(f"{name}-{partition} is complete", *move, "--verify", version=version)
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: [len(row["isr"]) for row in rows] == [2, 3])  # type: ignore[arg-type]
    election = tmp_path / "election.json"
    election.write_text(json.dumps({"partitions": [{"topic": name, "partition": partition} for partition in (0, 1)]}))
    cluster.tool(
        "leader-election", "--election-type", "preferred", "--path-to-json-file", str(election), version=version
    )
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: [row["leader"] for row in rows] == [13, 11])


@VERSIONS
def test_a_reassignment_is_throttled_listed_and_cancelled(cluster: KafkaCluster, version: str, tmp_path: Path) -> None:
    name = f"slow-{version}"
    cluster.ask(f"TOPIC CREATE {name} assignment=[[11]]")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for _ in range(50):
        producer.produce(name, bytes(100_000))
    assert producer.flush(WAIT_S) == 0
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": name, "partition": 0, "replicas": [12]}]}))
    move = ("reassign-partitions", "--reassignment-json-file", str(plan))
    cluster.tool_until("Successfully started", *move, "--execute", "--throttle", "1000", version=version)
    throttled = {row.pairs["key"]: row.pairs["value"] for row in cluster.ask("CONFIG GET broker/12").rows}
    assert throttled["follower.replication.throttled.rate"] == "1000"
    assert "leader.replication.throttled.replicas" in {
        row.pairs["key"] for row in cluster.ask(f"CONFIG GET topic/{name}").rows
    }
    listed = cluster.tool("reassign-partitions", "--list", version=version)
    assert f"{name}-0: replicas: 12,11. adding: 12. removing: 11." in listed
    said = cluster.tool(*move, "--cancel", version=version)
    assert f"Successfully cancelled partition reassignment for: {name}-0" in said
    [row] = cluster.ask(f"TOPIC SHOW {name}").rows
    assert (row.pairs["replicas"], row.pairs["adding"], row.pairs["removing"]) == ([11], [], [])
    for entity in ("broker/11", "broker/12", f"topic/{name}"):
        assert not cluster.ask(f"CONFIG GET {entity}").rows


@pytest.mark.parametrize(("broker_id", "version"), EACH_BROKER)
def test_a_replica_moves_to_another_directory(
    cluster: KafkaCluster, broker_id: int, version: str, tmp_path: Path
) -> None:
    """Afterwards the broker reports the new directory with AssignReplicasToDirs."""
    name = f"shelf-{version}"
    cluster.ask(f"TOPIC CREATE {name} assignment=[[{broker_id}]]")
    cluster.tool("console-producer", "--topic", name, version=version, stdin="kept\n")
    old, new = cluster.broker(broker_id).data
    if not (old / f"{name}-0").exists():
        old, new = new, old
    assert (old / f"{name}-0").exists()
    plan = tmp_path / "plan.json"
    plan.write_text(
        json.dumps(
            {
                "version": 1,
                "partitions": [{"topic": name, "partition": 0, "replicas": [broker_id], "log_dirs": [str(new)]}],
            }
        )
    )
    since = cluster.ask("BROKER LIST").pairs["offset"]
    move = ("reassign-partitions", "--reassignment-json-file", str(plan))
    cluster.tool_until("Successfully started moving log directory", *move, "--execute", version=version)
    cluster.tool_until("completed successfully", *move, "--verify", version=version)
    [identity] = re.findall(r"^directory.id=(\S+)$", (new / "meta.properties").read_text(), re.MULTILINE)
    changes = [
        row.pairs["fields"]["directories"]  # type: ignore[index,call-overload]
        for row in cluster.ask(f"LOG from={since} limit=1000").rows
        if row.pairs["kind"] == "PartitionChangeRecord"
    ]
    assert [identity] in changes
    said = cluster.tool(
        "log-dirs", "--describe", "--broker-list", str(broker_id), "--topic-list", name, version=version
    )
    [described] = [json.loads(line) for line in said.splitlines() if line.startswith("{")]
    assert {
        Path(directory["logDir"]): [one["partition"] for one in directory["partitions"]]
        for directory in described["brokers"][0]["logDirs"]
    } == {old: [], new: [f"{name}-0"]}
    read = cluster.tool("console-consumer", "--topic", name, "--from-beginning", "--max-messages", "1", version=version)
    assert read == "kept\n"


@VERSIONS
def test_console_clients_and_groups(cluster: KafkaCluster, version: str) -> None:
    name, group = f"console-{version}", f"readers-{version}"
    cluster.ask(f"TOPIC CREATE {name} partitions=2 replication=3")
    # The keys put records into both partitions. A consumer that gets all its records from one of them may exit before
    # it has a position in the other, and then commits no offset for it.
    cluster.tool(
        "console-producer", "--topic", name, "--property", "parse.key=true", version=version,
        stdin="".join(f"{n}\tline {n}\n" for n in range(40)),
    )  # fmt: skip
    read = cluster.tool(
        "console-consumer", "--topic", name, "--group", group, "--from-beginning", "--max-messages", "40",
        version=version,
    )  # fmt: skip
    assert sorted(read.split("\n")) == sorted(["", *(f"line {n}" for n in range(40))])
    described = cluster.tool("consumer-groups", "--describe", "--group", group, version=version)
    lags = [line.split()[5] for line in described.splitlines() if line.startswith(group)]
    assert lags == ["0", "0"]
    assert group in cluster.tool("consumer-groups", "--list", version=version)
    cluster.tool("consumer-groups", "--delete", "--group", group, version=version)
    assert cluster.count(name, version) == 40


@VERSIONS
def test_brokers_offer_all_apis_that_the_tools_need(cluster: KafkaCluster, version: str) -> None:
    """A broker offers only what its controllers support."""
    said = cluster.tool_until(("(id: 11 ", "(id: 12 ", "(id: 13 "), "broker-api-versions", version=version)
    offered = re.findall(r"^\t(\w+)\(\d+\): (\w+)", said, re.MULTILINE)
    for api in (
        "CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs", "CreateAcls",
        "DeleteAcls", "ElectLeaders", "AlterPartitionReassignments", "ListPartitionReassignments", "DescribeQuorum",
        "AlterClientQuotas", "AlterUserScramCredentials", "UpdateFeatures", "UnregisterBroker",
        "CreateDelegationToken", "RenewDelegationToken", "ExpireDelegationToken",
    ):  # fmt: skip
        assert [how for name, how in offered if name == api and how != "UNSUPPORTED"] != [], api


def test_a_topic_made_with_netcat_is_used_with_kcat(cluster: KafkaCluster) -> None:
    """Only the servers are programs in Python and Java."""
    if shutil.which("kcat") is None or shutil.which("nc") is None:
        pytest.skip("kcat and nc are needed (Debian: apt-get install kcat netcat-openbsd)")
    address = cluster.processes.node(2).line_address
    made = subprocess.run(
        ["nc", "-N", address.host, str(address.port)], input=b"TOPIC CREATE netcat partitions=2 replication=3\n",
        capture_output=True, check=True, timeout=WAIT_S,
    )  # fmt: skip
    assert made.stdout.startswith(b"OK offset=")
    cluster.wait("TOPIC SHOW netcat", lambda rows: len(rows) == 2)

    def kcat(*arguments: str, said: str = "") -> str:
        return subprocess.run(
            ["kcat", "-b", cluster.bootstrap, "-m", "60", *arguments], input=said, capture_output=True, text=True,
            check=True, timeout=WAIT_S,
        ).stdout  # fmt: skip

    kcat("-P", "-t", "netcat", "-X", "acks=all", said="".join(f"{n}\n" for n in range(50)))
    assert sorted(map(int, kcat("-C", "-t", "netcat", "-e", "-q").split())) == list(range(50))
    assert 'topic "netcat" with 2 partitions' in kcat("-L", "-t", "netcat")


def test_each_broker_knows_a_write_when_the_harness_returns(cluster: KafkaCluster, capsys) -> None:
    """The other tests rely on this when they ask any broker right after a write."""
    request = MetadataRequest((MetadataRequestTopic(name="at-once"),), False)
    with ExitStack() as stack:
        wires = [stack.enter_context(Wire(broker.address)) for broker in cluster.processes.brokers.values()]

        def partitions_at_brokers():
            return [len(wire.ask(apis.METADATA, request, 12).topics[0].partitions) for wire in wires]

        for _ in range(5):
            cluster.ask("TOPIC CREATE at-once partitions=2")
            assert partitions_at_brokers() == [2, 2, 2]
            cluster.tool("topics", "--delete", "--topic", "at-once")
            assert partitions_at_brokers() == [0, 0, 0]
    assert "not waiting" not in capsys.readouterr().out
