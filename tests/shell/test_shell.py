"""The shell with a pipe, and at a terminal with prompt, completion, tables and events."""

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.client.listening_node import HANGS_S, ListeningNode
from tests.shell.terminal import ENVIRONMENT, PROMPT, ROOT, Terminal
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer, Row
from yakt.shell import command

pytestmark = pytest.mark.processes


@pytest.fixture
def node() -> Iterator[ListeningNode]:
    node = ListeningNode()
    yield node
    node.stop()


def pipe(text: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [sys.executable, "-m", "yakt.shell", *arguments],
        input=text, capture_output=True, text=True, cwd=ROOT, env=ENVIRONMENT, timeout=HANGS_S,
    )  # fmt: skip


def test_a_script_runs_to_its_end_and_exits_with_the_first_failure(node: ListeningNode) -> None:
    done = pipe(
        "PING\n# a comment\n\nTOPIC SHOW y\nTOPIC FROB\nTOPIC DELETE x\nCONFIG GET topic/x", "--server", node.address
    )
    assert done.returncode == 1
    assert done.stderr == ""
    assert done.stdout.splitlines() == [
        "OK",
        'ERR UNKNOWN_TOPIC kafka=3 topic=y msg="no topic y" retry=false applied=no',
        'ERR UNKNOWN_COMMAND command="TOPIC FROB" msg="there is no command TOPIC FROB" hint="HELP TOPIC"'
        " retry=false applied=no",
        "OK offset=1",
        '- config entity=topic/x key=a value="1"',
        "OK count=1 offset=1",
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "status"),
    [("", 0), ("PING\n", 0), ("FROB\n", 2), ("QUIT\nTOPIC SHOW y\n", 0), ("TOPIC SHOW y\nFROB\n", 1)],
)
def test_exit_statuses_of_a_pipe(node: ListeningNode, text: str, status: int) -> None:
    assert pipe(text, "--server", node.address, "--json").returncode == status


def test_a_script_sends_no_line_that_ends_in_a_backslash_or_has_single_quotes(node: ListeningNode) -> None:
    script = "PING\nCONFIG SET client-metrics/cut metrics=x \\\n  --dry-run\nSCRAM SET ann password='secret'\n"
    done = pipe(script, "--server", node.address)
    assert re.findall(r"line (\d): nothing was sent", done.stderr) == ["2", "4"]
    assert (done.returncode, "secret" in done.stdout + done.stderr) == (2, False)

    stored = pipe("CONFIG GET client-metrics/cut\nSCRAM LIST\n", "--server", node.address)
    assert (stored.returncode, "metrics=x" in stored.stdout, "=ann" in stored.stdout) == (0, False, False)


def test_a_shell_with_an_empty_server_only_reads(node: ListeningNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(ENVIRONMENT, "YAKT_SERVER", node.address)
    writes = "TOPIC DELETE x\n@a topic delete x request=r\nQUORUM TRANSFER\nSNAPSHOT CREATE\nNEWER COMMAND\n"
    done = pipe(f"PING\n{writes}CONFIG GET topic/x\ntopic delete x --dry-run", "--server", "")
    assert (done.returncode, done.stdout.count("OK"), done.stderr.count("only reads are sent")) == (2, 3, 5)
    assert "warning: --server is empty" in done.stderr


@pytest.mark.slow
def test_a_huge_line_is_refused_even_if_translation_would_shorten_it(node: ListeningNode) -> None:
    lines = [f"topic delete x --by a {filler * 3_000_000}" for filler in ("   ", "\u200b")]
    done = pipe("\n".join([*lines, "PING"]), "--server", node.address)
    assert [line.split()[:2] for line in done.stdout.splitlines()] == [["ERR", "LINE_TOO_LONG"]] * 2 + [["OK"]]


@pytest.mark.slow
def test_a_script_without_a_server() -> None:
    done = pipe("PING\nPING\n", "--server", "127.0.0.1:1")
    assert (done.returncode, done.stdout) == (3, "")
    assert done.stderr == "yakt-shell: no server answers (127.0.0.1:1: Connection refused)\n"
    assert pipe("PING\n", "--server", "no:port").returncode == 2


@pytest.fixture
def terminal(node: ListeningNode, tmp_path: Path) -> Iterator[Terminal]:
    terminal = Terminal(tmp_path, "--server", node.address)
    terminal.see(PROMPT)
    yield terminal
    terminal._child.close(force=True)


def test_tables_errors_and_help(node: ListeningNode, terminal: Terminal) -> None:
    node.service.reply = lambda asked: Answer(
        {"count": 2},
        [
            Row("partition", {"topic": "orders", "partition": 0, "replicas": [1, 2], "leader": None}),
            Row("partition", {"topic": "orders", "partition": 10, "replicas": [2, 3], "leader": 3}),
        ],
    )
    terminal.type_at_prompt("topic show orders\r")
    lines = terminal.see("OK count=2")
    place = next(number for number, line in enumerate(lines) if line.startswith("topic "))
    assert lines[place : place + 4] == [
        "topic   partition  replicas  leader",
        "orders          0  1,2            -",
        "orders         10  2,3            3",
        "OK count=2",
    ]
    terminal.type_at_prompt("topic sho\r")
    lines = terminal.see("topic show?")
    assert "UNKNOWN_COMMAND there is no command TOPIC SHO" in lines
    terminal.type_at_prompt("help ping\r")
    terminal.see("Check that the server answers.")
    terminal.type_at_prompt("exit\r")
    assert terminal.end() == 0


@pytest.mark.slow
def test_completion_and_history(node: ListeningNode, terminal: Terminal, tmp_path: Path) -> None:
    terminal.type_at_prompt("config g\t")
    terminal.see("config get")
    terminal.type(" topic/x\r")
    terminal.see("OK count=1")
    terminal.type_at_prompt("topic create x part\t")
    terminal.see("topic create x partitions=")
    terminal.type("3\r")
    terminal.see("OK offset=1")
    terminal.type_at_prompt("topic delete t-99\t8\t")
    terminal.see("topic delete t-998")
    terminal.type("\r")
    terminal.see("OK offset=2")
    terminal.type_at_prompt("\x04")
    assert terminal.end() == 0
    assert [command for turn in node.service.seen for command in turn][-1].command == c.DeleteTopic("t-998")
    history = tmp_path / ".local/state/yakt/history"
    assert "topic create x partitions=3" in history.read_text()
    assert history.stat().st_mode & 0o077 == 0


@pytest.mark.slow
def test_the_history_holds_no_password(node: ListeningNode, terminal: Terminal, tmp_path: Path) -> None:
    terminal.type_at_prompt("scram set alice password=hunter2\r")
    terminal.see("OK offset=1")
    terminal.type_at_prompt("broker fence 1\r")
    terminal.see("OK offset=2")
    terminal.type_at_prompt("\x04")
    assert terminal.end() == 0
    history = (tmp_path / ".local/state/yakt/history").read_text()
    assert "broker fence 1" in history
    assert "hunter2" not in history
    assert "scram" not in history


@pytest.mark.slow
def test_events_are_shown_while_the_prompt_waits(node: ListeningNode, terminal: Terminal) -> None:
    terminal.type_at_prompt("@w watch say=true\r")
    terminal.see("OK watching=true")
    node.do(lambda: node.service.tell("topic", "orders"))
    terminal.see("@w * 1: topic orders changed")
    terminal.type_at_prompt("ping\r")
    terminal.see("OK  ")  # with nothing after it
    terminal.type_at_prompt("quit\r")
    assert terminal.end() == 0


@pytest.mark.slow
def test_pasted_lines_are_sent_one_by_one(node: ListeningNode, terminal: Terminal) -> None:
    terminal.type_at_prompt("\x1b[200~topic delete x\ntopic delete y\x1b[201~\r")
    node.wait_asked(c.DeleteTopic("y"))
    terminal.see("OK offset=2")
    terminal.type_at_prompt("quit\r")
    assert terminal.end() == 0


@pytest.mark.slow
def test_ctrl_c_stops_waiting_for_a_reply(node: ListeningNode, terminal: Terminal) -> None:
    node.do(lambda: setattr(node.service, "held", True))
    terminal.type_at_prompt("topic delete x\r")
    node.wait_asked(c.DeleteTopic("x"))
    terminal.type("\x03")
    terminal.see("stopped waiting")
    node.do(lambda: setattr(node.service, "held", False))
    terminal.type_at_prompt("topic delete y\r")
    terminal.see("OK offset=")
    terminal.type_at_prompt("\x04")
    assert terminal.end() == 0


@pytest.mark.slow
def test_after_a_lost_connection_the_next_server_is_asked(node: ListeningNode, tmp_path: Path) -> None:
    other = ListeningNode()
    try:
        terminal = Terminal(tmp_path, "--server", f"{node.address},{other.address}")
        terminal.see(PROMPT)
        node.stop()
        terminal.see("The connection was lost")
        terminal.type_at_prompt("topic delete x\r")
        terminal.see("OK offset=1")
        terminal.type_at_prompt("exit\r")
        assert terminal.end() == 0
    finally:
        other.stop()


@pytest.mark.slow
def test_a_script_finishes_without_a_traceback_if_its_output_cannot_be_written(node: ListeningNode) -> None:
    script = "TOPIC DELETE a\nTOPIC DELETE b\n"
    command = [sys.executable, "-m", "yakt.shell", "--server", node.address]
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "wb") as closed, open("/dev/full", "wb") as full:
        for output, status in ((closed, 0), (full, 5)):
            done = subprocess.run(
                command, input=script, stdout=output, stderr=subprocess.PIPE, text=True, cwd=ROOT, env=ENVIRONMENT
            )
            assert done.returncode == status
            assert "Traceback" not in done.stderr
    asked = [command for turn in node.service.seen for command in turn if isinstance(command.command, c.DeleteTopic)]
    assert [one.command for one in asked] == [c.DeleteTopic("a"), c.DeleteTopic("b")] * 2


@pytest.mark.slow
def test_ctrl_c_ends_a_script_without_a_traceback(node: ListeningNode) -> None:
    command = [sys.executable, "-m", "yakt.shell", "--server", node.address]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=ROOT, env=ENVIRONMENT
    ) as shell:
        assert shell.stdin is not None
        assert shell.stdout is not None
        shell.stdin.write(b"PING\n")
        shell.stdin.flush()
        assert shell.stdout.readline() == b"OK\n"
        shell.send_signal(signal.SIGINT)
        assert shell.stdout.read() == b""
    assert shell.returncode == -signal.SIGINT


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT])
def test_a_signal_that_ends_the_prompt_leaves_a_usable_terminal(
    node: ListeningNode, tmp_path: Path, number: signal.Signals
) -> None:
    """What was typed afterwards was not echoed. `kill -INT` started a second prompt, which was a traceback."""
    terminal = Terminal(tmp_path, "--server", node.address)
    terminal.see(PROMPT)
    terminal._child.kill(signal.SIGINT)
    terminal.type_at_prompt("ping\r")
    terminal.see("OK")
    terminal._child.kill(number)
    terminal._child.wait()
    assert terminal._child.signalstatus == number
    assert terminal._child.getecho()


def test_without_its_packages_the_prompt_names_them(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr(command, "PROMPT_PACKAGES", ("prompt_toolkit", "not_installed"))
    assert command.main([]) == 1
    assert capsys.readouterr().err.endswith(f"{shlex.quote(sys.executable)} -m pip install not_installed\n")


@pytest.mark.slow
def test_a_server_that_hangs_is_skipped(node: ListeningNode) -> None:
    """The kernel accepts connections for a suspended process, which does not answer."""
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        done = pipe("PING\n", "--server", f"127.0.0.1:{hanging.getsockname()[1]},{node.address}")
    assert (done.returncode, done.stdout) == (0, "OK\n")


SLOW_WRITER = """
import time
from prompt_toolkit.patch_stdout import StdoutProxy
write = StdoutProxy._write_and_flush
StdoutProxy._write_and_flush = lambda *arguments: (time.sleep(0.3), write(*arguments))
"""


@pytest.mark.slow
def test_a_reply_is_not_written_into_the_next_prompt_on_a_busy_machine(node, tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(SLOW_WRITER)
    monkeypatch.setitem(ENVIRONMENT, "PYTHONPATH", str(tmp_path))
    terminal = Terminal(tmp_path, "--server", node.address)
    assert terminal.see("Connected")[0].startswith("Connected")
    terminal.type_at_prompt("ping\r")
    assert "OK" in terminal.see("OK")
    terminal.type_at_prompt("exit\r")
    assert terminal.end() == 0


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["lost event", "lost connection"])
def test_a_script_whose_watch_is_lost_fails_without_waiting_for_more_input(node: ListeningNode, cause: str) -> None:
    with subprocess.Popen(
        [sys.executable, "-m", "yakt.shell", "--server", node.address],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=ROOT, env=ENVIRONMENT,
    ) as shell:  # fmt: skip
        shell.stdin.write("WATCH\n")
        shell.stdin.flush()
        assert shell.stdout.readline().startswith("OK watching=true")
        if cause == "lost event":
            node.do(lambda: node.service.lose(1))
        else:
            node.stop()
        assert shell.wait(HANGS_S) == 1
        assert "the watch has ended" in shell.stderr.read()


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["", "QUIT\n", "UNWATCH\nRUOK\n"])
def test_a_script_that_ends_its_own_watch_does_not_report_it_as_lost(node: ListeningNode, ending: str) -> None:
    assert "the watch has ended" not in pipe(f"WATCH\n{ending}", "--server", node.address).stderr
