"""`yakt roll` as a process, on simulated brokers."""

import os
import signal

import pexpect
import pytest
from confluent_kafka import Producer

from tests.ops.reassign.clusters import closed_port, node_of
from tests.ops.roll.rolls import WAIT_S, Rolls
from tests.support.polling import eventually
from yakt import cli
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]
ASSIGNMENT = [[11, 12, 13], [12, 13, 14], [13, 14, 15], [14, 15, 16], [15, 16, 11], [16, 11, 12]]


@pytest.fixture(scope="module")
def shared():
    config = {"min.insync.replicas": 2, "auto.leader.rebalance.enable": "false"}
    with KafkaCluster(6, 3, timeout=WAIT_S, config=config) as cluster:
        cluster.create_topic("orders", assignment=ASSIGNMENT)
        yield cluster


@pytest.fixture
def cluster(shared):
    yield shared
    shared.start(1, 2, 3)
    shared.start(shared.broker_ids)


@pytest.fixture
def rolls(cluster, tmp_path):
    with Rolls(tmp_path, (1, 2, 3, *cluster.broker_ids), "--bootstrap-server", cluster.address(11)) as opened:
        yield opened


def test_all_servers_restart_once_and_get_their_leaderships_back(cluster, rolls):
    assert (rolls.run(pytest.fail, "--parallel", "2", "--dry-run"), rolls.file.exists()) == (0, False)
    assert rolls.values("round", "ids")[:3] == [[11, 14], [12, 15], [13, 16]]
    assert rolls.run(cluster.stop, "--parallel", "2", "--pause", "10ms", start=cluster.start) == 0
    assert rolls.values("round", "ids")[:3] == [[11, 14], [12, 15], [13, 16]]
    assert (rolls.rows[-1], rolls.file.exists()) == ({"_": "ok", "done": 9, "remaining": 0, "rounds": 6}, False)
    assert rolls.values("restarted", "elected") == [1] * 6 + [0] * 3
    assert [cluster.partition("orders", number).leader for number in range(6)] == [*cluster.broker_ids]
    assert rolls.values("canary", "ids")[:2] == [[11, 14], rolls.values("round", "ids")[3]]
    assert set(rolls.values("canary", "ms")) == {400}
    assert {"ends: 11 127.0.0.1 broker", "ends: 2 127.0.0.1 controller"} <= {*rolls.errors.splitlines()}


def test_a_node_that_dies_while_it_is_watched_stops_the_roll(cluster, rolls):
    rolls.start("--only", "controllers", "--canary", "1h")
    cluster.stop(first := rolls.until("command")["id"])
    rolls.answer(first)
    eventually(lambda: rolls.states()[first] == "restarted")
    cluster.start(first)
    assert rolls.until("canary")["ids"] == [first]
    cluster.kill(first)
    rolls.until("waiting", f"controller {first} was back after its restart, but has not kept running")
    assert rolls.run(pytest.fail, "--only", "controllers", "--canary", "1h", "--timeout", "0.1") == 5


def test_roll_and_reassign_finish_while_a_broker_is_demoted(cluster, rolls, tmp_path):
    cluster.create_topic("moved", assignment=[[12, 13, 14]])
    cluster.client.ask("BROKER DEMOTE", 11)
    (plan := tmp_path / "plan.json").write_text(
        '{"partitions":[{"topic":"moved","partition":0,"replicas":[11,12,13]}]}'
    )
    assert cli.main(["reassign", "apply", str(plan), "--throttle", "none", "--raw", *rolls.options]) == 0
    assert rolls.run(cluster.stop, "--only", "11,12", start=cluster.start) == 0
    assert (rolls.values("canary", "ids"), rolls.values("restarted", "unelected")) == ([[12]], [0, 0])
    assert (rolls.values("restarted", "elected")[0], cluster.partition("moved").leader) == (0, 13)
    cluster.client.ask("BROKER PROMOTE", 11)
    cluster.client.ask("TOPIC DELETE", "moved")


def test_repeated_ids_accumulate(rolls):
    assert rolls.run(pytest.fail, "--only", "11", "--only", "12,13", "--dry-run") == 0
    assert rolls.values("round", "ids") == [[11], [12], [13]]
    assert rolls.run(pytest.fail, "--only", "brokers", "--only", "12", "--dry-run") == 0
    assert (rolls.values("round", "ids"), "only the last --only" in rolls.errors) == ([[12]], True)


def test_a_leader_without_followers_and_a_leftover_throttle_are_told_apart(cluster, rolls):
    rolls.file.write_text(
        f'{{"yakt_roll":1,"cluster":"{cluster.client.ask("STATUS").pairs["cluster"]}"}}\n{{"id":11,"state":"done"}}\n'
    )
    cluster.create_topic("a", assignment=[[12, 11, 13]], configs={"follower.replication.throttled.replicas": "*"})
    cluster.client.ask("CONFIG SET", "broker/11", **{"follower.replication.throttled.rate": 1000})
    cluster.lag(11)
    assert rolls.run(pytest.fail, "--timeout", "0.1") == 5
    assert "a:0, which broker 12 leads; it is throttled by follower.repl" in rolls.rows[-2]["reason"]
    cluster.client.ask("TOPIC DELETE", "a")
    cluster.start(11)
    rolls.start("--canary", "1h", "--timeout", "3")
    assert rolls.until("canary")["ms"] == 3_600_000
    cluster.lag(12, 13)
    assert (rolls.finish(pytest.fail), "--skip" in rolls.errors) == (5, False)
    assert rolls.rows[-2]["reason"].startswith("broker 11 has lost all its followers")


def test_a_single_replica_that_keeps_its_records_stops_nothing(cluster, rolls):
    cluster.create_topic("single", assignment=[[12]])
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0})
    producer.produce("single", b"record")
    assert producer.flush(WAIT_S) == 0

    def stop(one):
        assert "log_ends" in rolls.file.read_text()
        cluster.stop(one)

    assert rolls.run(stop, "--only", "12", "--except-unavoidable", start=cluster.start) == 0
    cluster.client.ask("TOPIC DELETE", "single")


def test_a_node_can_name_the_brokers(cluster, tmp_path, capsys):
    assert cli.main(["--server", node_of(cluster), "roll", str(tmp_path / "roll"), "--dry-run", "--only", "12"]) == 0
    assert capsys.readouterr().out == "- round number=1 ids=[12]\nOK done=0 remaining=1 rounds=1\n"


def test_no_voter_is_restarted_right_after_another_has_died(cluster, rolls):
    dead, other = sorted({1, 2, 3} - {cluster.client.ask("QUORUM SHOW").pairs["leader"]})
    cluster.stop(16)
    rolls.start("--only", str(other))
    rolls.until("waiting", "broker 16 is down")
    cluster.kill(dead)
    cluster.start(16)
    rolls.until("waiting", f"controller {dead} is down")
    assert not rolls.values("round", "ids")


def test_a_failed_command_stops_the_roll_and_is_not_repeated_while_its_server_is_down(cluster, rolls):
    assert rolls.run(lambda one: cluster.stop(one) or 3, "--only", "12,13") == 5
    assert "broker 12 has failed with status 3" in rolls.rows[-2]["reason"]
    rolls.start("--only", "12,13")
    rolls.until("waiting", "broker 12 is down")
    cluster.start(12)
    assert rolls.finish(cluster.stop, cluster.start) == 0
    assert rolls.values("round", "ids") == [[12], [13]]


def test_a_restarted_server_is_only_waited_for(cluster, rolls):
    rolls.start("--only", "12")
    cluster.stop(rolls.until("command")["id"])
    rolls.answer(12)
    rolls.until("waiting", "broker 12 is down")
    rolls.start("--only", "12")
    rolls.until("waiting", "broker 12 is down")
    cluster.start(12)
    assert rolls.finish(pytest.fail) == 0
    assert (rolls.rows[0]["_"], rolls.rows[-1]) == ("resumed", {"_": "ok", "done": 1, "remaining": 0, "rounds": 0})


@pytest.mark.parametrize("how", ["Ctrl-C", "kill -9", "closed terminal", "Ctrl-C with a pipe"])
def test_the_command_outlives_an_interruption_and_keeps_the_file_locked(rolls, how, capsys):
    rolls.command[2] = rolls.command[2].replace("exit", "seq 100000; touch survived; exit")
    words = rolls.words("--only", "12")
    typed = ["sh", "-c", '"$@" 2>&1 | cat', "sh", *words] if "pipe" in how else words
    with pexpect.spawn(typed[0], typed[1:], env={**os.environ, "TERM": "xterm"}, timeout=WAIT_S) as terminal:
        terminal.expect_exact("- round number=1 ids=[12]" if "pipe" in how else "Round 1: broker 12")
        assert rolls.asked() == 12
        if how == "closed terminal":
            terminal.ptyproc.fileobj.close()
        else:
            terminal.kill(signal.SIGKILL) if how == "kill -9" else terminal.sendintr()
        if how == "Ctrl-C":
            terminal.expect("OK done=0 remaining=1 rounds=1.*keeps running.*to resume")
        eventually(lambda: not terminal.isalive())
    assert cli.main(words[words.index("roll") :]) == 1
    assert "is locked" in capsys.readouterr().err
    rolls.answer(12)
    eventually(lambda: not rolls.is_locked())
    assert ((rolls.directory / "survived").exists(), rolls.states()) == (True, {12: "started"})


def test_a_terminal_shows_the_progress_and_what_the_roll_waits_for(cluster, rolls):
    cluster.stop(16)
    program, *words = rolls.words()
    with pexpect.spawn(program, words, env={**os.environ, "TERM": "xterm"}, timeout=WAIT_S) as terminal:
        terminal.expect(r"\[-+\] 0 of 9 done; \d+:\d\d broker 16 is down")


def test_losing_all_brokers_has_its_own_status(cluster, rolls):
    cluster.stop(16)
    rolls.start("--timeout", "5")
    rolls.until("waiting", "broker 16 is down")
    cluster.kill(cluster.broker_ids)
    assert rolls.finish(pytest.fail) == 4
    assert rolls.run(pytest.fail) == 3


def test_a_refusal_leaves_no_file_and_changes_none(rolls):
    assert (rolls.run(pytest.fail, "--only", "99"), rolls.file.exists()) == (1, False)
    rolls.file.write_text(text := '{"yakt_roll":1,"cluster":"other"}\n{"id":1')
    assert (rolls.run(pytest.fail), rolls.file.read_text(), "cluster other" in rolls.errors) == (1, text, True)


@pytest.mark.parametrize(
    "words",
    [
        *("", "--", "-- true", "-- true {role}", "true {id}", "-- {host}", "-- --dry-run true {id}"),
        *(f"{wrong} -- true {{id}}" for wrong in ("--dry", "--parallel 0", "--only all", "--only=", "--skip 1,,2")),
        *(f"{wrong} -- true {{id}}" for wrong in ("--timeout 0", "--timeout nan", "--pause -1", "--pause 5m")),
    ],
)
def test_invalid_arguments_are_refused_before_anything_else(tmp_path, words):
    with closed_port() as address, pytest.raises(SystemExit) as ended:
        cli.main(["roll", str(tmp_path / "roll"), "--bootstrap-server", address, *words.split()])
    assert (ended.value.code, [*tmp_path.iterdir()]) == (2, [])


@pytest.mark.parametrize("option", ["--dry-run", "--dryrun", "--dry-run=true", "--only 11", "--skip=11,12"])
def test_an_option_that_limits_the_roll_is_refused_after_the_dashes(tmp_path, capsys, option):
    with closed_port() as address, pytest.raises(SystemExit) as ended:
        cli.main(["roll", str(tmp_path / "roll"), "--bootstrap-server", address, "--", "true", "{id}", *option.split()])
    assert (ended.value.code, "move it before --" in capsys.readouterr().err) == (2, True)


def test_an_address_after_the_dashes_does_not_roll_the_default_cluster(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("yakt.ops.roll.command.open_links", lambda *_: pytest.fail("the roll connects"))
    with closed_port() as address, pytest.raises(SystemExit):
        cli.main(["roll", str(tmp_path / "roll"), "--", "true", "{id}", "--bootstrap-server", address])
    assert "--bootstrap-server comes after --" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--", "true", "{id}", "--accept", "log.retention.ms"], "--accept comes after --"),
        (["--accept", "retention.ms", "--", "true", "{id}"], "use log.cleanup.policy, log.retention.ms"),
    ],
)
def test_a_misplaced_or_misspelled_accept_is_explained(tmp_path, capsys, monkeypatch, words, said):
    monkeypatch.setattr("yakt.ops.roll.command.open_links", lambda *_: pytest.fail("the roll connects"))
    with closed_port() as address, pytest.raises(SystemExit):
        cli.main(["roll", str(tmp_path / "roll"), "--bootstrap-server", address, *words])
    assert said in capsys.readouterr().err


def test_the_command_can_have_options_with_the_names_of_the_rolls(rolls):
    rolls.command = ["sh", "-c", 'echo {id} --dry-run "$@"; exit 1', "sh", "--only", "{id}", "--timeout", "3"]
    assert rolls.run(pytest.fail, "--only", "12") == 5
    assert "12 --dry-run --only 12 --timeout 3" in eventually(lambda: "--dry-run" in rolls.errors and rolls.errors)
