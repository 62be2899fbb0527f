"""`yakt check` against Kafka's own controller and brokers, whose own tools carry out the advice."""

from functools import partial

import pytest
import trio
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.kafka_controller import KafkaController
from tests.node.cluster import CLUSTER_ID
from tests.support.checking import check, printed_commands, problems, producing, screen
from tests.support.follower import following
from tests.support.polling import HANGS_S, eventually, until
from tests.support.sockets import free_ports
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
in_thread = trio.to_thread.run_sync

ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
ANN = f'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username="ann" password="pw";'
TOPICS = [
    NewTopic("single", 1, 1, config={"min.insync.replicas": "2"}),
    NewTopic("orders", 1, 3, config={"unclean.leader.election.enable": "true"}),
]
IN_FILE = ["internal_topic_defaults", "default_replication"]
IN_LOG = ["single_replica", "unclean_elections", "min_isr_one", "transactions_unprotected", "elr_off", "features_off"]


def with_logins(port, login_port):
    listeners = f"PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:{login_port}"
    return ACLS | {
        "listeners": listeners,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.login.plain.sasl.jaas.config": f'{PLAIN} user_ann="pw";',
    }


def check_with_few_rights(tools, as_admin, as_ann):
    assert problems(check(*as_ann, "--ignore", "transactions_unprotected,elr_off,features_off")) == ["not_permitted"]
    tools("acls", *as_admin, "--add", "--allow-principal", "User:ann", "--operation", "Describe", "--topic", "single")
    findings = eventually(partial(check, *as_ann), lambda seen: "single_replica" in seen)
    assert "not_permitted" in findings
    assert "orders" not in repr(findings)
    assert all("--command-config" in words for words in printed_commands(*as_ann))


async def follow_advice(tools, as_admin, directory):
    for program, *words in await in_thread(printed_commands, *as_admin):
        if program == "yakt":
            await trio.run_process(yakt_command(*words), cwd=directory)
        else:
            await in_thread(tools, program.removeprefix("kafka-").removesuffix(".sh"), *words)


async def test_the_advice_ends_the_risks_of_a_kafka_cluster(kafka_tools, tmp_path):
    tools = kafka_tools("4.3.1")
    quorum_port, *ports = free_ports(7)

    def server(kind, number, port, **more):
        common = {"voters": [f"1@127.0.0.1:{quorum_port}"], "release": tools.release, "report": print}
        return kind(id=number, port=port, log_path=tmp_path / f"{number}.log", **common, **more)

    broker = partial(server, BrokerProcess, cluster_id=CLUSTER_ID, directory=tmp_path, replication=3)
    brokers = [broker(11 + n, ports[n], more=with_logins(ports[n], ports[3 + n])) for n in range(3)]
    last = brokers[-1]
    last.more["default.replication.factor"] = "1"
    last.more["transaction.state.log.replication.factor"] = "1"
    controller = server(KafkaController, 1, quorum_port, data=tmp_path / "controller", more=ACLS)
    controller.format(tools, CLUSTER_ID, "--release-version", "3.9")
    (tmp_path / "ann").write_text(ANN)
    as_admin = "--bootstrap-server", brokers[0].address
    as_ann = "--bootstrap-server", f"127.0.0.1:{ports[3]}", "--command-config", str(tmp_path / "ann")
    look = partial(in_thread, check, *as_admin, "--ignore", "broker_disk_full")  # This machine's disk may be full.

    async with trio.open_nursery() as nursery:
        try:
            for process in controller, *brokers:
                process.start(nursery)
            await processes.wait_serving([controller, *brokers], 2 * HANGS_S)
            admin = AdminClient({"bootstrap.servers": brokers[0].address, "log_level": 0})
            for created in admin.create_topics(TOPICS).values():
                await in_thread(created.result)

            findings = await until(look, lambda seen: set(problems(seen)) == {*IN_LOG, *IN_FILE})
            print(*await in_thread(screen, *as_admin), sep="\n")
            assert findings["default_replication"]["examples"] == [last.id]
            assert findings["skipped_markers"]["count"] == 3
            await in_thread(check_with_few_rights, tools, as_admin, as_ann)

            async with following(tmp_path, f"127.0.0.1:{quorum_port}") as follower:
                assert (await follower.read("CHECK"))[1].pairs["unchecked"] == ["min_isr_unknown"]
                assert (await follower.read("CHECK min-isr=1"))[1].pairs["risks"] == IN_LOG

            with producing(brokers[0].address, ["single", "orders"]):
                await follow_advice(tools, as_admin, tmp_path)
                await until(look, lambda seen: set(problems(seen)) == {"min_isr_one", *IN_FILE})
                await follow_advice(tools, as_admin, tmp_path)
            await until(look, lambda seen: problems(seen) == IN_FILE)

            await last.kill()
            assert (await look())["brokers_unknown"]["examples"] == [last.id]
            await until(look, lambda seen: problems(seen) == ["brokers_unknown"])  # Now it is fenced.
            last.more["default.replication.factor"] = "3"
            last.more["transaction.state.log.replication.factor"] = "3"
            last.start(nursery)
            await processes.wait_serving([last], HANGS_S)
            await until(look, lambda seen: not problems(seen))
        finally:
            processes.kill_all([controller, *brokers])
