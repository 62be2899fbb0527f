"""Compares the goal with the facts, and says what each server needs. Pure. `refusals` judges the result."""

from collections.abc import Mapping, Sequence
from enum import StrEnum, auto
from pathlib import Path
from typing import Any

import attrs
import tomli

from yakt.config.settings import Config
from yakt.ops.apply import releases
from yakt.ops.apply.checks import disks
from yakt.ops.apply.facts import Facts, Found, Process, Service
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.directory.formats import decoded
from yakt.ops.directory.installation import BROKER, NEED_NO_RESTART, NODE
from yakt.ops.directory.ledger import Ledger, OwnFile


class Action(StrEnum):
    """What happens to a server's process when it gets its files."""

    START = auto()
    RELOAD = auto()
    RESTART = auto()


@attrs.frozen(kw_only=True)
class Switch:
    """All that is done to one server at its turn."""

    server: Server
    action: Action
    files: tuple[Path, ...] = ()
    kept_files: tuple[Path, ...] = ()
    """The user's own files of which the server goes on using the host's version."""
    needs_release: bool = False
    needs_machine_record: bool = False
    new_directories: tuple[str, ...] = ()
    """The directories that are formatted. The host checks again that all others still are."""
    dropped_directories: tuple[str, ...] = ()
    """The directories that must still be without partitions."""


@attrs.frozen(kw_only=True)
class Plan:
    """The differences between a goal and the facts. The changes of voters are empty while the quorum is unknown."""

    goal: Goal
    facts: Facts
    ids_with_data: frozenset[int]
    is_new_cluster: bool
    left_out: Mapping[Server, str]
    """The servers that the run does not touch, with the reason."""
    switches: Mapping[Server, Switch]
    kept_files: Mapping[Server, Sequence[Path]]
    """The user's own files that differ on a host, and stay there because the directory has never had them."""
    strangers: Sequence[Server]
    """The servers on whose host a node or a broker runs that is not of this cluster."""
    new_voters: Sequence[Server]
    old_voter_ids: Sequence[int]
    retirements: Sequence[Server]

    @property
    def servers(self) -> list[Server]:
        """The servers that the run takes care of."""
        return [server for server in self.goal.servers if server not in self.left_out]

    @property
    def nodes(self) -> list[Server]:
        return [server for server in self.servers if server.role == NODE]

    @property
    def brokers(self) -> list[Server]:
        return [server for server in self.servers if server.role == BROKER]

    @property
    def unlisted_broker_ids(self) -> list[int]:
        """The registered brokers that the directory lacks."""
        registered = {} if self.facts.quorum is None else self.facts.quorum.brokers
        return sorted(registered.keys() - {broker.id for broker in self.goal.brokers})

    @property
    def changes_trust(self) -> bool:
        """Whether a server gets other CAs than it has."""
        installed = {server: self.facts.found[server].setup.authorities for server in self.switches}
        return any(old and old != self.goal.servers[server].authorities for server, old in installed.items())

    @property
    def has_work(self) -> bool:
        return bool(self.switches or self.new_voters or self.old_voter_ids or self.retirements)

    def resulting_setup(self, server: Server) -> Setup:
        """The files that the server has after the run."""
        wanted = self.goal.servers[server]
        if server not in self.kept_files:
            return wanted
        installed = self.facts.found[server].setup
        files = {**wanted.files, **{path: installed.files[path] for path in self.kept_files[server]}}
        sources = {str(path): installed if path in self.kept_files[server] else wanted for path in files}
        certificates = {path: setup.certificates[path] for path, setup in sources.items() if path in setup.certificates}
        return attrs.evolve(wanted, files=files, certificates=certificates)

    def own_setup(self, server: Server) -> Setup | None:
        """The files on the server's host, if they are its own."""
        installed = self.facts.found[server].setup
        return installed if installed.id == server.id else None

    def former_setup(self, server: Server) -> Setup | None:
        """The files that best tell how the server has run, or would if it is new. None if no host has such files.

        Those are its own, unless its host lacks them or has got them by hand since its start. Then those on its earlier
        host count, and otherwise those of another server with its role. A server that stays down may have missed edits.
        """
        if self._has_reliable_setup(server):
            return self.own_setup(server)
        reliable = [
            other
            for other in self.facts.found
            if other.role == server.role
            and self._has_reliable_setup(other)
            and (other.id == server.id or not self.stays_down(other))
        ]
        nearest = min(reliable, key=lambda other: (other.id != server.id, other.id), default=None)
        return None if nearest is None else self.own_setup(nearest)

    def stays_down(self, server: Server) -> bool:
        """Whether the server is known to be down, and the run does not start it."""
        if server in self.goal.servers and server not in self.left_out:
            return False
        if server in self.facts.found:
            found = self.facts.found[server]
            return not found.is_running and not found.has_stray_process
        return server.role == BROKER and self.facts.quorum is not None and not self.facts.quorum.is_serving(server.id)

    def _has_reliable_setup(self, server: Server) -> bool:
        found = self.facts.found.get(server)
        return found is not None and found.setup.id == server.id and not found.has_unread_settings


def make_plan(goal: Goal, facts: Facts, ledger: Ledger) -> Plan:
    """Decide what differs."""
    ids_with_data = disks.ids_with_data(facts, ledger)
    is_new_cluster = not ids_with_data and not any(found.has_machine_record for found in facts.found.values())

    left_out = {}
    switches = {}
    kept_files = {
        server: _kept_files(goal, server, found, ledger)
        for server, found in facts.found.items()
        if server in goal.servers
    }
    for server in goal.servers:
        if reason := _why_left_out(goal, server, facts):
            left_out[server] = reason
        elif server.id in ids_with_data and _is_decommissioned(goal, server, facts, ledger):
            left_out[server] = (
                f"it was unregistered. If it is decommissioned, delete {server.host}/server.properties and "
                f"admin/broker{server.id}.*; otherwise start its service by hand"
            )
        elif switch := _switch(goal, server, facts.found[server], kept_files[server], is_new_cluster=is_new_cluster):
            switches[server] = switch

    voters = {} if facts.quorum is None else facts.quorum.voters
    return Plan(
        goal=goal,
        facts=facts,
        ids_with_data=ids_with_data,
        is_new_cluster=is_new_cluster,
        left_out=left_out,
        switches=switches,
        kept_files={server: paths for server, paths in kept_files.items() if paths and server not in left_out},
        strangers=[
            server for server in goal.servers if server not in left_out and _is_stranger(goal, server, facts, ledger)
        ],
        new_voters=[node for node in goal.nodes if node not in left_out and _lacks_vote(goal, node, facts)],
        old_voter_ids=sorted(voters.keys() & goal.removed_ids),
        retirements=[server for server in goal.departures if _needs_retirement(goal, server, facts, ledger)],
    )


def with_files_of(goal: Goal, ledger: Ledger) -> Ledger:
    """The ledger with which later plans may replace the goal's files on the hosts."""
    texts = []
    own_files = []
    for server, setup in goal.servers.items():
        texts += [text for path, text in setup.files.items() if path not in setup.own_paths]
        own_files += [OwnFile(server.host, path, setup.files[path]) for path in setup.own_paths]
    return ledger.with_texts(texts).with_own_files(own_files)


def _why_left_out(goal: Goal, server: Server, facts: Facts) -> str | None:
    if server.host in goal.skip:
        return "--skip names its host"
    if server not in facts.found:
        return "its host could not be inspected"

    # An operator disables a service during a restore or a split brain. That of a removed server is free again.
    found = facts.found[server]
    is_disabled = found.service == Service.DISABLED and found.setup.id not in goal.removed_ids
    if found.service == Service.MASKED:
        return f"its service is masked; `sudo systemctl unmask {server.role.unit}` lets later runs include it"
    if is_disabled:
        return f"its service is disabled; `sudo systemctl enable {server.role.unit}` lets later runs include it"
    return None


def _is_decommissioned(goal: Goal, server: Server, facts: Facts, ledger: Ledger) -> bool:
    """Whether a broker that has had data is no longer registered. Any start would register it again."""
    if server.role == NODE or facts.quorum is None or server.id in facts.quorum.brokers:
        return False
    # A new broker copies the metadata log even if its registration is refused.
    is_still_trying = server.id in ledger.joining and facts.found[server].process != Process.STOPPED
    is_moving_here = any(old.id == server.id for old in goal.departures) and facts.found[server].setup.id != server.id
    return not is_still_trying and not is_moving_here


def _kept_files(goal: Goal, server: Server, found: Found, ledger: Ledger) -> list[Path]:
    """YAKt 0.10.0 did not install these files, so the host may have the only copy of a renewed key.

    `--overwrite` does not count here: pipelines for that release give it in every run, and mean only YAKt's own files.
    """
    wanted = goal.servers[server]
    installed = found.setup.files
    differing = [path for path in wanted.own_paths if path in installed and installed[path] != wanted.files[path]]
    return [path for path in differing if not ledger.knows_own_file(OwnFile(server.host, path, installed[path]))]


def _is_stranger(goal: Goal, server: Server, facts: Facts, ledger: Ledger) -> bool:
    found = facts.found[server]
    may_serve = found.is_running and not found.loops_without_settings
    return (may_serve or found.has_stray_process) and not _is_of_this_cluster(goal, server, found, ledger)


def _switch(goal: Goal, server: Server, found: Found, kept: Sequence[Path], *, is_new_cluster: bool) -> Switch | None:
    wanted = goal.servers[server]
    is_node = server.role == NODE
    files = tuple(
        path for path, text in wanted.files.items() if found.setup.files.get(path) != text and path not in kept
    )
    needs_release = is_node and releases.needs_other_venv(goal.release, found)
    new_directories = disks.unformatted(wanted, found)

    if not found.is_running:
        action = Action.START
    elif found.is_stale or needs_release or new_directories or found.service != Service.ENABLED:
        action = Action.RESTART
    elif not files:
        return None
    elif is_node and all(_is_reloaded(path, wanted, found.setup) for path in files):
        action = Action.RELOAD
    else:
        action = Action.RESTART

    return Switch(
        server=server,
        action=action,
        files=files,
        kept_files=tuple(kept),
        needs_release=needs_release,
        needs_machine_record=is_node and not is_new_cluster and not found.has_machine_record,
        new_directories=new_directories,
        dropped_directories=() if server.host in goal.empty_disk else disks.dropped(server, wanted, found),
    )


def _is_reloaded(path: Path, wanted: Setup, installed: Setup) -> bool:
    """Whether a running node picks up this change of one of its files."""
    if path in wanted.own_paths:
        return wanted.config is not None and path in _reloaded_files(wanted.config)
    if path != NODE.settings:
        return path.suffix in (".pem", ".key")
    try:
        return _read_at_start(wanted.files[path]) == _read_at_start(installed.files.get(path, ""))
    except ValueError:
        return False


def _reloaded_files(config: Config) -> list[Path]:
    of_tls = [] if config.tls is None else [config.tls.certificate, config.tls.key, config.tls.authorities]
    return of_tls if config.kerberos is None else [*of_tls, config.kerberos.keytab]


def _read_at_start(text: str) -> dict[str, Any]:
    tables = tomli.loads(decoded(text))
    for table, _, key in (setting.partition(".") for setting in NEED_NO_RESTART):
        if isinstance(tables.get(table), dict):
            tables[table].pop(key, None)
    return tables


def _lacks_vote(goal: Goal, node: Server, facts: Facts) -> bool:
    if facts.quorum is None:
        return False
    return node.id not in facts.quorum.voters or disks.has_other_disk(node, goal.servers[node], facts)


def _needs_retirement(goal: Goal, server: Server, facts: Facts, ledger: Ledger) -> bool:
    if (found := facts.found.get(server)) is None:
        return False
    if not _is_of_this_cluster(goal, server, found, ledger):
        return False
    could_run = found.setup.id == server.id and (found.is_running or found.service == Service.ENABLED)
    return could_run or server.role.key(server.id) in found.setup.files


def _is_of_this_cluster(goal: Goal, server: Server, found: Found, ledger: Ledger) -> bool:
    """A host may have gone to another cluster, whose servers have the same ids.

    A broker's settings name the cluster only in a comment, which an edit may have removed.
    """
    if found.names_cluster(server, goal.cluster_id):
        return True
    settings = found.setup.files.get(server.role.settings, "")
    has_other_disks = any(directory.meta for directory in found.directories.values())
    return bool(settings) and ledger.knows(settings) and not has_other_disks
