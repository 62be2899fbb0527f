"""`curl --http2` asks to upgrade the connection. Hypercorn 0.17 failed on that with a recent h2."""

import shutil
import subprocess

import pytest

from tests.http.nodes import open_nodes

pytestmark = [pytest.mark.processes, pytest.mark.external]


def test_a_request_that_upgrades_to_http2_is_answered(tmp_path):
    if shutil.which("curl") is None:
        pytest.skip("install curl")
    with open_nodes(tmp_path, count=1) as nodes:
        url = f"http://127.0.0.1:{nodes[0].port}/v1/brokers"
        command = ["curl", "-s", "--http2", "-m", "60", "-o", "/dev/null", "-w", "%{http_code} %{http_version}", url]
        assert subprocess.check_output(command, text=True) == "200 2"
