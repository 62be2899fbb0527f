"""The files of running nodes, read by Kafka's tools and compared with those of the brokers."""

import re

import pytest

from tests.kafka.lab.cluster import KafkaCluster
from tests.kafka.lab.releases import EACH_RELEASE

pytestmark = [pytest.mark.processes, pytest.mark.slow]
LOG = "__cluster_metadata-0"
FIRST = "00000000000000000000.log"


@pytest.mark.parametrize("version", EACH_RELEASE)
def test_kafkas_tools_read_logs_and_snapshots(cluster: KafkaCluster, version: str) -> None:
    """In the directory of a running node, without a lock in their way."""
    tools, name = cluster.tools(version), f"dumped-{version}"
    cluster.ask(f"TOPIC CREATE {name}")
    made = cluster.ask("SNAPSHOT CREATE wait=true").pairs
    [snapshot] = [  # only the node that was asked has it
        path
        for node in cluster.processes.nodes.values()
        for path in (node.config.node.data / LOG).glob(f"{made['id']}.checkpoint")
    ]
    logs = sorted(snapshot.parent.glob("*.log"))
    for files in (logs, [snapshot]):
        dumped = tools.dump_log(*files)
        assert re.search(rf'"type":"TOPIC_RECORD",.*"name":"{name}"', dumped)
        assert set(re.findall(r'"type":"REGISTER_BROKER_RECORD",.*?"brokerId":(\d+)', dumped)) == {"11", "12", "13"}
    listed = tools.metadata_shell(snapshot, "ls", "/image/topics/byName", wanted=name).split()
    assert set(listed) == {row.pairs["name"] for row in cluster.ask(f"TOPIC LIST at={made['offset']}").rows}
    assert tools.metadata_shell(snapshot, "ls", "/image/cluster/brokers", wanted="11").split() == ["11", "12", "13"]
    assert name in tools.metadata_shell(logs[-1], "ls", "/image/topics/byName", wanted=name).split()


def test_brokers_have_the_same_bytes_as_the_nodes(cluster: KafkaCluster) -> None:

    cluster.ask("TOPIC CREATE bytes")

    def read() -> list[bytes]:
        places = [node.config.node.data for node in cluster.processes.nodes.values()]
        places += [broker.data[0] for broker in cluster.processes.brokers.values()]
        return [(place / LOG / FIRST).read_bytes() for place in places]

    _, logs = cluster.under_one_leader(read)  # a former leader may have more records, which it will truncate
    longest = max(logs, key=len)
    assert len(min(logs, key=len)) > 1000
    for log in logs:
        assert longest.startswith(log)
