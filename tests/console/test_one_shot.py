"""`yakt` with a command of the line protocol: output and exit statuses."""

import io
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.client.answering_server import answering
from tests.client.scripted_server import Script
from yakt import cli

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parents[2]


@pytest.fixture
def script(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Script]]:
    scripts: list[Script] = []

    def start(*replies: str) -> Script:
        monkeypatch.setattr(
            "yakt.console.one_shot.PATIENCE_S", 60.0
        )  # so that all of the script is used on a slow machine
        scripts.append(Script(replies))
        monkeypatch.setenv("YAKT_SERVER", scripts[-1].address)
        return scripts[-1]

    yield start
    for one in scripts:
        one.close()


REFUSED = 'ERR UNKNOWN_TOPIC kafka=3 topic=x msg="no topic x" retry=false applied=no\n'


@pytest.mark.parametrize(
    ("reply", "status", "out", "err"),
    [
        ("- topic name=a\n  hello\nOK count=1\n", 0, "- topic name=a\nhello\nOK count=1\n", ""),
        (REFUSED, 1, "", REFUSED),
        ("ERR UNKNOWN_COMMAND command=X\n", 2, "", "ERR UNKNOWN_COMMAND command=X\n"),
        ("ERR TIMEOUT retry=true applied=maybe\n", 4, "", "ERR TIMEOUT retry=true applied=maybe\n"),
        ("ERR NO_LEADER retry=true applied=no\n", 3, "", "ERR NO_LEADER retry=true applied=no\n"),
        ('OK ready=false reasons=["x"]\n', 5, 'OK ready=false reasons=["x"]\n', ""),
    ],
)
def test_exit_statuses(
    reply: str, status: int, out: str, err: str, script: Callable[..., Script], capsys: pytest.CaptureFixture[str]
) -> None:
    server = script(reply)
    assert cli.main(["topic", "create", "a b", "partitions=6", "reason=two words"]) == status
    assert capsys.readouterr() == (out, err)
    assert server.heard == ['topic create "a b" partitions=6 reason="two words"']


def test_json(script: Callable[..., Script], capsys: pytest.CaptureFixture[str]) -> None:
    server = script('{"_":"ok","version":1}\n{"_":"topic","name":"a"}\n{"_":"err","code":"X","applied":"maybe"}\n')
    assert cli.main(["topic", "list", "--json"]) == 4
    assert capsys.readouterr() == ('{"_":"topic","name":"a"}\n{"_":"err","code":"X","applied":"maybe"}\n', "")
    assert server.heard == ["HELLO 1 format=json", "topic list"]


def test_a_server_that_does_not_listen_is_skipped(
    script: Callable[..., Script], capsys: pytest.CaptureFixture[str]
) -> None:
    server = script("OK\n")
    assert cli.main(["ping", "--server", f"127.0.0.1:1,{server.address}"]) == 0
    assert capsys.readouterr().out == "OK\n"


def test_a_refusal_by_a_former_leader_is_not_final(
    script: Callable[..., Script], capsys: pytest.CaptureFixture[str]
) -> None:
    script('ERR NOT_LEADER leader=null address=null msg="a b" retry=true applied=no\n', "OK offset=1\n")
    assert cli.main(["topic", "delete", "x"]) == 0


def test_a_lost_write_is_repeated_only_with_a_request_id(
    script: Callable[..., Script], capsys: pytest.CaptureFixture[str]
) -> None:
    script("", "OK offset=1\n")
    assert cli.main(["topic", "delete", "x"]) == 4
    assert "may have been carried out" in capsys.readouterr().err
    script("", "OK offset=1\n")
    assert cli.main(["topic", "delete", "x", "request=r"]) == 0
    script("- topic na", "OK\n")
    assert cli.main(["topic", "list"]) == 0
    script("- topic name=a\n", "OK\n")
    assert cli.main(["topic", "list"]) == 3


@pytest.mark.slow
def test_a_node_that_hangs_is_skipped(
    script: Callable[..., Script], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The kernel accepts connections for a suspended process, which does not answer."""
    monkeypatch.setattr("yakt.console.one_shot.SILENCE_S", 1.0)
    other = script("OK count=0\n")
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        servers = f"127.0.0.1:{hanging.getsockname()[1]},{other.address}"
        assert cli.main(["topic", "list", "--server", servers]) == 0
        assert cli.main(["topic", "delete", "x", "--server", servers]) == 4
    assert "the command may have been carried out" in capsys.readouterr().err


def test_no_server_answers(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.console.one_shot.PATIENCE_S", 0)
    assert cli.main(["topic", "list", "--server=127.0.0.1:1"]) == 3
    assert capsys.readouterr().err == "yakt: no server answers (127.0.0.1:1: Connection refused)\n"
    assert cli.main(["topic", "frob", "--server=127.0.0.1:1"]) == 2
    assert capsys.readouterr().err.startswith('ERR UNKNOWN_COMMAND command="TOPIC FROB" ')


@pytest.mark.parametrize(
    "words",
    [
        ["topic", "list", "--server"],
        ["topic", "--nope"],
        ["ping", "--server", "x:y"],
        ["--json"],
        ["ping", "--server=,"],
    ],
)
def test_usage(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(words) == 2
    assert capsys.readouterr().err.startswith("yakt: ")


@pytest.mark.parametrize(
    "words", [["help", "topic", "create"], ["topic", "create", "x", "--help"], ["topic", "create", "-h"]]
)
def test_help_needs_no_server(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(words) == 0
    assert capsys.readouterr().out.startswith("TOPIC CREATE name [partitions=]")
    assert cli.main(["help", "frob"]) == 2
    assert capsys.readouterr().err.startswith("ERR UNKNOWN_COMMAND command=FROB ")


def test_log_is_a_subcommand_and_a_line(script: Callable[..., Script]) -> None:
    server = script("OK\n", "OK\n")
    assert cli.main(["log", "from=0"]) == 0
    assert cli.main(["snapshot", "list"]) == 0
    assert server.heard == ["log from=0", "snapshot list"]


def test_a_password_is_read_from_standard_input(script: Callable[..., Script], monkeypatch: pytest.MonkeyPatch) -> None:
    server = script("OK\n")
    server.answers_ping = True
    monkeypatch.setattr("sys.stdin", io.StringIO('"so] long"=\n'))
    assert cli.main(["scram", "set", "alice", "password=", "iterations=8192"]) == 0
    assert server.heard == ["PING", r'scram set alice password="\"so] long\"=" iterations=8192']


def test_it_imports_little() -> None:
    report = "import sys; import yakt.console.one_shot, yakt.cli; print(*sorted(sys.modules))"
    output = subprocess.run([sys.executable, "-c", report], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    assert not {"trio", "msgspec", "yakt.line.grammar", "prompt_toolkit", "rich"} & set(output.split())


# --- closed and full output -------------------------------------------------------------------------------------------


def run_with_output(output: int, *words: str) -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-m", "yakt", *words]
    return subprocess.run(command, cwd=ROOT, stdout=output, stderr=subprocess.PIPE, text=True, check=False)


@pytest.fixture
def closed_pipe() -> Iterator[int]:
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@pytest.mark.parametrize(
    ("reply", "status", "err"),
    [("- acl id=1\n- acl id=2\nOK count=2 offset=9\n", 0, ""), (f"- acl id=1\n{REFUSED}", 1, REFUSED)],
)
def test_a_closed_pipe_neither_repeats_the_command_nor_changes_its_exit_status(
    script: Callable[..., Script], closed_pipe: int, reply: str, status: int, err: str
) -> None:
    """`yakt acl delete principal=User:a | head -1` deleted all, said that it had not, and asked the next server too."""
    server = script(reply, "OK\n")
    done = run_with_output(closed_pipe, "acl", "delete", "principal=User:a")
    assert (done.returncode, done.stderr) == (status, err)
    assert server.heard == ["acl delete principal=User:a"]


def test_a_full_disk_is_reported_in_one_line(script: Callable[..., Script]) -> None:
    server = script("- topic name=a\nOK count=1\n", '{"_":"ok"}\n{"_":"err","code":"UNKNOWN_TOPIC"}\n')
    with open("/dev/full", "wb") as full:
        done = run_with_output(full.fileno(), "topic", "list")
        refused = run_with_output(full.fileno(), "topic", "show", "x", "--json")
    assert (done.returncode, done.stderr) == (5, "yakt: the reply could not be written: No space left on device\n")
    assert refused.returncode == 1
    assert server.heard == ["topic list", "HELLO 1 format=json", "topic show x"]


def test_a_watch_ends_when_nobody_reads_it(script: Callable[..., Script], closed_pipe: int) -> None:
    script("OK watching=true since=1\n* topic name=a offset=1\n" * 3)
    assert run_with_output(closed_pipe, "watch", "since=1").returncode == 0


def test_escape_sequences_in_the_text_of_users_do_not_reach_the_terminal(
    script: Callable[..., Script], capsys: pytest.CaptureFixture[str]
) -> None:
    script("  fenced by ann: \x1b[31mdisk full\x1b[0m\nzk_version\t3.9\nOK\n")
    assert cli.main(["explain", "broker/1"]) == 0
    assert capsys.readouterr().out == "fenced by ann: \\u001b[31mdisk full\\u001b[0m\nzk_version\t3.9\nOK\n"


def test_a_list_continues_at_its_page_after_a_lost_connection(script, capsys):
    server = script("- topic name=a\nOK count=1 offset=5 next=a\n", "- topic name=b\nOK count=1 offset=6\n")
    assert cli.main(["topic", "list"]) == 0
    assert capsys.readouterr().out == "- topic name=a\n- topic name=b\nOK count=2 offset=5\n"
    assert server.heard == ["topic list", 'topic list after="a" min=4']


def test_a_list_whose_server_is_lost_between_pages_is_a_failure(script, capsys, monkeypatch):
    script("- topic name=a\nOK count=1 offset=5 next=a\n", "ERR BAD_SYNTAX\n")
    monkeypatch.setattr("yakt.console.one_shot.PATIENCE_S", 0)
    assert cli.main(["topic", "list"]) == 3
    out, err = capsys.readouterr()
    assert out == "- topic name=a\n"
    assert "the list is incomplete" in err


@pytest.mark.parametrize(
    ("word", "reply", "status"), [("ruok", "imok", 0), ("ruok", "not ready\n", 5), ("hello", "OK\n", 0)]
)
def test_the_commands_of_a_connection_work_too(word, reply, status, script, capsys):
    script(reply)
    assert cli.main([word]) == status
    assert capsys.readouterr().out == reply.strip() + "\n"


@pytest.mark.parametrize(
    ("flags", "lines"),
    [
        ([], 'OK watching=true since=1\n* lost since=4 reason="no leader"\n'),
        (["--json"], '{"_":"ok","watching":true}\n{"_":"lost","event":true,"since":4,"reason":"no leader"}\n'),
    ],
)
def test_a_lost_watch_ends_the_command_although_the_connection_stays_open(flags, lines, capsys):
    with answering(lambda _line: lines, hello='{"_":"ok"}') as server:
        assert cli.main(["watch", "--server", server.address, *flags]) == 1
    out, err = capsys.readouterr()
    assert out == lines
    assert "the watch has ended: no leader; to continue, repeat it with since=4" in err
