"""Three controllers and four brokers, each on its own machine, with the recommended configuration."""

import json
import subprocess
import tomllib
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

import attrs
import trio

from tests.bench.crashes.cluster import STEP_S, say
from tests.bench.degraded.cluster import YAKT, with_short_timeouts
from tests.bench.degraded.network import BRIDGE_HOST, open_machine
from tests.bench.distance.links import Link, open_sites
from tests.faults import security
from tests.faults.history import History, Metadata
from tests.faults.metadata_log import newest_metadata, read_batches
from tests.faults.schedule import BROKERS, CLIENTS, CONTROLLERS, SITES, site_of
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.hanging_disk import HangingDisk
from tests.kafka.lab.kafka_controller import AT_3_9, UntunedController
from tests.kafka.lab.launcher import launch_with
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.lab.tools import running_tools
from tests.support import recipes
from tests.support.releases import SOURCES, run_release
from yakt.client.trio_client import open_client
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.releases import find_release
from yakt.metadata import recommended

BROKER_PORT = 9092
PEER_PORT = 7101
CONTROLLER_PORT = 7401
TIMEOUTS = with_short_timeouts(YAKT)
DEMOTION_S = 20
REBALANCE_S = 10


@attrs.define(eq=False, kw_only=True)
class Program(processes.Process):
    words: Sequence[str]
    ready: str = ""
    """The program serves once it has printed this."""

    def command(self):
        return self.words

    def is_serving_line(self, line):
        return self.ready in line


class Cluster:
    """Writes the files of all servers. This works only within `run_isolated`."""

    def __init__(self, directory: Path, history: History, nursery: trio.Nursery, closing: ExitStack) -> None:
        self.directory = directory
        self.options = history.options
        self.nursery = nursery
        self.sources = directory if self.options.commit else SOURCES
        self.java = with_class_data(find_release(NEWEST, say))
        self.machines = {one: closing.enter_context(open_machine(100 + one)) for one in (*CONTROLLERS, *BROKERS)}
        self.hosts = {CLIENTS: BRIDGE_HOST} | {one: machine.host for one, machine in self.machines.items()}
        if self.options.has_sites:
            self._spread_over_sites(closing)
        self.bootstrap = ",".join(f"{self.hosts[one]}:{BROKER_PORT}" for one in BROKERS)
        self.certs = directory / "certs" if self.options.secure else None
        self.servers: dict[int, processes.Process] = {}
        self.disks: dict[int, HangingDisk] = {}
        self._problems = history.problems
        self._voters = [f"{one}@{self.hosts[one]}:{CONTROLLER_PORT}" for one in CONTROLLERS]
        hosts = ",".join(self.hosts[one] for one in CONTROLLERS)
        example = run_release(self.sources, "example-config", str(directory), "--hosts", hosts)
        subprocess.run(example, check=True, stdout=subprocess.DEVNULL)
        self._cluster_id = tomllib.loads((directory / "node1.toml").read_text())["cluster"]["id"]
        if self.certs:
            security.create_certificates(self.certs, self.hosts, self._cluster_id)
        for one in CONTROLLERS:
            self.disks[one] = HangingDisk(directory / f"controller{one}.hanging", [self._data(one)])
            self.servers[one] = self._kafka_controller(one) if self.options.kafka else self._node(one)
        for one in BROKERS:
            self.servers[one] = self._broker(one)

    async def start(self) -> None:
        has_old_brokers = self.options.brokers == OLDEST
        if self.options.kafka:
            arguments = AT_3_9 if has_old_brokers else ("--release-version", self.options.brokers.rpartition(".")[0])
            with running_tools(self.java) as tools:
                for one in CONTROLLERS:
                    self.servers[one].format(tools, self._cluster_id, *arguments, *security.format_users(self.certs))
        await self.start_all([self.servers[one] for one in CONTROLLERS])
        if self.certs and not self.options.kafka:
            for line in security.USER_COMMANDS:
                await self.ask(line, timeout=STEP_S)
        await self.start_all([self.servers[one] for one in BROKERS])
        if not self.options.kafka and not has_old_brokers:
            await trio.to_thread.run_sync(
                recipes.raise_feature_levels, lambda line: trio.from_thread.run(self.ask, line)
            )

    async def start_all(self, group: Sequence[processes.Process]) -> None:
        for process in group:
            process.start(self.nursery)
        await processes.wait_serving(group, STEP_S)

    async def ask(self, line: str, node: int | None = None, timeout: float = 10) -> dict:
        """The pairs of YAKt's reply, by default from any node. Raises YaktError."""
        servers = ",".join(self.hosts[one] for one in CONTROLLERS if node in (None, one))
        async with open_client(servers, name="faults", timeout=timeout, **security.admin_files(self.certs)) as client:
            return (await client.ask_line(line)).pairs

    def metadata_logs(self) -> dict[int, list]:
        return {one: read_batches(self._data(one)) for one in CONTROLLERS}

    def metadata(self) -> Metadata:
        return newest_metadata(self.metadata_logs().values())

    def segments(self, broker: int, topic: str, partition: int) -> bytes:
        """The log of one replica."""
        paths = self.servers[broker].data[1].glob(f"{topic}-{partition}/*.log")
        return b"".join(path.read_bytes() for path in sorted(paths))

    def identity(self, noun: str, number: int) -> dict:
        """The common arguments of a process, whose unexpected end is a problem."""
        return {"id": number, "noun": noun, "log_path": self.directory / f"{noun}{number}.log", "report": self._report}

    def _spread_over_sites(self, closing: ExitStack) -> None:
        """The clients are equally far from all sites, so they outlive the loss of any."""
        places = {**SITES, "clients": (CLIENTS,)}
        link = Link(self.options.round_trip_ms, self.options.jitter_ms)
        sites = closing.enter_context(open_sites(places, link))
        for name, members in places.items():
            sites.place(name, *(self.hosts[member] for member in members))

    def _report(self, text: str) -> None:
        if "unexpectedly" in text:
            self._problems.append(text)

    def _data(self, controller: int) -> Path:
        return self.directory / f"controller{controller}"

    def _node(self, number: int) -> Program:
        settings = [
            _table("[controller]", *recommended.controller_settings()),
            _table("[[controller.topic_policies]]", *recommended.INTERNAL_TOPICS_POLICY),
            f'[node]\ndata = "{self._data(number)}"\n',
            f"demotion_ms = {DEMOTION_S * 1000}\nleader_rebalance_interval_ms = {REBALANCE_S * 1000}\n",
        ]
        if self.options.dropped:
            settings.append('demote_brokers_on = ["stalled", "unreachable", "dropped"]\n')
        if self.options.compare:
            settings.append("[quorum]\nelection_timeout_ms = 1000\nfetch_timeout_ms = 2000\n")  # Kafka's defaults
        elif not self.options.commit and not self.options.static_quorum:
            # Kafka's controllers get a static quorum here, and so does an earlier release, whose manual set one up.
            settings.append(_table("[quorum]", recommended.DYNAMIC_QUORUM))
        if self.certs:
            settings += security.node_settings(self.certs, number)
        else:
            settings.append("[access]\nrequired = false\n")
        path = self.directory / f"node{number}.toml"
        path.write_text(recipes.pasted(path.read_text(), *settings))
        serve = run_release(self.sources, "serve", str(path))
        words = [*self.disks[number].launcher, *self.machines[number].enter, *serve]
        return Program(**self.identity("node", number), words=words, ready=f"yakt node {number} serving: ")

    def _kafka_controller(self, number: int) -> processes.Process:
        properties = {
            "listeners": f"CONTROLLER://{self.hosts[number]}:{CONTROLLER_PORT}",
            "leader.imbalance.check.interval.seconds": str(REBALANCE_S),
            "min.insync.replicas": str(recommended.MIN_ISR),
            **(security.controller_properties(self.certs, number) if self.certs else security.WITHOUT_LOGINS),
        }
        return _LaunchedController(
            **self.identity("controller", number),
            launcher=[*self.disks[number].launcher, *self.machines[number].enter],
            port=CONTROLLER_PORT,
            voters=self._voters,
            data=self._data(number),
            release=self.java,
            heap="1g",
            more=properties,
        )

    def _broker(self, number: int) -> BrokerProcess:
        broker = BrokerProcess(
            **self.identity("broker", number),
            host=self.hosts[number],
            port=BROKER_PORT,
            voters=self._voters,
            cluster_id=self._cluster_id,
            directory=self.directory,
            release=with_class_data(find_release(self.options.brokers, say)),
            replication=recommended.REPLICAS,
            log_dirs=2,
        )
        metadata, data = broker.data
        broker.more = {
            **TIMEOUTS.broker_properties,
            "broker.heartbeat.interval.ms": str(TIMEOUTS.heartbeat_ms),
            "metadata.log.dir": str(metadata),
            "log.dirs": str(data),
            "min.insync.replicas": str(recommended.MIN_ISR),
            "auto.create.topics.enable": "false",
            "log.cleaner.dedupe.buffer.size": "2097152",
            # A broker that starts during a fault waits, instead of relying on a service manager.
            "initial.broker.registration.timeout.ms": "3600000",
        }
        if self.options.has_sites:
            broker.more["broker.rack"] = site_of(number)
        if self.options.commit:
            del broker.more["controller.socket.timeout.ms"]  # The manuals up to 0.7.0 do not recommend it.
        if self.certs:
            security.secure(broker, self.certs, self.options.kafka)
        else:
            broker.more |= security.WITHOUT_LOGINS
        self.disks[number] = HangingDisk.of_broker(broker)
        launch_with(broker, *self.machines[number].enter)
        return broker


def _table(header: str, *settings: recommended.Setting) -> str:
    return f"{header}\n" + "".join(f"{setting.key} = {json.dumps(setting.value)}\n" for setting in settings)


@attrs.define(eq=False, kw_only=True)
class _LaunchedController(UntunedController):
    launcher: Sequence[str]

    def command(self):
        return [*self.launcher, *super().command()]
