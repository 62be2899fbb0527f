"""`yakt follow` as a process, beside the Kafka listeners of YAKt's own nodes."""

import shutil
import urllib.request
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import attrs
import pytest
import trio

from tests.ops.backup.commands import start, stop_all, yakt
from tests.support.cluster import ask, leader_of, ok, steady
from tests.support.follower import Follower, following, refusal
from yakt.config.settings import LogConfig
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage.format import HIGH_WATERMARK, parse_high_watermark

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@asynccontextmanager
async def controllers(directory: Path, nodes: int, log: LogConfig | None = None) -> AsyncIterator[tuple[Cluster, str]]:
    configs = [
        attrs.evolve(steady(config), http=None, log=log or LogConfig())
        for config in dev_configs(directory, nodes=nodes, base_port=0)
    ]
    async with open_cluster(configs, directory, print) as cluster:
        await start(cluster, *cluster.nodes)
        await add_broker(cluster)
        yield cluster, ",".join(str(config.kafka.listen) for config in configs)


async def add_broker(cluster: Cluster) -> None:
    await ok(cluster.node(1), "BROKER REGISTER 11 host=b port=9092 session=600000 timeout=60000")
    await ok(cluster.node(1), "BROKER HEARTBEAT 11")


async def kill_once_stored(follower: Follower, data: Path) -> None:
    """A follower shows what Kafka has committed before its own disk has synced it."""
    applied = (await ok(follower, "STATUS")).pairs["applied"]
    with trio.fail_after(60):
        while parse_high_watermark((data / HIGH_WATERMARK).read_bytes()).offset < applied:  # noqa: ASYNC110
            await trio.sleep(0.05)
    await follower.kill()


async def test_it_lives_through_a_lost_leader_and_its_own_kill_and_serves_without_kafka(tmp_path: Path) -> None:
    async with controllers(tmp_path, 3) as (cluster, addresses):
        leader = await leader_of(cluster, cluster.node(1))
        other = cluster.node(leader.id % 3 + 1)
        await ok(leader, "TOPIC CREATE first")
        async with following(tmp_path, addresses, "--data", str(tmp_path / "kept")) as follower:
            assert await follower.topics() == ["first"]
            status = (await ok(follower, "STATUS")).pairs
            assert (status["node"], status["role"], status["leader"]) == (-1, "observer", leader.id)
            assert (await ask(follower, "TOPIC CREATE no"))[1].name == "READ_ONLY"
            rows, _ = await follower.read("QUORUM SHOW")
            assert [(row.name, row.pairs["id"]) for row in rows] == [("voter", 1), ("voter", 2), ("voter", 3)]
            await cluster.kill(leader.id)
            await leader_of(cluster, other)
            await ok(other, "TOPIC CREATE second timeout=60000")
            assert await follower.topics() == ["first", "second"]
            url = f"http://{follower.http_address}/metrics"
            with await trio.to_thread.run_sync(urllib.request.urlopen, url) as page:
                metrics = page.read().decode()
            assert "\nyakt_follow_last_fetch_seconds " in metrics
            assert f'\nyakt_quorum_voter_last_fetch_seconds{{voter="{leader.id}"}} +Inf\n' in metrics
            assert "\nyakt_quorum_tolerates 0.0\n" in metrics
            assert f"node {leader.id} " in (await ok(follower, "HEALTH")).pairs["reasons"][0]

            await kill_once_stored(follower, tmp_path / "kept")
            await stop_all(cluster)
            await follower.begin()
            assert await follower.topics("read=local") == ["first", "second"]
            assert (await ask(follower, "TOPIC LIST timeout=300"))[1].name in ("NO_LEADER", "TIMEOUT")
            health = (await ok(follower, "HEALTH")).pairs
            assert (health["ready"], health["codes"][0]) == (False, "reads_unconfirmed")
            await start(cluster, *cluster.nodes)
            await ok(other, "TOPIC CREATE third timeout=60000")
            assert await follower.topics() == ["first", "second", "third"]
        assert follower.process.returncode == 0
    assert not list((tmp_path / "kept").glob("before-*"))


async def test_it_begins_at_offset_0_although_the_leader_offers_a_snapshot_of_a_later_epoch(tmp_path: Path) -> None:
    async with controllers(tmp_path, 1) as (cluster, address):
        created = (await ok(cluster.node(1), "TOPIC CREATE gone")).pairs["offset"]
        await stop_all(cluster)
        await start(cluster, 1)
        await ok(cluster.node(1), "TOPIC DELETE gone timeout=60000")
        await ok(cluster.node(1), "SNAPSHOT CREATE")
        async with following(tmp_path, address) as follower:
            assert await follower.topics() == []
            assert await follower.topics(f"at={created + 1}") == ["gone"]
            assert (await ok(follower, "STATUS")).pairs["log_start"] == 0

            # Its clients could fetch the log from the controllers, as it does without credentials.
            await follower.read(f"SNAPSHOT READ {(await ok(follower, 'SNAPSHOT CREATE')).pairs['id']}")


async def test_it_repairs_its_deleted_log_without_kafka(tmp_path: Path) -> None:
    async with controllers(tmp_path, 1) as (cluster, address):
        await ok(cluster.node(1), "TOPIC CREATE first")
        async with following(tmp_path, address, "--data", str(tmp_path / "kept")) as follower:
            assert await follower.topics() == ["first"]
            await stop_all(cluster)
            [segment] = (tmp_path / "kept").glob("*/*.log")
            segment.unlink()
            await follower.wait_logged("was repaired from memory", 1)
            await follower.kill()
            await follower.begin()
            assert await follower.topics("read=local") == ["first"]


async def test_a_gap_and_a_contradiction_lose_nothing(tmp_path: Path) -> None:
    data = tmp_path / "kept"
    async with controllers(tmp_path, 1, LogConfig(retention_bytes=4096)) as (cluster, address):
        node = cluster.node(1)
        await ok(node, "TOPIC CREATE early")
        async with following(tmp_path, address, "--data", str(data)) as follower:
            assert await follower.topics() == ["early"]
            end = (await ok(follower, "STATUS")).pairs["log_end"]
            await kill_once_stored(follower, data)
            await ok(node, "TOPIC DELETE early")
            await ok(node, "TOPIC CREATE late partitions=100")
            with trio.fail_after(60):
                while (await ok(node, "STATUS")).pairs["log_start"] <= end + 1:
                    await ok(node, f"CONFIG SET topic/late retention.ms={int(trio.current_time() * 1000)}")
                    await ok(node, "SNAPSHOT CREATE wait=false")
                    await trio.sleep(0.2)
            await follower.begin()
            assert await follower.topics() == ["late"]
            [before] = data.glob("before-*")
            assert "early" in await yakt("open", str(before), "topic", "list")

            await stop_all(cluster)
            shutil.rmtree(node.config.node.data)
            await start(cluster, 1)
            await add_broker(cluster)
            await ok(node, "TOPIC CREATE anew")
            await follower.wait_logged("serving: line", 3)
            assert await follower.topics() == ["anew"]
            [second] = set(data.glob("before-*")) - {before}
            assert "late" in await yakt("open", str(second), "topic", "list")


async def test_it_passes_on_the_secrets_that_it_got_with_a_login_only_once_its_file_has_required(
    tmp_path: Path,
) -> None:
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = attrs.evolve(config, http=None, kafka=attrs.evolve(config.kafka, has_sasl=True))
    client, own_file, data, backup = (tmp_path / name for name in ("client", "follower.toml", "kept", "backup"))
    client.write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=secret\n")
    words = (str(config.kafka.listen), "--command-config", str(client), "--config", str(own_file), "--data", str(data))

    async with open_cluster([config], tmp_path, print) as cluster:
        await start(cluster, 1)
        await ok(cluster.node(1), "SCRAM SET a password=secret")
        own_file.write_text('access.super_users = ["User:a"]')
        async with following(tmp_path, *words) as follower:
            said = await yakt("snapshot", "save", str(backup), "--server", str(follower.line_address), status=1)
            assert "yakt open DIR snapshot save FILE" in said
            assert not backup.exists()
            await yakt("open", str(data), "snapshot", "save", str(backup))

        own_file.write_text("access.required = false")
        async with following(tmp_path, *words) as follower:
            await yakt("snapshot", "save", str(backup), "--overwrite", "--server", str(follower.line_address))


async def test_a_first_start_that_cannot_work_ends_with_one_line(tmp_path: Path) -> None:
    async with controllers(tmp_path, 1) as (cluster, address):
        node = cluster.node(1)
        assert "a different cluster" in await refusal(address, "--cluster-id", "other", "--data", str(tmp_path / "new"))
        assert not (tmp_path / "new").exists()
        assert "directory of node 1" in await refusal(address, "--data", str(node.config.node.data))
        await stop_all(cluster)
        assert "cannot be reached" in await refusal(address)


async def test_a_second_follower_is_told_options_and_not_keys_of_a_configuration(tmp_path: Path) -> None:
    data = str(tmp_path / "kept")
    async with controllers(tmp_path, 1) as (_, address), following(tmp_path, address, "--data", data) as first:
        said = await refusal(address, "--line", str(first.line_address))
        assert said.startswith("yakt: --line: cannot listen on ")
        assert "line.listen" not in said
        assert (await refusal(address, "--data", data)).endswith("(--data)\n")
