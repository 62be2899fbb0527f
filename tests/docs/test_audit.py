"""The manual's way to export the changes of a busy cluster."""

import json
import re

import pytest
import trio

from tests.support.cluster import ask, real_cluster
from tests.support.releases import SOURCES
from yakt.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.processes]


async def test_the_export_reaches_every_change_page_by_page(tmp_path, capsys):
    page = (SOURCES / "docs/audit.md").read_text(encoding="utf-8")
    [command] = re.findall(r"`yakt (history cluster --json .*?)`", page)
    async with real_cluster(tmp_path, 1) as cluster:
        [node] = cluster.nodes.values()
        written = []
        for number in range(5):
            _, reply = await ask(node, f"QUOTA SET user=u{number} producer_byte_rate=100000")
            written.append(int(reply.pairs["offset"]))

        words = [*command.replace("10000", "2").split(), f"--server={node.line_address}"]
        exported, after = [], []
        while not exported or exported[-1] > written[0]:
            assert await trio.to_thread.run_sync(main, [*words, *after]) == 0
            *rows, summary = map(json.loads, capsys.readouterr().out.splitlines())
            exported += [row["offset"] for row in rows]
            after = ["--after", summary.get("next")]
    assert [offset for offset in exported if offset in written] == written[::-1]
