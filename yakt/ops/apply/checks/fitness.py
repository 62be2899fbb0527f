"""The reasons why a server could not run on its host with its new files. `refusals` collects them.

A fault with which the server still starts gets a warning instead, which `report` prints.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import attrs

from yakt.metadata.features import METADATA_LEVEL, RELEASES, kafka_release
from yakt.metadata.kafka_releases import parse_release
from yakt.ops.apply.checks import stores
from yakt.ops.apply.facts import Found
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.plan import Plan
from yakt.ops.directory import broker_files
from yakt.ops.directory.installation import NODE
from yakt.ops.directory.own_files import source_of
from yakt.quoting import shell_path, shell_word

_RUNTIME_DIRECTORIES = ("/run", "/var/run", "/dev", "/proc")
"""A file there may exist only while the service runs, or only for its processes, as with `LoadCredential=`."""


def problems(plan: Plan, server: Server) -> Iterator[str]:
    """Only a server that the run starts, restarts or reloads is judged."""
    if server in plan.switches:
        found = plan.facts.found[server]
        yield from (fault.text for fault in _faults_of_files(plan, server) if fault.is_refused)
        yield from _too_old_kafka(plan, server, found)
        if not found.has_own_start_steps:
            yield from _stray_directories(plan, server, found)


def doubts(plan: Plan, server: Server) -> Iterator[str]:
    """The faults in the files of a server that the run switches, with which the server can still start."""
    found = plan.facts.found[server]
    yield from (fault.text for fault in _faults_of_files(plan, server) if not fault.is_refused)
    if found.has_own_start_steps:
        yield from (f"{text}, unless the service does that" for text in _stray_directories(plan, server, found))


def kept_file_warnings(plan: Plan, server: Server) -> Iterator[str]:
    """Why each of these files stays on the host. Nobody is advised to give up a file for one that does not work."""
    of_directory = stores.problems(plan.goal.servers[server])
    for path in plan.kept_files[server]:
        source = source_of(server.role, server.host, path)
        problem = of_directory.get(path)
        alternative = _replacement(server, path) if problem is None else f"{source} {problem}"
        yield (
            f"{path} differs from {source}, but the host's version is unknown to this directory, so it stays. To keep "
            f"that version for good, copy the host's file into the directory. {alternative}"
        )


class _Fault(NamedTuple):
    text: str
    is_refused: bool


def _faults_of_files(plan: Plan, server: Server) -> Iterator[_Fault]:
    found = plan.facts.found[server]
    needed = stores.needed_at_start(plan.goal.servers[server])
    keytabs = stores.used_keytabs(plan.goal.servers[server].properties)
    for path, problem in _new_problems(plan, server, found).items():
        source = source_of(server.role, server.host, path)
        if path not in plan.kept_files.get(server, ()):
            replaces_keytab = path in keytabs and path in found.setup.files and path in plan.switches[server].files
            yield _Fault(f"{source} {problem}", is_refused=replaces_keytab or path in needed or server.role == NODE)
        elif path in stores.problems(plan.goal.servers[server]):
            yield _Fault(f"the host's {path} {problem}", is_refused=True)
        else:
            yield _Fault(f"the host's {path} {problem}. {_replacement(server, path)}", is_refused=True)

    for missing in map(Path, found.missing_files):
        text = f"its {server.role.settings.name} names {missing}, which the host lacks"
        remedy = _remedy(plan, server, missing)
        if found.has_own_start_steps or any(map(missing.is_relative_to, _RUNTIME_DIRECTORIES)):
            yield _Fault(f"{text}. Unless the service supplies that file when it starts, {remedy}", is_refused=False)
        else:
            yield _Fault(f"{text}: {remedy}", is_refused=missing in needed)


def _new_problems(plan: Plan, server: Server, found: Found) -> dict[Path, str]:
    """A problem with which the server runs already, such as a store that has expired, stops no other work."""
    resulting = plan.resulting_setup(server)
    present = [path for path in resulting.own_paths if path in found.setup.files]
    after = stores.problems(resulting)
    before = stores.problems(attrs.evolve(found.setup, own_paths=present)) if after else {}
    changed = plan.switches[server].files
    return {path: problem for path, problem in after.items() if path in changed or before.get(path) != problem}


def _replacement(server: Server, path: Path) -> str:
    """The advice for a file that stays."""
    source = source_of(server.role, server.host, path)
    file = shell_path(path)
    return f"To install {source} instead, run `sudo mv {file} {file}.old` on {server.host}, and repeat the command"


def _remedy(plan: Plan, server: Server, missing: Path) -> str:
    """Settings that were copied from another server name its key, which must stay on its host."""
    role = server.role
    for other in plan.goal.servers:
        if other.role == role and other != server and missing == role.key(other.id):
            return f"that is the key of {other}, so name {role.key(server.id)} instead"
    if missing.is_relative_to(role.config):
        return f"correct the path, or put the file as {source_of(role, server.host, missing)} into the directory"
    return "correct the path, or put the file at that path on the host"


def _too_old_kafka(plan: Plan, server: Server, found: Found) -> Iterator[str]:
    """No broker can join a cluster whose metadata.version is later than its own release."""
    level = _first_level(plan.goal) if plan.is_new_cluster else plan.facts.metadata_level
    if level is None or level > max(RELEASES):
        return
    installed = ".".join(found.kafka_version.split(".")[:2])
    needed = kafka_release(level)
    if not re.fullmatch(r"[0-9]+\.[0-9]+", installed) or _as_numbers(installed) >= _as_numbers(needed):
        return

    if _as_numbers(installed) < _as_numbers(kafka_release(METADATA_LEVEL)):
        way_out = ""  # No cluster from `yakt init` can have the features of so old a release.
    elif plan.is_new_cluster:
        way_out = f", or run `yakt init DIR --update --release-version {shell_word(installed)}`"
    else:
        way_out = ", or start over, if the cluster has no records yet (docs/apply.md#start-over)"
    yield (
        f"{server.role.software} has Kafka {found.kafka_version}, which cannot join a cluster with the features of "
        f"{needed}: install Kafka {needed} or later{way_out}"
    )


def _first_level(goal: Goal) -> int | None:
    """The metadata.version with which the nodes would start a new cluster."""
    configs = filter(None, (goal.servers[node].config for node in goal.nodes))
    versions = filter(None, (config.cluster.release_version for config in configs))
    return max((parse_release(version).metadata_version for version in versions), default=None)


def _as_numbers(release: str) -> tuple[int, ...]:
    return tuple(map(int, release.split(".")))


def _stray_directories(plan: Plan, server: Server, found: Found) -> Iterator[str]:
    """A directory that has only the metadata log may contain others."""
    wanted = plan.goal.servers[server]
    of_partitions = broker_files.directories({**wanted.properties, "metadata.log.dir": ""})
    for path in of_partitions:
        directory = found.directories.get(str(Path(path)))
        if directory is not None and directory.stray_directory:
            yield (
                f"the log directory {path} contains the directory {directory.stray_directory}, at which Kafka would "
                f"stop. For a new disk, name a subdirectory of {path} in log.dirs. Otherwise move "
                f"{directory.stray_directory} out of the log directory"
            )
