"""Which records a broker would delete because its stored defaults do not fit its file. Pure.

A starting broker validates its dynamic configs against its file. If one of them fails, the broker applies none, and
keeps records only by its file. The rules are those that the controller uses, from `yakt.metadata.broker_configs`.
"""

from collections.abc import Iterator, Mapping

from yakt.metadata import broker_configs, retention
from yakt.metadata.retention import PROPERTIES_OF
from yakt.ops.apply.checks import providers
from yakt.ops.apply.checks.broker_values import has_records, stored_configs, stored_values, wanted_properties
from yakt.ops.apply.checks.harm import Harm, Slip
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan


def harms(plan: Plan) -> Iterator[Harm]:
    """Each such loss at a broker that the run starts or restarts. It is a slip only if this run's edit causes it."""
    for broker in plan.brokers:
        if broker in plan.switches and has_records(plan, broker):
            yield from _of_broker(plan, broker)


def _of_broker(plan: Plan, broker: Server) -> Iterator[Harm]:
    configs = stored_configs(plan, broker)
    wanted = wanted_properties(plan, broker)
    misfits = _misfits(wanted, configs)
    if not misfits:
        return

    installed = plan.own_setup(broker) or plan.former_setup(broker)
    former = wanted if installed is None else providers.resolved(installed)
    has_new_misfit = not misfits <= _misfits(former, configs)
    in_file = retention.values_in_file(wanted)
    lowered = {loss.key for loss in retention.losses_of_defaults(retention.values_in_file(former), in_file)}

    stored = stored_values(plan, broker)
    for loss in retention.losses_of_defaults(in_file | stored, in_file):
        names = PROPERTIES_OF[loss.key]
        text = (
            f"{names[0]}: {loss.change}, because a starting broker can ignore all stored defaults if one does not fit "
            f"its file ({'; '.join(sorted(misfits))}). In topics without their own value, {loss.effect}"
        )
        remedy = f"Make the file fit, or write {names[0]}={stored[loss.key]} into it"
        if loss.is_certain and (has_new_misfit or loss.key in lowered):
            yield Harm(broker, text, Slip(remedy, names))
        else:
            yield Harm(broker, f"{text}. {remedy}")


def _misfits(properties: Mapping[str, str], configs: Mapping[str, str]) -> set[str]:
    """The rules that the stored configs break with this file."""
    in_ms = {retention.RETENTION_MS.key: retention.values_in_file(properties)["retention.ms"]}
    conflicts = broker_configs.conflicts({**properties, **in_ms, **configs})
    broken = {conflict.why for conflict in conflicts if conflict.key in configs or conflict.other_key in configs}

    for name in configs:
        in_file = _pool_size(properties, name)
        size = None if in_file is None else broker_configs.number(configs, name)
        if in_file is not None and size is not None and not broker_configs.can_resize(in_file, size):
            broken.add(f"the stored {name}={size} must be between half and double the file's size")
    return broken


def _pool_size(properties: Mapping[str, str], name: str) -> int | None:
    """None if the size is unknown, or if this config is not that of a thread pool."""
    key, _ = broker_configs.find_key(name)
    if key is None or key.threads is None:
        return None
    line = next((line for line in broker_configs.pool_size_keys(name) if line in properties), None)
    return key.threads if line is None else broker_configs.number(properties, line)
