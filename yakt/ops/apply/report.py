"""A plan in words. Pure. Only the values of retentions are shown, because others can be passwords."""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from yakt.ops.apply import releases
from yakt.ops.apply.checks import access, fitness, ineffective_lines, lost_records, outdated_copies, stores
from yakt.ops.apply.checks.harm import Harm, harm_lines
from yakt.ops.apply.goal import Setup
from yakt.ops.apply.plan import Action, Plan, Switch
from yakt.ops.directory import merging
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.layout import Rotation

_SETTING = re.compile(r"[a-z][a-z0-9_-]*(\.[A-Za-z0-9_-]+)+|listeners")
"""A line of a key or a password that has lost its backslash is read as a name, too."""


def plan_lines(plan: Plan) -> Iterator[str]:
    """One line for each difference."""
    if plan.is_new_cluster and plan.switches and not plan.facts.unreachable:
        unasked = " The skipped hosts were not asked." if plan.goal.skip else ""
        yield f"No host has data, so the nodes start a new cluster.{unasked}"
    for server, switch in plan.switches.items():
        yield f"{server}: {switch.action}: {', '.join(_reasons(plan, switch))}"
    for node in plan.new_voters:
        yield f"{node}: make it a voter"
    for voter_id in plan.old_voter_ids:
        yield f"node {voter_id}: remove it from the quorum"
    for server in plan.retirements:
        yield f"{server}: stop it for good, and delete its key; its data stays"
    for server, reason in plan.left_out.items():
        if server.host not in plan.facts.unreachable:
            yield f"{server}: skipped, because {reason}"


def harms(plan: Plan) -> Iterator[str]:
    """Which records the new settings delete, whom they lock out, and whom they let in."""
    return harm_lines([*lost_records.harms(plan), *access.harms(plan)])


def _reasons(plan: Plan, switch: Switch) -> Iterator[str]:
    found = plan.facts.found[switch.server]
    if switch.action == Action.START:
        yield "it is not running"
    elif found.is_stale:
        yield f"the process is older than its files or {switch.server.role.software}"
    if switch.needs_release and plan.goal.release is not None:
        yield from releases.describe_changes(plan.goal.release, found)
    for path in switch.files:
        yield describe_file(path, found.setup, plan.goal.servers[switch.server])
    for directory in switch.new_directories:
        yield f"format {directory}"


def describe_file(path: Path, installed: Setup, wanted: Setup) -> str:
    """The name of a file that differs, with those of its changed settings."""
    if path not in (NODE.settings, BROKER.settings) or path not in installed.files:
        return path.name
    if path == BROKER.settings:
        changed = {key for key, _ in installed.properties.items() ^ wanted.properties.items()}
    else:
        changed = merging.changed_keys(path, installed.files[path], wanted.files[path])
    keys = sorted(filter(_SETTING.fullmatch, changed))
    return f"{path.name} ({', '.join(keys)})" if keys else path.name


def file_warnings(plan: Plan, now: float) -> Iterator[str]:
    """The user's own files that stay as they are on a host, and their certificates that end soon."""
    for server in plan.kept_files:
        yield from (f"{server}: {warning}" for warning in fitness.kept_file_warnings(plan, server))

    doubts = []
    for server in plan.servers:
        setup = plan.resulting_setup(server)
        for path in setup.own_paths:
            if warning := stores.expiry_warning(setup.files[path], now):
                remedy = "put a renewed file into the host's subdirectory of the cluster's directory"
                doubts.append(Harm(server, f"{path} {warning}: {remedy}"))
        if server in plan.switches:
            doubts += (Harm(server, doubt) for doubt in (*stores.doubts(setup), *fitness.doubts(plan, server)))
        else:
            advice = "If you have replaced that file by hand, restart the broker with `yakt roll`"
            newer = plan.facts.found[server].newer_own_files
            doubts += (Harm(server, f"{path} is newer than the broker's process. {advice}") for path in newer)
    yield from harm_lines(doubts)


def warnings(plan: Plan) -> Iterator[str]:
    """What the run cannot put right."""
    facts = plan.facts
    if noexec := [broker.host for broker in plan.brokers if facts.found[broker].has_noexec_temporary_directory]:
        yield (
            f"{', '.join(noexec)}: /tmp is mounted with noexec, so writes with zstd or Snappy fail unless Java has "
            "another temporary directory: see docs/apply.md#a-checklist-for-production"
        )
    for server in plan.goal.departures:
        if why := facts.unreachable.get(server.host):
            yield (
                f"{server} has left this host, but cannot be stopped there: {why}. Each run tries again, until you "
                f"delete the subdirectory {server.host} of the cluster's directory"
            )

    unfit = (
        Harm(node, releases.describe_unfit(wheel)) for node in plan.nodes for wheel in facts.found[node].unfit_wheels
    )
    yield from harm_lines(unfit)

    for broker_id in plan.unlisted_broker_ids:
        yield f"broker {broker_id} is registered, but is not in the directory, so it keeps its files and its CAs"

    yield from harm_lines(ineffective_lines.warnings(plan))
    yield from harm_lines(outdated_copies.warnings(plan))

    for node in plan.nodes:
        if node not in plan.switches or not plan.switches[node].needs_release:
            yield from (f"{node}: {releases.describe_declined(one)}" for one in facts.found[node].declined_packages)

    builds = {node.host: release for node in plan.nodes if (release := facts.found[node].release)}
    if plan.goal.release is None and len(set(builds.values())) > 1:
        versions = ", ".join(f"{host} has {release.version}" for host, release in builds.items())
        yield f"the nodes have different builds of YAKt ({versions}): choose the build for all nodes with --wheel FILE"


def lockouts(plan: Plan, rotation: Rotation, logins: Sequence[Path]) -> Iterator[str]:
    """Whom this stage of a rotation can lock out. `logins` are the certificates of applications and other users."""
    if not plan.changes_trust or rotation not in ("issue", "finish"):
        return
    for login in logins:
        needed = login.with_name("ca.pem") if rotation == "issue" else f"{login} and its key"
        yield f"{login.stem} is locked out by this stage, unless it already runs with the new CA's {needed}"
