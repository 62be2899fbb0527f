"""A real broker gets the id of one that was registered by hand, and joins once the nodes' advice is carried out."""

import re

import pytest
import trio

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import NEWEST
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


def test_a_refused_broker_joins_and_serves_after_the_advised_command(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        cluster.ask("BROKER REGISTER 11 host=localhost port=9092 session=3600000")
        cluster.ask("BROKER HEARTBEAT 11")
        cluster.ask("TOPIC CREATE orders partitions=2")
        cluster.call(start, cluster, 11)

        health = eventually(lambda: cluster.ask("HEALTH").pairs, lambda pairs: "codes" in pairs)
        explanation = cluster.ask("EXPLAIN broker/11").rows
        logs = "".join(node.log_path.read_text() for node in cluster.processes.nodes.values())
        print(health, explanation, sep="\n")
        [command] = {re.search(r"run (BROKER \w+ \d+)", str(text))[1] for text in (health, explanation, logs)}

        cluster.ask(command)
        cluster.call(cluster.processes.wait_serving, 11)
        cluster.wait("PARTITION LIST broker=11", lambda rows: [row["leader"] for row in rows] == [11, 11])
        cluster.tool("console-producer", "--topic", "orders", stdin="first\n")
        assert cluster.count("orders") == 1
        assert "codes" not in cluster.ask("HEALTH").pairs


async def start(cluster, broker_id):
    """Start the broker's process, and do not wait until it serves."""
    cluster.processes.start(broker_id)
    await trio.lowlevel.checkpoint()
