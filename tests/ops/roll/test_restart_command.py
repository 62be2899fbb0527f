"""Placeholders, hosts, and the lock of a running command."""

import os
import signal

import pytest

from yakt.net.address import Address
from yakt.ops.roll.restart_command import RestartProcess, check_commands, words_for
from yakt.ops.roll.roll_file import open_roll_file
from yakt.ops.roll.rounds import RollRefusedError, Server


def broker(host, broker_id=11):
    return Server(broker_id, "broker", Address(host, 9092))


@pytest.mark.parametrize("host", ["kafka-1.example.", "kafka_1", "10.0.0.1", "::1"])
def test_only_the_three_placeholders_are_replaced(host):
    words = ["{role}-{id}@{host}", "{}", "${HOME} *", "{port}", "--"]
    assert words_for(words, broker(host)) == [f"broker-11@{host}", *words[1:]]


@pytest.mark.parametrize("host", ["-v", "a b", "a;b", "$(a)", "`a`", "a\n", "a/b", "u@a", "::1%$a", "{id}", "..", "ä"])
def test_a_host_can_become_neither_an_option_nor_shell_code(host):
    with pytest.raises(RollRefusedError, match="not a plain name or address"):
        words_for(["echo", "{host}"], broker(host))


def test_each_server_needs_a_command_of_its_own():
    servers = [broker("a"), broker("a", 12)]
    check_commands(["echo", "{host}", "{id}"], servers)
    with pytest.raises(RollRefusedError, match="the same host"):
        check_commands(["echo", "{host}"], servers)
    with pytest.raises(RollRefusedError, match="as separate words"):
        check_commands(["echo {id}"], servers)
    with pytest.raises(RollRefusedError, match="does not report the host"):
        check_commands(["echo", "{host}"], [broker("0.0.0.0")])


@pytest.mark.processes
async def test_a_command_has_no_input_and_its_daemon_does_not_inherit_the_lock(tmp_path):
    with open_roll_file(tmp_path / "roll") as file:
        file.begin("c", [11])
        script = 'sleep 600 >/dev/null 2>&1 & echo $! >"$0"; cat >>"$0"; exit 7'
        process = RestartProcess(["sh", "-c", script, str(tmp_path / "pid")], file.descriptor)
        await process.wait()
    pid, *read = (tmp_path / "pid").read_text().split()
    try:
        with open_roll_file(tmp_path / "roll"):
            assert (process.status, read) == (7, [])
    finally:
        os.kill(int(pid), signal.SIGKILL)
        process._relay.wait()
