"""Log directories of brokers (KIP-858): the ids that Kafka reserves, and the id for a broker without a process."""

from yakt.ids import ZERO_UUID, Uuid

MIGRATING = ZERO_UUID
"""The directory of a replica whose broker registered no directories."""
UNASSIGNED = Uuid(bytes(15) + b"\x01")
"""The directory of a replica whose broker has several, and has not yet said which one holds it."""
LOST = Uuid(bytes(15) + b"\x02")
"""The directory of a replica whose directory has failed, or whose disk was replaced and that is not in sync yet."""
RESERVED_COUNT = 100
"""Uuids below this number are reserved (Kafka's DirectoryId)."""


def is_reserved(directory: Uuid) -> bool:
    """Whether no log directory may have this id."""
    return directory[:15] == ZERO_UUID[:15] and directory[15] < RESERVED_COUNT


def directory_of_broker(cluster_id: str, broker_id: int) -> Uuid:
    """The log directory id of a broker registered with BROKER REGISTER: the same for all of its incarnations.

    The id has the form of a random (version 4) uuid whose text does not start with `-`, as Kafka's own ids.
    """
    import hashlib  # It loads OpenSSL, and commands at a terminal need only the constants of this module.

    made = bytearray(hashlib.sha256(f"yakt log directory\0{cluster_id}\0{broker_id}".encode()).digest()[:16])
    made[6] = made[6] & 0x0F | 0x40
    made[8] = made[8] & 0x3F | 0x80
    if made[0] >> 2 == 0b111110:  # the six bits that base64url writes as `-`
        made[0] ^= 0x80
    return Uuid(bytes(made))


def is_directory_of_broker(cluster_id: str, broker_id: int, directories: tuple[Uuid, ...]) -> bool:
    """Whether these are the directories of a broker that was registered with BROKER REGISTER."""
    return directories == (directory_of_broker(cluster_id, broker_id),)
