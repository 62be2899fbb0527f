"""Which brokers `retention_guard` has objected to, and what the user is told about them. Pure."""

from collections.abc import Iterator, Mapping

from yakt.metadata.retention import PROPERTIES_OF
from yakt.ops.apply.facts import Found, Service
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.plan import Plan
from yakt.ops.directory.ledger import Ledger

_PROCEDURE = "docs/shortened-retention.md#get-the-records-back"


def is_held(broker: Server, found: Found) -> bool:
    """Whether the host says that a run from any copy has stopped this broker, and that none has started it since.

    The host from which a broker has moved away has the same mark, but no longer has the broker's key.
    """
    is_installed = found.setup.id == broker.id and broker.role.key(broker.id) in found.setup.files
    return found.service == Service.RETIRED and is_installed


def findings_of(broker: Server, ledger: Ledger) -> Mapping[str, str]:
    """The losses that this copy has seen at the broker, in words."""
    start = ledger.unverified.get(str(broker.id))
    return {} if start is None else start.findings


def unaccepted(goal: Goal, findings: Mapping[str, str]) -> list[str]:
    """The settings that `--accept` would have to name."""
    found = [names for key, names in PROPERTIES_OF.items() if key in findings]
    return [names[0] for names in found if goal.accept.isdisjoint(names)]


def plan_lines(plan: Plan, ledger: Ledger) -> Iterator[str]:
    """The lines about the brokers that have kept too little in an earlier run, even if this run accepts that."""
    for broker in plan.goal.brokers:
        found = plan.facts.found.get(broker, Found())
        if findings := findings_of(broker, ledger):
            history = f"an earlier run has found that {'; '.join(findings.values())}"
        elif is_held(broker, found):
            history = "an earlier run has stopped it, because it kept less than that run's plan had announced"
        else:
            continue

        if found.is_running:
            yield f"{broker}: {history}. The broker is running, so this run asks it again"
        else:
            yield (
                f"{broker}: {history}. Unless it starts with empty disks, the other replicas will delete what it has "
                f"deleted: see {_PROCEDURE}"
            )


def unasked_brokers(goal: Goal, ledger: Ledger) -> Iterator[str]:
    """The warnings of a run that ends early."""
    for broker in goal.brokers:
        if str(broker.id) in ledger.unverified and not findings_of(broker, ledger):
            yield f"{broker}: the run has not seen with which retentions it starts. The next run asks that broker"


def how_to_stop(broker: Server) -> str:
    """The advice for a broker that the run leaves running. The mark tells all copies why the service is disabled."""
    role = broker.role
    return f"run `sudo touch {role.retired_mark}; sudo {role.disable}` on {broker.host} now"


def message(goal: Goal, broker: Server, findings: Mapping[str, str], state: str) -> str:
    """The loss, the broker's state and the whole remedy. `findings` is empty if only the host's mark is known."""
    losses = "; ".join(findings.values()) or "a run from another copy of the directory has stopped it for that reason"
    settings = ",".join(unaccepted(goal, findings)) or "and the shorter setting, such as log.retention.ms,"
    directories = " and ".join(goal.servers[broker].directories)
    return (
        f"{broker}: it keeps less than the plan has announced: {losses}. {state}.\n"
        "It may already have deleted such records in topics without their own value. The other replicas keep them "
        "until a broker with that value leads. To get them back:\n"
        "1. Correct the cause on all hosts. Look at the service's --override options and environment, at config "
        "providers, and in the broker's log for stored defaults that it has rejected, or that were deleted earlier.\n"
        "2. Check that `yakt partition list --leaderless` lists nothing. Otherwise this broker may have the only "
        f"copy of a partition: leave its data in place, and see {_PROCEDURE}.\n"
        f"3. On {broker.host}, move everything out of {directories}.\n"
        f"4. Repeat the command with --empty-disk {broker.host}. The broker then copies all records again.\n"
        f"If you mean the new value, repeat the command with --accept {settings} instead."
    )


def unconfirmed_edit(goal: Goal, broker: Server, findings: Mapping[str, str]) -> str:
    """Why the run does not restart a broker whose unread files keep less than any broker is known to keep."""
    return (
        f"{broker}: the run has not restarted it, because a restart can delete records: {'; '.join(findings.values())}."
        " The plan has not announced that, and no other broker is known to run with the new value. Either somebody "
        "has copied that value to the host by hand, or the service has lost an --override that kept more. If you mean "
        f"the new value, repeat the command with --accept {','.join(unaccepted(goal, findings))}. Otherwise, write "
        "the present value into the broker's files in the directory, and repeat the command."
    )
