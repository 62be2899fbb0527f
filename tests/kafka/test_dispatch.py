"""The requests of a broker, from its start to its shutdown, at an active controller and at a follower."""

from typing import Any

import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, KafkaServer, make_server, running_quorum
from tests.kafka.requests import DIRECTORY, fetching
from tests.node.cluster import CLUSTER_ID, Cluster
from yakt.ids import ZERO_UUID, NodeId, Uuid
from yakt.kafka import apis, codec
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import brokers, configs, connections, fetch, tokens, topics
from yakt.kafka.messages import cluster as messages
from yakt.metadata import commands as c
from yakt.metadata.codec import decode_batch, kind_of
from yakt.metadata.records import ControllerEndpoint, RegisterControllerRecord
from yakt.metadata.request import Request
from yakt.metadata.tags import origin_tag_of
from yakt.wire.batch import split

INCARNATION = Uuid(bytes.fromhex("11111111222243338444555555555555"))


def registration(
    broker: int = 11, incarnation: Uuid = INCARNATION, **other: object
) -> brokers.BrokerRegistrationRequest:
    fields: dict[str, object] = {
        "broker_id": broker,
        "cluster_id": CLUSTER_ID,
        "incarnation_id": incarnation,
        "listeners": (
            brokers.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9092, 0),
            brokers.BrokerRegistrationListener("REPLICATION", "10.0.0.1", 9093, 1),
        ),
        "features": (
            brokers.BrokerRegistrationFeature("metadata.version", 7, 27),
            brokers.BrokerRegistrationFeature("kraft.version", 0, 1),
        ),
        "rack": "r1",
        "log_dirs": (DIRECTORY,),
    }
    return brokers.BrokerRegistrationRequest(**fields | other)  # type: ignore[arg-type]


async def register(client: Client, **other: object) -> int:
    answer = await client.ask(apis.BROKER_REGISTRATION, 4, registration(**other))  # type: ignore[arg-type]
    assert answer.error_code == 0
    assert answer.broker_epoch >= 0
    return int(answer.broker_epoch)


async def heartbeat(
    client: Client, epoch: int, at: int, broker: int = 11, **wants: bool
) -> brokers.BrokerHeartbeatResponse:
    request = brokers.BrokerHeartbeatRequest(broker, epoch, at, **wants)
    found = await client.ask(apis.BROKER_HEARTBEAT, 1, request)
    assert isinstance(found, brokers.BrokerHeartbeatResponse)
    return found


async def test_a_broker_is_unfenced_after_it_has_applied_its_registration(server: KafkaServer) -> None:
    client = await server.connect()
    epoch = await register(client)
    row = server.service.image.brokers.get(11)
    assert row is not None
    assert (row.epoch, row.rack, row.directories, row.fenced) == (epoch, "r1", (DIRECTORY,), True)
    assert [point.name for point in row.end_points] == ["PLAINTEXT", "REPLICATION"]

    behind = await heartbeat(client, epoch, row.registered_offset - 1)
    assert (behind.error_code, behind.is_caught_up, behind.is_fenced) == (0, False, True)
    waiting = await heartbeat(client, epoch, row.registered_offset, want_fence=True)
    assert (waiting.is_caught_up, waiting.is_fenced) == (True, True)
    ready = await heartbeat(client, epoch, row.registered_offset)
    assert (ready.error_code, ready.is_caught_up, ready.is_fenced, ready.should_shut_down) == (0, True, False, False)
    found = server.service.image.brokers.get(11)
    assert found is not None
    assert not found.fenced  # it is committed when the broker reads the response


async def test_a_broker_can_register_again_right_after_a_controlled_shutdown(server: KafkaServer) -> None:
    client = await server.connect()
    epoch = await register(client)
    await heartbeat(client, epoch, 1 << 40)
    answer = await heartbeat(client, epoch, 1 << 40, want_shut_down=True)
    assert (answer.should_shut_down, answer.is_fenced) == (True, True)
    assert await register(client, incarnation=Uuid(bytes(15) + b"\x77")) > epoch


@pytest.mark.parametrize(
    ("other", "error"),
    [
        ({"cluster_id": "another"}, 104),
        ({"broker": -1}, 42),
        ({"is_migrating_zk_broker": True}, 102),
        ({"log_dirs": ()}, 119),
        ({"log_dirs": (DIRECTORY, DIRECTORY)}, 119),
        ({"log_dirs": (Uuid(bytes(15) + b"\x02"),)}, 119),
        ({"features": ()}, 119),
        ({"features": (brokers.BrokerRegistrationFeature("metadata.version", 1, 20),)}, 35),
        ({"features": (brokers.BrokerRegistrationFeature("metadata.version", 22, 25),)}, 35),
        (
            {
                "features": (
                    brokers.BrokerRegistrationFeature("metadata.version", 1, 25),
                    brokers.BrokerRegistrationFeature("group.version", 1, 1),
                )
            },
            35,
        ),
    ],
)
async def test_refused_registrations(server: KafkaServer, other: dict[str, object], error: int) -> None:
    client = await server.connect()
    answer = await client.ask(apis.BROKER_REGISTRATION, 4, registration(**other))  # type: ignore[arg-type]
    assert (answer.error_code, answer.broker_epoch) == (error, -1)
    assert server.service.image.brokers.get(11) is None


async def test_a_second_broker_with_the_same_id_is_refused_until_the_session_ends(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    client = await server.connect()
    epoch = await register(client)
    await heartbeat(client, epoch, 1 << 40)
    other = registration(incarnation=Uuid(bytes(15) + b"\x77"))
    assert (await client.ask(apis.BROKER_REGISTRATION, 4, other)).error_code == 101
    assert await register(client) == epoch  # the same broker may repeat its registration
    await trio.sleep(9.1)  # its session ends
    assert (await client.ask(apis.BROKER_REGISTRATION, 4, other)).error_code == 0
    assert (await heartbeat(client, epoch, 1 << 40)).error_code == 77


async def test_the_epoch_of_an_unregistered_broker_is_stale(server: KafkaServer) -> None:
    client = await server.connect()
    assert (await heartbeat(client, 5, 0)).error_code == 77
    answer = await client.ask(apis.ALLOCATE_PRODUCER_IDS, 0, brokers.AllocateProducerIdsRequest(11, 5))
    assert answer.error_code == 77
    assert (await client.ask(apis.ALTER_PARTITION, 3, brokers.AlterPartitionRequest(11, 5))).error_code == 77


async def test_the_first_fetch_learns_the_leader_and_the_next_one_gets_records(server: KafkaServer) -> None:
    client = await server.connect()
    first = await client.ask(apis.FETCH, 17, fetching(0, 0, 0))
    [[partition]] = [topic.partitions for topic in first.responses]
    assert (first.error_code, partition.error_code) == (0, 74)
    assert (partition.current_leader.leader_id, partition.current_leader.leader_epoch) == (1, 1)
    assert [(node.node_id, node.host, node.port) for node in first.node_endpoints] == [(1, "127.0.0.1", 7401)]

    answer = await client.ask(apis.FETCH, 17, fetching(1, 0, 0))
    [[partition]] = [topic.partitions for topic in answer.responses]
    batches = split(partition.records)
    assert partition.error_code == 0
    assert partition.high_watermark == batches[-1].end_offset
    kinds = [kind_of(record) for batch in batches if not batch.control for record in decode_batch(batch.body)]
    assert kinds[0] == "FeatureLevelRecord"


async def test_a_fetch_is_parked_and_noop_records_are_written_while_there_is_an_observer(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    client = await server.connect()
    end = server.node.driver.core.log_end_offset
    began = trio.current_time()
    for _ in range(6):
        answer = await client.ask(apis.FETCH, 18, fetching(1, end, 1, high_watermark=end))
        [[partition]] = [topic.partitions for topic in answer.responses]
        assert partition.error_code == 0
        end = max([end, *(batch.end_offset for batch in split(partition.records))])
    assert 1.0 < trio.current_time() - began < 4.0
    grown = server.node.driver.core.log_end_offset
    assert grown > end - 3
    await trio.sleep(10)  # without an observer, no more records are written
    assert server.node.driver.core.log_end_offset <= grown + 2


async def test_a_fetch_below_version_18_learns_of_a_commit_at_once(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    """Such a Fetch does not have the high watermark that the broker knows. The connection remembers it."""
    client = await server.connect()
    await client.ask(apis.FETCH, 17, fetching(1, 0, 0))
    await register(await server.connect())
    end = server.node.driver.core.log_end_offset
    began = trio.current_time()
    for waited in (0.0, 0.5):  # the second one has nothing new, and is parked
        answer = await client.ask(apis.FETCH, 17, fetching(1, end, 1))
        [[partition]] = [topic.partitions for topic in answer.responses]
        assert partition.error_code == 0
        if not waited:  # after half a second, the leader also writes a NoOpRecord
            assert (partition.high_watermark, partition.records) == (end, b"")
        assert trio.current_time() - began == pytest.approx(waited, abs=0.01)


async def test_fetching_a_snapshot_that_does_not_exist(server: KafkaServer) -> None:
    client = await server.connect()
    partition = fetch.FetchSnapshotPartition(0, 1, fetch.FetchedSnapshotId(1, 1), 0)
    request = fetch.FetchSnapshotRequest(
        CLUSTER_ID, 11, 1000, (fetch.FetchSnapshotTopic("__cluster_metadata", (partition,)),)
    )
    answer = await client.ask(apis.FETCH_SNAPSHOT, 1, request)
    [[found]] = [topic.partitions for topic in answer.topics]
    assert (found.error_code, found.unaligned_records) == (98, b"")
    assert found.current_leader.leader_id == 1


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (fetch.FetchRequest(cluster_id="another"), 42),
        (fetch.FetchRequest(topics=(fetch.FetchTopic(),)), 42),
        (fetching(1, 0, 0), 0),
    ],
)
async def test_a_fetch_of_other_topics_is_invalid(
    server: KafkaServer, request_: fetch.FetchRequest, error: int
) -> None:
    client = await server.connect()
    assert (await client.ask(apis.FETCH, 17, request_)).error_code == error


async def test_a_fetch_with_the_id_of_another_cluster(server: KafkaServer) -> None:
    client = await server.connect()
    partition = fetch.FetchPartition(current_leader_epoch=0, last_fetched_epoch=0)
    request = fetch.FetchRequest(
        cluster_id="another", topics=(fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),)
    )
    answer = await client.ask(apis.FETCH, 17, request)
    assert (answer.error_code, answer.responses) == (104, ())


def envelope(frame: bytes, principal: bytes = bytes.fromhex("0000 0555736572 0a414e4f4e594d4f5553 00 00")) -> object:
    return connections.EnvelopeRequest(frame, principal, bytes((127, 0, 0, 1)))


async def test_a_topic_created_through_an_envelope(server: KafkaServer) -> None:
    client = await server.connect()
    epoch = await register(client)
    await heartbeat(client, epoch, 1 << 40)
    request = topics.CreateTopicsRequest((topics.CreatableTopic("demo", 2, 1),), 30_000)
    answer = await client.ask(
        apis.ENVELOPE, 0, envelope(codec.encode_request(apis.CREATE_TOPICS, 4, 9, "rdkafka", request))
    )
    assert answer.error_code == 0
    correlation, created = codec.decode_response(apis.CREATE_TOPICS, 4, answer.response_data)
    assert (correlation, [(topic.name, topic.error_code) for topic in created.topics]) == (9, [("demo", 0)])
    row = server.service.image.topics.get("demo")
    assert row is not None
    assert row.partitions == 2
    again = await client.ask(
        apis.CREATE_TOPICS, 7, request
    )  # without an Envelope, as brokers create their internal topics
    assert [topic.error_code for topic in again.topics] == [36]


async def test_a_follower_answers_not_controller(autojump_clock: trio.testing.MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = Cluster(size=3, trio_clock=True)
        cluster.mail.clear()
        alone = make_server(cluster.nodes[NodeId(1)], nursery)
        client = await alone.connect()
        assert (await client.ask(apis.BROKER_REGISTRATION, 4, registration())).error_code in (41, 7)
        answer = await client.ask(apis.ENVELOPE, 0, envelope(b"\x00\x37\x00\x00\x00\x00\x00\x01\xff\xff\x00\x01\x00"))
        assert (answer.error_code, answer.response_data) == (41, None)
        began = trio.current_time()
        epoch = alone.node.driver.core.epoch
        found = await client.ask(apis.FETCH, 17, fetching(epoch, 0, 0))
        [[partition]] = [topic.partitions for topic in found.responses]
        assert partition.error_code == 8
        assert partition.current_leader.leader_id == -1
        assert found.node_endpoints == ()
        assert trio.current_time() - began >= 0.29
        nursery.cancel_scope.cancel()


async def test_a_follower_answers_requests_that_only_read(autojump_clock: trio.testing.MockClock) -> None:
    """Tools send these to any node."""
    async with trio.open_nursery() as nursery:
        cluster = Cluster(size=3, trio_clock=True)
        cluster.mail.clear()
        client = await make_server(cluster.nodes[NodeId(1)], nursery).connect()
        found = await client.ask(
            apis.DESCRIBE_CONFIGS, 4, configs.DescribeConfigsRequest((configs.DescribeConfigsResource(4, ""),))
        )
        assert [one.error_code for one in found.results] == [0]
        read: list[tuple[apis.Api, Any, int]] = [
            (apis.DESCRIBE_CLUSTER, messages.DescribeClusterRequest(endpoint_type=2), 0),
            (apis.LIST_PARTITION_REASSIGNMENTS, topics.ListPartitionReassignmentsRequest(), 0),
            (apis.DESCRIBE_DELEGATION_TOKEN, tokens.DescribeDelegationTokenRequest(), 64),
            (apis.UNREGISTER_CONTROLLER, messages.UnregisterControllerRequest(3000), 41),
            (apis.UNREGISTER_BROKER, brokers.UnregisterBrokerRequest(11), 41),
        ]
        for api, body, error in read:
            assert (await client.ask(api, api.max_version, body)).error_code == error, api.name
        partition = (messages.DescribeQuorumPartition(),)
        quorum_of = messages.DescribeQuorumRequest((messages.DescribeQuorumTopic("__cluster_metadata", partition),))
        [told] = (await client.ask(apis.DESCRIBE_QUORUM, 2, quorum_of)).topics
        assert [one.error_code for one in told.partitions] == [6]
        nursery.cancel_scope.cancel()


async def test_a_fetch_waits_until_the_address_of_the_leader_is_known(autojump_clock: trio.testing.MockClock) -> None:
    """A broker that is told of no leader would fetch again without a pause."""
    async with running_quorum(1, 2) as nodes:
        follower = nodes.servers[2]
        await nodes.run_until(lambda: follower.node.driver.leader_id == 1)
        follower.find_address = lambda _node: None
        client = await follower.connect()
        began = trio.current_time()
        found = await client.ask(apis.FETCH, 17, fetching(follower.node.driver.core.epoch, 0, 0))
        [[partition]] = [topic.partitions for topic in found.responses]
        assert (partition.error_code, partition.current_leader.leader_id, found.node_endpoints) == (8, -1, ())
        assert trio.current_time() - began == pytest.approx(0.3)


async def test_describe_cluster_during_an_election_waits_for_the_new_controller(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Kafka's tools do not ask again after a response without a controller, and fail after a minute."""
    async with running_quorum(1, 2, 3) as nodes, trio.open_nursery() as nursery:
        points = (ControllerEndpoint("CONTROLLER", "127.0.0.1", 7402, 0),)
        nodes.node(1).driver.register_controller(RegisterControllerRecord(2, ZERO_UUID, False, points, ()))
        nodes.node(1).driver.end_turn()
        asked = nodes.servers[3]
        await nodes.run_until(lambda: len(list(asked.service.image.controllers.rows())) == 1)
        client = await asked.connect()
        nodes.kill(1)
        await nodes.run_until(lambda: asked.service.leader_id is None)
        told: list[int] = []

        async def ask() -> None:
            answer = await client.ask(apis.DESCRIBE_CLUSTER, 1, messages.DescribeClusterRequest(endpoint_type=2))
            told.append(answer.controller_id)

        nursery.start_soon(ask)
        await nodes.run_until(lambda: bool(told))
        assert told == [2]


async def test_the_client_is_stored_with_the_records(server: KafkaServer, broker: None) -> None:
    """That is the broker itself, or the client whose request it forwards."""
    client = await server.connect()
    since = server.service.applied_end_offset
    create = [topics.CreateTopicsRequest((topics.CreatableTopic(name, 1, 1),), 5000) for name in "abc"]
    await client.ask(apis.CREATE_TOPICS, 7, create[0], client_id="broker-1")
    await client.ask(apis.CREATE_TOPICS, 7, create[1], client_id="broker-1-again")
    await client.forward("ann", apis.CREATE_TOPICS, 7, create[2])
    origins = [origin_tag_of(operation[0]) for operation in server.operations_since(since)]
    assert [(origin.client, origin.address, origin.by) for origin in origins if origin] == [
        ("broker-1", "127.0.0.1:5", ""),
        ("broker-1-again", "127.0.0.1:5", ""),
        ("tool", "10.0.0.7", "User:ann"),
    ]


READ, WRITE, ALLOW, LITERAL, PREFIXED, TOPIC, ANY = 3, 4, 3, 3, 4, 2, 1
RETENTION = "retention.ms"


ONLY_ASKED = {
    apis.CREATE_PARTITIONS: topics.CreatePartitionsRequest((topics.CreatePartitionsTopic("t", 3),), 5000, True),
    apis.INCREMENTAL_ALTER_CONFIGS: configs.IncrementalAlterConfigsRequest(
        (configs.IncrementalAlterConfigsResource(2, "t", (configs.IncrementalAlterConfig(RETENTION, 0, "1"),)),), True
    ),
    apis.ALTER_CONFIGS: configs.AlterConfigsRequest(
        (configs.AlterConfigsResource(2, "t", (configs.AlterConfig(RETENTION, "1"),)),), True
    ),
    apis.ALTER_CLIENT_QUOTAS: configs.AlterClientQuotasRequest(
        (
            configs.AlterClientQuotasEntry(
                (configs.AlterClientQuotasEntity("user", "a"),),
                (configs.AlterClientQuotasOp("producer_byte_rate", 5.0),),
            ),
        ),
        validate_only=True,
    ),
}


@pytest.mark.parametrize("api", ONLY_ASKED, ids=lambda api: api.name)
async def test_a_request_that_is_only_validated_writes_nothing(
    server: KafkaServer, broker: None, api: apis.Api
) -> None:
    await server.service.submit(Request(c.CreateTopic("t", partitions=1, replication=1)))
    client = await server.connect()
    since = server.service.applied_end_offset
    answer = await client.ask(api, api.max_version, ONLY_ASKED[api])
    items = next(getattr(answer, name) for name in ("results", "responses", "entries") if hasattr(answer, name))
    assert [item.error_code for item in items] == [0]
    assert server.operations_since(since) == []


async def test_a_request_times_out_without_a_majority(autojump_clock: trio.testing.MockClock) -> None:
    """The records may still be committed later."""
    async with trio.open_nursery() as nursery:
        cluster = Cluster(size=3, trio_clock=True)
        while not cluster.leaders():
            await trio.sleep_until(min(node.driver.deadline for node in cluster.up()))
            for node in cluster.up():
                if node.driver.deadline <= trio.current_time():
                    node.driver.on_time()
            cluster.settle()
        [leader] = cluster.leaders()
        leader.write("BROKER REGISTER 1 host=h port=1 session=86400000 alive=true")
        cluster.settle()
        client = await make_server(leader, nursery).connect()
        began = trio.current_time()
        for wait_ms in (200, 50):
            answer = await client.ask(
                apis.CREATE_TOPICS,
                7,
                topics.CreateTopicsRequest((topics.CreatableTopic(f"t{wait_ms}", 1, 1),), wait_ms),
            )
            assert [one.error_code for one in answer.topics] == [7]
        assert 0.25 <= trio.current_time() - began < 0.3
        nursery.cancel_scope.cancel()
