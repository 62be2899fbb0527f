"""What only simulated brokers do: orders, refusals and limits, and how they take bad input."""

import random
import select
import ssl
from collections.abc import Iterator
from pathlib import Path

import attrs
import confluent_kafka
import msgspec
import pytest
import trio

from tests.lab.broker.parties import (
    Producer,
    alter,
)
from tests.lab.broker.records import encoded
from tests.lab.broker.samples import VERSIONS, sample
from tests.lab.broker.wire import WAIT_S, Wire
from yakt.batch import RecordBatch
from yakt.client.trio_client import open_client
from yakt.kafka import apis as controller_apis
from yakt.kafka import codec
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import connections, security, topics
from yakt.kafka.messages.cluster import FeatureUpdate, UpdateFeaturesRequest
from yakt.lab.broker import apis, dispatch
from yakt.lab.broker.controller import Controller
from yakt.lab.broker.messages import descriptions, groups, logs
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.metadata.codec import encode_version
from yakt.metadata.records import RemoveTopicRecord, TopicRecord
from yakt.net.address import Address
from yakt.testing import KafkaCluster
from yakt.wire.batch import seal

pytestmark = pytest.mark.processes


@pytest.fixture(scope="module")
def _cluster() -> Iterator[KafkaCluster]:
    with KafkaCluster(memory="1MiB", timeout=WAIT_S, config={"auto.leader.rebalance.enable": "false"}) as cluster:
        yield cluster


@pytest.fixture
def cluster(_cluster: KafkaCluster) -> Iterator[KafkaCluster]:
    """With the new topic `t`, which broker 11 leads."""
    _cluster.create_topic("t", assignment=[[11, 12, 13]])
    yield _cluster
    _cluster.start(*_cluster.broker_ids)
    _cluster.client.ask("TOPIC DELETE", "t")


@pytest.fixture
def leader(cluster: KafkaCluster) -> Iterator[Wire]:
    with Wire(cluster.address(11)) as wire:
        yield wire


def has_answered(wire: Wire) -> bool:
    return bool(select.select([wire.socket], [], [], 0)[0])


def test_every_api_is_answered_by_a_handler_or_the_controller() -> None:
    assert {api for api in apis.APIS.values() if not api.is_forwardable} == dispatch.HANDLERS.keys()


# --- orders


@pytest.mark.slow
def test_a_killed_broker_stays_in_the_metadata_until_its_session_ends(cluster: KafkaCluster, leader: Wire) -> None:
    leader.produce("t", encoded(b"a"))
    cluster.kill(11, wait=False)
    assert leader.receive_frame() is None
    with pytest.raises(ConnectionRefusedError):
        Wire(cluster.address(11))
    with Wire(cluster.address(12)) as other:
        assert other.metadata("t").topics[0].partitions[0].leader_id == 11
        cluster.kill(11)
        metadata = other.metadata("t")
        assert [one.node_id for one in metadata.brokers] == [12, 13]
        assert (metadata.topics[0].partitions[0].leader_id, other.values("t")) == (12, [b"a"])
    cluster.start(11)
    assert (cluster.partition("t").leader, cluster.partition("t").isr) == (12, (12, 13, 11))


@pytest.mark.slow
def test_a_paused_follower_holds_up_writes_and_answers_nothing(cluster: KafkaCluster, leader: Wire) -> None:
    with Wire(cluster.address(13)) as paused:
        cluster.pause(13)
        paused.send(apis.METADATA, descriptions.MetadataRequest())
        assert leader.produce("t", encoded(b"a"), timeout_ms=50) == (E.REQUEST_TIMED_OUT, -1)
        assert leader.values("t") == []
        leader.send_records("t", encoded(b"b"))
        cluster.partition("t")
        assert not has_answered(leader)
        assert not has_answered(paused)
        cluster.resume(13)
        assert paused.receive().controller_id == 13
    assert (leader.produced(), leader.values("t")) == ((0, 1), [b"a", b"b"])


def test_a_write_that_waits_learns_that_its_leader_has_changed(cluster: KafkaCluster, leader: Wire) -> None:
    cluster.pause(13)
    leader.send_records("t", encoded(b"a"))
    cluster.client.ask("PARTITION LEADER", "t:0", to=12)
    assert leader.produced() == (E.NOT_LEADER_OR_FOLLOWER, -1)


def test_a_reassignment_to_a_lagging_broker_stays_in_progress(cluster: KafkaCluster, leader: Wire) -> None:
    cluster.client.ask("PARTITION REASSIGN", "t:0", replicas=[11, 12])
    leader.produce("t", encoded(b"a"))
    cluster.lag(13)
    cluster.client.ask("PARTITION REASSIGN", "t:0", replicas=[13])
    listed = leader.ask(controller_apis.LIST_PARTITION_REASSIGNMENTS, topics.ListPartitionReassignmentsRequest())
    assert listed.topics[0].partitions[0].adding_replicas == (13,)
    with Wire(cluster.address(13)) as lagging:
        assert lagging.log_size("t") == 0
        cluster.start(13)
        assert (cluster.partition("t").replicas, lagging.values("t"), leader.log_size("t")) == ((13,), [b"a"], 0)


def test_a_lagging_broker_does_not_catch_up_while_it_stops(cluster: KafkaCluster, leader: Wire) -> None:
    cluster.lag(12, 13)
    leader.produce("t", encoded(b"lost"))
    cluster.stop(12)
    cluster.kill(11, 13)
    cluster.start(12)
    cluster.client.ask("PARTITION LEADER", "t:0", unclean=True)
    assert cluster.partition("t").leader == 12
    with Wire(cluster.address(12)) as new:
        assert new.values("t") == []


def test_a_broker_that_is_started_right_after_a_crash_need_not_wait_for_its_session(cluster: KafkaCluster) -> None:
    cluster.kill(11, wait=False)
    cluster.client.ask(
        "BROKER REGISTER",
        11,
        host="localhost",
        port=1,
        session=3_600_000,
        incarnation=cluster.client.ask("BROKER SHOW", 11).rows[0].pairs["uuid"],
    )
    cluster.client.ask("BROKER HEARTBEAT", 11)
    cluster.start(11)
    assert cluster.partition("t").isr == (12, 13, 11)


@pytest.mark.slow
def test_a_broker_that_stopped_in_order_is_still_eligible(cluster: KafkaCluster) -> None:
    cluster.client.ask("CONFIG SET", "topic/t", **{"min.insync.replicas": "2"})
    for broker_id in (13, 12, 11):
        cluster.stop(broker_id)
    cluster.start(13)
    assert cluster.partition("t").leader == -1
    cluster.start(12)
    assert (cluster.partition("t").leader, cluster.partition("t").isr) == (12, (12, 13))


def test_requests_that_were_ordered_to_fail(cluster: KafkaCluster, leader: Wire) -> None:
    cluster.fail(api="Produce", error="NOT_ENOUGH_REPLICAS", count=2)
    assert [leader.produce("t", encoded(b"a")) for _ in range(3)] == [(19, -1), (19, -1), (0, 0)]
    cluster.fail(11, api="CreateTopics", error="POLICY_VIOLATION")
    request = topics.CreateTopicsRequest((topics.CreatableTopic("new", 1, 1),))
    outcomes = [leader.ask(controller_apis.CREATE_TOPICS, request).topics[0].error_code for _ in range(2)]
    assert outcomes == [E.POLICY_VIOLATION, 0]
    assert leader.metadata("new").topics[0].error_code == 0  # the response came after the change
    cluster.fail(api="Produce", error="disconnect")
    leader.send_records("t", encoded(b"b"))
    assert leader.receive() is None
    with Wire(cluster.address(11)) as again:
        assert again.values("t") == [b"a", b"b"]


@pytest.mark.slow
def test_every_api_can_fail(cluster: KafkaCluster, leader: Wire) -> None:
    for api in apis.APIS.values():
        cluster.fail(api=api.name, error="KAFKA_STORAGE_ERROR")
        request = sample(api.request, api.max_version, random.Random(1), (0,), "t")
        assert "error_code=56" in repr(leader.ask(api, _answerable(request))), api.name


# --- limits, and what is left out


def test_the_oldest_records_of_a_large_topic_go_when_the_memory_is_full(cluster: KafkaCluster, leader: Wire) -> None:
    cluster.create_topic("small", assignment=[[11]])
    assert leader.produce("small", encoded(b"a")) == (0, 0)
    for offset in range(25):
        assert leader.produce("t", encoded(bytes(100_000))) == (0, offset)
    assert (leader.list_offset("t", -2).offset, len(leader.values("t", 16))) == (16, 9)
    assert leader.values("small") == [b"a"]
    assert cluster.logs(10_000).count("the oldest are deleted; to keep them, raise memory= (--simulated-memory)") == 1


def test_what_is_left_out_is_refused_at_once_and_by_name(cluster: KafkaCluster, leader: Wire) -> None:
    settings = {"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0, "group.id": "mixed"}
    with Wire(cluster.address(leader.coordinator("mixed"))) as wire:
        classic = groups.JoinGroupRequest(
            "mixed", 600_000, 600_000, "", None, "consumer", (groups.JoinGroupRequestProtocol("r"),)
        )
        assert wire.ask(apis.JOIN_GROUP, classic, 3).error_code == 0
        request = groups.ConsumerGroupHeartbeatRequest("mixed", "m", 0, None, None, 1, ("t",), None, None, ())
        assert "do not support mixed groups" in wire.ask(apis.CONSUMER_GROUP_HEARTBEAT, request).error_message
    consumer = confluent_kafka.Consumer({**settings, "group.protocol": "consumer"})
    consumer.subscribe(["t"])
    assert consumer.poll(WAIT_S).error() is not None
    consumer.close()
    assert leader.ask(apis.SASL_HANDSHAKE, connections.SaslHandshakeRequest("PLAIN")).error_code == E.ILLEGAL_SASL_STATE
    with Wire(cluster.address(11)) as plain, pytest.raises((ssl.SSLError, ConnectionError)):
        ssl.create_default_context().wrap_socket(plain.socket.dup(), server_hostname="localhost")
    higher = UpdateFeaturesRequest(feature_updates=(FeatureUpdate("transaction.version", 2),))
    assert "transaction.version=2" in leader.ask(controller_apis.UPDATE_FEATURES, higher).error_message
    cluster.client.ask_line("FEATURE SET transaction.version=2")
    cluster.partition("t")
    features = leader.ask(apis.API_VERSIONS, connections.ApiVersionsRequest("test", "1")).finalized_features
    assert connections.FinalizedFeature("transaction.version", 1, 1) in features
    leader.send_frame(bytes((0, 76)) + bytes(8))
    assert leader.receive_frame() is None
    for words in ("mixed groups", "does not use SASL", "it uses TLS", "told level 1", "share groups"):
        assert cluster.logs(10_000).count(words) == 1, words


def test_a_topic_cannot_have_a_config_that_kafka_4_has_removed(leader: Wire) -> None:
    """Kafka's own controller refuses it. The nodes do not, since they serve brokers of 3.9 too."""
    removed = (topics.CreatableTopicConfig("message.format.version", "3.0"),)
    asked = (topics.CreatableTopic("removed", 1, 1, configs=removed), topics.CreatableTopic("beside-it", 1, 1))
    results = leader.ask(controller_apis.CREATE_TOPICS, topics.CreateTopicsRequest(asked)).topics
    assert [(one.name, one.error_code) for one in results] == [("removed", E.INVALID_CONFIG), ("beside-it", 0)]
    assert alter(leader, 2, "t", ("message.format.version", "3.0")) == E.INVALID_CONFIG


def test_a_marker_waits_for_a_partition_without_a_leader(cluster: KafkaCluster, leader: Wire) -> None:
    """Kafka 4.3.1 takes such a partition for deleted, and leaves its transaction hanging."""
    coordinator = leader.coordinator("lonely", key_type=1)
    only = 12 if coordinator != 12 else 13
    cluster.create_topic("lonely", assignment=[[only]])
    with Wire(cluster.address(coordinator)) as wire, Wire(cluster.address(only)) as before:
        producer = Producer(wire, before, "lonely")
        assert (producer.init(), producer.add(), producer.send(b"a")) == (0, 0, 0)
        cluster.kill(only)
        assert (producer.end(commits=True), producer.add()) == (0, E.CONCURRENT_TRANSACTIONS)
        cluster.start(only)
        with Wire(cluster.address(only)) as after:
            assert (after.stable_values("lonely"), producer.add()) == ([b"a"], 0)


def test_acls_are_stored_and_shown(leader: Wire) -> None:
    creation = security.AclCreation(2, "t", 3, "User:ann", "*", 3, 2)
    assert leader.ask(controller_apis.CREATE_ACLS, security.CreateAclsRequest((creation,))).results[0].error_code == 0
    [resource] = leader.ask(apis.DESCRIBE_ACLS, security.DescribeAclsRequest(1, None, 1, None, None, 1, 1)).resources
    assert resource.acls == (security.AclDescription("User:ann", "*", 3, 2),)


def test_bytes_after_a_request_are_ignored(leader: Wire) -> None:
    leader.send_frame(codec.encode_request(apis.METADATA, 12, 7, "c", descriptions.MetadataRequest(None)) + bytes(3))
    assert "t" in {topic.name for topic in codec.decode_response(apis.METADATA, 12, leader.receive_frame())[1].topics}


@pytest.mark.slow
def test_odd_requests_are_answered_and_damaged_ones_end_one_connection() -> None:
    chance = random.Random(1)
    numbers, texts = (-(2**63), -2, -1, -1, 0, 0, 0, 1, 1, 2, 4, 11, 2**63), ("t", "t", "t", "", "11", "ü" * 200)
    with KafkaCluster(brokers=1, timeout=WAIT_S) as cluster, Wire(cluster.address(11)) as bystander:
        cluster.create_topic("t")
        bystander.coordinator("t")
        for api, version in (one for one in VERSIONS if not one[0].is_forwardable):
            for _ in range(8):
                request = _answerable(sample(api.request, version, chance, numbers, texts, nulls=0.3))
                with Wire(cluster.address(11)) as wire:
                    if api is apis.JOIN_GROUP:
                        request = msgspec.structs.replace(request, group_id=str(chance.random()))  # so that it is alone
                    assert wire.ask(api, request, version) is not None, (api.name, version, request)
                    frame = bytearray(codec.encode_request(api, version, 7, "c", request))
                    frame[chance.randrange(4, len(frame))] ^= chance.randrange(1, 256)
                    wire.send_frame(bytes(frame[: chance.choice((len(frame), chance.randrange(len(frame))))]))
        for junk in (b"\xff\xff\xff\xff", b"GET / HTTP/1.1\r\n\r\n", bytes(4), b"\0\0\0\x0a\x7f\x7f" + bytes(8)):
            with Wire(cluster.address(11)) as wire:
                wire.socket.sendall(junk)
                assert wire.receive_frame() is None
        assert bystander.produce("t", encoded(b"a"))[0] == 0
        assert "failed to answer" not in cluster.logs(10_000)


def _answerable(request: object) -> object:
    """With acks=0 there would be no response."""
    if isinstance(request, logs.ProduceRequest) and request.acks == 0:
        return msgspec.structs.replace(request, acks=1)
    return request


# --- the nodes


@pytest.mark.slow
def test_brokers_go_on_when_controllers_fail() -> None:
    with KafkaCluster(nodes=3, timeout=WAIT_S) as cluster, Wire(cluster.address(11)) as wire:
        for number, (harm, repair) in enumerate(((cluster.kill, cluster.start), (cluster.pause, cluster.resume))):
            cluster.client.ask("TOPIC LIST")
            node = cluster.client.ask("QUORUM SHOW").value("leader", int)
            harm(node)
            assignment = (topics.CreatableReplicaAssignment(0, (11, 12)),)
            request = topics.CreateTopicsRequest((topics.CreatableTopic(f"t{number}", -1, -1, assignment),))
            assert wire.ask(controller_apis.CREATE_TOPICS, request).topics[0].error_code == 0
            assert wire.produce(f"t{number}", encoded(b"a")) == (0, 0)
            repair(node)
        cluster.kill(1, 2, 3)
        assert wire.produce("t0", encoded(b"b")) == (0, 1)
        cluster.start(1, 2)
        cluster.kill(11)
        assert cluster.partition("t0").leader == 12


@pytest.mark.slow
async def test_the_image_begins_with_a_snapshot_if_the_log_is_trimmed(tmp_path: Path) -> None:
    [config], _ = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 1)
    small = attrs.evolve(config.log, snapshot_bytes=4096, segment_bytes=8 << 20, retention_bytes=4096)
    config = attrs.evolve(config, http=None, log=small)
    with trio.fail_after(WAIT_S):
        async with open_cluster([config], tmp_path, print) as nodes, trio.open_nursery() as nursery:
            nodes.start(1)
            await nodes.wait_serving()
            async with open_client([config.line.advertised], timeout=WAIT_S) as client:
                count = 0
                while (await client.ask("STATUS")).value("log_start", int) == 0:
                    await client.ask("CONFIG SET", f"client-metrics/{count}", metrics="x" * 30_000)
                    count += 1
            controller, told = Controller([config.kafka.advertised]), []
            nursery.start_soon(controller.follow, told.append)
            await controller.catch_up()
            nursery.cancel_scope.cancel()
    assert told[0] is None
    assert all(controller.image.config(16, str(number), "metrics") for number in range(count))


def test_brokers_keep_no_history_of_metadata_changes() -> None:
    controller = Controller([Address("127.0.0.1", 1)])
    for offset, record in enumerate((TopicRecord("t", b"t" * 16), RemoveTopicRecord(b"t" * 16))):
        controller._uncommitted.append(RecordBatch(offset, 1, 1, *seal([encode_version(record, 0)], 1)))
    controller._high_watermark = 2
    assert [change.removed for change in controller._replay()] == [False, True]
    assert controller.image.recent_changes.changes == []
    assert controller.image.topic_changed_offset("t") is None
