"""A roll in this process asks simulated brokers for their retentions, or lets the guard of `yakt apply` do so."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.ops.roll.rolls import WAIT_S, Rolls
from yakt.ops.apply import roller
from yakt.ops.apply.goal import Server
from yakt.ops.apply.ports import ShorterRetentionError
from yakt.ops.directory.installation import BROKER
from yakt.ops.roll import command, retentions
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]
DAY_MS = 86_400_000


@pytest.fixture(scope="module")
def cluster():
    config = {"log.retention.hours": 720, "auto.leader.rebalance.enable": "false"}
    with KafkaCluster(3, 1, timeout=WAIT_S, config=config, strict=True) as cluster:
        cluster.create_topic("orders", assignment=[[11, 12, 13]])
        yield cluster


def roll(cluster, directory, *, only="11", guard=None, while_down=lambda: None, may_start=None):
    """The status of a roll that restarts broker 11, and no other."""

    def restart():
        assert rolls.asked() == 11
        cluster.stop(11)
        while_down()
        rolls.answer(11)
        assert may_start is None or may_start.wait(WAIT_S)
        cluster.start(11)

    with Rolls(directory, cluster.broker_ids) as rolls, ThreadPoolExecutor() as threads:
        options = ["--bootstrap-server", cluster.address(13), "--only", only, "--canary", "0", "--timeout", "60"]
        arguments = roller.parse_roll_options(options, rolls.file)
        arguments.program = rolls.command
        restarted = threads.submit(restart)
        status = command.run(arguments, guard)
        restarted.result()
        assert rolls.asked(0) is None
    return status


def test_a_roll_alone_stops_at_a_shorter_retention_even_if_the_broker_calls_it_stored(
    cluster, tmp_path, monkeypatch, capfd
):
    read = retentions.retentions_in

    def with_override(response):
        answer = read(response)
        assert answer.effective["retention.bytes"] == "1000000000"
        return answer._replace(effective={**answer.effective, "retention.ms": str(DAY_MS)})

    def shorten():
        cluster.client.ask("CONFIG SET", "broker/", **{"log.retention.bytes": 10**9})
        monkeypatch.setattr(retentions, "retentions_in", with_override)

    assert roll(cluster, tmp_path, only="11,12", while_down=shorten) == 5
    [stopped] = [line for line in capfd.readouterr().out.splitlines() if "keeps less" in line]
    _, of_file, of_stored = stopped.split("broker 11 keeps less since its restart: ")
    assert of_file.startswith("log.retention.ms is 1 day instead of 30 days")
    assert of_stored.startswith("log.retention.bytes")
    assert ["can also revive" in text for text in (of_file, of_stored)] == [False, True]
    assert "--accept log.retention.ms,log.retention.bytes before the --" in of_stored
    assert cluster.partition("orders").leader != 11


def test_the_advised_option_goes_on_with_a_shorter_retention(tmp_path):
    def stop(broker_id):
        cluster.stop(broker_id)
        cluster.client.ask("CONFIG SET", f"broker/{broker_id}", **{"log.retention.ms": DAY_MS})

    with (
        KafkaCluster(3, 1, timeout=WAIT_S) as cluster,
        Rolls(tmp_path, cluster.broker_ids, "--bootstrap-server", cluster.bootstrap_servers, "--canary", "0") as rolls,
    ):
        cluster.create_topic("orders", assignment=[[11, 12, 13]])
        assert rolls.run(stop, "--only", "brokers", start=cluster.start) == 5
        [reason] = rolls.values("stopped", "reason")
        for more in ([], ["--dry-run"], ["--skip", "11"], ["--accept", "log.retention.bytes"]):
            assert rolls.run(pytest.fail, "--only", "brokers", *more) == 5
            assert rolls.values("stopped", "reason") == [reason]
        assert cluster.partition("orders").leader != 11

        advice = re.search(r"with (--accept \S+) before the --", reason)[1].split()
        assert rolls.run(stop, "--only", "brokers", *advice, start=cluster.start) == 0
        assert (rolls.values("round", "ids"), cluster.partition("orders").leader) == ([[12], [13]], 11)


@pytest.mark.parametrize("objects_when_back", [False, True])
def test_a_broker_to_which_the_guard_objects_is_not_elected(cluster, tmp_path, objects_when_back):
    asked_early = threading.Event()
    expected = []

    def judge(brokers, *, are_back):
        asked_early.set()
        if are_back == objects_when_back:
            raise ShorterRetentionError("it keeps less", brokers)

    brokers = [Server(BROKER, broker_id, "host") for broker_id in (11, 12)]
    guard = roller._Guard(brokers, expected.extend, judge)
    assert roll(cluster, tmp_path, only="11,12", guard=guard, may_start=asked_early) == 5
    assert set(expected) == set(guard.failure.brokers) == {brokers[0]}
    assert cluster.partition("orders").leader != 11
