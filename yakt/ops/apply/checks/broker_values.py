"""The values by which a broker keeps records before and after a run. Pure.

They are those of its file, unless a default that is stored in the metadata log overrides the file.
"""

from collections.abc import Mapping

from yakt.metadata import retention
from yakt.metadata.retention import PROPERTIES_OF, Loss, Values
from yakt.ops.apply.checks import providers
from yakt.ops.apply.goal import Server
from yakt.ops.apply.plan import Plan


def wanted_properties(plan: Plan, broker: Server) -> dict[str, str]:
    """The broker's properties after the run. If the host keeps its version of a provider's file, that one counts."""
    return providers.resolved(plan.resulting_setup(broker))


def stored_configs(plan: Plan, broker: Server) -> dict[str, str]:
    """All dynamic configs that apply to this broker, as far as they are known."""
    stored = plan.facts.stored
    return {} if stored is None else {**stored.of_all_brokers, **stored.of_broker.get(broker.id, {})}


def has_records(plan: Plan, broker: Server) -> bool:
    """A broker that has lost its disk is still a replica, so it gets its records back, and can lead again."""
    if plan.facts.found[broker].has_partitions:
        return True
    gets_records_back = broker.id in plan.ids_with_data and bool(plan.switches[broker].new_directories)
    return gets_records_back and any(found.has_partitions for found in plan.facts.found.values())


def losses_by_file(plan: Plan, broker: Server, stored: Values) -> list[tuple[Loss, Mapping[str, str]]]:
    """Each loss, with the properties of the file that has kept more. They are empty if that file is unknown."""
    wanted = wanted_properties(plan, broker)
    after = {**retention.values_in_file(wanted), **stored}
    former = plan.former_setup(broker)

    found: dict[str, tuple[Loss, Mapping[str, str]]] = {}
    if former is None:
        # No file says by which values the records were kept. Kafka's default for the age is worth a line too.
        for loss in retention.losses_of_defaults(stored, after):
            if loss.key == "retention.ms" or deciding_property(loss.key, wanted) is not None:
                found[loss.key] = (loss, {})

    # The broker may have been restarted with its own file, however that has got there.
    for setup in filter(None, (former, plan.own_setup(broker))):
        properties = providers.resolved(setup)
        before = {**retention.values_in_file(properties), **stored}
        found |= {loss.key: (loss, properties) for loss in retention.losses_of_defaults(before, after)}
    return list(found.values())


def stored_values(plan: Plan, broker: Server) -> dict[str, str]:
    """The stored defaults that override this broker's file, as far as they are known."""
    configs = stored_configs(plan, broker)
    return {key: configs[names[0]] for key, names in PROPERTIES_OF.items() if names[0] in configs}


def deciding_property(key: str, properties: Mapping[str, str]) -> str | None:
    """The line of a file that sets this value; None if it is left to Kafka's default."""
    return next((name for name in PROPERTIES_OF[key] if name in properties), None)


def name_of(loss: Loss, wanted: Mapping[str, str], former: Mapping[str, str] | None = None) -> str:
    """The property by which the user knows this loss."""
    return (
        deciding_property(loss.key, wanted) or deciding_property(loss.key, former or {}) or PROPERTIES_OF[loss.key][0]
    )
