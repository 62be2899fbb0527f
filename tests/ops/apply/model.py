"""Modelled hosts and a modelled quorum behind the ports of a rollout. The model asserts what no run may do.

A switch is divided into the same steps as scripts/switch.sh. `World.at_step` is called before each of them and before
each request, and can interrupt the run or make a host fail.
"""

import copy
from functools import lru_cache
from itertools import count

import attrs

from yakt.ops.apply.checks import providers
from yakt.ops.apply.checks.refusals import refusals
from yakt.ops.apply.facts import Directory, Found, Process, Quorum, Registration, Service, StoredDefaults, Voter
from yakt.ops.apply.goal import Authority, Goal, Release, Server, Setup
from yakt.ops.apply.plan import Action
from yakt.ops.apply.ports import NotYetError, ShorterRetentionError, StoppedError
from yakt.ops.apply.rollout import Rollout
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.ledger import Ledger
from yakt.ops.roll.retentions import Retentions

CLUSTER_ID = "the-cluster"
POLLS_MAX = 6
RETENTION = "log.retention.ms"
DAY_MS = 86_400_000
PROVIDED = BROKER.config / "values"
PROVIDER = {
    "config.providers": "p",
    "config.providers.p.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
    RETENTION: f"${{p:{PROVIDED}:ms}}",
}
STORE = BROKER.config / "clients.p12"


class InterruptError(Exception):
    pass


def interrupt():
    raise InterruptError("interrupted")


def setup_of(role, files):
    return _setup_of(role, tuple(files.items()))


@lru_cache(maxsize=1000)
def _setup_of(role, items):
    """Settings are TOML for both roles. A CA is a number, and a key names its CA."""
    files = dict(items)
    lines = dict(line.split(" = ") for line in files.get(role.settings, "").splitlines())
    trusted = files.get(role.config / "ca.pem", "").split()
    tiering = {"remote.log.storage.system.enable": "true"} if "tiered" in lines.get("some.edit", "") else {}
    return Setup(
        files=dict(files),
        id=int(lines["node.id"]) if lines else None,
        directories=lines.get("log.dirs", "").strip('"').split(),
        authorities=[Authority(name, float(name)) for name in trusted],
        own_paths=[path for path in (PROVIDED, STORE) if path in files],
        properties=lines | tiering,
    )


def retention_in(files):
    return providers.resolved(setup_of(BROKER, files)).get(RETENTION, 7 * DAY_MS)


@attrs.define
class Copy:
    """One copy of the directory. Its methods stand for `yakt init` and for an editor."""

    nodes: dict = attrs.Factory(lambda: {1: "n1", 2: "n2", 3: "n3"})
    brokers: dict = attrs.Factory(lambda: {11: "n1", 12: "b2", 13: "b3"})
    authorities: tuple = (1,)
    retiring: frozenset = frozenset()
    edits: dict = attrs.Factory(lambda: {NODE: "first", BROKER: "first"})
    renewal: int = 0
    retention_ms: int | str | None = None
    has_provider: bool = False
    """Whether the retention is in the file of a config provider."""
    store: str = ""
    release: int = 0
    log_dirs: str = "/a"
    data: str = "/node"
    departures: tuple = ()
    ledger: Ledger = attrs.Factory(Ledger)
    rolls: dict = attrs.Factory(dict)

    def goal(self, **options):
        servers = [Server(NODE, *node) for node in self.nodes.items()]
        servers += [Server(BROKER, *broker) for broker in self.brokers.items()]
        return Goal(
            cluster_id=CLUSTER_ID,
            servers={server: setup_of(server.role, self._files(server)) for server in servers},
            removed_ids=frozenset(server.id for server in self.departures if server.role == NODE),
            departures=self.departures,
            stage=str(self.authorities),
            retiring_authorities=self.retiring,
            release=Release(str(self.release), ""),
            **{option: frozenset(hosts) for option, hosts in options.items()},
        )

    def _files(self, server):
        role = server.role
        settings = {
            "node.id": server.id,
            "cluster.id": f'"{CLUSTER_ID}"',
            "cluster.voters": sorted(self.nodes),
            "log.dirs": f'"{self.log_dirs if role == BROKER else self.data}"',
            "some.edit": f'"{self.edits[role]}"',
        }
        own_files = {STORE: self.store} if role == BROKER and self.store else {}
        if role == BROKER and self.has_provider:
            settings |= PROVIDER
            own_files[PROVIDED] = f"ms={self.retention_ms}"
        elif role == BROKER and self.retention_ms is not None:
            settings[RETENTION] = self.retention_ms
        return {
            **own_files,
            role.settings: "".join(f"{key} = {value}\n" for key, value in settings.items()),
            role.config / "ca.pem": " ".join(map(str, self.authorities)),
            role.key(server.id): f"{self.authorities[0]} key {self.renewal}",
        }

    def rotate(self):
        """The next stage."""
        match self.authorities:
            case (old,):
                self.authorities, self.retiring = (old, old + 1), frozenset({str(old)})
            case (first, second):
                self.authorities = (second, first) if first < second else (first,)

    def add_node(self):
        node_id = 1 + max([*self.nodes, *(server.id for server in self.departures if server.role == NODE)])
        self.nodes[node_id] = f"n{node_id}"

    def remove_node(self, node_id):
        self.departures += (Server(NODE, node_id, self.nodes.pop(node_id)),)

    def move_broker(self, broker_id):
        self.departures += (Server(BROKER, broker_id, self.brokers[broker_id]),)
        self.brokers[broker_id] += "x"

    def clone(self):
        return copy.deepcopy(self)


@attrs.define
class Unit:
    """A service on a host. `loaded` is what its process has read, and None while none runs."""

    service: Service = Service.MISSING
    files: dict = attrs.Factory(dict)
    release: Release | None = None
    loaded: dict | None = None
    last_loaded: dict = attrs.Factory(dict)
    loaded_release: Release | None = None
    ready_at: int = 0
    epoch: int = 0
    has_record: bool = False
    disks: dict = attrs.Factory(dict)
    unmounted: dict = attrs.Factory(dict)
    dropped_authorities: set = attrs.Factory(set)
    signer: str = ""
    trusted: tuple = ()
    override_ms: int | None = None
    rejects_stored: bool = False
    snapshot_ms: int | None = None
    """A deleted default that the broker revives at its next start, unless its disk is formatted."""
    revived_ms: int | None = None
    touches: int = 0

    @property
    def open_disk(self):
        """The disk of a running node, which keeps its files even if another is mounted over them."""
        [path] = setup_of(NODE, self.loaded).directories
        return self.disks.get(path) or self.unmounted[path]

    def load(self, server):
        self.loaded = self.last_loaded = dict(self.files)
        self.signer = self.files[server.role.key(server.id)].split()[0]
        self.trusted = self.files[server.role.config / "ca.pem"].split()


class World:
    def __init__(self):
        self.units = {}
        self.voters = {}
        self.registered = {}
        self.no_ssh = set()
        self.no_line_port = set()
        self.cut_off = set()
        """The servers that run, but do not reach the quorum."""
        self.override_ms = None
        """The retention that brokers get at their next start, whatever their files say."""
        self.stored_ms = None
        self.rejects_stored = False
        self.mute_ids = set()
        """The brokers that serve, but do not tell their retentions."""
        self.mute_epochs = set()
        """The processes that do not tell their retentions, although their successors will."""
        self.presumed_alive = {}
        """For some brokers' ids, the time until which a new leader takes the last process for alive."""
        self.asked_ids = []
        self.warnings = []
        self.plan = None
        """The plan that the last run has shown."""
        self.leader = 1
        self.now = 0
        self.actions = []
        self.at_step = lambda: None
        self._numbers = count(1)

    def unit(self, server):
        return self.units.get(server) or self.units.setdefault(server, Unit())

    def at(self, server_id):
        return [server for server in self.units if server.id == server_id][-1]

    def apply(self, directory, *, is_unattended=False, **options):
        """The problem that has ended the run; "" if there was none."""
        run = _Run(self, directory, directory.goal(**options))
        rollout = Rollout(
            goal=run.goal,
            hosts=run,
            cluster=run,
            brokers=run,
            roller=run,
            progress=run,
            store=run.store,
            committed_settings=lambda *_: [],
            ledger=directory.ledger,
            is_unattended=is_unattended,
        )
        self.actions = []
        self.asked_ids = []
        self.warnings = []
        try:
            plan = self.plan = rollout.survey()
            if reasons := refusals(plan, rollout.ledger):
                return f"refused: {reasons}"
            return ", ".join(f"{server} {why}" for server, why in rollout.carry_out(plan).left_out.items())
        except InterruptError:
            return "stopped: interrupted"
        except ShorterRetentionError as exc:
            return f"stopped: {exc}"
        except StoppedError as exc:
            assert rollout.has_changed_servers or not self.actions
            return f"stopped: {exc}"

    # --- processes

    def start(self, server):
        unit = self.unit(server)
        if server.role.key(server.id) not in unit.files:
            return
        for path in setup_of(server.role, unit.files).directories:
            if path not in unit.disks:
                if server.role == BROKER:
                    return
                self.format(server, path)
        unit.load(server)
        unit.loaded_release = unit.release
        unit.override_ms = self.override_ms
        unit.rejects_stored = self.rejects_stored
        unit.revived_ms = unit.snapshot_ms
        unit.ready_at, unit.epoch = self.now + 2, next(self._numbers)

    def tells_retentions(self, broker):
        is_mute = broker.id in self.mute_ids or self.unit(broker).epoch in self.mute_epochs
        return self.is_up(broker) and not is_mute

    def retentions_of(self, broker):
        unit = self.unit(broker)
        static = unit.override_ms or retention_in(unit.loaded)
        stored = {"retention.ms": str(self.stored_ms)} if self.stored_ms and not unit.rejects_stored else {}
        if unit.revived_ms:
            stored = {"retention.ms": str(unit.revived_ms)}
        return Retentions({"retention.ms": str(static)} | stored, stored)

    def start_slowly(self, broker, ticks):
        """systemd starts the broker again just after an election, so the broker stays unfenced while it starts."""
        self.start(broker)
        self.unit(broker).ready_at = self.presumed_alive[broker.id] = self.now + ticks

    def copy_by_hand(self, directory, broker_ids, *, restarted_ids=()):
        goal = directory.goal()
        for broker in map(self.at, broker_ids):
            self.unit(broker).files |= goal.servers[broker].files
        for broker in map(self.at, restarted_ids):
            self.start(broker)
        self.tick()
        self.tick()

    def format(self, server, path):
        meta = {"node.id": str(server.id), "cluster.id": CLUSTER_ID, "directory.id": str(next(self._numbers))}
        self.unit(server).disks[path] = Directory(inode=path, meta=meta)
        self.unit(server).snapshot_ms = None

    def crash(self, server):
        self.unit(server).loaded = None
        self.presumed_alive.pop(server.id, None)

    def unmount(self, server):
        unit = self.unit(server)
        self.crash(server)
        unit.unmounted = {path: disk for path, disk in unit.disks.items() if disk.has_data} | unit.unmounted
        unit.disks = {path: disk for path, disk in unit.disks.items() if path not in unit.unmounted}

    def end_faults(self):
        self.at_step = lambda: None
        self.no_ssh, self.no_line_port, self.cut_off = set(), set(), set()
        for unit in self.units.values():
            if unit.unmounted:
                unit.disks, unit.unmounted, unit.loaded = unit.disks | unit.unmounted, {}, None
        self.tick()
        self.tick()

    # --- the quorum

    def is_up(self, server):
        unit = self.unit(server)
        is_ready = unit.loaded is not None and unit.ready_at <= self.now
        return is_ready and server not in self.cut_off and "broken" not in unit.loaded[server.role.settings]

    def _linked(self, servers):
        """For each server that is up, those with which it can connect."""
        up = [(server, self.unit(server)) for server in servers if self.is_up(server)]
        return {
            server: [peer for peer, other in up if unit.signer in other.trusted and other.signer in unit.trusted]
            for server, unit in up
        }

    def disk_id(self, node):
        return self.unit(node).open_disk.meta["directory.id"]

    def working_voters(self):
        """The voters of a working majority, or none."""
        nodes = [self.at(voter_id) for voter_id in self.voters]
        up = [node for node in nodes if self.is_up(node) and self.disk_id(node) == self.voters[node.id]]
        best = max(self._linked(up).values(), key=len, default=[])
        return best if 2 * len(best) > len(nodes) else []

    def serving(self):
        return [server for voter in self.working_voters()[:1] for server in self._linked(self.units)[voter]]

    def tick(self):
        self.now += 1
        self._bootstrap()
        for server in self.serving():
            unit = self.unit(server)
            unit.has_record = server.role == NODE
            for number, path in enumerate(setup_of(server.role, unit.loaded).directories):
                has_partitions = server.role == BROKER
                unit.disks[path] = attrs.evolve(
                    unit.disks[path], has_metadata_log=not number, has_partitions=has_partitions
                )
            if server.role == BROKER:
                self.registered[server.id] = unit.epoch

    def _bootstrap(self):
        empty = [server for server, unit in self.units.items() if server.role == NODE and not unit.has_record]
        empty = [node for node in empty if self.is_up(node) and not self.unit(node).open_disk.has_data]
        if any(
            f"voters = {sorted(node.id for node in empty)}" in self.unit(node).loaded[NODE.settings] for node in empty
        ):
            assert not self.voters, "a second cluster has started"
            self.voters = {node.id: self.disk_id(node) for node in empty}

    def assert_matches(self, directory):
        goal = directory.goal()
        assert self.voters.keys() == directory.nodes.keys()
        assert set(self.serving()) == goal.servers.keys()
        assert set(self.working_voters()) == set(goal.nodes)
        for server, setup in goal.servers.items():
            unit = self.unit(server)
            assert unit.loaded == unit.files == setup.files
            assert unit.loaded_release == (goal.release if server.role == NODE else None)
        for server in goal.departures:
            assert server.role.key(server.id) not in self.unit(server).files


class _Run:
    """All ports of one run."""

    def __init__(self, world, directory, goal):
        self.world = world
        self.directory = directory
        self.goal = goal
        self.staged = {}
        self.roll_name = str([goal.servers[broker].files for broker in goal.brokers])
        directory.rolls = {self.roll_name: directory.rolls.get(self.roll_name, {})}

    def store(self, ledger):
        self.world.at_step()
        self.directory.ledger = ledger

    def say(self, text):
        pass

    def warn(self, text):
        self.world.warnings.append(text)

    def wait(self, what, attempt, server=None):
        for _ in range(POLLS_MAX):
            try:
                return attempt()
            except NotYetError:
                self.world.tick()
        raise StoppedError(f"{server}: {what}", server)

    def poll(self, seconds, is_done):
        for _ in range(POLLS_MAX):
            if is_done():
                return
            self.world.tick()

    def watch(self, seconds, check):
        assert seconds > 120
        self.world.actions.append("watch")
        check()
        for server, unit in self.world.units.items():
            if unit.loaded and "no login" in unit.loaded[server.role.settings]:
                self.world.crash(server)
        check()

    # --- hosts

    def _reach(self, server):
        self.world.at_step()
        assert server.host not in self.goal.skip
        if server.host in self.world.no_ssh:
            raise StoppedError(f"{server}: the connection was lost", server)
        return self.world.unit(server)

    def inspect(self, servers):
        self.world.at_step()
        assert self.goal.skip.isdisjoint(server.host for server in servers)
        found = {server: self._found(server) for server in servers if server.host not in self.world.no_ssh}
        return found, {server.host: "no route" for server in servers if server not in found}

    def _found(self, server):
        unit = self.world.unit(server)
        setup = setup_of(server.role, unit.files)
        paths = [*setup.directories, *self.goal.servers.get(server, setup).directories]
        unread = [path for path, text in unit.last_loaded.items() if unit.files.get(path) != text]
        return Found(
            process=Process.RUNNING if unit.loaded else Process.STOPPED,
            service=unit.service,
            setup=setup,
            directories={path: unit.disks.get(path, Directory()) for path in paths},
            is_stale=bool(unit.loaded) and (unit.loaded, unit.loaded_release) != (unit.files, unit.release),
            has_unread_settings=server.role.settings in unread,
            newer_own_files=[str(path) for path in setup.own_paths if path in unread and unit.loaded],
            has_machine_record=unit.has_record,
            release=unit.release,
        )

    def process(self, server):
        return Process.RUNNING if self._reach(server).loaded else Process.STOPPED

    def prepare(self, switches):
        for switch in switches:
            self._reach(switch.server)
            self.staged[switch.server] = switch

    def switch(self, servers):
        for server in servers:
            assert server.role == NODE or server not in self.world.serving(), "a broker was restarted without a roll"
        assert sum(server.role == BROKER and bool(self.world.unit(server).loaded) for server in servers) <= 1
        for server in servers:
            self._switch(self.staged.pop(server))

    def _switch(self, switch):
        server = switch.server
        unit = self._reach(server)
        wanted = self.goal.servers[server]
        assert unit.service not in (Service.DISABLED, Service.MASKED)
        if any(path not in unit.disks for path in set(wanted.directories) - set(switch.new_directories)):
            raise StoppedError(f"{server}: a disk has gone", server)
        self.world.actions.append(f"{switch.action} {server.id}")
        unit.has_record |= switch.needs_machine_record

        if switch.action == Action.RELOAD:
            self._install(server, {path: wanted.files[path] for path in switch.files})
            self._harmless(lambda: unit.loaded and unit.load(server))
            return

        self._harmless(lambda: self.world.crash(server))
        for path in switch.new_directories:
            self._reach(server)
            assert path not in unit.unmounted, "missing data was formatted over"
            if server.role == BROKER and path not in unit.disks:
                self.world.format(server, path)
        if switch.needs_release:
            self._reach(server).release = self.goal.release
        self._reach(server).service = Service.ENABLED
        for path in switch.files:
            self._reach(server)
            self._install(server, {path: wanted.files[path]})
        self._reach(server)
        assert not any(other.id == server.id for other in self.world.serving()), "two processes have one id"
        self.world.start(server)

    def _install(self, server, files):
        unit = self.world.unit(server)
        old = {int(authority.digest) for authority in setup_of(server.role, unit.files).authorities}
        unit.files |= files
        new = {int(authority.digest) for authority in setup_of(server.role, unit.files).authorities}
        assert new.isdisjoint(unit.dropped_authorities), "an old CA is back"
        unit.dropped_authorities |= {authority for authority in old - new if authority < min(new)}

    def _harmless(self, change):
        had_majority = len(self.world.voters) >= 3 and self.world.working_voters()
        change()
        assert self.world.working_voters() or not had_majority, "the run has taken the majority away"

    def retire(self, server, *, stops_service):
        unit = self._reach(server)
        self.world.actions.append(f"retire {server.id}")
        if stops_service:
            unit.service = Service.RETIRED
            self._harmless(lambda: self.world.crash(server))
        self._reach(server).files.pop(server.role.key(server.id), None)

    def hold(self, brokers):
        self.world.at_step()
        failures = {broker: "the connection was lost" for broker in brokers if broker.host in self.world.no_ssh}
        for broker in brokers:
            if broker not in failures:
                self.world.actions.append(f"hold {broker.id}")
                self.world.unit(broker).service = Service.RETIRED
                self.world.crash(broker)
        return failures

    def start_inputs(self, broker):
        unit = self._reach(broker)
        return str([unit.files, unit.touches, self.world.override_ms, self.world.rejects_stored])

    def create_reserves(self, servers):
        for server in servers:
            self._reach(server)

    # --- the cluster

    def _answers(self, node):
        trusted = self.world.unit(node).trusted
        is_asked = node.host not in self.goal.skip and (node in self.goal.servers or node in self.goal.departures)
        return is_asked and node.host not in self.world.no_line_port and str(self.directory.authorities[0]) in trusted

    def quorum(self):
        world = self.world
        world.at_step()
        serving = world.serving()
        if not any(self._answers(server) for server in serving if server.role == NODE):
            raise NotYetError("no leader")
        working = [node.id for node in world.working_voters()]
        world.leader = world.leader if world.leader in working else working[0]
        unfenced = {server.id for server in serving}
        brokers = {broker: Registration(epoch, broker not in unfenced) for broker, epoch in world.registered.items()}
        for broker, until in world.presumed_alive.items():
            if brokers[broker].is_fenced and world.now < until:
                brokers[broker] = Registration(brokers[broker].epoch, is_fenced=False, has_reached_leader=False)
        return Quorum(
            leader=world.leader,
            voters={node_id: Voter(disk, node_id in working) for node_id, disk in world.voters.items()},
            brokers=brokers,
            tolerates=len(working) - len(world.voters) // 2 - 1,
        )

    def stored_defaults(self, broker_ids):
        return StoredDefaults({RETENTION: str(self.world.stored_ms)} if self.world.stored_ms else {})

    def metadata_level(self):
        return 33

    def closed_ports(self, nodes):
        return {node: "its port" for node in nodes if node.host in self.world.no_line_port}

    def cluster_acls(self):
        return []

    def conflicts(self, nodes):
        return {}

    def require_voter(self, node):
        self.world.at_step()
        if node not in self.world.working_voters() or not self._answers(node):
            raise NotYetError("not ready")

    def require_keys(self, node):
        key = NODE.key(node.id)
        if self.world.unit(node).loaded[key] != self.goal.servers[node].files[key]:
            raise NotYetError("old keys")

    def try_old_key(self, broker):
        self.world.at_step()

    def ensure_voter(self, node_id, *, votes):
        world = self.world
        self.quorum()
        node = world.at(node_id)
        if not votes:
            self._harmless(lambda: world.voters.pop(node_id, None))
        elif node in world.serving():
            assert not (world.unit(node).unmounted and node_id in world.voters), "a voter's missing disk was replaced"
            world.voters[node_id] = world.disk_id(node)
        else:
            raise NotYetError("the node has not caught up")
        world.actions.append(f"{'add' if votes else 'remove'} {node_id}")

    def require_dispensable(self, broker):
        if any(row.is_fenced for other, row in self.quorum().brokers.items() if other != broker.id):
            raise NotYetError("another broker is down")

    # --- the brokers

    def retentions(self, brokers, *, is_patient):
        world = self.world
        world.asked_ids += [broker.id for broker in brokers]
        answers = {broker: world.retentions_of(broker) for broker in brokers if world.tells_retentions(broker)}
        return answers, {broker: "no answer" for broker in brokers if broker not in answers}

    # --- the roll

    def progress(self):
        return self.directory.rolls[self.roll_name]

    def roll(self, brokers, skipped_ids, expect, judge):
        def require_serving():
            rows = [row for other, row in self.quorum().brokers.items() if other not in skipped_ids]
            if any(row.is_fenced or not row.has_reached_leader for row in rows):
                raise NotYetError("a broker is down")

        progress = self.progress()
        for broker in brokers:
            if progress.get(broker.id) != "done":
                self.wait("the roll", require_serving, broker)
                expect([broker])
                progress[broker.id] = "started"
                self._switch(self.staged.pop(broker))
                self.wait("the roll", require_serving, broker)
                judge([broker], are_back=True)
                progress[broker.id] = "done"
        self.world.at_step()
        progress.clear()
