"""A quorum of real nodes with TLS that ages in rounds. Two voters last, and the third is replaced in each round."""

import json
import shutil
import signal
import ssl
import sys
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import attrs
import trio

from tests.server.tls_nodes import HOST, with_tls
from tests.soak import figures
from tests.soak.aging import census, counted_node
from tests.support.cluster import steady
from tests.support.polling import until
from yakt.client.replies import parse_line
from yakt.client.trio_connection import TrioConnection
from yakt.config.settings import LimitsConfig, LogConfig, VoterAddress
from yakt.lab.dev.cluster import open_cluster, serve_command
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata.demotion import Sign
from yakt.ops.certs import make_authority, make_certificates, renew_certificates

LASTING = (1, 2)
LOG = LogConfig(segment_bytes=4096, retention_bytes=4096)
LIMITS = LimitsConfig(observers=8)
"""This also limits the former voters that a node remembers."""
SNAPSHOT, TRIM, RELOAD = "snapshot written", "log trimmed", "certificate read again"
"""The log messages that are counted."""


class AgingQuorum:
    def __init__(self, cluster, certs):
        self.certs = certs
        self.lasting = [cluster.node(node_id) for node_id in LASTING]
        self.logged = {node_id: Counter() for node_id in LASTING}
        self.led_epochs = set()
        """The epochs in which a node was seen to lead."""
        self.voter_directories = set()
        """The directory ids of all voters that the leader has listed."""
        self._cluster = cluster
        self._third = cluster.node(3)
        self._connections = {}
        self._turns = {node_id: trio.Lock() for node_id in LASTING}
        for node in self.lasting:
            node.on_line = partial(self._count_line, node.id)

    def _count_line(self, node_id, line):
        self.logged[node_id].update(message for message in (SNAPSHOT, TRIM, RELOAD) if message in line)

    async def start(self, closing):
        for node in self.lasting:
            self._name_voters(node)
            self._cluster.start(node.id)
        self._start_third()
        await self._cluster.wait_serving(*LASTING, self._third.id)
        tls = ssl.create_default_context(cafile=self.certs / "ca.pem")
        for node in self.lasting:
            connection = await TrioConnection.open(node.line_address, tls=tls)
            self._connections[node.id] = await closing.enter_async_context(connection)
        await self.ask("CONFIG SET client-metrics/aging metrics=new")

    async def ask(self, line, *, node_id=1, done_if=None):
        """Repeat a line until the reply is OK, or has the code `done_if`. Returns the reply's lines."""

        def is_done(reply):
            return reply[-1].kind == "ok" or reply[-1].name == done_if

        return await until(partial(self._ask_once, line, node_id), is_done, within_s=45)

    async def _ask_once(self, line, node_id):
        reply = []
        async with self._turns[node_id]:
            await self._connections[node_id].send(line)
            while not (reply and reply[-1].is_end):
                received = await self._connections[node_id].receive_lines()
                assert received, f"node {node_id} has closed the connection after {line}"
                reply += map(parse_line, received)
        return reply

    async def elect(self, leader_id):
        """Make a voter the leader, and commit a write in its epoch."""
        [elected] = await self.ask(f"QUORUM TRANSFER to={leader_id} timeout=1500")
        epoch = elected.pairs["epoch"]
        await self.ask(f"CONFIG SET client-metrics/aging metrics=epoch{epoch}", node_id=2)
        self.led_epochs.add(epoch)

    async def take_snapshots(self):
        for node_id in LASTING:
            await self.ask("SNAPSHOT CREATE wait=true", node_id=node_id)

    @asynccontextmanager
    async def replacing_voter(self, *, has_new_id):
        """Kill the third voter while it leads. Its successor starts during the block, and votes after it.

        The successor has an empty disk, and perhaps a new id and address.
        """
        old = self._third
        await self.elect(old.id)
        await old.kill()
        shutil.rmtree(old.config.node.data)
        if has_new_id:
            await self.ask(f"QUORUM ENSURE id={old.id} votes=false")
            self._third = self._cluster.node(old.id + 1)
            for node in self.lasting:
                self._name_voters(node)
        self._start_third()
        yield
        await self._cluster.wait_serving(self._third.id)
        await self.ask(f"QUORUM ENSURE id={self._third.id}")
        rows = await self.ask("QUORUM SHOW")
        self.voter_directories.update(row.pairs["directory"] for row in rows if row.name == "voter")

    def _start_third(self):
        self._name_voters(self._third)
        self._cluster.start(self._third.id)

    def _name_voters(self, node):
        voters = tuple(VoterAddress(voter.id, voter.config.peer.listen) for voter in (*self.lasting, self._third))
        config = attrs.evolve(node.config, cluster=attrs.evolve(node.config.cluster, voters=voters))
        node.config_path.write_text(format_config(config))

    async def renew_certificates(self):
        before = {node_id: self.logged[node_id][RELOAD] for node_id in LASTING}
        await trio.to_thread.run_sync(renew_certificates, self.certs.with_name("renewed"))
        for node in self.lasting:
            node.signal(signal.SIGHUP)
        await until(lambda: all(self.logged[node_id][RELOAD] > before[node_id] for node_id in LASTING))


async def sample(node):
    """The census of a lasting node, with its memory, its open files and its disk use."""
    path = counted_node.census_path(node.config_path)
    path.unlink(missing_ok=True)
    node.signal(counted_node.CENSUS_SIGNAL)
    await until(path.exists)
    data = node.config.node.data
    measured = {**figures.of_process(node.name, node.process.pid), **figures.of_directory(node.name, data)}
    counts = {figure: round(value) for (figure, _), value in measured.items()}
    counts[census.DISK_FILES] = len(list(data.rglob("*")))
    return counts | json.loads(path.read_text())


@asynccontextmanager
async def open_quorum(directory, new_ids, report):
    """A running quorum, whose third voter can take this many new ids."""
    configs = dev_configs(directory, nodes=3 + new_ids, base_port=0)
    certs, renewed = directory / "certs", directory / "renewed"
    make_authority(certs)
    shutil.copytree(certs, renewed)
    others = {config.node.id: [HOST] for config in configs if config.node.id not in LASTING}
    make_certificates(certs, others, ["admin"], cluster_id=configs[0].cluster.id)
    make_certificates(renewed, {node_id: [HOST] for node_id in LASTING}, [], cluster_id=configs[0].cluster.id)
    configs = [_configure(config, certs if config.node.id in others else renewed) for config in configs]
    async with open_cluster(configs, directory, report, command=_command) as cluster, AsyncExitStack() as closing:
        quorum = AgingQuorum(cluster, certs)
        await quorum.start(closing)
        yield quorum


def _configure(config, certs):
    controller = attrs.evolve(config.controller, detect_broker_crashes=True, demote_brokers_on=tuple(map(str, Sign)))
    http = config.http if config.node.id in LASTING else None  # Its imports would slow down each replacement.
    quorum = attrs.evolve(config.quorum, kraft_version=1)  # The brokers find the voters in the log.
    config = attrs.evolve(config, log=LOG, limits=LIMITS, quorum=quorum, controller=controller, http=http)
    return steady(with_tls(config, certs))


def _command(config_path):
    if int(config_path.stem.removeprefix("node")) in LASTING:
        return [sys.executable, "-m", counted_node.__name__, "serve", str(config_path)]
    return serve_command(config_path)
