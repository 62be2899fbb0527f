"""The first metadata records of a new cluster."""

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.metadata.features import ELR_VERSION, METADATA_LEVEL, METADATA_VERSION
from yakt.metadata.records import ConfigRecord, FeatureLevelRecord, Record
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.settings import ControllerSettings


def bootstrap_records(settings: ControllerSettings) -> list[Record]:
    """The records that the first active controller writes as one operation, before it decides any command."""
    if settings.release is None:
        return [FeatureLevelRecord(METADATA_VERSION, METADATA_LEVEL)]

    levels = settings.release.levels
    records: list[Record] = [FeatureLevelRecord(name, level) for name, level in levels.items()]
    # ELR needs a cluster-wide min ISR. Otherwise the default of 1 is left out: it would override the brokers' files.
    if ELR_VERSION in levels or settings.min_insync_replicas > 1:
        records.append(ConfigRecord(BROKER_CONFIG, "", MIN_INSYNC_REPLICAS, str(settings.min_insync_replicas)))
    return records
