from tests.faults.history import PARTITIONS
from tests.faults.placement import first_replicas, moves
from tests.faults.schedule import BROKERS, SITES, site_of


def test_every_partition_has_a_replica_in_each_site_also_after_reassignments():
    replicas = {partition: first_replicas(partition, True) for partition in PARTITIONS}
    assert sorted(leader for leader, *_ in replicas.values()) == sorted(BROKERS * 2)
    for broker in BROKERS * 2:
        moved = moves(broker, replicas, True)
        assert [set(moved[partition]) != set(replicas[partition]) for partition in moved] == [True, True]
        for brokers in (*replicas.values(), *moved.values()):
            assert sorted(map(site_of, brokers)) == sorted(SITES)
        replicas |= moved


def test_without_sites_any_broker_gives_up_one_partition_and_gets_another():
    replicas = {partition: first_replicas(partition, False) for partition in PARTITIONS}
    assert moves(12, replicas, False) == {0: [11, 13, 14], 7: [12, 11, 14]}
