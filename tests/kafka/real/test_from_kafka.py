"""Clusters migrate with `yakt example-config --from-kafka`: clients get the same answers, and keep their records."""

import re
import shlex
import ssl
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
from confluent_kafka import Producer
from trio.to_thread import run_sync

from tests.kafka.harness import Client, error_codes
from tests.kafka.lab.combined import combined_servers
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tools import Tools
from tests.kafka.real.company_migration import Program, run, stop
from tests.support.polling import until
from yakt import cli
from yakt.config.file import load_config
from yakt.kafka import apis
from yakt.kafka.messages import cluster, configs, security, topics
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.own_command import yakt_command
from yakt.metadata.acls import ALLOW, CLUSTER_NAME, CLUSTER_TYPE, LITERAL, OPERATIONS, PREFIXED, TOPIC_TYPE
from yakt.ops.migration import kafka_properties

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
CLUSTER_ID = "2RzU5CPhSIOjfQU-PhU-1w"
HANGS_S = 300.0
USERS = ("admin", "ops", "alice")
ACLS = (
    security.AclCreation(CLUSTER_TYPE, CLUSTER_NAME, LITERAL, "User:OPS", "*", OPERATIONS["ALTER"], ALLOW),
    security.AclCreation(TOPIC_TYPE, "ops-", PREFIXED, "User:OPS", "*", OPERATIONS["CREATE"], ALLOW),
    security.AclCreation(5, "tx", LITERAL, "User:ALICE", "*", OPERATIONS["TWO_PHASE_COMMIT"], ALLOW),
)
ALL_ACLS = security.DescribeAclsRequest(1, None, 1, None, None, 1, 1)


def secured(name: str) -> dict[str, str]:
    """The properties that the controller and the broker share. `CN=alice` is `User:ALICE`."""
    return {
        "controller.listener.names": "CTRL",
        "listener.security.protocol.map": "CTRL:SSL,PLAINTEXT:SSL",
        "ssl.client.auth": "required",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": f"certs/{name}.keystore",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": "certs/ca.pem",
        "ssl.principal.mapping.rules": "RULE:^CN=([a-z]+)[0-9]*$/$1/U,DEFAULT",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ADMIN;User:NODE;User:BROKER",
        "allow.everyone.if.no.acl.found": "true",
    }


def make_certificates() -> None:
    """Kafka reads a key and its certificate from one file."""
    users = [word for user in USERS for word in ("--user", user)]
    assert cli.main(["certs", "new", "certs", "1=127.0.0.1", "--broker", "11=127.0.0.1", *users]) == 0
    for name in ("node1", "broker11"):
        keystore = Path(f"certs/{name}.keystore")
        keystore.touch(0o600)
        keystore.write_text(Path(f"certs/{name}.key").read_text() + Path(f"certs/{name}.pem").read_text())


async def ask(port: int, user: str, api: apis.Api, body: object) -> Any:
    context = ssl.create_default_context(cafile="certs/ca.pem")
    context.load_cert_chain(f"certs/{user}.pem", f"certs/{user}.key")
    stream = await trio.open_ssl_over_tcp_stream("127.0.0.1", port, ssl_context=context, https_compatible=True)
    async with stream:
        return await Client(stream).ask(api, api.max_version, body)


async def answers(controller: int, broker: int, suffix: str) -> dict[str, object]:
    """What each user is told, by the controller and through the broker. New topics end with `suffix`."""
    found: dict[str, object] = {}
    for user in USERS:
        for way, port in (("direct", controller), ("forwarded", broker)):
            names = ("free", "ops-closed", "__cluster_metadata")
            new = [name if name.startswith("__") else f"{name}-{user}-{way}-{suffix}" for name in names]
            request = topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name, -1, -1) for name in new))
            created = {one.name: one for one in (await ask(port, user, apis.CREATE_TOPICS, request)).topics}
            found[f"{user} {way} CreateTopics"] = [
                (created[one].error_code, created[one].num_partitions) for one in new
            ]
            for api, body in (
                (apis.DELETE_TOPICS, topics.DeleteTopicsRequest((topics.DeleteTopicState(new[0]),), timeout_ms=60_000)),
                (apis.CREATE_ACLS, security.CreateAclsRequest(ACLS)),
            ):
                found[f"{user} {way} {api.name}"] = error_codes(await ask(port, user, api, body))
        described = await ask(controller, user, apis.DESCRIBE_CLUSTER, cluster.DescribeClusterRequest(True, 2))
        found[f"{user} DescribeCluster"] = described.error_code, described.cluster_authorized_operations
        acls = await ask(controller, user, apis.DESCRIBE_ACLS, ALL_ACLS)
        found[f"{user} DescribeAcls"] = acls.error_code, sorted(one.acls[0].operation for one in acls.resources)
        request = configs.DescribeConfigsRequest((configs.DescribeConfigsResource(2, "ops-any"),))
        found[f"{user} DescribeConfigs"] = error_codes(await ask(controller, user, apis.DESCRIBE_CONFIGS, request))
    return found


async def test_the_same_requests_get_the_same_answers_after_the_move(
    kafka_tools: Callable[[str], Tools], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tools = kafka_tools(NEWEST)
    monkeypatch.chdir(tmp_path)
    make_certificates()
    [free] = places = dev_configs(tmp_path, nodes=1, base_port=0)
    [(broker_id, broker_port)] = for_brokers(places, 1)[1].items()
    port, told = free.kafka.listen.port, list[str]()
    bootstrap = {"controller.quorum.bootstrap.servers": f"127.0.0.1:{port}"}
    controller = KafkaController(
        id=1, port=port, voters=(), data=tmp_path / "controller", release=tools.release, report=told.append,
        log_path=tmp_path / "controller.log",
        more={
            **secured("node1"), **bootstrap, "listeners": f"CTRL://127.0.0.1:{port}", "delete.topic.enable": "false",
            "num.partitions": "2", "broker.session.timeout.ms": "600000", "num.io.threads": "2",
        },
    )  # fmt: skip
    broker = BrokerProcess(
        id=broker_id, port=broker_port, voters=(), cluster_id=CLUSTER_ID, directory=tmp_path, release=tools.release,
        log_path=tmp_path / "broker.log", report=told.append,
        more={
            **secured("broker11"), **bootstrap, "initial.broker.registration.timeout.ms": "600000",
            "default.replication.factor": "",
        },
    )  # fmt: skip
    controller.format(tools, CLUSTER_ID, "--standalone")
    async with trio.open_nursery() as nursery:
        try:
            controller.start(nursery)
            broker.start(nursery)
            await processes.wait_serving([controller, broker], HANGS_S)
            assert not error_codes(await ask(port, "admin", apis.CREATE_ACLS, security.CreateAclsRequest(ACLS)))
            with trio.fail_after(HANGS_S):  # no event tells when Kafka's authorizer has them
                while len((await ask(port, "admin", apis.DESCRIBE_ACLS, ALL_ACLS)).resources) < len(ACLS):  # noqa: ASYNC110
                    await trio.sleep(0.1)
            before = await answers(port, broker_port, "before")
            monkeypatch.setattr(kafka_properties, "PEER_PORT", free.peer.listen.port)
            monkeypatch.setattr(kafka_properties, "LINE_PORT", free.line.listen.port)
            assert cli.main(["example-config", "--from-kafka", "controller.properties", "moved"]) == 0
            assert cli.main(["check-config", "moved/node1.toml", "--from-kafka", "controller.properties"]) == 0
            await processes.stop([controller], HANGS_S, told.append)
            await controller.wait_until("down")

            config = load_config(Path("moved/node1.toml"))
            async with open_cluster([config], tmp_path, told.append) as nodes:
                nodes.start(config.node.id)
                await nodes.wait_serving()
                after = await answers(port, broker_port, "after")
        finally:
            processes.kill_all([controller, broker])
    print(*(f"{key}: {answer}" for key, answer in after.items()), sep="\n")
    assert after == before
    assert before["alice forwarded CreateTopics"] == [(0, 2), (29, -1), (42, -1)]
    assert before["admin direct DeleteTopics"] == {73}
    assert (before["admin DescribeCluster"], before["ops DescribeAcls"]) == ((0, 8096), (0, [5, 7, 15]))


# --- a line that Kafka ignores because of an invisible character

RECORDS = 100
AGE_S = 3 * 3600
WITH_IGNORED_LINE = {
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

    async with combined_servers(tools, tmp_path, 1, 0, WITH_IGNORED_LINE) as kafka:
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
