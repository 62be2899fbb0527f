"""Hints, warnings and HEALTH about configs are followed under a real broker, which must keep its old records."""

import re
import socket
import time
from contextlib import closing
from itertools import count

import confluent_kafka
import pytest

from tests.kafka.fake.broker import ANONYMOUS
from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.real.broker_configs import BROKER, DAY_MS, ask_broker, described
from tests.support.polling import eventually
from yakt.errors import RefusedError
from yakt.kafka import apis, codec
from yakt.kafka.messages import configs as wire
from yakt.kafka.messages.connections import EnvelopeRequest
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.rows import BROKER_CONFIG

pytestmark = [pytest.mark.processes, pytest.mark.slow]
WITNESSES = count()


def store_unchecked(cluster, key, value):
    """Set a default of all brokers in a forwarded request, which the controller takes as checked by a broker."""
    resource = wire.IncrementalAlterConfigsResource(BROKER_CONFIG, "", (wire.IncrementalAlterConfig(key, 0, value),))
    request = wire.IncrementalAlterConfigsRequest((resource,))
    inside = codec.encode_request(apis.INCREMENTAL_ALTER_CONFIGS, 1, 0, "test", request)
    frame = codec.encode_request(apis.ENVELOPE, 0, 0, "test", EnvelopeRequest(inside, ANONYMOUS, bytes((127, 0, 0, 1))))
    address = cluster.processes.node(cluster.leader()).config.kafka.advertised
    with socket.create_connection(address, WAIT_S) as connection:
        connection.sendall(len(frame).to_bytes(4) + frame)
        assert connection.recv(4096)


def write_old(cluster, topic, configs=""):
    cluster.ask(f"TOPIC CREATE {topic} assignment=[[{BROKER}]] {configs}")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for _ in range(100):
        producer.produce(topic, b"x", timestamp=int(time.time() * 1000) - 10 * DAY_MS)
    assert producer.flush(WAIT_S) == 0


def count_after_retention(cluster, topic):
    """The number of records. When the broker has emptied two later topics in turn, it has looked at all logs."""

    def records(name):
        start, end = consumer.get_watermark_offsets(confluent_kafka.TopicPartition(name, 0), WAIT_S)
        return end - start

    with closing(confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g"})) as consumer:
        for _ in range(2):
            witness = f"witness{next(WITNESSES)}"
            write_old(cluster, witness, f"config.retention.ms={DAY_MS}")
            eventually(lambda witness=witness: records(witness) == 0)
        return records(topic)


@pytest.mark.before_release
def test_the_advice_keeps_the_minimum_and_the_records(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        in_file = cluster.broker(BROKER).more
        in_file |= {"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0"}
        in_file["min.insync.replicas"] = "2"
        cluster.start(BROKER)
        cluster.ask(f"CONFIG SET broker/ log.retention.ms={60 * DAY_MS}")
        eventually(lambda: described(cluster)["log.retention.ms"].value == str(60 * DAY_MS))

        listed = cluster.ask("FEATURE LIST").pairs
        assert "warning" not in cluster.ask(listed["hint"]).pairs
        write_old(cluster, "kept")
        assert described(cluster)["min.insync.replicas"].value == "2"
        assert "CONFIG SET broker/ min.insync.replicas=N" in listed["warning"]
        cluster.ask("CONFIG SET broker/ min.insync.replicas=2")
        hint = cluster.ask("FEATURE LIST").pairs["hint"]
        assert hint == f"FEATURE SET {ELR_VERSION}=1"
        assert "warning" not in cluster.ask(hint).pairs

        store_unchecked(cluster, "log.retention.ms", "0")
        assert count_after_retention(cluster, "kept") == 100
        [reason] = [one for one in cluster.ask("HEALTH").pairs["reasons"] if "log.retention.ms" in one]
        cluster.ask(reason.rpartition("type ")[2])
        assert count_after_retention(cluster, "kept") == 100
        assert described(cluster)["min.insync.replicas"].value == "2"

        assert "warning" not in cluster.ask("CONFIG SET broker/ num.replica.fetchers=2").pairs
        with pytest.raises(RefusedError, match="brokers' files"):
            cluster.ask("CONFIG SET broker/ num.replica.fetchers=4")
        cluster.ask("CONFIG SET broker/ num.replica.fetchers=4 override-policy=true")
        assert "from 4 to 1" in cluster.ask("CONFIG DELETE broker/ num.replica.fetchers check=true").pairs["warning"]
        in_file |= {"num.replica.fetchers": "4", "log.retention.ms": str(60 * DAY_MS)}
        in_file["log.initial.task.delay.ms"] = "2000"  # Without a delay, retention races with the start of the cleaner.
        cluster.terminate(BROKER)
        # The partition is offline during this change, and needs its ELR afterwards.
        cluster.ask("CONFIG SET broker/ min.insync.replicas=1")
        cluster.start(BROKER)
        assert described(cluster)["log.retention.ms"].value == "-1"
        assert count_after_retention(cluster, "kept") == 100


def resize(cluster, key, size):
    """Set or delete (None) a default of all brokers through the broker, and return the error. Without one, wait until
    the broker runs with the new value.
    """
    change = wire.IncrementalAlterConfig(key, 0, str(size)) if size else wire.IncrementalAlterConfig(key, 1, None)
    request = wire.IncrementalAlterConfigsRequest((wire.IncrementalAlterConfigsResource(BROKER_CONFIG, "", (change,)),))
    before = described(cluster)[key]
    [response] = ask_broker(cluster, apis.INCREMENTAL_ALTER_CONFIGS, 1, [request])
    if not response.responses[0].error_code:
        eventually(lambda: described(cluster)[key] != before)
    return response.responses[0].error_message


@pytest.mark.before_release
@pytest.mark.parametrize("version", [NEWEST, OLDEST])
def test_a_tuned_broker_keeps_the_stored_min_isr_and_retention_when_it_restarts(kafka_tools, tmp_path, version):
    def restart():
        cluster.terminate(BROKER)
        cluster.start(BROKER)
        configs = described(cluster)
        assert (configs["min.insync.replicas"].value, configs["log.retention.ms"].value) == ("2", str(60 * DAY_MS))
        assert count_after_retention(cluster, "kept") == 100
        return {key: int(configs[key].value) for key in pools}

    pools = ("num.replica.fetchers", "num.recovery.threads.per.data.dir")
    with running_cluster([version], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        in_file = cluster.broker(BROKER).more
        in_file |= {"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "2000"}
        cluster.start(BROKER)
        cluster.ask(f"CONFIG SET broker/ log.retention.ms={60 * DAY_MS} min.insync.replicas=2")
        eventually(lambda: described(cluster)["log.retention.ms"].value == str(60 * DAY_MS))
        write_old(cluster, "kept")

        # The user doubles each pool for as long as that succeeds.
        sizes = {key: int(described(cluster)[key].value) for key in pools}
        refusals = {}
        for key in pools:
            while sizes[key] < 8 and not (refusal := resize(cluster, key, 2 * sizes[key])):
                sizes[key] *= 2
            refusals[key] = refusal
        assert restart() == sizes

        # Then the user follows the advice, and can double the pools once more.
        for key in pools:
            line = re.search(rf"delete any stored value of {key}, write {key}=(\d+) into", refusals[key])
            assert not resize(cluster, key, None)
            in_file[key] = line[1]
        assert restart() == {key: 2 * size for key, size in sizes.items()}
        assert not resize(cluster, pools[0], 8)
        assert restart()[pools[0]] == 8
