"""Operators have copied the script in the manual of 0.4.0, so it must keep working."""

import os
import re
import shlex
from pathlib import Path

import pytest
import trio

from tests.support.cluster import HANGS_S, ok, real_cluster
from yakt.lab.dev.own_command import yakt_command

SCRIPT = (Path(__file__).parents[1] / "testdata" / "rolling-restart-0.4.0.sh").read_text(encoding="utf-8")
REGISTER = "BROKER REGISTER {} host=localhost port=9092 session=3600000 alive=true timeout=60000"
RESTART = f'echo "restart $0" && yakt broker fence $0 && yakt {REGISTER.format("$0")}'


@pytest.mark.slow
@pytest.mark.processes
async def test_a_broker_that_is_gone_is_never_restarted(tmp_path):
    (tmp_path / "yakt").write_text(f'#!/bin/sh\nexec {shlex.join(yakt_command())} "$@"\n')
    (tmp_path / "yakt").chmod(0o700)
    async with real_cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)
        variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "YAKT_SERVER": str(node.line_address), "MIN_ISR": "1"}

        async def run_script():
            command = ["sh", "-c", SCRIPT, "rolling-restart", "sh", "-c", RESTART]
            with trio.fail_after(HANGS_S):
                done = await trio.run_process(
                    command, env=os.environ | variables, capture_stdout=True, capture_stderr=True, check=False
                )
            said = (done.stdout + done.stderr).decode()
            return done.returncode, re.findall(r"(?m)^restart (\d+)", said), said

        for broker in (11, 12, 13):
            await ok(node, REGISTER.format(broker))
        await ok(node, "TOPIC CREATE orders assignment=[[11,12,13]]")
        await ok(node, "BROKER FENCE 13")
        status, restarted, said = await run_script()
        assert (status, restarted, "broker 13 is not alive" in said) == (1, [], True), said

        await ok(node, "TOPIC DELETE orders")
        status, restarted, said = await run_script()
        assert (status, restarted, "broker 13 is left out" in said) == (0, ["11", "12"], True), said
