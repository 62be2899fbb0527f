"""HEALTH reports a stored broker config that brokers cannot use."""

from tests.node.quorum.three_voters import ok, refused, three_voters
from yakt.controller import broker_configs


async def test_every_node_stays_ready_and_gives_the_command_that_repairs_it(autojump_clock, monkeypatch):
    async with three_voters() as quorum:
        assert (await refused(quorum, 2, "CONFIG SET broker/ log.retention.ms=60d")).code == "INVALID_CONFIG"
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(broker_configs, "check_change", lambda *_: [])
            await ok(quorum, 2, "CONFIG SET broker/ log.retention.ms=60d")
        for node_id in (1, 2, 3):
            health = (await ok(quorum, node_id, "HEALTH")).pairs
            assert (health["ready"], health["tolerates"], health["codes"]) == (True, 1, ["broker_config_unusable"])
        await ok(quorum, 3, health["reasons"][0].rpartition("type ")[2])
        assert (await ok(quorum, 3, "HEALTH")).pairs["reasons"] == []
