"""The reasons not to carry out a plan. Pure. Each names a host, and says what to do."""

from collections.abc import Iterator, Sequence

from yakt.ops.apply.checks import access, disks, fitness, lost_records
from yakt.ops.apply.checks.harm import refused_slips
from yakt.ops.apply.facts import Found
from yakt.ops.apply.goal import Authority, Goal, Server
from yakt.ops.apply.plan import Plan
from yakt.ops.apply.report import describe_file
from yakt.ops.directory.installation import NODE
from yakt.ops.directory.ledger import Ledger


def refusals(plan: Plan, ledger: Ledger) -> list[str]:
    """All reasons at once, so that one round of corrections is enough."""
    goal = plan.goal
    needed_hosts = {server.host for server in goal.servers}
    reasons = [
        f"{host}: {why}. Correct that, or leave the host out with --skip {host}"
        for host, why in plan.facts.unreachable.items()
        if host in needed_hosts
    ]

    # All other advice takes the running servers for this cluster's, and would have the user stop or overwrite them.
    if plan.strangers:
        return [*reasons, *(_stranger(goal, server) for server in plan.strangers)]

    for server in plan.servers:
        found = plan.facts.found[server]
        problems = [
            *_unfit_host(goal, server, found),
            *_other_server(goal, server, found),
            *_unknown_files(goal, server, found, ledger),
            *fitness.problems(plan, server),
            *_unfit_authorities(goal, server, found),
            *_missing_data(plan, server, found),
            *_voting_without_disk(plan, server, found),
        ]
        reasons += [f"{server}: {problem}" for problem in problems]
    reasons += refused_slips([*lost_records.harms(plan), *access.harms(plan)], goal.accept)
    return [*reasons, *_unknown_voters(plan), *_unknown_brokers(plan), *_conflicts(plan), *_no_way_to_a_quorum(plan)]


def _stranger(goal: Goal, server: Server) -> str:
    return (
        f"{server}: a {server.role.name} runs on this host, but neither its files nor its disks have the id "
        f"{goal.cluster_id}, so it may serve another cluster. Leave that {server.role.name} running. Check that you "
        f"have named the right directory, and that `ssh {server.host}` leads to the right machine. This cluster can "
        f"use the host only after the owner of that {server.role.name} has stopped its service"
    )


def _unfit_host(goal: Goal, server: Server, found: Found) -> Iterator[str]:
    if found.lacks:
        yield f"the host lacks {' and '.join(found.lacks)}: see docs/apply.md#what-the-hosts-need"
    if server.role == NODE and found.release is None and goal.release is None:
        yield "YAKt is not installed in /opt/yakt, or only for an earlier Python: give YAKt's wheel with --wheel FILE"
    if found.has_stray_process:
        yield (
            f"it runs outside the service {server.role.unit}. Stop that process, keep it from starting again, and "
            "repeat this command. If several hosts have this problem, take one host at a time, and name the others "
            "in --skip"
        )


def _other_server(goal: Goal, server: Server, found: Found) -> Iterator[str]:
    other_id = found.setup.id
    if other_id is None or other_id == server.id:
        return
    other = f"{server.role.name} {other_id}"
    has_left = Server(server.role, other_id, server.host) in goal.departures
    lives_elsewhere = any((wanted.role, wanted.id) == (server.role, other_id) for wanted in goal.servers)
    if lives_elsewhere and not has_left:
        yield (
            f"{server.role.settings} is that of {other}. Check that `ssh {server.host}` leads to the right machine. "
            "If it does, delete that file on the host"
        )
    elif found.is_running:
        yield f"the host still runs {other}: stop the service there when the cluster can spare {other}"


def _unknown_files(goal: Goal, server: Server, found: Found, ledger: Ledger) -> Iterator[str]:
    wanted = goal.servers[server]
    unknown = [
        describe_file(path, found.setup, wanted)
        for path, text in found.setup.files.items()
        if text != wanted.files[path] and not ledger.knows(text) and path not in wanted.own_paths
    ]
    if unknown and server.host not in goal.overwrite:
        yield (
            f"this directory has never had the host's {', '.join(unknown)}. If another copy of the directory is "
            "newer, pull its commits or use that copy. Otherwise copy the host's file into this directory, or let the "
            f"run replace the host's file with --overwrite {server.host}"
        )


def _unfit_authorities(goal: Goal, server: Server, found: Found) -> Iterator[str]:
    installed = found.setup.authorities
    wanted = goal.servers[server].authorities
    if not installed:
        return

    signer = installed[0]
    returning = [authority for authority in wanted if authority not in installed or signer not in wanted]
    if any(_was_replaced(goal, authority, wanted, by=signer) for authority in returning):
        yield "its new ca.pem would bring back a CA that a rotation has replaced: use the newest copy of the directory"
    elif found.is_running and not (signer in wanted and wanted[0] in installed):
        yield (
            "its ca.pem is more than one stage of a rotation behind, so servers with the old and the new files would "
            "reject each other. Stop the service of each server that gets this message, and repeat the command. If "
            "most servers get this message, the cluster is down until the command has started them again"
        )


def _was_replaced(goal: Goal, authority: Authority, wanted: Sequence[Authority], *, by: Authority) -> bool:
    """The directory knows the order within its own rotation. Of any other, it can only compare the dates."""
    if by.digest in goal.retiring_authorities or authority.begins_at is None or by.begins_at is None:
        return False
    is_own_rotation = by in wanted and authority.digest in goal.retiring_authorities
    return is_own_rotation or authority.begins_at <= by.begins_at


def _missing_data(plan: Plan, server: Server, found: Found) -> Iterator[str]:
    goal = plan.goal
    yield from disks.wrong_directories(goal, server, found)
    if server.id in plan.ids_with_data and server.host not in goal.empty_disk:
        for loss in disks.losses(server, goal.servers[server], plan.facts):
            yield f"{loss}. If that data is lost for good, give --empty-disk {server.host}"

    # A copy of a running broker's disk lacks its latest records, but has the directory id that vouches for them.
    for old in plan.retirements:
        runs_there = plan.facts.found[old].is_running and plan.facts.found[old].setup.id == server.id
        if runs_there and found.has_data and not found.is_running:
            yield (
                f"it has data here, but still runs on {old.host}: stop its service on {old.host}, and then copy its "
                f"data to {server.host} again"
            )


def _voting_without_disk(plan: Plan, server: Server, found: Found) -> Iterator[str]:
    """New voters restart without a gate. That is wrong for a process that still votes with its open files."""
    voter = None if plan.facts.quorum is None else plan.facts.quorum.voters.get(server.id)
    still_votes = found.is_running and voter is not None and voter.is_fetching
    if still_votes and server in plan.new_voters and server in plan.switches:
        yield (
            "it still votes, although its data directory is gone or hidden: put the data directory back, or stop "
            "the service when the quorum can spare this voter"
        )


def _unknown_brokers(plan: Plan) -> Iterator[str]:
    quorum = plan.facts.quorum
    if quorum is not None and plan.changes_trust and plan.goal.retiring_authorities:
        for broker_id in filter(quorum.is_serving, plan.unlisted_broker_ids):
            yield (
                f"broker {broker_id} runs, but this directory lacks it, so it would miss the change of CAs: use the "
                f"newest copy of the directory, or decommission that broker. `yakt broker show {broker_id}` shows its "
                "host"
            )


def _unknown_voters(plan: Plan) -> Iterator[str]:
    if plan.facts.quorum is not None:
        known = {node.id for node in plan.goal.nodes} | plan.goal.removed_ids
        for voter_id in sorted(plan.facts.quorum.voters.keys() - known):
            yield (
                f"the quorum has the voter {voter_id}, which this directory lacks: use the newest copy of the "
                "directory. `yakt quorum show` shows the voter's host"
            )


def _conflicts(plan: Plan) -> Iterator[str]:
    for node, report in plan.facts.conflicts.items():
        yield f"{node}: it reports logs that contradict one another, which you must resolve first: {report}"


def _no_way_to_a_quorum(plan: Plan) -> Iterator[str]:
    facts = plan.facts
    if facts.quorum is not None or any(node.host in facts.unreachable for node in plan.goal.nodes):
        return
    hosts = ", ".join(node.host for node in plan.goal.nodes)
    left_out = ", ".join(node.host for node in plan.goal.nodes if node in plan.left_out)
    has_log = any(facts.found[node].has_data for node in plan.nodes)

    if plan.is_new_cluster and left_out:
        yield f"{left_out}: no other host has data, and a new cluster needs all its nodes: do not leave these hosts out"
    elif not plan.is_new_cluster and not has_log and not left_out:
        yield (
            f"{hosts}: the cluster has had data, but none of these nodes has its log. Mount their disks, or, if "
            "the disks are lost, restore the cluster (docs/backups.md)"
        )
    elif all(node in facts.closed_ports for node in plan.nodes) and plan.nodes:
        for node in plan.nodes:
            yield (
                f"{node}: it runs, but this machine cannot connect to {facts.closed_ports[node]}. The cluster may be "
                "healthy, so leave the node running. Open that port for this machine, or run the command on a machine "
                "that reaches the port. If the node does not listen there, `journalctl -u yakt` on its host tells why"
            )
    elif all(facts.found[node].is_running for node in plan.nodes):
        yield (
            f"{hosts}: all these nodes run, but the quorum does not answer, so no restart is known to be safe: "
            f"{facts.why_no_quorum}. If the certificates have expired, or wrong files keep the quorum from working, "
            "stop the services of all brokers and then of all nodes, and repeat the command"
        )
