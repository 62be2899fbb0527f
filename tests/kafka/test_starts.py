"""Sends the recorded requests of real brokers, and compares the responses with those of Kafka's controllers.

Those controllers were formatted with the levels of Kafka 3.9, so the node keeps these levels too.
"""

from pathlib import Path
from typing import Any

import msgspec
import pytest
import trio.testing

from tests.kafka.harness import Client, KafkaServer, running_server
from tests.kafka.recorded import RecordedBroker, read_request, recorded
from tests.node.cluster import parse
from yakt.kafka import apis
from yakt.net.address import Address


async def play(
    server: KafkaServer,
    path: Path,
    broker: RecordedBroker | None = None,
    *,
    bootstrap: bool = False,
    paced: bool = False,
) -> list[Any]:
    """Send the requests of a transcript, compare all responses, and return those to heartbeats.

    With `paced`, requests are sent at their recorded times. With `bootstrap`, the broker must know the controller
    from the voters in the log or in a snapshot before it registers.
    """
    clients: dict[int, Client] = {}
    broker = broker or RecordedBroker()
    heartbeats = []
    began = trio.current_time()
    for entry, answered in recorded(path):
        api, version, body = read_request(entry)
        if paced:
            await trio.sleep_until(began + entry["ms"] / 1000)
        client = clients.get(entry["connection"])
        if client is None:
            client = clients[entry["connection"]] = await server.connect()
        if api is apis.BROKER_REGISTRATION and bootstrap:
            assert broker.raft_client.controller == Address("127.0.0.1", 7401), (
                "the broker does not know the controller"
            )
        answer = await client.ask(api, version, broker.patch(api, body), entry["client"])
        broker.learn(api, answer)
        theirs = answered["decoded"]
        where = f"{path.name}: {entry['ms']} {api.name}"
        if api is apis.FETCH:
            [[partition]] = [topic.partitions for topic in answer.responses]
            [known] = [part for topic in theirs["Responses"] for part in topic["Partitions"]]
            assert partition.error_code in (known["ErrorCode"], 0), where
            assert bool(answer.node_endpoints) == bool(theirs.get("NodeEndpoints")), where
            assert partition.current_leader.leader_id == 1, where
            assert partition.records is not None, where
            assert (partition.last_stable_offset, partition.preferred_read_replica) == (-1, -1), where
        elif api is not apis.FETCH_SNAPSHOT:
            assert answer.error_code == theirs["ErrorCode"], where
        if api is apis.BROKER_HEARTBEAT:
            heartbeats.append(answer)
    assert broker.summary == "healthy"
    return heartbeats


# Heartbeats of version 2, which brokers sent to the 4.3.1 controllers, are sent in version 1.
@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("release", ["3.9.1", "4.1.1", "4.3.1", "3.9.1-on-4.3.1", "4.1.1-on-4.3.1", "4.3.1-on-4.3.1"])
async def test_start(release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock) -> None:
    async with running_server(is_formatted=True) as server:
        heartbeats = await play(server, kafka_wire / f"start-{release}.jsonl")
    assert [heartbeats[0].is_fenced, heartbeats[-1].is_fenced] == [True, False]
    assert heartbeats[-1].is_caught_up


@pytest.mark.parametrize("controllers", ["3.9.1", "4.3.1"])
@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_start_with_bootstrap_servers(
    release: str, controllers: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock
) -> None:
    """At kraft.version 1 the voters are in the log, or in the snapshot before it."""
    path = kafka_wire / f"start-{release}-bootstrap-on-{controllers}.jsonl"
    begins_with_snapshot = any(entry["api"] == "FetchSnapshot" for entry, _ in recorded(path))
    async with running_server(kraft_version=1, is_formatted=True) as server:
        assert server.service.image.kraft_version == 1
        if begins_with_snapshot:
            await server.service.submit(parse("SNAPSHOT CREATE wait=true"))
        heartbeats = await play(server, path, bootstrap=True)
    assert [heartbeats[0].is_fenced, heartbeats[-1].is_fenced] == [True, False]
    assert begins_with_snapshot == (release == "4.3.1")


@pytest.mark.parametrize("release", ["3.9.1", "4.1.1", "4.3.1"])
async def test_start_and_controlled_shutdown(
    release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock
) -> None:
    """Heartbeats that ask to shut down, until the controller grants it."""
    async with running_server(is_formatted=True) as server:
        await play(server, kafka_wire / f"start-{release}.jsonl")
        row = next(iter(server.service.image.brokers.rows()))
        client = await server.connect()
        answers = []
        for entry, _ in recorded(kafka_wire / f"stop-{release}.jsonl"):
            if entry["api"] == "BrokerHeartbeat":
                _, _, body = read_request(entry)
                body = msgspec.structs.replace(
                    body, broker_id=row.id, broker_epoch=row.epoch, current_metadata_offset=1 << 40
                )
                answers.append(await client.ask(apis.BROKER_HEARTBEAT, 1, body))
        assert [answer.error_code for answer in answers] == [0] * len(answers)
        assert answers[-1].should_shut_down


@pytest.mark.parametrize("release", ["3.9.1", "4.1.1", "4.3.1"])
async def test_restart_after_a_controlled_shutdown(
    release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock
) -> None:
    """The broker is registered at once."""
    async with running_server(is_formatted=True) as server:
        broker = RecordedBroker()
        await play(server, kafka_wire / f"start-{release}.jsonl", broker)
        await play(server, kafka_wire / f"stop-{release}.jsonl", broker)
        before = broker.epoch
        heartbeats = await play(server, kafka_wire / f"restart-{release}.jsonl", broker)
        assert broker.epoch > before
        assert not all(beat.is_fenced for beat in heartbeats)
        assert heartbeats[-1].should_shut_down


@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_restart_after_a_kill(release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock) -> None:
    """The registration is refused as often as by Kafka, until the old session has ended."""
    async with running_server(is_formatted=True) as server:
        broker = RecordedBroker()
        await play(server, kafka_wire / f"start-{release}.jsonl", broker)
        before = broker.epoch
        heartbeats = await play(server, kafka_wire / f"restart-after-kill-{release}.jsonl", broker, paced=True)
        assert broker.epoch > before
        assert [heartbeats[0].is_fenced, heartbeats[-1].is_fenced] == [True, False]


@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_a_suspended_broker(release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock) -> None:
    """It is fenced when its session ends, and unfenced by its next heartbeat, with the same epoch."""
    async with running_server(is_formatted=True) as server:
        broker = RecordedBroker()
        await play(server, kafka_wire / f"start-{release}.jsonl", broker)
        await trio.sleep(9.1)
        [row] = server.service.image.brokers.rows()
        assert row.fenced
        heartbeats = await play(server, kafka_wire / f"frozen-{release}.jsonl", broker)
        [row] = server.service.image.brokers.rows()
        assert (row.epoch, row.fenced) == (broker.epoch, False)
        assert not heartbeats[-1].is_fenced
