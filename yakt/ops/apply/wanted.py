"""Turns a cluster's directory into a goal, and refuses files with which a server could not run."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import attrs

from yakt.config.file import parse_config
from yakt.errors import ConfigError
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.apply.keys import key_problems
from yakt.ops.apply.ports import StoppedError
from yakt.ops.apply.setups import first_certificate, setup_of
from yakt.ops.directory import broker_files, ledger, logins, pem, trusted_cas
from yakt.ops.directory.formats import decoded, digest
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.own_files import own_files
from yakt.ops.directory.paths import ADMIN_DIRECTORY, Files
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.directory.recovery import old_backups

_ADMIN = Path(ADMIN_DIRECTORY)
_DEPARTURE = re.compile(r"(removed-node|moved-broker)([0-9]{1,10})")
_UPDATE = "run `yakt init DIR --update`"


def goal_of(directory: ClusterDirectory) -> Goal:
    """The goal, still without the command's options. Raises StoppedError or ConfigError."""
    layout, files, moves = directory.layout, directory.files, directory.moves
    path = layout.directory
    if layout.is_local:
        raise StoppedError(f"the servers of {path} run on this machine: follow the steps that `yakt init` prints")
    if moves:
        raise StoppedError(f"{moves[0].new.host}: broker {moves[0].new.id} moves here, but has no files yet: {_UPDATE}")
    old_backups.check_authorities(files)

    servers = [Server(NODE, node.id, node.host) for node in layout.nodes]
    servers += [Server(BROKER, broker.id, broker.host) for broker in layout.brokers]
    goal = Goal(
        cluster_id=layout.cluster_id,
        servers={server: _wanted_setup(path, server, files) for server in servers},
        removed_ids=layout.removed_ids,
        departures=[server for server in _departures(files) if server not in servers],
        stage=ledger.stage_of(layout.rotation, files),
        retiring_authorities=frozenset(map(digest, pem.certificates(files.get(_ADMIN / logins.OLD_CA, "")))),
        own_authorities=frozenset(map(digest, trusted_cas.own_authorities(layout, files))),
        administrator=first_certificate(files.get(directory.login.relative_to(path), "")),
    )
    if problems := [problem for server in servers for problem in _problems(path, goal, server, files)]:
        raise StoppedError("\n".join(problems))
    return goal


def _wanted_setup(directory: Path, server: Server, files: Files) -> Setup:
    sources = {path: Path(server.host, path.name) for path in server.role.files(server.id)}
    for source in sources.values():
        if source not in files:
            advice = f"copy the whole directory, since git carries no keys, or {_UPDATE}"
            raise StoppedError(f"{directory / source} is missing: {advice}")
    own = own_files(server.role, server.id, server.host, files)
    setup = setup_of(server.role, {path: files[source] for path, source in (sources | own).items()})
    return attrs.evolve(setup, own_paths=list(own))


def _departures(files: Files) -> Iterator[Server]:
    for path in files:
        if len(path.parts) == 2 and (marker := _DEPARTURE.fullmatch(path.name)):
            yield Server(NODE if marker[1] == "removed-node" else BROKER, int(marker[2]), path.parts[0])


def _problems(directory: Path, goal: Goal, server: Server, files: Files) -> Iterator[str]:
    setup = goal.servers[server]
    settings = directory / server.host / server.role.settings.name
    try:
        problems = list(_node_problems(goal, server) if server.role == NODE else _broker_problems(setup.properties))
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
    config = parse_config(decoded(goal.servers[node].files[NODE.settings]), f"{node.host}/{NODE.settings.name}")
    if config.cluster.id != goal.cluster_id:
        yield f"it is for the cluster {config.cluster.id}, and not for {goal.cluster_id}: correct `id` in [cluster]"
    if not config.line.tls:
        yield "[line] has no TLS, but this command logs in there with a certificate: remove `tls = false`"
    if lacking := {other.id for other in goal.nodes} - {voter.id for voter in config.cluster.voters}:
        yield f"`voters` lacks node {min(lacking)}, so the others could start a cluster without it: add that node"


def _broker_problems(properties: Mapping[str, str]) -> Iterator[str]:
    if not properties.get("log.dirs", properties.get("log.dir")):
        yield "it has no log.dirs, so Kafka would store its records in /tmp: set that, and save the file as UTF-8"
    for path in broker_files.directories(properties):
        if not path.startswith("/") or "${" in path:
            yield f"the log directory {path} cannot be checked for data: write its absolute path"
