"""`yakt open` as a process: one command, a script, a backup and a server, none of which changes the files."""

import json
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.ops.open.files import OPEN, yakt_open
from yakt import cli
from yakt.cli.completion import complete_arguments

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture
def rich(kafka_logs: Path, tmp_path: Path) -> Iterator[Path]:
    """A directory of Kafka's. The test fails if a name, a byte, a mode or a time of modification in it changes."""
    path = shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "a copy")

    def contents() -> dict[Path, object]:
        return {
            one: (
                one.stat().st_mode,
                one.stat().st_mtime_ns,
                one.stat().st_ctime_ns,
                one.is_file() and one.read_bytes(),
            )
            for one in (path, *path.rglob("*"))
        }

    before = contents()
    yield path
    assert contents() == before


def test_a_command_a_script_and_a_backup(rich: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("YAKT_USER", "somebody-of-another-cluster")
    listed = yakt_open(rich, "--json", "partition", "list")
    assert (listed.returncode, json.loads(listed.stdout.splitlines()[-1])["offset"]) == (0, 555)
    script = yakt_open(rich, script="TOPIC DELETE orders\nTOPIC SHOW orders\n")
    assert script.returncode == 1
    assert script.stdout.startswith("ERR READ_ONLY ")
    assert script.stdout.splitlines()[-1].startswith("OK ")
    assert yakt_open(rich, "snapshot", "save", tmp_path / "backup").returncode == 0
    assert yakt_open(tmp_path / "backup", "partition", "list", "--json").stdout == listed.stdout


def listening_port(pid: int) -> int:
    """The one port at which this process listens."""
    sockets = {os.readlink(one) for one in Path(f"/proc/{pid}/fd").iterdir()}
    rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    (address,) = [row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]
    return int(address.partition(":")[2], 16)


@pytest.mark.skipif(sys.platform != "linux", reason="finds the port in /proc")
def test_another_process_cannot_read_through_the_port_of_the_shell(rich: Path) -> None:
    with subprocess.Popen([*OPEN, rich], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        assert shell.stdin is not None
        assert shell.stdout is not None
        print("STATUS", file=shell.stdin, flush=True)
        assert shell.stdout.readline().startswith("OK node=-1 ")
        with socket.create_connection(("127.0.0.1", listening_port(shell.pid))) as other, other.makefile() as replies:
            assert select.select([other], [], [], 30)[0], "the connection was accepted"
            assert replies.readline().startswith("ERR FORBIDDEN ")
            assert replies.read() == ""
        assert shell.communicate("STATUS\n")[0].startswith("OK node=-1 ")


def test_it_serves_until_sigterm(rich: Path) -> None:
    with subprocess.Popen([*OPEN, rich, "--http", "127.0.0.1:0"], stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            address = next(line for line in server.stderr if " serving: " in line).split()[-1]
            for route, text in (("readyz?verbose", b"reads are answered"), ("metrics", b"yakt_topics 7.0")):
                with urllib.request.urlopen(f"http://{address}/{route}") as response:
                    assert text in response.read()
            with pytest.raises(urllib.error.HTTPError) as refused:
                urllib.request.urlopen(urllib.request.Request(f"http://{address}/v1/topics/orders", method="DELETE"))
            with refused.value as response:
                assert (response.code, json.load(response)["code"]) == (405, "READ_ONLY")
            taken = yakt_open(rich, "--line", address)
            assert (taken.returncode, taken.stderr.count("\n")) == (1, 1)
            assert taken.stderr.startswith("yakt: --line: ")
        finally:
            server.send_signal(signal.SIGTERM)
    assert server.returncode == 0


def test_its_server_gives_out_no_backup(rich: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Its clients may have no permission to read the files."""
    backup = tmp_path / "backup"
    with subprocess.Popen([*OPEN, rich, "--line", "127.0.0.1:0"], stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            address = next(line for line in server.stderr if " serving: " in line).split()[-1]
            assert cli.main(["snapshot", "read", f"{503:020}-{1:010}", "--server", address]) == 1
            assert "FORBIDDEN" in "".join(capsys.readouterr())
            saving = subprocess.run(
                [*OPEN[:-1], "snapshot", "save", backup, "--server", address], capture_output=True, check=False
            )
        finally:
            server.send_signal(signal.SIGTERM)
    assert b"yakt open PATH snapshot save FILE" in saving.stderr
    assert not backup.exists()


def test_commands_are_completed_after_the_path() -> None:
    assert [one.text for one in complete_arguments("open data top")] == ["topic "]
    assert [one.text.lower() for one in complete_arguments("open data topic li")] == ["list "]
    assert "--http " in [one.text for one in complete_arguments("open data --")]
