"""What a reader of a log reports along with the state: what is corrupt, missing or unknown."""

from typing import Literal

from yakt.image.image import MetadataImage
from yakt.image.unsupported_features import feature_levels
from yakt.metadata.features import OFF, SUPPORTED
from yakt.metadata.reasons import Reason, ReasonCode


class FileFinding(Reason, frozen=True):
    """`text` says what was found, and what to do. `harm` says what that means for the latest state:

    - `incomplete`: the state lacks records that the cluster has written, or may lack them. Nothing that is based on it
      may be called safe or complete.
    - `unsure`: the state has all records up to its end, but may be misread, or is not the latest one.
    - `none`: the state is the latest one. A part of the past may be missing.
    """

    harm: Literal["incomplete", "unsure", "none"]
    is_at_end: bool = False
    """Only the end of the log is lost, as after a power failure or a copy that left files out. A restore is still
    allowed.
    """


def doubts_about(image: MetadataImage) -> list[FileFinding]:
    """Reasons why an image that was loaded leniently (skipping unknown records) may give wrong answers."""
    found = [
        FileFinding(
            ReasonCode.UNKNOWN_LEVEL,
            f"{name} is at level {level}, which this release of YAKt does not know: use a newer release if answers "
            "look wrong",
            "unsure",
        )
        for name, level in sorted(feature_levels(image).items())
        if level > SUPPORTED.get(name, OFF).most
    ]
    if image.skipped:
        records = "1 record was" if image.skipped == 1 else f"{image.skipped} records were"
        text = (
            f"{records} skipped as unknown or inconsistent, so answers may be wrong, no complete snapshot is written "
            "and no old records are deleted: try a newer release of YAKt"
        )
        found.append(FileFinding(ReasonCode.RECORDS_SKIPPED, text, "incomplete"))
    return found


def dropped_configs(image: MetadataImage) -> list[FileFinding]:
    """The finding for an image that differs from the last leader's in what Kafka's snapshots do not preserve."""
    text = (
        "this metadata is not exactly the last leader's, as happens when Kafka drops the configs that its release does "
        "not know from a snapshot: check whether topics or groups need such configs, for example message.format.version"
    )
    return [FileFinding(ReasonCode.CONFIGS_DROPPED, text, "none")] if image.hash_check.missing else []
