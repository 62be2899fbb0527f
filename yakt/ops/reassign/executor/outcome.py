"""Checks after the last move whether the plan's goals were reached. The cluster may have changed since it was made."""

from collections import Counter

import trio

from yakt.metadata.answers import Pairs, Row
from yakt.ops.brokers.admin import Admin, Failure, Metadata, PartitionName, PartitionState, not_needed
from yakt.ops.brokers.model import some_partitions, undescribed
from yakt.ops.reassign.executor.handovers import Handovers
from yakt.ops.reassign.executor.refusals import misplaced_replicas, named_replicas
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.executor.rounds import ROUND_S
from yakt.ops.reassign.executor.schedule import SETTLE_S
from yakt.ops.reassign.model import Plan
from yakt.ops.reassign.topic_patterns import matching_names


async def check_goals(admin: Admin, plan: Plan, report: Report, handovers: Handovers) -> bool:
    """Print a row for each drained or demoted broker. Returns whether all goals were reached."""
    results = [
        await _check_directories(admin, plan, report),
        await _check_demoted(admin, plan, report, handovers),
        await _check_drained(admin, plan, report),
    ]
    return all(results)


def replica_counts(metadata: Metadata) -> Counter[int]:
    """The number of replicas by broker id."""
    partitions = (partition for topic in metadata.topics.values() for partition in topic.partitions.values())
    return Counter(broker for partition in partitions for broker in partition.replicas)


async def _check_directories(admin: Admin, plan: Plan, report: Report) -> bool:
    if not (wanted := named_replicas(plan.entries)):
        return True
    faults = list(misplaced_replicas(plan.entries, await admin.describe_log_dirs(wanted)))
    report.warnings(faults)
    return not faults


async def _check_demoted(admin: Admin, plan: Plan, report: Report, handovers: Handovers) -> bool:
    """Elect the preferred leader wherever a demoted broker leads in its place, and count what is left.

    The controller declines that election if it has demoted the preferred leader itself. It gives the same answer if the
    election has already happened, so the answer counts only once the metadata has had time to catch up.
    """
    if not plan.demote:
        return True
    deadline = trio.current_time() + SETTLE_S
    declined: set[PartitionName] = set()
    held: dict[PartitionName, str] = {}
    while True:
        led = _led_by_demoted(plan, await admin.metadata())
        successors = {name: set(one.isr).difference(plan.demote) for name, one in led.items()}
        electable = [name for name, one in led.items() if one.replicas[0] in successors[name]]
        if not electable or trio.current_time() >= deadline:
            break
        held = await handovers.check_elections({name: led[name] for name in electable})
        declined = not_needed(await admin.elect_preferred(name for name in electable if name not in held))
        deadline = max(deadline, handovers.election_progress_at + SETTLE_S)
        await trio.sleep(ROUND_S)
    also_demoted = {led[name].replicas[0] for name in declined.intersection(electable)}
    successors = {name: others - also_demoted for name, others in successors.items()}
    for broker in plan.demote:
        own = sorted(name for name, one in led.items() if one.leader == broker)
        if behind := [name for name in own if name in held]:
            message = f"still leads {some_partitions(behind)}, where the next leader has not caught up: run apply again"
        elif avoidable := [name for name in own if successors[name]]:
            message = f"still leads {some_partitions(avoidable)}, which another replica could lead: create another plan"
            if also_demoted:
                message += f" with --demote {','.join(map(str, sorted({*plan.demote, *also_demoted})))}"
        elif own:
            message = f"still leads {some_partitions(own)}, where only demoted brokers are in sync"
        else:
            message = "leads no partition" + " of the selected topics" * bool(plan.demote_topics)
        report.rows([Row("demoted", {"id": broker, "leads": len(own), "msg": f"broker {broker} {message}"})])
    return not any(successors.values())


def _led_by_demoted(plan: Plan, metadata: Metadata) -> dict[PartitionName, PartitionState]:
    selected = matching_names(metadata.topics, plan.demote_topics or ("*",))
    return {
        (name, number): partition
        for name, topic in metadata.topics.items()
        if name in selected
        for number, partition in topic.partitions.items()
        if partition.leader in plan.demote
    }


async def _check_drained(admin: Admin, plan: Plan, report: Report) -> bool:
    """Count the replicas of the drained brokers in all topics, including hidden ones and newer ones than the plan."""
    if not plan.drain:
        return True
    quorum = await admin.describe_quorum()
    voters = [] if quorum is None or isinstance(quorum, Failure) else [one.replica_id for one in quorum.current_voters]
    stored = await admin.describe_log_dirs(dict.fromkeys(plan.drain))
    metadata = await admin.metadata()
    counts = replica_counts(metadata)
    for broker in plan.drain:
        directories = stored[broker]
        hidden = 0 if isinstance(directories, Failure) else len(undescribed(directories, metadata.topics))
        counts[broker] += hidden
        if hidden:
            message = (
                "is not empty: it stores topics that the cluster does not describe; unless they were just deleted, "
                "create another plan as a user who may describe all topics"
            )
        elif counts[broker]:
            message = (
                "is not empty: entries were skipped, the plan left topics out, or new partitions were placed there; "
                "set its cordoned.log.dirs to * to keep new ones away, and create another plan"
            )
        elif broker in voters:
            message = (
                "is empty, but it is also a voter of the controller quorum: the node must stay, or leave the quorum "
                "first" + ", after another voter has been added" * (len(voters) == 1)
            )
        elif isinstance(quorum, Failure):
            message = (
                f"is empty, but may also be a controller, because DescribeQuorum has failed with {quorum}: run apply "
                "again, or check its process.roles, before you stop it"
            )
        else:
            message = "is empty, and can be stopped and unregistered"
            if isinstance(directories, Failure):
                message += ", provided that this user may describe all topics: its disks could not be asked"
        voter: Pairs = {"voter": True} if broker in voters else {}
        pairs: Pairs = {"id": broker, "replicas": counts[broker], **voter, "msg": f"broker {broker} {message}"}
        report.rows([Row("drained", pairs)])
    return not any(counts[broker] for broker in plan.drain)
