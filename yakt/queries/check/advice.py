"""Writes the commands that findings advise: YAKt's at a node, and those of Kafka's tools for any other source."""

from collections.abc import Mapping, Sequence

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.state import State
from yakt.metadata.entities import Entity
from yakt.metadata.findings import Risk
from yakt.metadata.printable import as_word
from yakt.metadata.retention import RETENTION_MS
from yakt.metadata.rows import PROTOCOLS
from yakt.queries.check.facts import Facts
from yakt.quoting import shell_word

ALL_BROKERS = Entity("broker", "")
THROTTLE = "50MiB"
_SOME_BROKER = "--bootstrap-server BROKER"
"""At a terminal, the client replaces this with its own options."""
STORED_DEFAULTS_PAGE = "docs/check.md#stored-defaults-before-kafka-39"
NO_STORED_DEFAULTS = (
    "A broker may be older than Kafka 3.9, where changing a default with kafka-configs.sh can delete records. "
    f"{STORED_DEFAULTS_PAGE} says how to change a default safely."
)


def may_store_default(facts: Facts, key: str) -> bool:
    """Whether a command may set this config of brokers. `retention_reset` explains the danger."""
    return key == RETENTION_MS.key or facts.has_only_new_brokers


def set_config(facts: Facts, entity: Entity, key: str, value: int | str) -> str:
    """The command that sets a config of a topic, of a broker, or of `ALL_BROKERS`.

    No finding builds such a command in another way. For a config of brokers, ask `may_store_default` first.
    """
    if entity.kind != "topic" and not may_store_default(facts, key):
        raise ValueError(f"storing a default of {key} can delete records in this cluster")
    if facts.is_at_node:
        return f"CONFIG SET {as_word(f'{entity.kind}/{entity.name}')} {key}={value}"
    which = f"--entity-name {shell_word(entity.name)}" if entity.name else "--entity-default"
    config = shell_word(f"{key}={value}")
    return f"kafka-configs.sh {_SOME_BROKER} --alter --entity-type {entity.kind}s {which} --add-config {config}"


def changes_min_isr(command: str) -> bool:
    """Whether this is a command of `set_config` for min.insync.replicas."""
    return f" {MIN_INSYNC_REPLICAS}=" in command


def set_features(facts: Facts, levels: Mapping[str, int]) -> str:
    """The command that raises these features together."""
    pairs = [f"{name}={level}" for name, level in levels.items()]
    if facts.is_at_node:
        return f"FEATURE SET {' '.join(pairs)}"
    return f"kafka-features.sh {_SOME_BROKER} upgrade --feature {' --feature '.join(pairs)}"


def needs_command_config(state: State, facts: Facts) -> bool:
    """Whether the commands of `reassign` may meet a listener with TLS or SASL."""
    for broker in state.brokers.rows():
        # A node tells the command each broker's first listener. Otherwise, the user can name any.
        listeners = broker.end_points[:1] if facts.is_at_node else broker.end_points
        if any(listener.security_protocol != PROTOCOLS.index("PLAINTEXT") for listener in listeners):
            return True
    return False


def reassign(facts: Facts, risk: Risk, goal: str, topics: Sequence[str]) -> list[str]:
    """The commands that plan and apply a goal. The number keeps the plan's name apart from that of an earlier check."""
    plan = f"{risk}-{facts.plan_number or facts.offset}.json"
    cluster = "" if facts.is_at_node else f" {_SOME_BROKER}"
    return [
        f"yakt reassign plan {plan} {goal} --topics={shell_word(','.join(topics))}{cluster}",
        f"yakt reassign apply {plan} --throttle {THROTTLE}{cluster}",
    ]
