"""The reasons of HEALTH: a stable code for programs, and a sentence for people.

A code names the kind of problem, and the sentence says which node or file has it. A code that was released keeps its
name and its meaning. Each has an entry in docs/troubleshooting.md, and a test holds the two together.
"""

from collections.abc import Sequence
from enum import StrEnum, auto

import msgspec

from yakt.metadata.answers import Pairs

WAITS_FOR_REPAIR = "its log is damaged, and it waits for a repair"
"""How a node that is repairing its log refuses a hello. Its peers report VOTER_REPAIRING when they read these words."""


class ReasonCode(StrEnum):
    """The stable code of a HEALTH reason. Each value is the member's name in lower case."""

    # Why no write commits
    NO_MAJORITY = auto()
    NEW_CLUSTER_WAITS = auto()
    LOG_MISSING = auto()
    ELECTION_PENDING = auto()
    NO_LEADER = auto()
    LEADER_SILENT = auto()
    DISKS_LOST = auto()
    VOTE_LOST = auto()
    STOPPING = auto()
    # Why a voter does not count
    NO_SPARE_VOTER = auto()
    VOTER_SILENT = auto()
    VOTER_REPAIRING = auto()
    VOTER_BEHIND = auto()
    VOTER_FELL_BACK = auto()
    VOTERS_UNLINKED = auto()
    LINK_TOO_SLOW = auto()
    VOTER_OTHER_DISK = auto()
    VOTER_ABSTAINS = auto()
    VOTER_NOT_COUNTED = auto()
    OBSERVER = auto()
    # Leaders that brokers do not reach
    BROKERS_SILENT = auto()
    VOTER_UNREACHED = auto()
    # Brokers that send heartbeats, but do not serve
    BROKER_STALLED = auto()
    BROKER_UNREACHABLE = auto()
    BROKER_DROPPED = auto()
    BROKER_LINK_SLOW = auto()
    # Brokers that do not join, or do not stay
    BROKER_NOT_JOINING = auto()
    BROKER_REFUSED = auto()
    BROKER_HEARTBEATS_RARE = auto()
    # Disks
    DISK_HANGS = auto()
    DISK_FULL = auto()
    DISK_NEARLY_FULL = auto()
    LEADER_SNAPSHOT_DAMAGED = auto()
    LOG_DAMAGED = auto()
    FILE_UNREADABLE = auto()
    # Logs that contradict one another
    OTHER_LINEAGE = auto()
    BROKER_OTHER_LINEAGE = auto()
    SECOND_CLUSTER = auto()
    SECOND_RESTORE = auto()
    FALSE_LEADER = auto()
    LEADER_LACKS_RECORDS = auto()
    DUPLICATE_DIRECTORY = auto()
    # Configurations and certificates
    VOTERS_DIFFER = auto()
    VOTERS_UNSAFE = auto()
    BROKER_HAS_VOTER_ID = auto()
    BROKER_ADDRESS_SHARED = auto()
    LOOPBACK_ADVERTISED = auto()
    RELEASES_DIFFER = auto()
    SETTINGS_DIFFER = auto()
    SECURITY_DIFFERS = auto()
    BROKER_CONFIG_UNUSABLE = auto()
    TOPIC_CONFIG_UNREADABLE = auto()
    SECRET_PUBLISHED = auto()
    CONFIGS_DROPPED = auto()
    CERTIFICATE_EXPIRY = auto()
    BROKER_CERTIFICATE_EXPIRY = auto()
    CERTIFICATE_REFUSED = auto()
    CERTIFICATE_NOT_REPLACED = auto()
    # Work that a node does not get done
    OVERLOADED = auto()
    DECISION_FAILED = auto()
    LEADER_TROUBLE = auto()
    # `yakt follow` and `yakt open`
    READ_ONLY = auto()
    READS_UNCONFIRMED = auto()
    CANNOT_FOLLOW = auto()
    QUORUM_UNKNOWN = auto()
    UNKNOWN_LEVEL = auto()
    RECORDS_SKIPPED = auto()
    PAST_DAMAGED = auto()
    SEGMENTS_MISSING = auto()
    EARLIER_SEGMENT = auto()
    SNAPSHOT_DAMAGED = auto()
    SNAPSHOT_MISFITS = auto()
    SNAPSHOT_MISNAMED = auto()
    PARTIAL_BACKUP = auto()
    LEFTOVER_CONFIGS = auto()
    OPEN_TRANSACTION = auto()


class Reason(msgspec.Struct, frozen=True):
    """A problem that needs an operator's attention. `text` says what it is, and what to do."""

    code: ReasonCode
    text: str


def health_pairs(reasons: Sequence[Reason], *, ready: bool, tolerates: int | None, read_only: bool = False) -> Pairs:
    """The reply to HEALTH. `codes` has the code of each reason, in the same order, and is left out if there is none."""
    pairs: Pairs = {"ready": ready, "reasons": [reason.text for reason in reasons], "tolerates": tolerates}
    if read_only:
        pairs["read_only"] = True
    if reasons:
        pairs["codes"] = [reason.code.value for reason in reasons]
    return pairs
