"""The rules of eligible leader replicas (KIP-966), which the feature eligible.leader.replicas.version turns on.

While a partition has fewer replicas in sync than min.insync.replicas, producers with acks=all are refused. A
replica that leaves the ISR then lacks nothing that was acknowledged. The replica becomes eligible: once the ISR is
empty, it can lead without data loss. It stops being eligible when the ISR is large enough for writes to go on
without it, or when its broker fails in a way that may have cost it records.
"""

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.records import ClearElrRecord, ConfigRecord, Record
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey, PartitionRow

_KEY = TOPIC_KEYS[MIN_INSYNC_REPLICAS]


def is_enabled(state: State) -> bool:
    """Whether the feature is on."""
    row = state.features.get(ELR_VERSION)
    return row is not None and row.level > 0


def min_insync_replicas(state: State, topic: str, replicas: int) -> int:
    """How many replicas of a partition must be in sync for its leader to accept writes with acks=all.

    While the feature is on, all brokers have the same default, so the configs of a single broker do not matter.
    """
    configured = configured_min_insync_replicas(state, topic)
    return min(int(_KEY.default) if configured is None else configured, replicas)


def configured_min_insync_replicas(state: State, topic: str) -> int | None:
    """The topic's min.insync.replicas, or else the cluster's; None if the log has no valid one."""
    value = state.config(TOPIC_CONFIG, topic, MIN_INSYNC_REPLICAS)
    if value is None:
        value = state.config(BROKER_CONFIG, "", MIN_INSYNC_REPLICAS)
    if value is None or _KEY.check(value) is not None:  # Kafka's controllers do not check the configs of brokers
        return None
    return int(value.strip(JAVA_BLANKS))


# --- one partition ----------------------------------------------------------------------------------------------------


def find(row: PartitionRow, replicas: tuple[int, ...], isr: tuple[int, ...], failed: int | None) -> tuple[int, ...]:
    """The eligible leader replicas that `row` has once it has these replicas and this ISR, which is too small.

    `failed` is a broker that may have lost records. A replica that is removed is not eligible any more: its log is
    deleted, and empty if it is added again. Kafka's PartitionChangeBuilder does not check that.
    """
    found = {
        member
        for member in (*row.elr, *row.isr)
        if member in row.replicas and member in replicas and member not in isr and member != failed
    }
    return row.elr if found == {*row.elr} else tuple(sorted(found))


# --- configs ----------------------------------------------------------------------------------------------------------


def records_to_enable(state: State, default: int) -> list[Record]:
    """Give the cluster its own min.insync.replicas, if it has none, and remove those of single brokers.

    Otherwise brokers could accept writes with fewer replicas than the controller assumes.
    """
    records: list[Record] = []
    if state.config(BROKER_CONFIG, "", MIN_INSYNC_REPLICAS) is None:
        records.append(ConfigRecord(BROKER_CONFIG, "", MIN_INSYNC_REPLICAS, str(default)))
    records += [
        ConfigRecord(BROKER_CONFIG, name, MIN_INSYNC_REPLICAS, None)
        for resource_type, name in state.configs.sorted_keys()
        if resource_type == BROKER_CONFIG
        and name
        and state.config(BROKER_CONFIG, name, MIN_INSYNC_REPLICAS) is not None
    ]
    return records


def check_config(state: State, resource: ConfigKey, value: str | None) -> None:
    """Check a new min.insync.replicas; None removes it. Raises RefusedError (INVALID_CONFIG)."""
    resource_type, name = resource
    if resource_type != BROKER_CONFIG or not is_enabled(state):
        return
    if name:
        why = (
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled. "
            "Set it for all brokers (broker/), or for a topic."
        )
    elif value is None:
        why = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled. Set it to 1 instead."
    elif wrong := _KEY.check(value):
        why = f"Invalid value {value[:100]} for configuration {MIN_INSYNC_REPLICAS}: {wrong}"
    else:
        return
    raise errors.invalid_config(MIN_INSYNC_REPLICAS, why)


def records_after_change(state: State, resource: ConfigKey) -> list[ClearElrRecord]:
    """Clear the ELR after a change of min.insync.replicas, because eligibility under the old value no longer holds."""
    if not is_enabled(state):
        return []
    resource_type, name = resource
    return [ClearElrRecord(name if resource_type == TOPIC_CONFIG else "")]
