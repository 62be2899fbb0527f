"""Decides the first metadata records of a new cluster: feature levels, min ISR, SCRAM credentials and an ACL.

An active controller writes them if its image has no metadata.version, before it decides any command. They are one
operation in one batch, so after a crash or a failover the log has all of them or none. In the second case, the next
leader writes its own.
"""

from collections.abc import Callable, Sequence

import attrs

from yakt.controller.decision import make_uuid
from yakt.ids import Uuid
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.metadata import acls
from yakt.metadata.features import ELR_VERSION, KRAFT_VERSION, METADATA_LEVEL, METADATA_VERSION, OFF, SUPPORTED
from yakt.metadata.records import (
    AccessControlEntryRecord,
    ConfigRecord,
    FeatureLevelRecord,
    Record,
    UserScramCredentialRecord,
)
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.settings import ControllerSettings


@attrs.frozen
class Bootstrap:
    """What a new cluster starts with. `min_isr` is None if that is left to the brokers' files."""

    levels: dict[str, int]
    min_isr: int | None
    credentials: list[UserScramCredentialRecord]
    warnings: list[str]

    @property
    def records(self) -> list[Record]:
        """The records for the log. metadata.version comes first, because it tells brokers how to read the others."""
        names = [METADATA_VERSION, *sorted(self.levels.keys() - {METADATA_VERSION})]
        records: list[Record] = [FeatureLevelRecord(name, self.levels[name]) for name in names]
        if self.min_isr is not None:
            records.append(ConfigRecord(BROKER_CONFIG, "", MIN_INSYNC_REPLICAS, str(self.min_isr)))
        return [*records, *self.credentials]


def plan_bootstrap(settings: ControllerSettings, formatted: Sequence[Record] = ()) -> Bootstrap:
    """Plan a new cluster. `formatted` are the records that `kafka-storage.sh format` has left in the data directory."""
    levels, warnings = _choose_levels(settings, _levels_in(formatted))

    # A cluster-wide min ISR overrides the brokers' files. So the default of 1 is written only if ELR needs a value.
    is_min_isr_chosen = settings.release is not None and settings.min_insync_replicas > 1
    min_isr = settings.min_insync_replicas if is_min_isr_chosen or ELR_VERSION in levels else None
    if min_isr == 1:
        warnings.append(
            "a new cluster gets min.insync.replicas=1, which overrides the brokers' files because ELR is enabled. For "
            "three replicas, set min_insync_replicas = 2 in [controller] before the first start, or later run: "
            "yakt config set broker/ min.insync.replicas=2"
        )

    credentials = [record for record in formatted if isinstance(record, UserScramCredentialRecord)]
    other_types = {type(record) for record in formatted} - {FeatureLevelRecord, UserScramCredentialRecord}
    if other_types:
        names = ", ".join(sorted(other.__name__ for other in other_types))
        warnings.append(f"a new cluster takes only levels and users from the formatted directory, and ignores: {names}")
    return Bootstrap(levels, min_isr, credentials, warnings)


def first_acls(settings: ControllerSettings, new_uuid: Callable[[], Uuid]) -> list[Record]:
    """The ACL that lets monitoring read the metrics from the start. It can be listed and deleted like any other."""
    if not settings.first_monitoring_user:
        return []
    may_describe_cluster = AccessControlEntryRecord(
        id=make_uuid(new_uuid),
        resource_type=acls.CLUSTER_TYPE,
        resource_name=acls.CLUSTER_NAME,
        pattern_type=acls.LITERAL,
        principal=f"User:{settings.first_monitoring_user}",
        host=acls.WILDCARD,
        operation=acls.OPERATIONS["DESCRIBE"],
        permission_type=acls.ALLOW,
    )
    return [may_describe_cluster]


def format_levels(levels: dict[str, int]) -> str:
    """The levels as FEATURE SET takes them."""
    return " ".join(f"{name}={level}" for name, level in sorted(levels.items()))


def _levels_in(records: Sequence[Record]) -> dict[str, int]:
    """The features that the records turn on. kraft.version is left to the quorum, which has control records for it."""
    levels = {record.name: record.feature_level for record in records if isinstance(record, FeatureLevelRecord)}
    return {name: level for name, level in levels.items() if level and name != KRAFT_VERSION}


def _choose_levels(settings: ControllerSettings, formatted: dict[str, int]) -> tuple[dict[str, int], list[str]]:
    """The levels of a new cluster, with a warning if they are not those of the formatted directory."""
    # The setting takes precedence. Somebody has chosen it, whereas Kafka's tool formats its newest levels unasked.
    if settings.release is not None:
        levels = settings.release.levels
        if not formatted or formatted == levels:
            return levels, []
        return levels, [f"release_version overrides the levels of the formatted directory: {format_levels(formatted)}"]

    default = {METADATA_VERSION: METADATA_LEVEL}
    if METADATA_VERSION not in formatted:
        return default, []

    # Every node would stop at a level that it does not support. The default levels can still be raised.
    unsupported = {name: level for name, level in formatted.items() if level not in SUPPORTED.get(name, OFF)}
    if unsupported:
        warning = (
            f"the directory was formatted with {format_levels(unsupported)}, which this release of YAKt does not "
            "support, so a new cluster gets the levels of Kafka 3.9. Set release_version in [cluster] before the "
            "first start, or raise the levels later: see yakt feature list"
        )
        return default, [warning]
    return formatted, []
