"""Reads the advice of HEALTH and of the manual, and checks the cluster afterwards."""

from pathlib import Path

from tests.support.bad_days import ask_until, has, health

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "troubleshooting.md").read_text(encoding="utf-8")


async def reason_with(node, code):
    said = await ask_until(
        node, "HEALTH voter=true" if code == "observer" else "HEALTH", lambda said: code in said.get("codes", ())
    )
    return said["reasons"][said["codes"].index(code)]


async def assert_healthy(cluster, *written):
    for node in cluster.nodes.values():
        await health(node, ready=True, tolerates=1, reasons=[])
        assert all([await has(node, name) for name in written])
