"""Combined servers migrate to YAKt with the commands that `example-config` prints, and go back as docs/moving.md says.

With `-s`, the test shows the commands, their output and the downtime.
"""

import contextlib
import io
import re
import shlex
from pathlib import Path

import attrs
import pytest
import trio
from trio.to_thread import run_sync

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S, combined_servers
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.secured_clients import ADMIN_PASSWORD, PLAIN_LOGIN, SERVER_PROPERTIES, Tenants
from yakt import cli
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.setup import kafka_properties

pytestmark = [pytest.mark.processes, pytest.mark.slow]
WITHOUT_QUORUM_S = 10
"""How long a server may wait for its controlled shutdown after the quorum has gone."""
CONTROLLER_LOGIN = {
    "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": PLAIN_LOGIN,
    "super.users": "User:admin",
}


@attrs.define(eq=False, kw_only=True)
class Program(processes.Process):
    """A node or a broker whose files the test does not write."""

    words: list[str]

    def command(self):
        return self.words

    def is_serving_line(self, line):
        return "Kafka Server started" in line or " serving: " in line


async def run(*words, status=0):
    """Run a command, and show and return its output. Any exit status is accepted if `status` is None."""
    command = yakt_command(*words[1:]) if words[0] == "yakt" else words
    done = await trio.run_process(command, capture_stdout=True, capture_stderr=True, check=False)
    output = (done.stderr + done.stdout).decode()
    print(f"$ {shlex.join(words)}\n{output}", end="")
    assert status in (None, done.returncode), output
    return output


async def stop(programs):
    await processes.stop(programs, HANGS_S, print)
    for program in programs:
        await program.wait_until("down")


class Operator:
    """Follows the manual on all machines. `separate` are the servers that are only brokers."""

    def __init__(self, kafka, separate):
        self.kafka = kafka
        self.separate = separate
        self.servers = [*kafka.servers, *separate]
        self.instructions = {server: self._translate(server) for server in self.servers}
        self.nodes = []
        self.brokers = []

    def _translate(self, server):
        with contextlib.redirect_stdout(io.StringIO()) as output:  # in this process, which has chosen free ports
            assert cli.main(["example-config", "--from-kafka", server.properties_path.name]) == 0
        print(f"$ yakt example-config --from-kafka {server.properties_path.name}\n{output.getvalue()}", end="")
        return output.getvalue()

    def printed(self, server, start, index=0):
        """The words of a command in the server's instructions."""
        return shlex.split(re.findall(rf"(?m)^ +({start} .*)", self.instructions[server])[index])

    def _start(self, noun, server, words):
        program = Program(id=server.id, noun=noun, words=words, log_path=Path(f"{noun}{server.id}.log"), report=print)
        program.start(self.kafka.nursery)
        return program

    async def check(self):
        for server in self.kafka.servers:
            await run(*self.printed(server, "yakt check-config"))

    async def stop_servers(self):
        await stop(self.separate)
        running = [server for server in self.kafka.servers if server.state != "down"]
        for server in running:
            server.terminate()
        while sum(server.state != "down" for server in running) > len(self.kafka.servers) // 2:  # noqa: ASYNC110
            await trio.sleep(0.05)
        await processes.stop(running, WITHOUT_QUORUM_S, print)

    async def _verify(self, server, index):
        output = await run(*self.printed(server, "yakt snapshot verify", index), status=None if index else 0)
        return [
            int(found) for name in ("epoch", "offset", "topics") for found in re.findall(rf"  {name} +(\d+)", output)
        ]

    async def migrate(self):
        voters = self.kafka.servers
        logs = {server: await self._verify(server, 0) for server in voters}
        latest = max(logs, key=logs.get)
        restored = await run(*self.printed(latest, "yakt snapshot restore"))
        assert not re.search("does not name|still run", restored)
        self.nodes = [self._start("node", one, yakt_command(*self.printed(one, "yakt serve")[1:])) for one in voters]
        await processes.wait_serving(self.nodes, HANGS_S)
        for server in voters:
            while (await self._verify(server, 1))[2:] != logs[latest][2:]:
                pass
        for server in self.servers:
            await run(*self.printed(server, "mv"))
            _, file = self.printed(server, "kafka-server-start.sh")
            words = server.release.command("kafka.Kafka", file, heap=server.heap, level="INFO")
            self.brokers.append(self._start("broker", server, words))
        await processes.wait_serving(self.brokers, HANGS_S)

    async def roll_back(self, connection):
        await stop(self.brokers)
        await run("yakt", "snapshot", "save", "last.backup", *connection)
        await stop(self.nodes)
        for server in self.servers:
            await run("mv", f"{server.data}/__cluster_metadata-0", f"metadata-of-yakt-{server.id}")
        for server in self.kafka.servers:
            await run("yakt", "snapshot", "restore", "last.backup", "--kafka", str(server.data), "--static-quorum")
        static = re.search(r"(controller\.quorum\.voters)=(\S+)", self.instructions[self.servers[0]])
        for server in self.servers:
            if static:
                server.more = {**server.more, static[1]: static[2], "controller.quorum.bootstrap.servers": ""}
            server.start(self.kafka.nursery)
        await processes.wait_serving(self.servers, HANGS_S)


async def add_separate_broker(kafka, port):
    first = kafka.servers[0]
    broker = type(first)(
        id=4, port=port, voters=first.voters, data=first.data.with_name("kafka4"), release=first.release,
        log_path=first.log_path.with_name("kafka4.log"), report=print,
        more={**first.more, "process.roles": "broker", "listeners": f"PLAINTEXT://127.0.0.1:{port}"},
    )  # fmt: skip
    await run_sync(broker.format, kafka.tools, CLUSTER_ID)
    broker.start(kafka.nursery)
    await processes.wait_serving([broker], HANGS_S)
    return broker


@pytest.mark.parametrize(
    ("version", "count", "variant"),
    [
        pytest.param(NEWEST, 3, (), id="static"),
        pytest.param(NEWEST, 1, ("controller login",), id="single", marks=BEFORE_RELEASE),
        pytest.param(OLDEST, 3, (), id="oldest", marks=BEFORE_RELEASE),
        pytest.param(NEWEST, 3, ("dynamic", "separate broker", "one by one"), id="dynamic", marks=BEFORE_RELEASE),
    ],
)
async def test_combined_servers_keep_records_offsets_acls_and_passwords_there_and_back(
    kafka_tools, tmp_path, monkeypatch, version, count, variant
):
    monkeypatch.chdir(tmp_path)
    has_login = "controller login" in variant
    properties = {**SERVER_PROPERTIES, "offsets.topic.replication.factor": str(count)}
    properties |= CONTROLLER_LOGIN if has_login else {}
    async with combined_servers(kafka_tools(version), tmp_path, count, int("dynamic" in variant), properties) as kafka:
        free = dev_configs(tmp_path, nodes=count, base_port=0)[0]
        monkeypatch.setattr(kafka_properties, "PEER_PORT", free.peer.listen.port)
        monkeypatch.setattr(kafka_properties, "LINE_PORT", free.line.listen.port)
        connection = ["--server", str(free.line.listen)]
        separate = [await add_separate_broker(kafka, free.kafka.listen.port)] if "separate broker" in variant else []
        tenants = Tenants(",".join(f"127.0.0.1:{port}" for port in kafka.broker_ports), count)
        await run_sync(tenants.add, "alice")
        await run_sync(tenants.produce, "alice")
        await run_sync(tenants.commit, "alice", 40)
        originals = {server: server.properties_path.read_bytes() for server in kafka.servers}

        operator = Operator(kafka, separate)
        try:
            with trio.fail_after(2 * HANGS_S):
                first = kafka.servers[0]
                if has_login:
                    assert "admin has no SCRAM" in await run(*operator.printed(first, "yakt check-config"), status=5)
                    await run_sync(tenants.set_password, "admin")
                    monkeypatch.setenv("YAKT_PASSWORD", ADMIN_PASSWORD)
                    connection += ["--user", "admin"]
                else:
                    assert "still runs" in await run(*operator.printed(first, "yakt snapshot restore"), status=1)
                await operator.check()
                if "one by one" in variant:  # The logs then differ, and the last server has to be killed.
                    await stop(separate)
                    await stop([first])
                    await run_sync(tenants.produce, "alice")
                    await stop([kafka.servers[1]])
                await migrate_and_roll_back(operator, tenants, connection, originals, "dynamic" in variant)
        finally:
            processes.kill_all([*operator.nodes, *operator.brokers, *separate])


async def migrate_and_roll_back(operator, tenants, connection, originals, is_dynamic):
    voters = [server.id for server in operator.kafka.servers]
    began = trio.current_time()
    await operator.stop_servers()
    stopped = trio.current_time()
    await operator.migrate()
    await run_sync(tenants.produce, "alice")
    print(f"Downtime of the migration: {trio.current_time() - began:.1f} s, with {stopped - began:.1f} s for the stop")
    await run_sync(tenants.check, "alice", 40)
    assert {server: server.properties_path.read_bytes() for server in originals} == originals
    await run_sync(tenants.add, "bob")
    await run_sync(tenants.produce, "bob")
    await run_sync(tenants.commit, "bob", 7)
    await run_sync(tenants.commit, "alice", 150)
    await run("yakt", "controller", "list", "--timeout", "60s", *connection)
    if is_dynamic:
        await run("yakt", "feature", "set", "kraft.version=1", "--timeout", "60s", *connection)

    began = trio.current_time()
    await operator.roll_back(connection)
    await run_sync(tenants.produce, "alice")
    print(f"Downtime of the rollback: {trio.current_time() - began:.1f} s")
    await run_sync(tenants.check, "alice", 150)
    await run_sync(tenants.check, "bob", 7)
    assert registered_controllers(Path("last.backup")) == [voter + 3000 for voter in voters]
    assert registered_controllers(operator.servers[0].data) == voters


def registered_controllers(source):
    return sorted(read_backup(source).image.controllers.all_keys())
