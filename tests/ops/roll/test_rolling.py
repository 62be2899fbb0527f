"""What happens between a check and its restart, with scripted reports of the cluster."""

from itertools import count
from types import SimpleNamespace

import pytest

from tests.ops.brokers.descriptions import NOW_MS, described, quorum
from yakt.ops.brokers.description import Doubt
from yakt.ops.brokers.liveness import Liveness
from yakt.ops.roll import rolling
from yakt.ops.roll.report import Report
from yakt.ops.roll.roll_file import open_roll_file
from yakt.ops.roll.rounds import Rules

LATER_MS = NOW_MS + 500


@pytest.mark.parametrize(
    ("since", "held_up_s", "reason"),
    [
        ({}, 0, "the command has run"),
        ({"quorum": quorum(fetched_ms={3: NOW_MS + 1}, now_ms=LATER_MS)}, 0, "controller 3 does not fetch"),
        ({"quorum": quorum(epoch=5, now_ms=LATER_MS)}, 0, "just changed"),
        ({"unfenced": {}}, 0, "broker 11 is down"),
        ({"silent": {12: Doubt("12 is silent")}}, 0, "12 is silent"),
        ({}, 60, "was held up"),
    ],
)
async def test_no_command_runs_on_an_outdated_check(tmp_path, monkeypatch, autojump_clock, since, held_up_s, reason):
    description = described([[11, 12, 13]])

    async def describe(_):
        return description

    async def probe():
        return Liveness(None, None, quorum(now_ms=LATER_MS), None, description.brokers, {})._replace(**since)

    async def run(*_):
        return ["the command has run"]

    monkeypatch.setattr(rolling, "describe_cluster", describe)
    monkeypatch.setattr(rolling, "_idle_clock", count(step=held_up_s).__next__)
    monkeypatch.setattr(rolling.Restarts, "run", run)
    with open_roll_file(tmp_path / "roll") as file, pytest.raises(rolling.StoppedError, match=reason):
        await rolling.Roll(
            prober=SimpleNamespace(probe=probe, links=SimpleNamespace(cluster_id="c")),
            file=file,
            report=Report(),
            rules=Rules(only=frozenset([2])),  # This controller has no address, so nothing is connected to.
            command=["true", "{id}"],
            timeout_s=0.1,
            pause_s=0,
        ).run()
