"""The rules of eligible leader replicas (KIP-966), which the feature eligible.leader.replicas.version turns on.

While a partition has fewer replicas in sync than min.insync.replicas, producers with acks=all are refused. A
replica that leaves the ISR then lacks nothing that was acknowledged. The replica becomes eligible: once the ISR is
empty, it can lead in a clean election. It stops being eligible when the ISR is large enough for writes to go on
without it, or when its broker fails in a way that may have cost it records.
"""

from yakt.controller.replaced_disks import emptied_replicas
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.min_isr import parse_min_isr
from yakt.image.partition_table import HAS_ELR
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.records import NO_LEADER, ClearElrRecord, ConfigRecord, PartitionChangeRecord, Record
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey, PartitionRow

_KEY = TOPIC_KEYS[MIN_INSYNC_REPLICAS]
KEPT_MAX = 5000
"""How many records a change of min.insync.replicas may spend on keeping ELRs: half the limit of one operation."""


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
    return None if value is None else parse_min_isr(value)


# --- one partition ----------------------------------------------------------------------------------------------------


def find(row: PartitionRow, replicas: tuple[int, ...], isr: tuple[int, ...], failed: int | None) -> tuple[int, ...]:
    """The eligible leader replicas that `row` has once it has these replicas and this ISR, which is too small.

    `failed` is a broker that may have lost records. A replica that is removed is not eligible any more: its log is
    deleted, and empty if it is added again. Kafka's PartitionChangeBuilder does not check that.
    """
    if failed in row.elr and row.leader == NO_LEADER and failed in emptied_replicas(row):
        # This replica waits only because of its new directory id, and had no leader to copy from, so the crash has
        # cost it nothing. Without it in the ELR, a last leader that has lost records would be elected.
        failed = None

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
        why = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled. Set another value instead."
    elif wrong := _KEY.check(value):
        why = f"Invalid value {value[:100]} for configuration {MIN_INSYNC_REPLICAS}: {wrong}"
    else:
        return
    raise errors.invalid_config(MIN_INSYNC_REPLICAS, why)


def records_after_change(state: State, resource: ConfigKey) -> tuple[list[Record], list[str]]:
    """The records that must follow a change of min.insync.replicas, and the warnings about them.

    Under the new value, a leader may acknowledge writes that the eligible replicas lack, so the ELR is cleared. An
    offline partition keeps its ELR, unlike in Kafka: nothing is written to it, and it needs the ELR to get a leader.
    A ClearElrRecord makes no exceptions. So either the partitions with a leader are cleared one by one, or the offline
    ones are restored after that record, whichever takes fewer records.
    """
    if not is_enabled(state):
        return [], []
    topic = resource[1] if resource[0] == TOPIC_CONFIG else ""
    rows = [row for row in state.partitions.having(HAS_ELR) if topic in ("", row.topic)]
    led = [row for row in rows if row.leader != NO_LEADER]
    offline = [row for row in rows if row.leader == NO_LEADER]
    if len(led) < min(len(offline), KEPT_MAX):
        return [set_elr(row, (), ()) for row in led], []
    restored = [set_elr(row, row.elr, row.last_known_elr) for row in offline[:KEPT_MAX]]
    warnings = []
    if forgotten := len(offline) - len(restored):
        warnings.append(
            f"this clears the eligible leader replicas of {forgotten} of the offline partitions, which then need an "
            "unclean election even if their brokers return"
        )
    return [ClearElrRecord(topic), *restored], warnings


def set_elr(row: PartitionRow, elr: tuple[int, ...], last_known_elr: tuple[int, ...]) -> PartitionChangeRecord:
    """The record that changes nothing but these two lists."""
    return PartitionChangeRecord(
        row.partition, row.topic_id, eligible_leader_replicas=elr, last_known_elr=last_known_elr
    )
