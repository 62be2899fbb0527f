"""A line that Kafka ignores because of an invisible character has no effect after a migration either."""

import re
import shlex
import time
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Producer
from trio.to_thread import run_sync

from tests.kafka.lab.combined import HANGS_S, combined_servers
from tests.kafka.lab.releases import NEWEST
from tests.kafka.real.company_migration import Program, run, stop
from tests.support.polling import until
from yakt import cli
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.ops.migration import kafka_properties

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
RECORDS = 100
AGE_S = 3 * 3600
PROPERTIES = {
    "\xa0\xa0log.retention.hours": "1",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "0",
}


def produce_old_records(bootstrap, topic):
    producer = Producer({"bootstrap.servers": bootstrap})
    for _ in range(RECORDS):
        producer.produce(topic, b"x", timestamp=int(time.time() - AGE_S) * 1000)
    assert producer.flush(HANGS_S) == 0


async def test_records_survive_a_migration_with_a_retention_after_no_break_spaces(
    kafka_tools, tmp_path, monkeypatch, capsys
):
    tools = kafka_tools(NEWEST)
    monkeypatch.chdir(tmp_path)
    [free] = dev_configs(tmp_path, nodes=1, base_port=0)
    monkeypatch.setattr(kafka_properties, "PEER_PORT", free.peer.listen.port)
    monkeypatch.setattr(kafka_properties, "LINE_PORT", free.line.listen.port)

    async with combined_servers(tools, tmp_path, 1, 0, PROPERTIES) as kafka:
        bootstrap = f"127.0.0.1:{kafka.broker_ports[0]}"

        async def tool(name, *words):
            return await run_sync(tools, name, "--bootstrap-server", bootstrap, *words)

        async def offset(topic, which):
            return int((await tool("get-offsets", "--topic", topic, "--time", which)).rpartition(":")[2])

        async def fill(topic, *options):
            await tool("topics", "--create", "--topic", topic, *options)
            await run_sync(produce_old_records, bootstrap, topic)

        async def survivors(stage):
            """The second of two topics that expire one after the other proves a whole round of deletions."""
            for witness in (f"{stage}-1", f"{stage}-2"):
                await fill(witness, "--config", "retention.ms=3600000")
                await until(partial(offset, witness, "earliest"), lambda start: start == RECORDS)
            return await offset("orders", "latest") - await offset("orders", "earliest")

        await fill("orders")
        assert await survivors("kafka") == RECORDS

        assert cli.main(["example-config", "--from-kafka", kafka.servers[0].properties_path.name]) == 0
        steps = capsys.readouterr().out

        def printed(start):
            return shlex.split(re.search(rf"(?m)^ +({start} .*)", steps)[1])

        node = Program(
            id=3001,
            noun="node",
            words=yakt_command(*printed("yakt serve")[1:]),
            log_path=Path("node.log"),
            report=print,
        )
        broker_command = tools.release.command("kafka.Kafka", printed("kafka-server-start.sh")[1], level="INFO")
        broker = Program(id=1, noun="broker", words=broker_command, log_path=Path("broker.log"), report=print)
        try:
            await stop(kafka.servers)
            await run(*printed("yakt snapshot restore"))
            await run(*printed("mv"))
            for program in (node, broker):
                program.start(kafka.nursery)
                await processes.wait_serving([program], HANGS_S)
            survived = await survivors("yakt")
        finally:
            processes.kill_all([node, broker])

    print(f"{survived} of {RECORDS} records survived")
    assert survived == RECORDS
    assert "(log.retention.hours) of the properties because of the character U+00A0" in steps
