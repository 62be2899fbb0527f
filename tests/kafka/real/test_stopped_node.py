"""A node that was recovered by mistake, and has stopped itself, runs beside the majority and real brokers."""

import json
import urllib.request

import attrs
import pytest
import trio

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import NEWEST
from tests.support.bad_days import health
from tests.support.polling import until
from yakt import cli
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


def with_http(config):
    return attrs.evolve(config, http=dev_configs(config.node.data, nodes=1, base_port=0)[0].http)


def fetches_at(node):
    """How many fetches of brokers the node has answered."""
    with urllib.request.urlopen(f"http://{node.config.http.listen}/metrics", timeout=WAIT_S) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if 'listener="kafka"' in line and '"Fetch"' in line)


async def wait_until_asked(node, before):
    await until(lambda: trio.to_thread.run_sync(fetches_at, node), lambda fetches: fetches != before)


def test_a_broker_does_not_take_the_epoch_of_a_stopped_node_while_the_leader_is_restarted(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools, with_http) as cluster:
        leader = cluster.leader()
        stopped, other = (node_id for node_id in (1, 2, 3) if node_id != leader)
        node = cluster.processes.node(stopped)
        for node_id in (1, 2, 3):  # `recover` would notice nodes that run.
            cluster.kill(node_id)
        assert cli.main(["recover", str(node.config.node.data), "--only-voter", "--yes"]) == 0
        cluster.start(leader, other)
        cluster.leader()
        cluster.start(stopped)
        cluster.call(lambda: health(node, ready=False, reason="no longer leads"))

        # There is no majority without the leader, so the broker asks all nodes until the leader is back.
        leader = cluster.leader()
        cluster.kill(leader)
        cluster.call(wait_until_asked, node, fetches_at(node))
        cluster.start(leader)
        cluster.ask("TOPIC CREATE later assignment=[[11]]")
        cluster.tool_until("later", "topics", "--list")
        state = (cluster.broker(11).data[0] / "__cluster_metadata-0" / "quorum-state").read_text()
        assert json.loads(state)["leaderEpoch"] < 1000
