"""Brokers and nodes are killed, suspended and shut down while clients produce and consume."""

from pathlib import Path

import confluent_kafka
import pytest

from tests.kafka.lab import checks
from tests.kafka.lab.cluster import WAIT_S, KafkaCluster
from tests.kafka.lab.releases import BEFORE_RELEASE, EACH_BROKER
from tests.kafka.lab.verifiable import running_clients

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_every_acknowledged_record_is_consumed_once(cluster: KafkaCluster, tmp_path: Path) -> None:
    """With producers and consumers of three releases."""
    cluster.ask("TOPIC CREATE kills partitions=3 replication=3 config.min.insync.replicas=2")

    def wait_in_sync() -> None:
        cluster.wait("TOPIC SHOW kills", lambda rows: all(len(row["isr"]) == 3 for row in rows))  # type: ignore[arg-type]

    with running_clients(cluster.bootstrap, "kills", cluster.releases, "witnesses", tmp_path) as tools:
        event_log = tools.event_log
        event_log.wait_acks(50)
        # The leader of the nodes is killed, and the next one is suspended.
        killed = cluster.leader()
        cluster.kill(killed)
        event_log.wait_acks(100)
        cluster.start(killed)
        hung = cluster.leader()
        cluster.pause(hung)
        event_log.wait_acks(100)
        assert cluster.leader() != hung
        cluster.start(hung)
        # A broker that leads is killed, and a member of the group. When the broker is back, another one is suspended
        # until its session ends.
        [first, *_] = cluster.ask("TOPIC SHOW kills").rows
        victim = int(str(first.pairs["leader"]))
        cluster.kill(victim)
        tools.kill_member("member 4.1.1")
        cluster.wait("TOPIC SHOW kills", lambda rows: all(victim not in row["isr"] for row in rows))  # type: ignore[operator]
        event_log.wait_acks(100)
        cluster.start(victim)
        wait_in_sync()
        other = next(broker_id for broker_id in (13, 12, 11) if broker_id != victim)
        cluster.pause(other)
        cluster.wait(f"BROKER SHOW {other}", lambda rows: rows[0]["fenced"])
        event_log.wait_acks(100)
        cluster.start(other)
        wait_in_sync()
        event_log.wait_acks(50)
        tools.finish()
    assert event_log.results.refused == {}
    read = event_log.read()
    assert checks.check_results(event_log.results, read) == []
    assert checks.check_group(event_log.deliveries, event_log.commits) == []
    assert cluster.count("kills") == len(read)
    described = cluster.tool("consumer-groups", "--describe", "--group", "witnesses")
    assert [line.split()[5] for line in described.splitlines() if line.startswith("witnesses")] == ["0"] * 3


@BEFORE_RELEASE
@pytest.mark.parametrize(("broker_id", "version"), EACH_BROKER)
def test_an_isr_shrinks_and_grows_again(cluster: KafkaCluster, broker_id: int, version: str) -> None:
    """The leader, of each release, is killed and fenced, and returns to the ISR when it is restarted."""
    other = 11 if broker_id != 11 else 13
    name = f"pairs-{version}"
    cluster.ask(f"TOPIC CREATE {name} assignment=[[{broker_id},{other}]] config.min.insync.replicas=1")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
    refused: list[object] = []

    def produce(numbers: range) -> None:
        for number in numbers:
            producer.produce(
                name, str(number).encode(), on_delivery=lambda error, _: error is None or refused.append(error)
            )
        assert producer.flush(WAIT_S) == 0
        assert refused == []

    produce(range(100))
    cluster.kill(broker_id)
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: (rows[0]["leader"], rows[0]["isr"]) == (other, [other]))
    cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: rows[0]["fenced"] is True)
    produce(range(100, 200))
    cluster.start(broker_id)
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: sorted(rows[0]["isr"]) == sorted([other, broker_id]))  # type: ignore[type-var,arg-type]
    cluster.tool(
        "leader-election", "--election-type", "preferred", "--topic", name, "--partition", "0", version=version
    )
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: rows[0]["leader"] == broker_id)
    read = cluster.tool(
        "console-consumer", "--topic", name, "--group", name, "--from-beginning", "--max-messages", "200",
        version=version,
    )  # fmt: skip
    assert sorted(map(int, read.split())) == list(range(200))


@pytest.mark.parametrize(
    ("leaving", "first", "second"),
    [pytest.param(11, 12, 13, marks=BEFORE_RELEASE), pytest.param(12, 13, 11, marks=BEFORE_RELEASE), (13, 11, 12)],
)
def test_a_controlled_shutdown_moves_the_leadership_before_the_broker_exits(
    cluster: KafkaCluster, leaving: int, first: int, second: int
) -> None:
    name = f"parting{leaving}"
    cluster.ask(f"TOPIC CREATE {name} assignment=[[{leaving},{first},{second}],[{leaving},{second},{first}]]")
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: all(len(row["isr"]) == 3 for row in rows))  # type: ignore[arg-type]
    before = int(str(cluster.ask("BROKER LIST").pairs["offset"]))
    assert cluster.terminate(leaving) in (0, 143)
    rows = cluster.ask(f"TOPIC SHOW {name}").rows
    assert [row.pairs["leader"] for row in rows] == [first, second]
    assert all(leaving not in row.pairs["isr"] for row in rows)  # type: ignore[operator]
    records = [row.pairs for row in cluster.ask(f"LOG from={before} limit=1000").rows]
    changes = [pairs["fields"] for pairs in records if pairs["kind"] == "BrokerRegistrationChangeRecord"]
    its_own = [change for change in changes if change["brokerId"] == leaving]  # type: ignore[index,call-overload]
    assert its_own[0]["inControlledShutdown"] == 1  # type: ignore[index,call-overload]
    cluster.start(leaving)
    cluster.wait(
        "PARTITION LIST under-replicated=true", lambda rows: not rows
    )  # the tool fails while a preferred leader is not in sync
    cluster.tool("leader-election", "--election-type", "preferred", "--all-topic-partitions")
    cluster.wait(f"TOPIC SHOW {name}", lambda rows: [row["leader"] for row in rows] == [leaving, leaving])


@BEFORE_RELEASE
def test_an_unclean_election_on_request(cluster: KafkaCluster) -> None:
    """Without its last in-sync replica a partition has no leader, until an unclean election is requested."""
    cluster.ask("TOPIC CREATE unclean assignment=[[11,12]]")
    cluster.wait("TOPIC SHOW unclean", lambda rows: rows[0]["isr"] == [11, 12])
    cluster.terminate(12)
    cluster.terminate(11)
    cluster.wait("TOPIC SHOW unclean", lambda rows: (rows[0]["leader"], rows[0]["isr"]) == (-1, [11]))
    cluster.start(12)
    elect = ("leader-election", "--topic", "unclean", "--partition", "0", "--election-type")
    refused = cluster.tools().run(*elect, "preferred", "--bootstrap-server", cluster.bootstrap)
    assert "PreferredLeaderNotAvailableException" in refused.out + refused.err
    said = cluster.tool(*elect, "unclean")
    assert "Successfully completed leader election (UNCLEAN) for partitions unclean-0" in said
    cluster.wait("TOPIC SHOW unclean", lambda rows: (rows[0]["leader"], rows[0]["isr"]) == (12, [12]))
    cluster.start(11)
    cluster.wait("TOPIC SHOW unclean", lambda rows: sorted(rows[0]["isr"]) == [11, 12])  # type: ignore[type-var,arg-type]


@pytest.mark.parametrize(
    ("broker_id", "other"),
    [pytest.param(11, 12, marks=BEFORE_RELEASE), pytest.param(12, 13, marks=BEFORE_RELEASE), (13, 11)],
)
def test_a_log_directory_fails(cluster: KafkaCluster, broker_id: int, other: int) -> None:
    """Other brokers lead the partitions that were in a failed log directory."""
    # A broker puts new replicas into the directory with the fewest. Ten fill both, whatever earlier tests have left
    # there.
    name, everything = f"dirs{broker_id}", set(range(10))
    cluster.ask(f"TOPIC CREATE {name} assignment={[[broker_id, other]] * len(everything)}".replace(", ", ","))
    lost = cluster.broker(broker_id).data[1]

    def held() -> set[int]:
        return {int(path.name.rpartition("-")[2]) for path in lost.glob(f"{name}-[0-9]")}

    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
    for partition in everything:  # afterwards each replica has a directory
        producer.produce(name, b"x", partition=partition)
    assert producer.flush(WAIT_S) == 0
    partitions = held()
    assert set() < partitions < everything  # they are in both directories
    kept = lost.with_name("kept")
    lost.rename(kept)
    lost.touch()  # a file in its place: the next checkpoint in it fails
    try:
        cluster.wait(
            f"TOPIC SHOW {name}",
            lambda rows: {row["partition"] for row in rows if row["leader"] == other} >= partitions,
        )
        led = {row.pairs["partition"] for row in cluster.ask(f"TOPIC SHOW {name}").rows if row.pairs["leader"] != other}
        assert led == everything - partitions
        cluster.kill(broker_id)
    finally:
        lost.unlink()
        kept.rename(lost)
    cluster.start(broker_id)
    cluster.wait(
        f"TOPIC SHOW {name}",
        lambda rows: all(sorted(row["isr"]) == sorted([broker_id, other]) for row in rows),  # type: ignore[type-var,arg-type]
    )
