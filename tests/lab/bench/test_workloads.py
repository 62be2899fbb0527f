"""The commands that the benchmarks send, tried on three nodes in one process."""

import pytest

from yakt.lab.bench.in_process import InProcessCluster
from yakt.lab.bench.workloads import (
    ISR_PARTITIONS,
    Brokers,
    ConfigSet,
    Heartbeat,
    PartitionIsr,
    SetupError,
    TopicCreate,
    Workload,
)


@pytest.fixture
def cluster() -> InProcessCluster:
    return InProcessCluster()


@pytest.fixture
def epochs(cluster: InProcessCluster) -> dict[int, int]:
    brokers = Brokers(first_id=101)
    brokers.register(cluster.ask)
    return brokers.epochs


def commit(cluster: InProcessCluster, lines: bytes) -> list[bytes]:
    [replies] = cluster.commit([lines])
    return replies.splitlines()


def test_each_config_is_set_on_a_new_resource_and_deleted_by_the_cleanup(cluster: InProcessCluster) -> None:
    workload = ConfigSet("x")
    configs = cluster.leader.driver.loader.image.configs
    assert len(configs) == 1, "the cluster's min ISR"
    assert all(
        reply.startswith(b"OK") for reply in commit(cluster, workload.lines(3)) + commit(cluster, workload.lines(2))
    )
    assert len(configs) == 6
    commit(cluster, b"".join(workload.cleanup()))
    assert len(configs) == 1


def test_each_topic_is_new_and_deleted_by_the_cleanup(cluster: InProcessCluster, epochs: dict[int, int]) -> None:
    workload = TopicCreate("x")
    replies = commit(cluster, workload.lines(4))
    assert [b"partitions=3 replication=3" in reply for reply in replies] == [True] * 4
    commit(cluster, b"".join(workload.cleanup()))
    assert len(cluster.leader.driver.loader.image.partitions) == 0


def test_heartbeats_write_nothing(cluster: InProcessCluster, epochs: dict[int, int]) -> None:
    end_offset = cluster.leader.driver.loader.end_offset
    replies = commit(cluster, Heartbeat(epochs).lines(30))
    assert all(reply.endswith(b" fenced=false caught_up=true shutdown=false") for reply in replies)
    assert cluster.leader.driver.loader.end_offset == end_offset


def test_isrs_shrink_in_one_round_and_grow_in_the_next(cluster: InProcessCluster, epochs: dict[int, int]) -> None:
    workload = PartitionIsr(cluster.ask, "x", epochs)
    partitions = cluster.leader.driver.loader.image.partitions
    for size in (2, 3, 2):
        commit(cluster, workload.lines(ISR_PARTITIONS))
        assert {len(row.isr) for row in partitions.of_broker(101)} == {size}


def test_a_refused_preparation_names_the_command_and_the_reply() -> None:
    with pytest.raises(SetupError, match=r"BROKER REGISTER 7 .*: ERR DUPLICATE"):
        Brokers(first_id=7).register(lambda _line: "ERR DUPLICATE_BROKER_REGISTRATION")


def test_no_workload_repeats_a_name() -> None:
    workloads: list[Workload] = [ConfigSet("x"), TopicCreate("x")]
    for workload in workloads:
        names = [line.split()[2] for line in (workload.lines(3) + workload.lines(2)).splitlines()]
        assert len(set(names)) == 5
