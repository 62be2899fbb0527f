"""Which records the brokers would delete with their new files, and which of those edits are probably slips. Pure.

`yakt.metadata.retention` decides what a change loses. `broker_values` finds the values that it compares, and `slips`
says which losses are probably not intended.
"""

from collections.abc import Iterator

from yakt.metadata import retention
from yakt.metadata.retention import PROPERTIES_OF, TOPIC_POLICY, Values
from yakt.ops.apply.checks import voided_defaults
from yakt.ops.apply.checks.broker_values import has_records, losses_by_file, name_of, stored_values, wanted_properties
from yakt.ops.apply.checks.harm import Harm, Slip
from yakt.ops.apply.checks.slips import why_slip
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan
from yakt.ops.directory.installation import NODE

SETTINGS = tuple(retention.KEY_OF)
"""The names that `--accept` takes for these slips."""


def harms(plan: Plan) -> Iterator[Harm]:
    """Each loss at a server that the run starts or restarts."""
    for server in plan.switches:
        if server.role == NODE:
            yield from _of_node(plan, server)
        elif has_records(plan, server):
            yield from _of_broker(plan, server)
        elif _is_new(plan, server):
            yield from _of_new_broker(plan, server)
    yield from voided_defaults.harms(plan)


def announced_values(plan: Plan, broker: Server) -> Values:
    """The new value of each setting for which the plan names a loss at this broker, unless that value is unknown."""
    if broker not in plan.switches or not (has_records(plan, broker) or _is_new(plan, broker)):
        return {}
    stored = stored_values(plan, broker)
    after = retention.values_in_file(wanted_properties(plan, broker)) | stored
    named = {loss.key for loss, _ in losses_by_file(plan, broker, stored)}
    return {key: after[key] for key in named if retention.is_known(key, after[key])}


# --- brokers


def _is_new(plan: Plan, broker: Server) -> bool:
    return plan.own_setup(broker) is None and plan.former_setup(broker) is not None


def _of_broker(plan: Plan, broker: Server) -> Iterator[Harm]:
    wanted = wanted_properties(plan, broker)
    for loss, former in losses_by_file(plan, broker, stored_values(plan, broker)):
        scope = "In topics without their own value" if loss.key in retention.TOPIC_KEYS else "From then on"
        text = f"{name_of(loss, wanted, former)}: {loss.change}. {scope}, {loss.effect}"
        if plan.facts.stored is None and loss.key in retention.TOPIC_KEYS:
            text += ", unless a stored default overrides the file"

        # A provider may have given the same value before, from a file that the run does not have.
        name = name_of(loss, wanted)
        is_provided = wanted.get(name) != plan.goal.servers[broker].properties.get(name)
        reason = None if is_provided and not loss.is_certain else why_slip(loss, former, wanted)
        names = (name_of(loss, wanted, former), *PROPERTIES_OF[loss.key])
        yield Harm(broker, text, None if reason is None else Slip(reason, names))


def _of_new_broker(plan: Plan, broker: Server) -> Iterator[Harm]:
    """A new broker has nothing to lose yet, but no later run would see its file as a change."""
    wanted = wanted_properties(plan, broker)
    for loss, _ in losses_by_file(plan, broker, stored_values(plan, broker)):
        yield Harm(
            broker,
            f"the new broker keeps less than another one, by {name_of(loss, wanted)}: {loss.change}. Correct that "
            "setting before the broker gets partitions",
        )


# --- nodes


def _of_node(plan: Plan, node: Server) -> Iterator[Harm]:
    """The metadata log's retention limits the history. The present metadata is never deleted, so no slip is refused."""
    installed = plan.facts.found[node].setup.config
    wanted = plan.goal.servers[node].config
    if installed is None or wanted is None:
        return

    before = {TOPIC_POLICY: "delete", "retention.ms": str(installed.log.retention_ms)}
    after = {TOPIC_POLICY: "delete", "retention.ms": str(wanted.log.retention_ms)}
    for values, config in ((before, installed), (after, wanted)):
        if config.log.retention_bytes is not None:  # The default depends on the cluster's size.
            values["retention.bytes"] = str(config.log.retention_bytes)
    for loss in retention.losses(before, after):
        setting = loss.key.replace(".", "_")
        yield Harm(node, f"{setting} in [log]: {loss.change}. The node deletes the metadata's history beyond that")
