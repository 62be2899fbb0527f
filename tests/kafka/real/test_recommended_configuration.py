"""The configuration that the manual recommends, with real brokers, TLS and logins, through a roll and a hung disk."""

import re
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.hanging_disk import HangingDisk, skip_unless_disks_can_hang
from tests.kafka.lab.releases import NEWEST
from tests.kafka.real.secure_cluster import User, for_known_users, secure_broker
from tests.kafka.real.secure_writes import MECHANISM, PARTITIONS, add_users, checked_writes
from tests.ops.roll.rolls import Rolls
from tests.support.cluster import steady
from yakt.config.file import parse_tables
from yakt.errors import RefusedError
from yakt.lab.dev import processes

pytestmark = [pytest.mark.processes, pytest.mark.slow]
DOCS = Path(__file__).parents[3] / "docs"
SECTION = (DOCS / "operations.md").read_text().partition("### The recommended configuration")[2]
KEYS, COMMANDS = re.findall(r"```\w+\n(.*?)```", SECTION, re.DOTALL)[:2]
BROKERS = (11, 12, 13)


def timeouts(where):
    cells = re.findall(rf"^\| (?:{where}) \|(.*?)\|", (DOCS / "broker-failures.md").read_text(), re.MULTILINE)
    return dict(re.findall(r"`([\w.]+)=(\d+)`", "".join(cells)))


def test_no_record_is_lost_in_a_roll_and_with_a_hung_disk(kafka_tools, tmp_path, certs):
    skip_unless_disks_can_hang()
    controller = parse_tables(f"[controller]\n{KEYS}", "operations.md", ["controller"])[0]["controller"]

    def configure(config):
        return for_known_users(steady(attrs.evolve(config, controller=controller)), certs, BROKERS)

    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools, configure, has_brokers_up=False) as cluster:
        add_users(cluster)
        for broker in map(cluster.broker, BROKERS):
            broker.more = {**timeouts("brokers"), "broker.heartbeat.interval.ms": "2000"}
            secure_broker(broker, certs, MECHANISM)
        disk = HangingDisk(cluster.broker(12))
        cluster.start(*BROKERS)
        for command in COMMANDS.splitlines():
            cluster.ask(command.removeprefix("yakt "))
        cluster.ask(f"TOPIC CREATE orders partitions={PARTITIONS} replication=3")
        admin = User("admin", ("--bootstrap-server", cluster.bootstrap), certs, cluster.tools())

        def restart(broker_id):
            cluster.terminate(broker_id)
            cluster.start(broker_id)

        def demoted(rows):
            return [row["id"] for row in rows if "demoted" in row]

        with checked_writes(cluster, certs, timeouts("all producers|librdkafka")) as wait_writes:
            with Rolls(tmp_path, BROKERS, *admin.server, "--command-config", str(admin.write_properties())) as rolls:
                assert rolls.run(restart, "--only", "brokers") == 0, rolls.errors
            assert demoted(row.pairs for row in cluster.ask("BROKER LIST").rows) == []
            assert cluster.ask("PARTITION LIST leader=12").rows
            wait_writes()

            disk.hang()
            assert demoted(cluster.wait("BROKER LIST", demoted)) == [12]
            wait_writes()
            disk.heal()
            cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)

        consumed = admin.run("console-consumer", "--topic", "orders", "--from-beginning", "--max-messages", "1")
        assert "alice" in consumed.out, consumed.err
        with pytest.raises(RefusedError, match="cannot be deleted"):
            cluster.ask("TOPIC DELETE __consumer_offsets")
        processes.kill_all(cluster.processes.brokers.values())
