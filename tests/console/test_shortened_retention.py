"""A script can shorten a retention unattended. It is warned, but neither asked nor refused."""

import json
import subprocess
import sys

import pytest

from tests.http.nodes import open_nodes
from tests.support.polling import HANGS_S

pytestmark = pytest.mark.processes


@pytest.mark.slow
def test_commands_that_shorten_a_retention_warn_and_succeed_without_input(tmp_path):
    with open_nodes(tmp_path, count=1) as nodes:
        node = nodes.leader()

        def warning_of(command):
            arguments = [sys.executable, "-m", "yakt", *command.split(), "--server", str(node.child.line_address)]
            done = subprocess.run(arguments, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANGS_S)
            assert done.returncode == 0, done.stderr
            assert done.stdout.splitlines()[-1].startswith("OK ")
            assert done.stderr.startswith("yakt: warning: ")
            return done.stderr

        node.lines("BROKER REGISTER 11 host=h port=9092 session=3600000 alive=true timeout=60000", "TOPIC CREATE t")
        assert "older than 30 days" in warning_of("config set topic/t retention.ms=30d --dry-run")
        assert "365 days instead of an unknown value" in warning_of("config set broker/ log.retention.ms=365d")
        assert "30 days instead of 365 days" in warning_of("config set topic/t retention.ms=30d")
        assert "2592000000" in json.dumps(node.lines("CONFIG GET topic/t"))

        [over_http] = node.lines("CONFIG SET topic/t retention.ms=60000")
        assert "1 minute instead of 30 days" in over_http["warning"]
