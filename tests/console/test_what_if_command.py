"""`yakt whatif` at each node of a real cluster, and the same over HTTP."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.http.nodes import open_nodes

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_every_node_answers_and_the_exit_status_says_whether_it_is_safe(tmp_path: Path) -> None:
    with open_nodes(tmp_path) as nodes:
        said = nodes.leader().lines(
            *(f"BROKER REGISTER {one} host=b port=1 session=3600000 alive=true" for one in (1, 2, 11)),
            "TOPIC CREATE t assignment=[[11]]",
        )
        assert [line["_"] for line in said] == ["ok"] * 4
        for node in nodes.all:
            [row, end] = node.lines("WHATIF DOWN brokers=[1,2,11] timeout=60000")
            assert (row["effect"], end["quorum"]) == ("offline", "lost")
        server = f"--server=127.0.0.1:{nodes[0].config.line.listen.port}"
        for words, status in {
            "down brokers=[1]": 0,
            "down brokers=[1,2]": 5,
            "each broker --json": 5,
            "down": 1,
        }.items():
            command = [sys.executable, "-m", "yakt", "whatif", *words.split(), "timeout=60000", server]
            done = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
            assert done.returncode == status, done
