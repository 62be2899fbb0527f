"""The manual's steps after a topic was deleted by mistake, with a real broker."""

import re
import shutil

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import NEWEST
from tests.ops.backup.commands import yakt
from tests.support import manual
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
VALUES = [f"order{number}" for number in range(20)]


def test_a_broker_that_is_stopped_in_time_keeps_the_records_and_the_history_has_the_configs(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        cluster.ask("TOPIC CREATE orders partitions=1 config.retention.ms=123456789")
        cluster.tool("console-producer", "--topic", "orders", stdin="\n".join(VALUES))

        def replicas():
            return [path for data in cluster.broker(11).data for path in data.glob("orders-0.*-delete")]

        cluster.ask("TOPIC DELETE orders")
        eventually(replicas)
        cluster.terminate(11)
        copy = shutil.copytree(*replicas(), tmp_path / "copy")
        cluster.start(11)

        def run(command):
            return cluster.call(yakt, *command.split()[1:], "--server", str(cluster.processes.node(1).line_address))

        blame, show, configs = manual.scripts("backups.md", "A topic was deleted by mistake")[1].splitlines()
        offset = re.search(r"offset=(\d+)", run(blame))[1]
        assert "topic=orders partition=0 " in run(show.replace("1234", offset))
        assert "123456789" in run(configs.replace("1234", offset))

        dumped = cluster.tools()("dump-log", "--print-data-log", "--files", str(*copy.glob("*.log")))
        saved = re.findall(r"payload: (\S+)", dumped)
        assert saved == VALUES
        cluster.ask("TOPIC CREATE orders partitions=1")
        cluster.tool("console-producer", "--topic", "orders", stdin="\n".join(saved))
        assert cluster.count("orders") == len(VALUES)
