"""A drain on simulated brokers that require TLS and a login, while a producer writes."""

import threading
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from yakt import cli
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]

WAIT_S = 120


def test_a_broker_is_drained_with_tls_and_a_login(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with KafkaCluster(3, security_protocol="SASL_SSL", users={"ann": "secret"}, timeout=WAIT_S) as cluster:
        cluster.create_topic("orders", assignment=[[11, 12]])
        settings = cluster.client_config("java", mechanism="SCRAM-SHA-512")
        (properties := tmp_path / "client.properties").write_text("".join(f"{k}={v}\n" for k, v in settings.items()))
        plan, brokers = str(tmp_path / "drain.json"), ["--bootstrap-server", cluster.address(11)]
        login = [*brokers, "--command-config", str(properties)]
        assert cli.main(["reassign", "plan", plan, "--drain", "11", *brokers]) == 3
        assert "security.protocol in --command-config" in capsys.readouterr().err

        producer = Producer({**cluster.client_config(), "log_level": 0, "enable.idempotence": True, "acks": "all"})
        results, has_begun, stop = [], threading.Event(), threading.Event()

        def write() -> None:
            is_last = False
            while not is_last:
                is_last = stop.is_set()
                producer.produce("orders", str(len(results)), on_delivery=lambda error, _: results.append(error))
                producer.flush(WAIT_S)
                has_begun.set()

        writer = threading.Thread(target=write)
        writer.start()
        try:
            assert has_begun.wait(WAIT_S)
            assert cli.main(["reassign", "plan", plan, "--drain", "11", *login]) == 0
            assert cli.main(["reassign", "apply", plan, "--throttle", "10MiB", *login]) == 0
        finally:
            stop.set()
            writer.join()
        assert sorted(cluster.partition("orders").replicas) == [12, 13]
        assert set(results) == {None}

        consumer = Consumer({**cluster.client_config(), "group.id": "reader"})
        try:
            consumer.assign([TopicPartition("orders", 0, 0)])
            read = consumer.consume(len(results), WAIT_S)
        finally:
            consumer.close()
    assert [int(message.value()) for message in read] == list(range(len(results)))
