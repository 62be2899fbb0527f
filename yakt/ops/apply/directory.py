"""Reads a directory from `yakt init`, and refuses files with which a server could not run. No host is contacted."""

import re
from collections.abc import Iterator
from pathlib import Path

import attrs

from yakt.config.file import parse_config
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.apply.keys import key_problems
from yakt.ops.apply.ports import StoppedError
from yakt.ops.apply.setups import first_certificate, setup_of
from yakt.ops.directory import broker_files, ledger, logins, pem
from yakt.ops.directory.formats import decoded
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.layout import ADMIN_DIRECTORY, CLIENTS_DIRECTORY, Layout
from yakt.ops.directory.templates import BROKER_LOGIN, Files
from yakt.ops.init import journal
from yakt.ops.init.keys.key_copies import digest
from yakt.ops.init.running import read_layout
from yakt.ops.init.tasks import Task

_ADMIN = Path(ADMIN_DIRECTORY)
_DEPARTURE = re.compile(r"(removed-node|moved-broker)([0-9]{1,10})")
_UPDATE = "run `yakt init DIR --update`"


@attrs.frozen
class ClusterDirectory:
    """The valid contents of a directory. The goal is still without the command's options."""

    layout: Layout
    files: Files = attrs.field(repr=False)
    goal: Goal
    ledger: ledger.Ledger

    @property
    def admin(self) -> Path:
        return self.layout.directory / _ADMIN

    @property
    def login(self) -> Path:
        """The certificate and key that all servers accept in this stage.

        A rotation that has replaced a lost key of the administrator starts with a broker's.
        """
        own = _ADMIN / f"{logins.ADMIN}.pem"
        if self.layout.rotation == "trust" and _ADMIN / logins.OLD_ADMIN not in self.files:
            store = broker_files.properties_in(self.files.get(BROKER_LOGIN, "")).get("ssl.keystore.location")
            return self.layout.directory.joinpath(*Path(store or own).parts[-2:])
        return self.layout.directory / own

    @property
    def other_logins(self) -> list[Path]:
        """The certificates that `yakt apply` does not install."""
        names = {path.stem for path in self.files if path.parent == _ADMIN and path.suffix == ".pem"}
        users = [name for name in sorted(names - {"ca", logins.ADMIN}) if not logins.SERVER_LOGIN.fullmatch(name)]
        places = {name: Path(CLIENTS_DIRECTORY, name) for name in self.layout.clients}
        return [places.get(name, _ADMIN) / f"{name}.pem" for name in users]


def read_directory(directory: Path) -> ClusterDirectory:
    """`directory` is absolute. Raises StoppedError or ConfigError."""
    if (directory / journal.JOURNAL).exists():
        raise StoppedError(f"`yakt init` was interrupted in {directory}: repeat that command first")
    files = journal.read_files(directory)
    record = journal.load(directory / journal.RECORD, journal.Record) or journal.Record()
    recorded = {Path(name): text for name, text in record.derived.items()}
    _, layout, moves = read_layout(directory, files, Task("--update"), recorded)
    if layout.is_local:
        raise StoppedError(f"the servers of {directory} run on this machine: follow the steps that `yakt init` prints")
    if moves:
        raise StoppedError(f"{moves[0].new.host}: broker {moves[0].new.id} moves here, but has no files yet: {_UPDATE}")
    ledger.check_authorities(files)

    servers = [Server(NODE, node.id, node.host) for node in layout.nodes]
    servers += [Server(BROKER, broker.id, broker.host) for broker in layout.brokers]
    goal = Goal(
        cluster_id=layout.cluster_id,
        servers={server: _wanted_setup(directory, server, files) for server in servers},
        removed_ids=layout.removed_ids,
        departures=[server for server in _departures(files) if server not in servers],
        stage=ledger.stage_of(layout.rotation, files),
        retiring_authorities=frozenset(map(digest, pem.certificates(files.get(_ADMIN / logins.OLD_CA, "")))),
    )
    if problems := [problem for server in servers for problem in _problems(directory, goal, server, files)]:
        raise StoppedError("\n".join(problems))

    # The hosts may still have the files from before the user's first edit.
    valid = ClusterDirectory(layout, files, goal, ledger.load(directory).with_texts(recorded.values()))
    administrator = first_certificate(files.get(valid.login.relative_to(directory), ""))
    return attrs.evolve(valid, goal=attrs.evolve(goal, administrator=administrator))


def node_config(node: Server, setup: Setup) -> Config:
    """The wanted configuration. Raises ConfigError or ValueError."""
    return parse_config(decoded(setup.files[NODE.settings]), f"{node.host}/{NODE.settings.name}")


def _wanted_setup(directory: Path, server: Server, files: Files) -> Setup:
    sources = {path: Path(server.host, path.name) for path in server.role.files(server.id)}
    for source in sources.values():
        if source not in files:
            advice = f"copy the whole directory, since git carries no keys, or {_UPDATE}"
            raise StoppedError(f"{directory / source} is missing: {advice}")
    return setup_of(server.role, {path: files[source] for path, source in sources.items()})


def _departures(files: Files) -> Iterator[Server]:
    for path in files:
        if len(path.parts) == 2 and (marker := _DEPARTURE.fullmatch(path.name)):
            yield Server(NODE if marker[1] == "removed-node" else BROKER, int(marker[2]), path.parts[0])


def _problems(directory: Path, goal: Goal, server: Server, files: Files) -> Iterator[str]:
    setup = goal.servers[server]
    settings = directory / server.host / server.role.settings.name
    try:
        problems = list(_node_problems(goal, server) if server.role == NODE else _broker_problems(setup))
    except ConfigError as exc:
        yield from exc.problems
        return
    except ValueError as exc:
        problems = [str(exc)]

    if setup.id != server.id:
        found = "no id" if setup.id is None else f"the id {setup.id}"
        problems.append(f"it has {found}, but this host's {server.role.name} has {server.id}: correct the file")
    if not all(path.isprintable() for path in setup.directories):
        problems.append("the name of a data directory has a control character: choose another")
    yield from (f"{settings}: {problem}" for problem in problems)
    yield from key_problems(directory, server, setup, files)


def _node_problems(goal: Goal, node: Server) -> Iterator[str]:
    config = node_config(node, goal.servers[node])
    if config.cluster.id != goal.cluster_id:
        yield f"it is for the cluster {config.cluster.id}, and not for {goal.cluster_id}: correct `id` in [cluster]"
    if not config.line.tls:
        yield "[line] has no TLS, but this command logs in there with a certificate: remove `tls = false`"
    if lacking := {other.id for other in goal.nodes} - {voter.id for voter in config.cluster.voters}:
        yield f"`voters` lacks node {min(lacking)}, so the others could start a cluster without it: add that node"


def _broker_problems(setup: Setup) -> Iterator[str]:
    properties = broker_files.properties_in(setup.files[BROKER.settings])
    if not properties.get("log.dirs", properties.get("log.dir")):
        yield "it has no log.dirs, so Kafka would store its records in /tmp: set that, and save the file as UTF-8"
    for path in broker_files.directories(properties):
        if not path.startswith("/") or "${" in path:
            yield f"the log directory {path} cannot be checked for data: write its absolute path"
