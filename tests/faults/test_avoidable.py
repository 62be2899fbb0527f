import pytest
from msgspec.structs import replace

from tests.faults.avoidable import avoidable_seconds
from tests.faults.example import IN_SYNC, example


@pytest.mark.parametrize(
    ("steps", "seconds"),
    [
        ("", 80),
        ("20 80 kill 11; 20 80 kill 14; 20 80 kill 1", 80),
        ("20 80 kill 11; 30 25 pause 12", 55),
        ("10 20 kill 11; 0 150 hang-disk 12", 70),
        ("20 80 kill 1; 30 25 hang-syncs 2", 55),
        ("20 80 kill 1; 30 25 cut 2 3", 55),
        ("20 80 kill 1; 30 25 cut 2 brokers", 80),
        ("20 80 cut 1 controllers; 20 80 cut 2 brokers; 30 25 cut 3 brokers", 55),
        ("20 80 kill 11; 30 25 cut-incoming 12 13", 55),
        ("20 80 kill 11; 30 25 cut 12 controllers", 55),
        ("20 80 kill 11; 30 25 delay 12 all; 30 25 demote 13", 80),
        ("20 80 kill 11; 20 80 block-port 12 all", 80),
        ("20 80 kill 11; 20 80 block-port 12 all; 30 25 cut 13 clients", 55),
        ("20 80 cut-site 1", 80),
        ("20 80 cut-site 1; 30 25 power-off-site 2", 55),
    ],
)
def test_a_second_is_avoidable_while_a_quorum_and_two_replicas_run_and_are_connected(steps, seconds):
    assert avoidable_seconds(example(steps, outage=(20, 100))) == seconds


@pytest.mark.parametrize(("change", "seconds"), [({"leader": -1, "isr": ()}, 80), ({"replicas": (11, 12, 14)}, 30)])
def test_the_replicas_of_the_moment_count_but_not_the_decisions_of_the_controller(change, seconds):
    history = example("20 80 kill 11; 20 80 kill 14", outage=(20, 100))
    history.metadata.partitions["orders:0"].append(replace(IN_SYNC, since=50, **change))
    assert avoidable_seconds(history) == seconds
