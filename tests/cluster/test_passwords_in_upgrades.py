"""SCRAM SET between a node of 0.16.0, for which a line without a mechanism means SCRAM-SHA-256, and a newer one."""

import pytest
import trio

from tests.support.bad_days import start_nodes
from tests.support.cluster import HANGS_S, ask, leader_of, ok, steady
from tests.support.releases import SOURCES, check_out, cluster_of_releases
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external]
OLD, NEW = 1, 2
SHA_256, SHA_512 = "SCRAM-SHA-256", "SCRAM-SHA-512"


async def transfer(cluster, to):
    with trio.fail_after(HANGS_S):
        while (leader := await leader_of(cluster, cluster.node(to))).id != to:
            await ok(leader, f"QUORUM TRANSFER to={to} timeout=60000")


async def replaced_by(node, user, options):
    """Give a user both passwords, and set another. Returns the mechanisms that this has replaced, and the reply."""
    for mechanism in (SHA_256, SHA_512):
        await ok(node, f"SCRAM SET {user} password=old mechanism={mechanism} timeout=60000")
    reply = await ok(node, f"SCRAM SET {user} password=new iterations=5000 {options} timeout=60000")
    rows, _ = await ask(node, f"SCRAM LIST user={user} timeout=60000")
    return {row.pairs["mechanism"] for row in rows if row.pairs["iterations"] == 5000}, reply


async def test_a_forwarded_password_follows_the_leaders_release_and_its_request_id_outlasts_that(tmp_path):
    configs = [steady(config) for config in dev_configs(tmp_path, nodes=2, base_port=0)]
    (old_sources := tmp_path / "old").mkdir()
    sources = {OLD: check_out("282c3a05", old_sources), NEW: SOURCES}
    async with cluster_of_releases(configs, tmp_path, sources) as cluster:
        await start_nodes(cluster, OLD, NEW)
        old, new = cluster.node(OLD), cluster.node(NEW)

        await transfer(cluster, OLD)
        for mechanism in (SHA_256, SHA_512):
            assert (await replaced_by(new, f"a-{mechanism}", f"mechanism={mechanism}"))[0] == {mechanism}
        replaced, first = await replaced_by(new, "b", "request=r1")
        assert replaced == {SHA_256}

        await transfer(cluster, NEW)
        for node in (old, new):
            repeated = await ok(node, "SCRAM SET b password=new iterations=5000 request=r1 timeout=60000")
            assert repeated.pairs == first.pairs
        assert (await replaced_by(old, "c", ""))[0] == {SHA_256, SHA_512}
        assert (await replaced_by(old, "d", f"mechanism={SHA_512}"))[0] == {SHA_512}
        # The old follower leaves out its default, which is why no password may be rotated during an upgrade.
        assert (await replaced_by(old, "e", f"mechanism={SHA_256}"))[0] == {SHA_256, SHA_512}
