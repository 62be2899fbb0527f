"""The check with which a rollback to Kafka's controllers begins."""

import pytest

from tests.support.kafka_directories import UUID, broker, formatted, with_log
from yakt.cli import main
from yakt.metadata import records as r
from yakt.metadata.directories import LOST, UNASSIGNED


@pytest.mark.parametrize(
    ("directory", "isr", "leader"),
    [(UNASSIGNED, (1,), 1), (LOST, (1,), 1), (LOST, (1, 2), 1), (LOST, (2,), -1)],
    ids=["no mark", "behind", "caught up", "last in sync"],
)
def test_verify_and_a_restore_for_kafka_name_marked_partitions(tmp_path, capsys, directory, isr, leader):
    partition = r.PartitionRecord(0, UUID, (1, 2), isr, (), (), leader, 0, 0, (UNASSIGNED, directory))
    source = str(with_log(tmp_path / "node", 3, broker(1), broker(2), r.TopicRecord("orders", UUID), partition))
    is_marked = directory == LOST
    assert main(["snapshot", "verify", source]) == 0
    verified = capsys.readouterr()
    assert f"lost_marks    {is_marked:d}" in verified.out
    assert main(["snapshot", "restore", source, "--kafka", str(formatted(tmp_path / "kafka", 1)), "--again", "0"]) == 0
    for warnings in (verified.err, capsys.readouterr().err):
        assert ("orders:0" in warnings and "can delete its records" in warnings) == is_marked
