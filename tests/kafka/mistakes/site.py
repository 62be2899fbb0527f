"""Three nodes in this process, and a user who makes a mistake, looks for its cause, and follows the advice."""

import re
import shutil
import sys
from contextlib import asynccontextmanager, suppress
from functools import partial

import attrs
import trio

from tests.kafka.mistakes import table
from tests.kafka.mistakes.pretended import PretendedBroker
from tests.kafka.mistakes.table import BOOTSTRAP, JAAS, NODES_ADVERTISED, PROTOCOLS, SCRAM, VOTERS
from tests.logs import capture_logs
from tests.support.cluster import steady
from tests.support.polling import until
from yakt.client.trio_client import open_client
from yakt.config.settings import AccessConfig
from yakt.errors import RefusedError
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.secure import secured
from yakt.net.address import Address
from yakt.ops.certs import make_authority, make_certificates
from yakt.server import node

PASSWORD = "franz"


def write_keystores(certs):
    for key in certs.glob("*.key"):
        key.with_suffix(".keystore").write_text(key.read_text() + key.with_suffix(".pem").read_text())


def make_configs(quorum, directory, session_ms, monkeypatch):
    configs, ports = for_brokers(dev_configs(directory, nodes=3, base_port=0), 5)
    configs = [attrs.evolve(steady(config), http=None) for config in configs]
    changes = {
        "controller": {"broker_session_timeout_ms": session_ms},
        "cluster": {"release_version": "4.1" if quorum == "4.1" else "3.9"},
    }
    for name, change in changes.items():
        configs = [attrs.evolve(one, **{name: attrs.evolve(getattr(one, name), **change)}) for one in configs]

    # Even a broker without TLS has stores, so that one line can turn TLS on.
    certs = directory / "certs"
    with_tls = secured(configs, certs, [11])
    make_authority(directory / "other")
    make_certificates(directory / "other", {}, [], brokers={11: ("127.0.0.1",)})
    for place in certs, directory / "other":
        write_keystores(place)
    if quorum not in ("mtls", "sasl"):
        return configs, ports

    for variable, file in {"YAKT_CA": "ca.pem", "YAKT_CERT": "admin.pem", "YAKT_KEY": "admin.key"}.items():
        monkeypatch.setenv(variable, str(certs / file))
    access = AccessConfig(required=True, super_users=("User:admin", "User:broker", "User:broker11"))
    return [
        attrs.evolve(one, access=access, kafka=attrs.evolve(one.kafka, has_sasl=quorum == "sasl")) for one in with_tls
    ], ports


class RunningNode:
    def __init__(self, config, nursery):
        self._stop = trio.Event()
        self._has_ended = trio.Event()
        nursery.start_soon(self._run, config)

    async def _run(self, config):
        await node.run(config, stop=self._stop)
        self._has_ended.set()

    async def stop(self):
        self._stop.set()
        await self._has_ended.wait()


async def forward(target, stream):
    """Pass a connection on to `target`, as a port that a container publishes does."""

    async def copy(source, sink):
        async for data in source:
            await sink.send_all(data)
        nursery.cancel_scope.cancel()

    try:
        async with stream, await trio.open_tcp_stream(*target) as onward, trio.open_nursery() as nursery:
            nursery.start_soon(copy, stream, onward)
            nursery.start_soon(copy, onward, stream)
    except* (OSError, trio.BrokenResourceError):  # A broker or a node has ended.
        pass


@asynccontextmanager
async def open_site(quorum, directory, session_ms, monkeypatch):
    configs, ports = make_configs(quorum, directory, session_ms, monkeypatch)
    servers = [config.line.advertised for config in configs]
    monkeypatch.setenv("YAKT_SERVER", ",".join(map(str, servers)))
    with capture_logs() as logs:
        async with trio.open_nursery() as nursery:
            nodes = {config.node.id: RunningNode(config, nursery) for config in configs}
            await until(lambda: any(log["event"] == "leader" for log in logs))
            async with open_client(servers, timeout=60) as client:
                site = Site(quorum, configs, ports, directory, client, logs, nursery, nodes)
                await until(lambda: client.ask("HEALTH"), lambda answer: answer.pairs["tolerates"] == 1)
                if quorum == "dynamic":
                    await client.ask("FEATURE SET", values={"kraft.version": 1})
                if quorum == "sasl":
                    await client.ask("SCRAM SET", "broker", password=PASSWORD, mechanism="SCRAM-SHA-256")
                yield site
            nursery.cancel_scope.cancel()


@attrs.define
class Site:
    quorum: str
    configs: list
    ports: dict
    directory: object
    client: object
    logs: list
    nursery: trio.Nursery
    nodes: dict

    def voters(self, listener="kafka", ids=(1, 2, 3)):
        addresses = (getattr(config, listener).advertised for config in self.configs)
        return [f"{voter}@{address}" for voter, address in zip(ids, addresses, strict=True)]

    async def names(self):
        """What the table has in braces."""
        leader = (await self.client.ask("QUORUM SHOW")).pairs["leader"]
        follower = leader % 3 + 1
        lists = {
            "voters": self.voters(),
            "voters_from_0": self.voters(ids=(0, 1, 2)),
            "rotated_voters": self.voters(ids=(2, 3, 1)),
            "peer_voters": self.voters("peer"),
            "line_voters": self.voters("line"),
            "closed_voters": [f"{voter}@127.0.0.1:{self.ports[13]}" for voter in (1, 2, 3)],
            "servers": [voter[2:] for voter in self.voters()],
            "peer_servers": [voter[2:] for voter in self.voters("peer")],
        }
        return {name: ",".join(entries) for name, entries in lists.items()} | {
            "leader": self.voters()[leader - 1],
            "follower": self.voters()[follower - 1],
            "follower_id": follower,
            "neighbour": f"PLAINTEXT://127.0.0.1:{self.ports[12]}",
            "closed_listener": f"PLAINTEXT://127.0.0.1:{self.ports[13]}",
            "unreachable": f"127.0.0.1:{self.ports[13]}",
            "own_listener": f"PLAINTEXT://127.0.0.1:{self.ports[11]}",
            "neighbours_replication": f"REPLICATION://127.0.0.1:{self.ports[15]}",
            "beyond_session_ms": self.configs[0].controller.broker_session_timeout_ms + 1000,
            "certs": self.directory / "certs",
            "other": self.directory / "other",
        }

    async def correct_file(self, release):
        """`cluster.id` stands for the line in meta.properties, and `release` for the installation."""
        names = await self.names()
        login = f'{SCRAM} username="broker" password="{PASSWORD}";'
        protocol = {"mtls": "SSL", "sasl": "SASL_SSL"}.get(self.quorum, "PLAINTEXT")
        return {
            "release": release,
            "cluster.id": self.configs[0].cluster.id,
            "node.id": "11",
            VOTERS: "" if self.quorum == "dynamic" else names["voters"],
            BOOTSTRAP: names["servers"] if self.quorum == "dynamic" else "",
            "controller.listener.names": "CONTROLLER",
            PROTOCOLS: f"PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol},CTRL:{protocol}",
            "advertised.listeners": f"PLAINTEXT://127.0.0.1:{self.ports[11]}",
            "broker.heartbeat.interval.ms": "500",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": f"{names['certs']}/ca.pem",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": f"{names['certs']}/broker11.keystore",
            "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
            JAAS: login,
            JAAS.replace("256", "512"): login,
        }

    async def start_neighbour(self):
        """A healthy broker 12. It is always a pretended one."""
        changes = {"node.id": "12", "advertised.listeners": (await self.names())["neighbour"]}
        neighbour = PretendedBroker(self, await self.correct_file("4.1.1") | changes)
        neighbour.start()
        await until(lambda: neighbour.broker.state == "RUNNING")

    async def look(self, source, broker):
        """What the user sees there now."""
        if source == table.BROKERS_LOG:
            return broker.log()
        if source == table.NODES_LOG:
            warnings = (log for log in self.logs if log["log_level"] == "warning")
            return "\n".join(" ".join(map(str, log.values())) for log in warnings)
        words = [*source.split(), f"127.0.0.1:{self.ports[11]}"] if source == table.CHECK_BROKERS else source.split()
        command = [sys.executable, "-m", "yakt", *words]
        done = await trio.run_process(command, capture_stdout=True, capture_stderr=True, check=False)
        if source == table.HEALTH:
            assert done.returncode == 0, "a diagnosis leaves the quorum ready"
        return (done.stdout + done.stderr).decode()

    async def diagnose(self, mistake, broker):
        """The line of the source that has the mistake's words."""

        async def lines():
            # Starting a command costs far more than asking over the open connection.
            if mistake.source == table.HEALTH and mistake.words not in str((await self.client.ask("HEALTH")).pairs):
                return []
            return [line for line in (await self.look(mistake.source, broker)).splitlines() if mistake.words in line]

        try:
            return (await until(lines, within_s=150))[0]
        except AssertionError:
            print(await self.look(mistake.source, broker), await self.look(table.NODES_LOG, broker), sep="\n")
            raise

    async def make_and_repair(self, mistake, kind, release):
        """Returns the broker that runs after the remedy, and the line that has named the mistake."""
        correct = await self.correct_file(release)
        value = mistake.line.partition("=")[2].format_map(await self.names())
        if mistake.key == NODES_ADVERTISED:
            return await self._make_and_repair_at_nodes(mistake, kind, correct, Address.parse(value))
        if mistake.source == table.EXPLAIN:
            return await self._make_and_repair_with_follower(mistake, kind, correct, value)

        wrong = correct | {mistake.replaces or mistake.key: ""} | {mistake.key: value}
        if mistake.line.endswith(("=12", "{neighbour}")):
            await self.start_neighbour()

        broker = kind(self, wrong)
        broker.start()
        diagnosis = await self.diagnose(mistake, broker)
        setting = mistake.setting or mistake.key
        assert setting in diagnosis or mistake.source == table.BROKERS_LOG, diagnosis
        await broker.stop()

        # The remedy has the new line where a node can know it. Otherwise the user finds the right value.
        printed = re.search(rf"{re.escape(setting)}=([^\s\"]*[^\s\",.])", diagnosis)
        if f"{setting}=" in diagnosis and mistake.source != table.BROKERS_LOG:
            repaired = wrong | {setting: printed[1]}
        else:
            repaired = correct
        if mistake.key == "cluster.id":
            shutil.rmtree(self.directory / "broker11", ignore_errors=True)

        broker = kind(self, repaired)
        broker.start()
        await broker.wait_serving()
        await self.client.ask("TOPIC CREATE", "orders", assignment=[[11]])
        if mistake.key not in ("node.id", "cluster.id"):
            await until(lambda: self.client.ask("HEALTH"), lambda answer: not answer.pairs["reasons"])
        return broker, diagnosis

    async def restart_nodes(self, advertised=None):
        """Restart the nodes one by one. Without `advertised`, each advertises its correct address."""
        for config in self.configs:
            kafka = attrs.evolve(config.kafka, advertised=advertised or config.kafka.advertised)
            await self.restart_node(attrs.evolve(config, kafka=kafka))

    async def restart_node(self, config):
        await self.nodes[config.node.id].stop()
        self.nodes[config.node.id] = RunningNode(config, self.nursery)
        await until(partial(self._has_returned, config))

    async def _has_returned(self, config):
        """Whether the node itself answers that all voters have caught up."""
        with suppress(OSError, RefusedError):
            async with open_client([config.line.advertised]) as client:
                health = await client.ask("HEALTH")
                return health.pairs["ready"] and health.pairs["tolerates"] == 1
        return False

    async def _make_and_repair_at_nodes(self, mistake, kind, file, unreachable):
        """The broker keeps its file and its process, so only the nodes' remedy can let it join."""
        await self.restart_nodes(unreachable)
        if self.quorum == "static":
            file = file | {VOTERS: await self._voters_with_late_leader(unreachable)}
        broker = kind(self, file | {"initial.broker.registration.timeout.ms": "600000"})
        broker.start()
        diagnosis = await self.diagnose(mistake, broker)
        assert f"set `{mistake.key}` in each node's table [kafka]" in diagnosis
        assert str(unreachable) in diagnosis
        assert all(row.pairs["fenced"] for row in (await self.client.ask("BROKER LIST")).rows)

        await self.restart_nodes()
        await broker.wait_serving()
        await self.client.ask("TOPIC CREATE", "orders", assignment=[[11]])
        await until(lambda: self.client.ask("HEALTH"), lambda answer: not answer.pairs["reasons"])
        return broker, diagnosis

    async def _voters_with_late_leader(self, unreachable):
        """A list of voters in which the leader answers only after the broker has tried the unreachable address.

        A broker sends its first fetch to a random voter. If that is the leader, it keeps the connection, and joins.
        """
        leader = (await self.client.ask("QUORUM SHOW")).pairs["leader"]
        [advertised] = await trio.open_tcp_listeners(unreachable.port, host=unreachable.host)

        async def open_late():
            async with advertised:
                await (await advertised.accept()).aclose()
            target = self.configs[leader - 1].kafka.listen
            await trio.serve_tcp(partial(forward, target), self.ports[14], host="127.0.0.1")

        self.nursery.start_soon(open_late)
        voters = self.voters()
        voters[leader - 1] = f"{leader}@127.0.0.1:{self.ports[14]}"
        return ",".join(voters)

    def _with_replication_listener(self, file, port, replication_port):
        listeners = f"PLAINTEXT://127.0.0.1:{port},REPLICATION://127.0.0.1:{replication_port}"
        return file | {
            "listeners": listeners,
            "advertised.listeners": listeners,
            "inter.broker.listener.name": "REPLICATION",
            PROTOCOLS: f"{file[PROTOCOLS]},REPLICATION:PLAINTEXT",
            "replica.lag.time.max.ms": "4000",
        }

    async def _make_and_repair_with_follower(self, mistake, kind, file, value):
        """Broker 11 leads a partition that needs its follower, broker 12, for writes with acks=all."""
        correct = self._with_replication_listener(file, self.ports[11], self.ports[14])
        follower = kind(self, self._with_replication_listener(file | {"node.id": "12"}, self.ports[12], self.ports[15]))
        broker = kind(self, correct | {mistake.key: value})
        for one in broker, follower:
            one.start()
        for one in broker, follower:
            await one.wait_serving()
        await self.client.ask("TOPIC CREATE", "orders", assignment=[[11, 12]])
        await self.client.ask_line("CONFIG SET topic/orders min.insync.replicas=2")

        diagnosis = await self.diagnose(mistake, broker)
        shown = re.search(r"advertises (\S+)\. ", diagnosis)[1]
        assert sorted(shown.split(",")) == sorted(value.split(",")), "a broker registers its listeners in any order"
        assert f"correct {mistake.key} in the file of broker 11, and restart" in diagnosis
        assert "acks=all are refused" in await self.look(mistake.source, broker)

        await broker.stop()
        broker = kind(self, correct)
        broker.start()
        await broker.wait_serving()
        await until(lambda: self.look(mistake.source, broker), lambda said: "all its 2 replicas are in sync" in said)
        return broker, diagnosis

    async def roll(self, kind, release):
        """Restart each node, and broker 11 after each of them. Returns the nodes' warnings."""
        file = await self.correct_file(release)
        await self.start_neighbour()
        broker = kind(self, file)
        broker.start()
        await broker.wait_serving()

        first_epoch = (await self.client.ask("QUORUM SHOW")).pairs["epoch"]
        for config in self.configs:
            await self.restart_node(config)
            await broker.shut_down()
            broker = kind(self, file)
            broker.start()
            await broker.wait_serving()

        assert (await self.client.ask("QUORUM SHOW")).pairs["epoch"] > first_epoch, "the roll has had a failover"
        await broker.stop()
        return await self.look(table.NODES_LOG, broker)
