"""Three of Kafka's controllers migrate to YAKt under running brokers, survive a failover, and go back.

A test subclasses `Company` for its kind of cluster, overrides the hooks, and awaits `there_and_back`. All files are in
the working directory. With `-s`, the commands and their output are shown.
"""

import contextlib
import io
import re
import shlex
from functools import partial
from pathlib import Path

import attrs
import trio
from trio.to_thread import run_sync

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S
from tests.kafka.lab.kafka_controller import KafkaController
from tests.support.polling import until
from yakt import cli
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.ops.migration import kafka_properties

HOST = "localhost"
CONTROLLERS = (1, 2, 3)
BROKERS = (4, 5)


@attrs.define(eq=False, kw_only=True)
class Program(processes.Process):
    """A node or a broker whose files the test does not write."""

    words: list[str]

    def command(self):
        return self.words

    def is_serving_line(self, line):
        return "Kafka Server started" in line or " serving: " in line


@attrs.define(eq=False, kw_only=True)
class Server(KafkaController):
    """A server of Kafka's in any role."""

    java_options: tuple[str, ...] = ()

    def command(self):
        java, *words = super().command()
        return [java, *self.java_options, *words]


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


class Company:
    """The controllers listen at CONTROLLER, and the brokers at CLIENTS. Both are PLAINTEXT by default."""

    cluster_id = CLUSTER_ID
    java_options = ()
    """For the servers, but not for the tools."""
    format_options = ()
    """For kafka-storage.sh format on the controllers, such as --add-scram."""

    def __init__(self, tools, directory, monkeypatch):
        self.tools = tools
        self.directory = directory
        self.monkeypatch = monkeypatch
        self.places = {place.node.id: place for place in dev_configs(directory, nodes=6, base_port=0)}
        self.controllers = []
        self.brokers = []
        self.nodes = []
        self.instructions = {}
        """What `yakt example-config` printed for each controller."""
        self.topics = []
        self.nursery = None
        monkeypatch.chdir(directory)
        monkeypatch.setattr(kafka_properties, "PEER_PORT", self.places[1].peer.listen.port)
        monkeypatch.setattr(kafka_properties, "LINE_PORT", self.places[1].line.listen.port)

    # --- hooks

    def server_properties(self, role):
        """Further properties of a "controller" or a "broker"."""
        return {}

    def client_properties(self):
        """How Kafka's tools connect to the brokers, as an administrator."""
        return {}

    async def prepare(self):
        """Follow `instructions`, so that the check passes. Set YAKT_PASSWORD here if the printed login needs it."""

    async def check(self, stage):
        """Test what is special about this kind. The stages are "kafka", "yakt", "failover" and "back"."""

    # --- for hooks

    @property
    def bootstrap(self):
        return ",".join(f"{HOST}:{broker.port}" for broker in self.brokers)

    async def tool(self, tool, *words, stdin=""):
        """What one of Kafka's tools printed that asked the brokers with `client_properties`."""
        file = self.directory / "client.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in self.client_properties().items()))
        option = "--producer.config" if tool == "console-producer" else "--command-config"
        words = ("--bootstrap-server", self.bootstrap, option, str(file), *words)
        return await run_sync(partial(self.tools, tool, *words, stdin=stdin))

    def printed(self, controller, start):
        """The words of the first command in a controller's instructions that starts like this."""
        return shlex.split(re.search(rf"(?m)^ +({start} .*)", self.instructions[controller])[1])

    # --- the procedure

    async def there_and_back(self):
        async with self.running():
            await self.start_kafka()
            await self.use("kafka")
            await self.migrate()
            await self.use("yakt")
            lost = await self.kill_leader()
            await self.use("failover")
            await self.start([lost])
            await self.roll_back()
            await self.use("back")

    @contextlib.asynccontextmanager
    async def running(self):
        async with trio.open_nursery() as self.nursery:
            try:
                yield
            finally:
                programs = [*self.nodes, *self.brokers, *self.controllers]
                processes.kill_all(programs)
                for program in programs:
                    await program.wait_ended()

    async def start(self, programs):
        for program in programs:
            program.start(self.nursery)
        await processes.wait_serving(programs, HANGS_S)

    def server(self, server_id, role):
        port = self.places[server_id].kafka.listen.port
        data = Path(f"kafka{server_id}").absolute()
        return Server(
            id=server_id, noun=role, port=port, data=data, log_path=data.with_suffix(".log"), report=print,
            voters=[f"{voter}@{HOST}:{self.places[voter].kafka.listen.port}" for voter in CONTROLLERS],
            release=self.tools.release, java_options=self.java_options,
            more={
                "process.roles": role,
                "listeners": f"{'CLIENTS' if role == 'broker' else 'CONTROLLER'}://{HOST}:{port}",
                "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT",
                "inter.broker.listener.name": "CLIENTS",
                "initial.broker.registration.timeout.ms": "600000",
                "broker.session.timeout.ms": "60000",
                "controller.quorum.fetch.timeout.ms": "5000",
                "log.cleaner.dedupe.buffer.size": "2097152",
                **self.server_properties(role),
            },
        )  # fmt: skip

    async def start_kafka(self):
        self.controllers = [self.server(server_id, "controller") for server_id in CONTROLLERS]
        self.brokers = [self.server(server_id, "broker") for server_id in BROKERS]
        for controller in self.controllers:
            controller.format(self.tools, self.cluster_id, *self.format_options)
        for broker in self.brokers:
            broker.format(self.tools, self.cluster_id)
        await self.start([*self.controllers, *self.brokers])

    async def use(self, stage):
        """A record in a new topic is acknowledged only if every broker gets the metadata from the controllers."""
        print(f"--- {stage}")
        replicas = str(len(self.brokers))
        await self.tool("topics", "--create", "--if-not-exists", "--topic", stage, "--replication-factor", replicas,
                        "--config", f"min.insync.replicas={replicas}")  # fmt: skip
        await self.tool("console-producer", "--topic", stage, "--sync", stdin="a record\n")
        self.topics.append(stage)
        ends = await self.tool("get-offsets", "--topic", "|".join(self.topics))
        assert sorted(ends.split()) == sorted(f"{topic}:0:1" for topic in self.topics)
        await self.check(stage)

    def translate(self, controller):
        with contextlib.redirect_stdout(io.StringIO()) as output:  # in this process, which has chosen free ports
            assert cli.main(["example-config", "--from-kafka", controller.properties_path.name]) == 0
        print(output.getvalue())
        self.instructions[controller] = output.getvalue()

    async def migrate(self):
        for controller in self.controllers:
            self.translate(controller)
        await self.prepare()
        for controller in self.controllers:  # Each needs a moment to fetch what `prepare` has changed.
            check = partial(run, *self.printed(controller, "yakt check-config"), status=None)
            await until(check, lambda told: "no obstacle" in told, within_s=60)

        await stop(self.controllers)
        for controller in self.controllers:
            words = yakt_command(*self.printed(controller, "yakt serve")[1:])
            log_path = Path(f"node{controller.id}.log")
            self.nodes.append(Program(id=controller.id, noun="node", words=words, log_path=log_path, report=print))
        await self.start(self.nodes)
        await self._list_brokers_at(self.controllers[0])

    async def _list_brokers_at(self, controller):
        for variable in self.printed(controller, "export")[1:]:
            self.monkeypatch.setenv(*variable.split("=", 1))
        listed = await run(*self.printed(controller, "yakt broker"), "--timeout", "60s")
        assert listed.count("fenced=false") == len(self.brokers)

    async def kill_leader(self):
        leader_id = int(re.search(r"\bleader=(\d+)", await run("yakt", "quorum", "show"))[1])
        [leader] = [node for node in self.nodes if node.id == leader_id]
        await leader.kill()
        await self._list_brokers_at(next(other for other in self.controllers if other.id != leader_id))
        return leader

    async def roll_back(self):
        await run("yakt", "snapshot", "save", "check.backup", "--overwrite")
        assert re.search("lost_marks +0", await run("yakt", "snapshot", "verify", "check.backup"))
        await stop(self.nodes)
        await self.start(self.controllers)
