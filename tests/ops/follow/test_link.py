"""A follower beside a scripted controller: what it sends, and logs that diverge, are trimmed, or contradict it."""

from pathlib import Path

import pytest
import trio

from tests.ops.backup.commands import yakt
from tests.ops.follow.scripted_controller import log_of, scripted
from tests.support.cluster import ask, ok
from tests.support.follower import following
from yakt.ids import ZERO_UUID
from yakt.kafka.client import READING

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize("fetch_version", [13, 18])
async def test_it_sends_only_requests_that_read_and_never_a_replica_id(tmp_path: Path, fetch_version: int) -> None:
    async with (
        scripted("1: a 2: b 5: c 9: d e", start_offset=4, snapshots=[4, 8], fetch_version=fetch_version) as kafka,
        following(tmp_path, kafka.address) as follower,
    ):
        assert await follower.topics() == list("abcde")
        assert (await ok(follower, "STATUS")).pairs["log_start"] == 4
        for line in ("TOPIC DELETE a", "QUORUM TRANSFER", "QUORUM ADD id=7", "BROKER HEARTBEAT 1"):
            assert (await ask(follower, line))[1].name == "READ_ONLY"
        await follower.wait_logged("--operation Describe")
        assert (await follower.read("QUORUM SHOW"))[0] == []
    names = [name for name, _ in kafka.requests]
    reading = {"ApiVersions", "Fetch", "FetchSnapshot", "DescribeQuorum", "DescribeCluster"}
    assert set(names) == reading
    assert {api.name for api in READING} == reading | {"SaslHandshake", "SaslAuthenticate"}
    assert (names.count("DescribeCluster"), names.count("DescribeQuorum")) == (1, 1)
    for name, body in kafka.requests[names.index("DescribeCluster") :]:
        if name.startswith("Fetch"):
            assert (body.replica_id, body.cluster_id) == (-1, "scripted")
            assert body.topics[0].partitions[0].replica_directory_id == ZERO_UUID
            assert name == "FetchSnapshot" or body.replica_state.replica_id == -1


@pytest.mark.parametrize("snapshots", [[], [5]], ids=["diverging", "behind a snapshot"])
async def test_records_that_kafka_truncates_later_are_never_shown(tmp_path: Path, snapshots: list[int]) -> None:
    data = tmp_path / "kept"
    async with (
        scripted("1: a lost", high_watermark=2) as kafka,
        following(tmp_path, kafka.address, "--data", str(data)) as follower,
    ):
        assert await follower.topics() == ["a"]
        assert (await ok(follower, "STATUS")).pairs["log_end"] == 3
        await follower.kill()
        await follower.begin()
        assert await follower.topics() == ["a"]
        kafka.log, kafka.high_watermark, kafka.snapshots = log_of("1: a 2: b c"), 5, snapshots
        assert await follower.topics() == ["a", "b", "c"]
        assert (await ok(follower, "STATUS")).pairs["log_start"] == 0
    assert not list(data.glob("before-*"))


async def test_the_newest_snapshot_is_taken_if_none_ends_where_the_log_starts(tmp_path: Path) -> None:
    async with (
        scripted("1: a b 2: c d", start_offset=2, snapshots=[3, 5]) as kafka,
        following(tmp_path, kafka.address) as follower,
    ):
        assert await follower.topics() == list("abcd")
        assert (await ok(follower, "STATUS")).pairs["log_start"] == 5


async def test_the_log_before_a_gap_has_only_committed_records(tmp_path: Path) -> None:
    data = tmp_path / "kept"
    async with (
        scripted("1: a lost", high_watermark=2) as kafka,
        following(tmp_path, kafka.address, "--data", str(data)) as follower,
    ):
        assert await follower.topics() == ["a"]
        kafka.log, kafka.high_watermark, kafka.start_offset, kafka.snapshots = log_of("1: a 2: b c d e"), 7, 5, [5, 6]
        assert await follower.topics() == list("abcde")
        assert (await ok(follower, "STATUS")).pairs["log_start"] == 5
    assert "count=1" in await yakt("open", str(data / "before-2"), "topic", "list")


@pytest.mark.parametrize("other", ["1: x 2: y z", "1: x 3:", "1: x y z"], ids=["same epochs", "shorter", "earlier"])
async def test_a_log_that_contradicts_committed_records_is_followed_anew(tmp_path: Path, other: str) -> None:
    data = tmp_path / "kept"
    async with scripted("1: a 2: b") as kafka, following(tmp_path, kafka.address, "--data", str(data)) as follower:
        assert await follower.topics() == ["a", "b"]
        follower.terminate()
        with trio.fail_after(60):
            await follower.wait_until("down")
        kafka.log, kafka.high_watermark = log_of(other), len(log_of(other))
        await follower.begin()
        await follower.wait_logged("serving: line", 3)
        assert await follower.topics() == [name for _, name in kafka.log if name]
    assert "name=b" in await yakt("open", str(data / "before-4"), "topic", "list")
