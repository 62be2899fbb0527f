"""Compares the brokers' files with the copy of them that the nodes have in `broker_properties`. Pure."""

from collections.abc import Iterator

from yakt.metadata import retention
from yakt.metadata.broker_properties import outdated_copies, parse_properties
from yakt.metadata.retention import PROPERTIES_OF
from yakt.ops.apply.checks.broker_values import name_of, wanted_properties
from yakt.ops.apply.checks.harm import Harm
from yakt.ops.apply.plan import Plan


def warnings(plan: Plan) -> Iterator[Harm]:
    """The nodes that believe in a shorter retention than a broker's file has."""
    files = [retention.values_in_file(wanted_properties(plan, broker)) for broker in plan.goal.brokers]
    for node in plan.nodes:
        config = plan.goal.servers[node].config
        copy = {} if config is None else parse_properties(config.controller.broker_properties)
        for in_file in files:
            for loss in outdated_copies(copy, in_file):
                yield Harm(
                    node,
                    f"{name_of(loss, copy)} in broker_properties says {loss.change}, which a broker's file has. So "
                    "policies can allow a change that deletes records: in node.toml, replace that entry by "
                    f'"{PROPERTIES_OF[loss.key][0]}={in_file[loss.key]}"',
                )
