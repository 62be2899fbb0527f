"""The hashes of rows, compared with those of the records that a snapshot holds for them."""

import random

import pytest

from yakt.image.row_records import hash_partition, hash_record, partition_record
from yakt.metadata.features import ELR_LEVEL, METADATA_LEVEL
from yakt.metadata.rows import PartitionRow


@pytest.mark.parametrize("replica_count", [0, 1, 3, 15, 16, 127])
def test_a_partition_has_the_hash_of_its_record_with_lists_of_any_length(replica_count):
    chance = random.Random(replica_count)
    for isr_count in (0, 1, 2, 3, 15, 16, 127):
        number, leader, leader_epoch, partition_epoch = chance.sample(range(2**31), 4)
        row = PartitionRow(
            topic="orders",
            topic_id=chance.randbytes(16),
            partition=number,
            replicas=tuple(chance.sample(range(2**31), replica_count)),
            isr=tuple(chance.sample(range(2**31), isr_count)),
            removing=(),
            adding=(),
            leader=leader if isr_count else -1,
            recovery=0,
            leader_epoch=leader_epoch,
            partition_epoch=partition_epoch,
            directories=tuple(chance.randbytes(16) for _ in range(replica_count)),
            offset=7,
        )
        assert hash_partition(row.key, row, None) == hash_record(partition_record(row))


def test_a_partition_that_moves_recovers_or_has_eligible_replicas_has_the_hash_of_its_record():
    chance = random.Random(1)

    def brokers():
        return tuple(chance.sample(range(2**31), chance.choice((0, 0, 0, 1, 2, 3, 15, 16, 40))))

    for _ in range(400):
        replicas = brokers()
        row = PartitionRow(
            "orders", chance.randbytes(16), 3, replicas, isr=brokers(), removing=brokers(), adding=brokers(), leader=-1,
            recovery=chance.choice((0, 0, 1, -128)), leader_epoch=5, partition_epoch=9,
            directories=tuple(chance.randbytes(16) for _ in replicas), offset=7, elr=brokers(),
            last_known_elr=brokers(),
        )  # fmt: skip
        level = ELR_LEVEL if row.elr or row.last_known_elr else METADATA_LEVEL
        assert hash_partition(row.key, row, None) == hash_record(partition_record(row), level)
