"""Which records the brokers would delete with their new files, and which of those edits are probably slips. Pure.

`yakt.metadata.retention` decides what a change loses. This module finds the values that it compares: a broker's file,
unless a default that is stored in the metadata log overrides it.

An edit that shortens a retention must still run unattended. So only these count as slips:

- a retention that falls below one hour or 1 MiB, which is what a wrong unit does;
- a loss that has no new line, because the old one has vanished or is misspelt;
- a cleanup policy that removes more.
"""

from collections.abc import Iterator, Mapping

from yakt.metadata import retention
from yakt.metadata.errors import nearest
from yakt.metadata.retention import PROPERTIES_OF, RULES, TOPIC_POLICY, Loss, Values
from yakt.ops.apply.checks.harm import Harm, Slip
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan
from yakt.ops.directory.installation import NODE

SETTINGS = tuple(name for names in PROPERTIES_OF.values() for name in names)
"""The names that `--accept` takes for these slips."""
_LEAST_PLAUSIBLE = {
    "retention.ms": 3_600_000,
    "retention.bytes": 1 << 20,
    "delete.retention.ms": 3_600_000,
    "offsets.retention.minutes": 60,
}
_SLIP_FACTOR = 10
"""A retention that is already that low may fall by less than this. A wrong unit is a factor of 24 or more."""


def harms(plan: Plan) -> Iterator[Harm]:
    """Each loss at a server that the run starts or restarts."""
    for server in plan.switches:
        if server.role == NODE:
            yield from _of_node(plan, server)
        elif _has_records(plan, server):
            yield from _of_broker(plan, server)
        elif _is_new(plan, server):
            yield from _of_new_broker(plan, server)


def overridden_files(plan: Plan) -> Iterator[Harm]:
    """The lines of the brokers' files that a stored default overrides, where the difference matters."""
    for broker in plan.brokers:
        yield from _ineffective_lines(plan, broker)
        if broker in plan.switches and _has_records(plan, broker):
            yield from _hidden_losses(plan, broker)


def announced_values(plan: Plan, broker: Server) -> Values:
    """The new value of each setting for which the plan names a loss at this broker, unless that value is unknown."""
    if broker not in plan.switches or not (_has_records(plan, broker) or _is_new(plan, broker)):
        return {}
    stored = _stored(plan, broker)
    after = retention.values_in_file(plan.goal.servers[broker].properties) | stored
    named = {loss.key for loss, _ in _losses(plan, broker, stored)}
    return {key: after[key] for key in named if retention.is_known(key, after[key])}


# --- brokers


def _is_new(plan: Plan, broker: Server) -> bool:
    return plan.own_setup(broker) is None and plan.former_setup(broker) is not None


def _has_records(plan: Plan, broker: Server) -> bool:
    """A broker that has lost its disk is still a replica, so it gets its records back, and can lead again."""
    if plan.facts.found[broker].has_partitions:
        return True
    gets_records_back = broker.id in plan.ids_with_data and bool(plan.switches[broker].new_directories)
    return gets_records_back and any(found.has_partitions for found in plan.facts.found.values())


def _of_broker(plan: Plan, broker: Server) -> Iterator[Harm]:
    wanted = plan.goal.servers[broker].properties
    for loss, former in _losses(plan, broker, _stored(plan, broker)):
        scope = "In topics without their own value" if loss.key in retention.TOPIC_KEYS else "From then on"
        text = f"{_name_of(loss, wanted, former)}: {loss.change}. {scope}, {loss.effect}"
        if plan.facts.stored is None and loss.key in retention.TOPIC_KEYS:
            text += ", unless a stored default overrides the file"

        reason = _why_slip(loss, former, wanted)
        names = (_name_of(loss, wanted, former), *PROPERTIES_OF[loss.key])
        yield Harm(broker, text, None if reason is None else Slip(reason, names))


def _of_new_broker(plan: Plan, broker: Server) -> Iterator[Harm]:
    """A new broker has nothing to lose yet, but no later run would see its file as a change."""
    wanted = plan.goal.servers[broker].properties
    for loss, _ in _losses(plan, broker, _stored(plan, broker)):
        yield Harm(
            broker,
            f"the new broker keeps less than another one, by {_name_of(loss, wanted)}: {loss.change}. Correct that "
            "setting before the broker gets partitions",
        )


def _losses(plan: Plan, broker: Server, stored: Values) -> list[tuple[Loss, Mapping[str, str]]]:
    """Each loss, with the properties of the file that has kept more. They are empty if that file is unknown."""
    wanted = plan.goal.servers[broker].properties
    after = {**retention.values_in_file(wanted), **stored}
    former = plan.former_setup(broker)

    found: dict[str, tuple[Loss, Mapping[str, str]]] = {}
    if former is None:
        # No file says by which values the records were kept. Kafka's default for the age is worth a line too.
        for loss in retention.losses_of_defaults(stored, after):
            if loss.key == "retention.ms" or _deciding_property(loss.key, wanted) is not None:
                found[loss.key] = (loss, {})

    # The broker may have been restarted with its own file, however that has got there.
    for setup in filter(None, (former, plan.own_setup(broker))):
        before = {**retention.values_in_file(setup.properties), **stored}
        found |= {loss.key: (loss, setup.properties) for loss in retention.losses_of_defaults(before, after)}
    return list(found.values())


def _stored(plan: Plan, broker: Server) -> dict[str, str]:
    """The stored defaults that override this broker's file, as far as they are known."""
    stored = plan.facts.stored
    configs = {} if stored is None else {**stored.of_all_brokers, **stored.of_broker.get(broker.id, {})}
    return {key: configs[names[0]] for key, names in PROPERTIES_OF.items() if names[0] in configs}


def _deciding_property(key: str, properties: Mapping[str, str]) -> str | None:
    """The line of a file that sets this value; None if it is left to Kafka's default."""
    return next((name for name in PROPERTIES_OF[key] if name in properties), None)


def _name_of(loss: Loss, wanted: Mapping[str, str], former: Mapping[str, str] | None = None) -> str:
    return (
        _deciding_property(loss.key, wanted) or _deciding_property(loss.key, former or {}) or PROPERTIES_OF[loss.key][0]
    )


# --- stored defaults that override a file


def _ineffective_lines(plan: Plan, broker: Server) -> Iterator[Harm]:
    """The advice raises the stored default. Deleting it would let every file count, also one that keeps less."""
    wanted = plan.goal.servers[broker].properties
    in_file = retention.values_in_file(wanted)
    own = {} if plan.facts.stored is None else plan.facts.stored.of_broker.get(broker.id, {})

    for loss in retention.losses_of_defaults(in_file, in_file | _stored(plan, broker)):
        name = _deciding_property(loss.key, wanted)
        if name is None or not loss.is_certain:
            continue
        stored_name = PROPERTIES_OF[loss.key][0]
        entity = f"broker/{broker.id}" if stored_name in own else "broker/"
        text = f"{name} has no effect, because the stored default of {entity} sets {loss.change}"
        if loss.key in RULES:
            text += f". To keep more, run `yakt config set {entity} {stored_name}={in_file[loss.key]}`"
        yield Harm(broker, text)


def _hidden_losses(plan: Plan, broker: Server) -> Iterator[Harm]:
    """A starting broker schedules its first deletion before it has applied the stored defaults."""
    wanted = plan.goal.servers[broker].properties
    stored = _stored(plan, broker)
    for loss, _ in _losses(plan, broker, {}):
        if loss.key in stored and loss.is_certain:
            yield Harm(
                broker,
                f"{_name_of(loss, wanted)}: {loss.change}, but a stored default overrides that. The file's value "
                "counts if that default is deleted, and can count while the broker starts",
            )


# --- slips


def _why_slip(loss: Loss, former: Mapping[str, str], wanted: Mapping[str, str]) -> str | None:
    old_name = _deciding_property(loss.key, former)
    new_name = _deciding_property(loss.key, wanted)

    # Whoever replaces hours by milliseconds has written a new line, and has therefore chosen the new value.
    has_new_line = new_name is not None and wanted[new_name] != former.get(new_name)
    if old_name is not None and old_name not in wanted and not has_new_line:
        misspelt = nearest(old_name, sorted(wanted.keys() - former.keys() - set(SETTINGS)))
        if misspelt:
            return f"The file has {misspelt[0]}, which Kafka ignores, instead of {old_name}: correct that name"
        return f"The line with {old_name} has vanished, or Kafka would no longer read it: put that line back"

    if loss.key == TOPIC_POLICY:
        return "Set cleanup.policy on the topics that need it instead" if loss.is_certain else None
    if _is_implausible(loss.key, former, wanted):
        return f"That is so little that the unit may be wrong: correct {new_name}"
    return None


def _is_implausible(key: str, former: Mapping[str, str], wanted: Mapping[str, str]) -> bool:
    least = _LEAST_PLAUSIBLE.get(key, 0)
    old = RULES[key].default.value_in(former)
    new = RULES[key].default.value_in(wanted)
    if new is None or not 0 <= new < least:
        return False
    is_small_step = old is not None and new < old < least and old < _SLIP_FACTOR * new
    return not is_small_step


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
