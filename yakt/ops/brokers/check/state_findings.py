"""What CHECK says about servers that disagree on stored configs. Pure.

Nothing tells which side is right: most brokers can share a leftover, and so can a controller of Kafka's. The commands
therefore set a value under which no server deletes more than it does now. Setting a config replaces its leftovers.
If a broker's default is unknown, the commands set the retention to -1. No reassignment is printed while the finding
lasts.
"""

from collections import defaultdict
from collections.abc import Iterator

from yakt.metadata.entities import Entity
from yakt.metadata.findings import Finding, Risk
from yakt.metadata.printable import printable
from yakt.metadata.retention import CLEANUP_POLICY, PROPERTIES_OF, RETENTION_BYTES, RETENTION_MS, parse_limit
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.ops.brokers.defaults import Value, effective_values, safest_value
from yakt.ops.brokers.description import CONTROLLER, MISSING, Difference, Inspection
from yakt.queries.check.advice import ALL_BROKERS, may_store_default, set_config
from yakt.queries.check.facts import Facts
from yakt.queries.check.retention_reset import exposed_retentions

_UNLIMITED = {RETENTION_MS.key: -1, RETENTION_BYTES.key: -1}


def findings(inspection: Inspection, facts: Facts, named_max: int) -> Iterator[Finding]:
    """The finding has details and commands for up to `named_max` topics."""
    entities = list(dict.fromkeys(map(_entity, inspection.differences)))
    if not entities:
        return
    named = set(entities[:named_max])
    shown = [difference for difference in inspection.differences if _entity(difference) in named]

    commands = []
    for difference in shown:
        if (value := _safe_value(difference, inspection, facts)) is not None:
            commands.append(set_config(facts, _entity(difference), difference.key, value))
    advice = []
    if commands:
        advice.append(
            "Run the commands now, and check again. They set the values that keep the most records, which can take "
            "more disk space."
        )
    advice.append(
        "Neither deleting such a config nor restarting the broker helps. For a difference that has no command, or "
        "that stays, follow docs/leftovers.md."
    )

    details = " ".join(_describe(difference, named_max) for difference in shown)
    yield Finding(
        Risk.BROKER_STATE_DIFFERS,
        "Servers that have replayed the same metadata log disagree on which records to keep.",
        f"{details} A broker can delete records by a config that was deleted long ago.",
        " ".join(advice),
        commands,
        len(entities),
        [entity.name or "broker/" for entity in entities],
    )


def _entity(difference: Difference) -> Entity:
    kind, name = difference.resource
    return Entity("topic", name) if kind == TOPIC_CONFIG else ALL_BROKERS


def _safe_value(difference: Difference, inspection: Inspection, facts: Facts) -> Value | None:
    """The value that keeps all records that any server keeps, if one is known and may be stored."""
    is_default = _entity(difference) == ALL_BROKERS
    if not is_default and difference.key not in PROPERTIES_OF:
        return None
    name = difference.key if is_default else PROPERTIES_OF[difference.key][0]
    defaults = {_default_in_force(inspection, broker_id, name) for broker_id in facts.brokers}

    if is_default:
        # `broker_defaults_differ` has the commands if the brokers differ from one another. If they all have the same
        # leftover, it hides the default that they would have without it.
        is_shared = len(defaults) == 1
        return _UNLIMITED.get(name) if is_shared and may_store_default(facts, name) else None

    # A broker that is down, or that may have forgotten its retention, can keep more than any that has answered.
    if None in defaults or (name == RETENTION_MS.key and exposed_retentions(facts)):
        return _UNLIMITED.get(name)

    candidates = {value for value in difference.values.values() if value is not None}
    if None in difference.values.values():
        candidates.update(map(str, defaults))
    if name != CLEANUP_POLICY and None in map(parse_limit, candidates):
        return _UNLIMITED.get(name)
    safest = safest_value(name, candidates)
    return safest if isinstance(safest, int) or safest in ("delete", "compact") else None


def _default_in_force(inspection: Inspection, broker_id: int, name: str) -> Value | None:
    configs = inspection.configs.get(broker_id, {})
    return effective_values({key: config.value for key, config in configs.items()}).get(name)


def _describe(difference: Difference, named_max: int) -> str:
    holders = defaultdict(list)
    for server, value in sorted(difference.values.items()):
        holders[value].append(server)
    topic = difference.resource[1]
    if difference.key == MISSING:
        lacking = [server for value, servers in holders.items() if value is not None for server in servers]
        return printable(f"Topic {topic} is missing on {_servers(lacking, named_max)}.")

    clauses = []
    for value, servers in holders.items():
        clauses.append(f"{'not set' if value is None else value or 'empty'} on {_servers(servers, named_max)}")
    subject = f"{difference.key} of topic {topic}" if topic else f"The stored default {difference.key}"
    return printable(f"{subject} is {'; '.join(clauses)}.")


def _servers(servers: list[int], named_max: int) -> str:
    brokers = [str(server) for server in servers if server != CONTROLLER]
    parts = ["the active controller"] if CONTROLLER in servers else []
    if brokers:
        parts.append(f"{'broker' if len(brokers) == 1 else 'brokers'} {', '.join(brokers[:named_max])}")
    if len(brokers) > named_max:
        parts.append(f"{len(brokers) - named_max} more")
    return " and ".join(parts)
