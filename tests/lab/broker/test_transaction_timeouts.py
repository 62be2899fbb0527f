"""What a producer can do after its transaction has timed out, compared with a default Kafka 4 cluster."""

import os
import subprocess
import threading
from pathlib import Path

import pytest

from tests.lab.broker.parties import Producer, patiently
from tests.lab.broker.wire import WAIT_S, Wire
from tests.lab.dev.running import running
from tests.support.polling import eventually
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages.connections import ApiVersionsRequest
from yakt.lab.broker import apis
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

VERSION = "4.3.1"
TIMEOUT_MS = 3000


@pytest.fixture(scope="module")
def wire():
    with KafkaCluster(1, timeout=WAIT_S) as cluster, Wire(cluster.address(11)) as opened:
        yield opened


def timed_out(wire, name, software, version):
    wire.ask(apis.API_VERSIONS, ApiVersionsRequest(software, version), 3)
    wire.metadata(name, creates=True)
    wire.coordinator(name, key_type=1)
    producer = Producer(wire, wire, name)
    assert (patiently(lambda: producer.init(100)), producer.add()) == (0, 0)
    producer.wait("CompleteAbort")
    return producer


def test_a_recent_java_producer_can_only_abort_and_then_continues(wire):
    producer = timed_out(wire, "recent", "apache-kafka-java", "4.0.0")
    assert producer.send(b"late") == producer.add() == producer.add_offsets() == E.TRANSACTION_ABORTABLE
    assert (producer.end(commits=True), producer.add()) == (E.INVALID_TXN_STATE, E.TRANSACTION_ABORTABLE)
    assert (producer.end(commits=False), producer.add()) == (0, 0)
    assert producer.described().producer_epoch == producer.epoch
    assert patiently(producer.successor().init) == 0
    assert producer.end(commits=False) == E.PRODUCER_FENCED


@pytest.mark.parametrize(("software", "version"), [("apache-kafka-java", "3.9.1"), ("librdkafka", "4.0"), ("x", "x")])
def test_other_producers_are_fenced(wire, software, version):
    assert timed_out(wire, software, software, version).end(commits=False) == E.PRODUCER_FENCED


@pytest.mark.external
@pytest.mark.parametrize(
    "brokers",
    ["--simulated=1", pytest.param(f"--brokers=1 --kafka-version={VERSION}", marks=pytest.mark.before_release)],
)
def test_java_aborts_a_transaction_that_has_timed_out_and_begins_another(kafka_tools, brokers):
    """Unlike the brokers of the tests in both/, the real one here has Kafka's default, version 2 of transactions."""
    command = kafka_tools(VERSION).release.command(str(Path(__file__).with_name("Actor.java")))
    flags = "--topic=t", "--topic=u", "--broker-config=transaction.abort.timed.out.transaction.cleanup.interval.ms=100"
    pipe = subprocess.PIPE
    with (
        running(*brokers.split(), *flags, path=os.environ["PATH"]) as dev,
        Wire(dev.address) as wire,
        subprocess.Popen([*command, dev.address], stdin=pipe, stdout=pipe, text=True) as java,
    ):

        def do(*lines):
            """Whether each line has succeeded."""
            print(*lines, sep="\n", file=java.stdin, flush=True)
            answers = [java.stdout.readline() for _ in lines]
            print(*answers)
            return [answer.startswith("ok") for answer in answers]

        def begin_with(value):
            """On a slow machine the transaction may time out before its first record arrives."""
            has_begun = all(do("begin p", f"send p t {value}"))
            assert has_begun or do("abort p") == [True]
            return has_begun

        limit = threading.Timer(3 * WAIT_S, java.kill)
        limit.start()
        try:
            assert do(f"init p p {TIMEOUT_MS}") == [True]
            for late_lines in ([], ["send p t late"], ["send p u late"]):
                eventually(lambda: begin_with("lost"))
                Producer(wire, wire, "p").wait("CompleteAbort")
                assert do(*late_lines, "abort p") == [False] * len(late_lines) + [True]
            eventually(lambda: begin_with("kept"))
            [is_committed] = do("commit p")  # this too may be late, but then the record must not be visible
            Producer(wire, wire, "p").wait("CompleteCommit" if is_committed else "CompleteAbort")
            assert (wire.stable_values("t"), wire.stable_values("u")) == ([b"kept"] * is_committed, [])
        finally:
            limit.cancel()
            java.kill()
