"""A cluster of three brokers without YAKt, of any release from Kafka 2.8 on."""

from contextlib import contextmanager

import attrs
import trio

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S
from tests.support.sockets import free_ports
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.releases import Release

BROKERS = (11, 12, 13)


@attrs.define(eq=False, kw_only=True)
class ZooKeeper(processes.Process):
    noun: str = "zookeeper"
    port: int
    release: Release

    def command(self):
        config = self.log_path.with_suffix(".cfg")
        config.write_text(
            f"dataDir={self.log_path.with_suffix('')}\nclientPortAddress=127.0.0.1\nclientPort={self.port}\n"
            "admin.enableServer=false\n"
        )
        return self.release.command("org.apache.zookeeper.server.ZooKeeperServerMain", str(config), level="INFO")

    def is_serving_line(self, line):
        return "binding to port" in line


class ZooKeeperBroker(BrokerProcess):
    def prepare(self):
        super().prepare()
        (self.data[0] / "meta.properties").unlink()

    def is_serving_line(self, line):
        return f"[KafkaServer id={self.id}] started" in line


class KafkaOnly:
    """`levels` is a release version, or "zookeeper". In KRaft mode, broker 11 is also the only controller."""

    def __init__(self, tools, directory, levels, properties):
        self.tools = tools
        self.directory = directory
        controller_port, *ports = free_ports(4)
        controller = f"127.0.0.1:{controller_port}"
        common = {"release": tools.release, "report": print}
        more = {"log.cleaner.dedupe.buffer.size": "2097152", "initial.broker.registration.timeout.ms": "600000"}
        more |= {"broker.session.timeout.ms": "18000"} | properties

        self._servers = {}
        kind = BrokerProcess
        if levels == "zookeeper":
            kind = ZooKeeperBroker
            self._servers[1] = ZooKeeper(id=1, port=controller_port, log_path=directory / "zookeeper.log", **common)
            more |= {
                "process.roles": "",
                "node.id": "",
                "controller.quorum.voters": "",
                "controller.listener.names": "",
            }
            more |= {"zookeeper.connect": controller, "zookeeper.connection.timeout.ms": "120000"}
            more |= {"controlled.shutdown.retry.backoff.ms": "100"}
        for broker, port in zip(BROKERS, ports, strict=True):
            self._servers[broker] = kind(
                id=broker, port=port, cluster_id=CLUSTER_ID, directory=directory, voters=[f"11@{controller}"],
                log_path=directory / f"broker{broker}.log", more=more | {"broker.id": str(broker)}, **common,
            )  # fmt: skip
        self.brokers = {broker: self._servers[broker] for broker in BROKERS}
        self.bootstrap = self.brokers[11].address
        if levels != "zookeeper":
            self._format_controller(self.brokers[11], controller, levels)

    def _format_controller(self, server, address, levels):
        server.more["process.roles"] = "broker,controller"
        server.more["listeners"] = f"PLAINTEXT://{server.address},CONTROLLER://{address}"
        server.prepare()
        (server.data[0] / "meta.properties").unlink()
        self.tools("storage", "format", "-t", CLUSTER_ID, "-c", str(server.properties_path), "-r", levels)

    async def run(self, scenario):
        """Call `scenario` in a thread, which may use the other methods. All servers end afterwards."""
        async with trio.open_nursery() as self._nursery:
            try:
                await self._start()
                await trio.to_thread.run_sync(scenario)
            finally:
                processes.kill_all(self._servers.values())
                for server in self._servers.values():
                    await self._wait_until_down(server)

    @contextmanager
    def stopped(self, *brokers):
        """Shut these brokers down cleanly, the controller last, and start them after the block."""
        for broker in sorted(brokers, reverse=True):
            trio.from_thread.run_sync(self.brokers[broker].terminate)
            trio.from_thread.run(self._wait_until_down, self.brokers[broker])
        yield
        trio.from_thread.run(self._start)

    def restart(self):
        with self.stopped(*BROKERS):
            pass

    async def _wait_until_down(self, server):
        with trio.fail_after(HANGS_S):
            await server.wait_until("down")

    async def _start(self):
        for server in self._servers.values():
            if server.state == "down":
                server.start(self._nursery)
        await processes.wait_serving([*self._servers.values()], HANGS_S)
