"""Finds what this release does not support in a log that Kafka or a newer release wrote."""

from collections.abc import Iterator, Mapping

from yakt.image.state import State
from yakt.metadata.features import KRAFT_VERSION, METADATA_VERSION, OFF, SUPPORTED, is_way_back, kafka_release
from yakt.quoting import shell_word

_MIGRATING = (1, 2)
"""MIGRATION and PRE_MIGRATION of Kafka's ZkMigrationState (KIP-866)."""


def feature_levels(state: State) -> dict[str, int]:
    """The level of each feature that is on."""
    return {row.name: row.level for row in state.features.rows()} | {KRAFT_VERSION: state.kraft_version}


def unsupported_features(levels: Mapping[str, int]) -> Iterator[str]:
    """One line for each feature whose level is too high. A node must not use the log: it would misread its records."""
    for name, level in sorted(levels.items()):
        highest = SUPPORTED.get(name, OFF).most
        if level <= highest:
            continue
        support = f"supports only levels up to {highest}" if highest else "does not support this feature"
        way_out = ""
        if name not in (METADATA_VERSION, KRAFT_VERSION) or (name == METADATA_VERSION and is_way_back(level, highest)):
            way_out = f" and lower it there (kafka-features.sh downgrade --feature {shell_word(name)}={highest})"
        needed = f"{name} {level}"
        if name == METADATA_VERSION:
            needed = f"Kafka {kafka_release(level)} ({needed})"
        yield (
            f"{name} is at level {level}, but this release of YAKt {support}: continue with the "
            f"controllers that wrote this log{way_out}, or use a release of YAKt that supports {needed}"
        )


def obstacles_to_moving(level: int | None, migration_state: int, *, has_brokers: bool) -> Iterator[str]:
    """One line for each reason why YAKt must not lead a cluster of Kafka's: its records would be wrong for it.

    `level` is that of metadata.version, None if the log has none, and `migration_state` that of the last
    ZkMigrationStateRecord, or 0.
    """
    least = SUPPORTED[METADATA_VERSION].least
    if level is None and has_brokers:
        level = 1  # releases before 3.3 wrote none
    if level is not None and level < least:
        yield (
            f"{METADATA_VERSION} is at level {level}, but YAKt needs {least} or higher: continue with "
            "Kafka's controllers, raise it there (kafka-features.sh upgrade --metadata "
            f"{kafka_release(least)}), and move the cluster then"
        )
    if migration_state in _MIGRATING:
        yield (
            "the cluster is in the middle of its migration from ZooKeeper, which YAKt cannot complete: "
            "continue with Kafka's controllers, finalize the migration there, and move the cluster then"
        )


def obstacles_in(state: State) -> list[str]:
    """Like `obstacles_to_moving`, for the state that a whole log has produced."""
    level, migration = state.features.get(METADATA_VERSION), state.zk_migration.get(0)
    migration_state = 0 if migration is None else migration.record.zk_migration_state
    has_brokers = len(state.brokers) > 0
    return list(obstacles_to_moving(None if level is None else level.level, migration_state, has_brokers=has_brokers))
