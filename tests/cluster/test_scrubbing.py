"""Files are damaged under real, running nodes."""

import os
import random
import re
import shutil
from contextlib import asynccontextmanager
from functools import partial

import attrs
import pytest
import trio

from tests.checked_load import CheckedLoad
from tests.ops.backup.commands import restore, yakt
from tests.support import failing_disk
from tests.support.bad_days import health, unseen_by
from tests.support.cluster import HANGS_S, ask, leader_of, ok, steady
from tests.support.failing_disk import FAULTS, OTHER_DISK_ERRORS, damage, damage_batch, log_files, make_unreadable
from tests.support.polling import until
from yakt.config.settings import LogConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.node.scrubber import FOUND, REPAIRED
from yakt.ops.backup.save import save
from yakt.storage import format as fmt
from yakt.storage.store import open_store

pytestmark = [pytest.mark.processes, pytest.mark.slow]
SMALL_SEGMENTS = LogConfig(segment_bytes=16_384)


def repeated(first, *others):
    return [first, *(pytest.param(one, marks=pytest.mark.before_release) for one in others)]


class Nodes:
    """A running cluster, and the writes that it has acknowledged."""

    def __init__(self, cluster):
        self.cluster, self.all, self.written = cluster, list(cluster.nodes.values()), 0

    async def start(self, *nodes):
        for node in nodes:
            self.cluster.start(node.id)
        await self.cluster.wait_serving(*(node.id for node in nodes))
        self.leader = await leader_of(self.cluster, nodes[0])

    async def restart(self, *nodes):
        """Afterwards, the nodes no longer have the end of their logs in memory."""
        for node in nodes:
            await node.kill()
        await self.start(*nodes)
        for node in nodes:
            await ok(node, "BROKER LIST timeout=60000")

    async def write(self, count, *, snapshot=False):
        for _ in range(count):
            reply = await ok(self.leader, f"CONFIG SET client-metrics/m{self.written} metrics={'x' * 500}")
            self.written += 1
        for node in self.all:
            if node.state == "serving":
                await ok(node, "SNAPSHOT CREATE wait=true timeout=60000" if snapshot else "BROKER LIST timeout=60000")
        return reply.pairs["offset"]

    async def wait_idle(self):
        """Within a second of the last write, the leader appends the hash of its image. Nothing follows that."""

        async def has_hash():
            end = (await ok(self.leader, "STATUS")).pairs["high_watermark"]
            rows, _ = await ask(self.leader, f"LOG from={end - 1}")
            return "noop" in str(rows[-1]).lower().replace("_", "").replace("-", "")

        await until(has_hash)
        for node in self.all:
            await ok(node, "BROKER LIST timeout=60000")

    async def epoch(self):
        return (await ok(self.leader, "STATUS")).pairs["epoch"]

    async def check_after_a_crash(self):
        """Each directory must open without the help of a peer, and have every acknowledged write."""
        for node in self.all:
            await until(partial(has_code, node, False))
        for node in self.all:
            await node.kill()
        for node in self.all:
            unreadable = {path.stem for path in node.config_path.parent.glob("unreadable/*")}
            assert not [path for path in needed_files(node) if str(path.stat().st_ino) in unreadable]
            store = open_store(node.config.node.data, node.config.cluster.id, node.id, None)
            store.close()
            assert store.recovered.notes == ()
        await self.start(*self.all)
        for node in self.all:
            for number in range(self.written):
                rows, _ = await ask(node, f"CONFIG GET client-metrics/m{number} timeout=60000")
                assert len(rows) == 1


@asynccontextmanager
async def running(directory, count=3, *, scrubs=True, log=SMALL_SEGMENTS):
    if not scrubs:
        (directory / "no-scrubbing").touch()
    configs = dev_configs(directory, nodes=count, base_port=0)
    configs, told = [steady(attrs.evolve(one, http=None, kafka=None, log=log)) for one in configs], []
    async with open_cluster(configs, directory, told.append, command=failing_disk.command) as cluster:
        nodes = Nodes(cluster)
        await nodes.start(*nodes.all)
        yield nodes
    assert not [line for line in told if "unexpectedly" in line]
    assert not [node.id for node in nodes.all if "Traceback" in node.log_path.read_text()]


def small_files(node):
    names = (*sorted(fmt.REPLACED_FILES - {fmt.GIVEN_WAY}), fmt.HIGH_WATERMARK, fmt.RECOVERY_POINT)
    return [path for name in names if (path := node.config.node.data / name).exists()]


def needed_files(node):
    return [*small_files(node), *log_files(node, "*.log"), *log_files(node, "*.checkpoint")]


def logged(node, event):
    return re.findall(rf"{event}.* file=(\S+)", node.log_path.read_text())


async def has_code(node, expected):
    return ("log_damaged" in (await ok(node, "HEALTH")).pairs.get("codes", ())) == expected


async def has_none_of(paths):
    return not any(map(os.path.exists, paths))


async def wait_repaired(node, path, since=0):
    async def is_repaired():
        return str(path) in logged(node, REPAIRED)[since:]

    await until(is_repaired)


@pytest.mark.parametrize("shift", repeated(*range(len(FAULTS))))
async def test_the_same_damage_in_all_files_of_all_nodes_is_repaired_without_an_election(tmp_path, shift):
    async with running(tmp_path) as nodes:
        for snapshot in (True, True, False):
            await nodes.write(35, snapshot=snapshot)
        await nodes.wait_idle()
        epoch, awaited = await nodes.epoch(), []
        old_files = {node: log_files(node, "0*") for node in nodes.all}
        for node in nodes.all:
            # The node may overwrite or delete the other files before the scrubber has reached them.
            awaited += [(node, path) for path in small_files(node) if not path.name.endswith("point")]
            node.pause()  # Otherwise a repair could start before all files are damaged.
            for number, path in enumerate(needed_files(node)):
                damage(node, path, FAULTS[(number + shift) % len(FAULTS)])
            node.resume()
        for node, path in awaited:
            await wait_repaired(node, path)
        for node in nodes.all:
            await until(partial(has_none_of, old_files[node]))
        await nodes.write(3)
        assert await nodes.epoch() == epoch
        await nodes.check_after_a_crash()


@pytest.mark.before_release
@pytest.mark.parametrize("fault", FAULTS)
async def test_damage_in_a_single_segment_or_snapshot_is_found_although_nobody_reads_it(tmp_path, fault):
    async with running(tmp_path, 1) as nodes:
        for snapshot in (True, True, True, False):
            await nodes.write(35, snapshot=snapshot)
        await nodes.wait_idle()
        node = nodes.leader
        for pattern, index in (("*.log", 0), ("*.checkpoint", 0), ("*.checkpoint", -1), ("*.log", -1), ("lead*", 0)):
            path, since = log_files(node, pattern)[index], len(logged(node, REPAIRED))
            damage(node, path, fault)
            await wait_repaired(node, path, since)
        await nodes.check_after_a_crash()


@pytest.mark.parametrize("with_others", repeated(True, False))
async def test_no_write_is_lost_if_a_cleanup_job_deletes_the_files_of_all_nodes(tmp_path, with_others):
    async with running(tmp_path) as nodes:
        await nodes.write(40)
        epoch, deleted = await nodes.epoch(), [(node, log_files(node, "*.log")) for node in nodes.all]
        with unseen_by(*nodes.all):
            for node in nodes.all if with_others else ():
                for path in (node.config.node.data / fmt.LOCK, *small_files(node)):
                    path.unlink()
            for _, paths in deleted:
                for path in paths:
                    path.unlink()
        with trio.fail_after(HANGS_S):
            while not all(str(paths[-1]) in logged(node, REPAIRED) for node, paths in deleted):
                await nodes.write(1)
        assert await nodes.epoch() == epoch
        await nodes.check_after_a_crash()


@pytest.mark.parametrize("field", repeated("epoch", "records", "base offset", "length"))
async def test_a_lagging_follower_catches_up_although_both_other_logs_are_damaged(tmp_path, field):
    async with running(tmp_path, scrubs=False) as nodes:
        await nodes.write(5)
        lagging = next(node for node in nodes.all if node is not nodes.leader)
        others = [node for node in nodes.all if node is not lagging]
        await lagging.kill()
        offset = await nodes.write(60)
        await nodes.restart(*others)
        for node in others:
            damage_batch(node, offset - 10 * node.id, field)
        epoch = await nodes.epoch()
        await nodes.start(lagging)
        assert (await ok(lagging, "STATUS")).pairs["applied"] > offset
        assert await nodes.epoch() == epoch
        await wait_repaired(nodes.leader, *logged(nodes.leader, FOUND))


@pytest.mark.parametrize("fault", repeated(*FAULTS))
async def test_an_idle_leader_rewrites_its_snapshot_for_a_backup_and_for_an_empty_node(tmp_path, fault):
    async with running(tmp_path, scrubs=False) as nodes:
        leader = nodes.leader
        empty = next(node for node in nodes.all if node is not leader)
        await nodes.write(20)
        await nodes.wait_idle()
        await ok(leader, "SNAPSHOT CREATE wait=true")
        [path] = log_files(leader, "*.checkpoint")
        original = path.read_bytes()
        damage(leader, path, fault)
        saved = await trio.to_thread.run_sync(save, tmp_path / "backup", [leader.line_address])
        assert str(path).endswith(fmt.snapshot_name(saved.snapshot_id))
        assert path.read_bytes() == original

        await empty.kill()
        shutil.rmtree(empty.config.node.data)
        damage(leader, path, "bit" if fault == "missing" else fault)  # The leader has the file open now.
        await nodes.start(empty)
        await wait_repaired(leader, path, since=1)
        assert "is corrupt" not in empty.log_path.read_text()


@pytest.mark.parametrize("fault", repeated(*reversed(FAULTS)))
async def test_a_query_that_meets_damage_gets_a_retryable_error_and_causes_the_repair(tmp_path, fault):
    async with running(tmp_path, 1, scrubs=False) as nodes:
        node = nodes.leader
        for pattern, query in (
            ("*.log", "LOG from={start} limit=1000"),
            ("*.log", "HISTORY client-metrics/m0"),
            ("*.checkpoint", "CONFIG GET client-metrics/m0 at={end}"),
            ("*.checkpoint", "SNAPSHOT LIST"),
        ):
            await nodes.write(60, snapshot=True)
            end = await nodes.write(2)
            await nodes.restart(node)
            path = log_files(node, pattern)[-2 if pattern == "*.log" else -1]
            damage(node, path, fault)
            _, reply = await ask(node, query.format(start=(await ok(node, "STATUS")).pairs["log_start"], end=end))
            assert "STORAGE_ERROR" in str(reply), query
            assert reply.pairs["retry"] is True
            await wait_repaired(node, path)
            start = (await ok(node, "STATUS")).pairs["log_start"]
            await ok(node, query.format(start=start, end=start))
        await nodes.check_after_a_crash()


async def test_nothing_is_written_while_the_directory_is_moved_and_a_stopping_node_repairs_first(tmp_path):
    async with running(tmp_path, 1) as nodes:
        node, moved = nodes.leader, tmp_path / "moved"
        data = node.config.node.data
        await nodes.write(5)
        with unseen_by(node):
            data.rename(moved)
            data.mkdir()
        await until(partial(has_code, node, True))
        with unseen_by(node):
            data.rmdir()  # This fails unless the directory is still empty.
            moved.rename(data)
        await until(partial(has_code, node, False))
        assert logged(node, FOUND) == []

        with unseen_by(node):
            shutil.rmtree(data / fmt.LOG_DIRECTORY)
        node.terminate()
        await node.wait_until("down")
        await nodes.start(node)
        await nodes.check_after_a_crash()


async def test_an_empty_directory_at_the_path_is_not_reported_as_a_full_disk(tmp_path):
    async with running(tmp_path) as nodes:
        follower, witness = (node for node in nodes.all if node is not nodes.leader)
        for node in (follower, nodes.leader):
            data = node.config.node.data
            with unseen_by(node):
                data.rename(tmp_path / "hidden")
                data.mkdir()
            of_witness = await health(witness, ready=True, tolerates=0, reason="hidden by a mount")
            own = await health(node, ready=False, reason="undo that mount")
            assert "disk_full" not in of_witness["codes"] + own["codes"]
            assert "no free space" not in node.log_path.read_text()

            (tmp_path / "hidden").rename(data)
            await health(node, ready=True, tolerates=1)


async def test_the_advised_backup_saves_a_node_whose_whole_directory_was_deleted(tmp_path):
    async with running(tmp_path, 1) as nodes:
        node, backup = nodes.leader, tmp_path / "backup"
        await nodes.write(5)
        node.config.node.data.rename(tmp_path / "deleted")
        shutil.rmtree(tmp_path / "deleted")
        said = await health(node, reason="before any restart")
        assert "cannot write a snapshot" in str(await ask(node, "SNAPSHOT CREATE wait=true"))
        advice = re.search(r"yakt (snapshot save .*?) \(", str(said["reasons"]))[1]
        await yakt(*advice.replace("FILE", str(backup)).replace("HOST:PORT", str(node.line_address)).split())
        await node.kill()
        await restore(node, backup)
        await nodes.start(node)
        await nodes.check_after_a_crash()


async def test_the_scrubber_repairs_after_each_error_of_a_failing_disk_and_reports_other_errors(tmp_path):
    async with running(tmp_path, 1) as nodes:
        node = nodes.leader
        await nodes.write(40, snapshot=True)
        identity = node.config.node.data / fmt.META_PROPERTIES
        paths = [node.config.node.data / name for name in (fmt.QUORUM_STATE, fmt.VOTERS, fmt.LINEAGE)]
        damaged = dict(zip([log_files(node, "*.log")[0], *paths], OTHER_DISK_ERRORS, strict=False))
        link = make_unreadable(node, identity, "estale")
        for path, error in damaged.items():
            damage(node, path, error)
        for path in damaged:
            await wait_repaired(node, path)
        assert "file_unreadable" in (await health(node, reason=f"{identity} cannot be read"))["codes"]
        assert str(identity) not in logged(node, FOUND)
        link.unlink()
        await nodes.check_after_a_crash()


@pytest.mark.parametrize("error", repeated("estale", "eacces", *OTHER_DISK_ERRORS))
async def test_a_follower_catches_up_although_the_leader_cannot_read_its_log(tmp_path, error):
    async with running(tmp_path, scrubs=False) as nodes:
        await nodes.write(5)
        lagging = next(node for node in nodes.all if node is not nodes.leader)
        await lagging.kill()
        offset = await nodes.write(60)
        await nodes.restart(*(node for node in nodes.all if node is not lagging))
        failing = nodes.leader
        damage(failing, log_files(failing, "*.log")[1], error)
        await nodes.start(lagging)
        assert (await ok(lagging, "STATUS")).pairs["applied"] > offset
        assert ("handing over" in failing.log_path.read_text()) == (error not in OTHER_DISK_ERRORS)


@pytest.mark.before_release
async def test_a_healthy_cluster_with_retention_snapshots_and_elections_reports_nothing(tmp_path):
    log = LogConfig(segment_bytes=16_384, snapshot_bytes=32_768, retention_bytes=150_000)
    async with running(tmp_path, log=log) as nodes, trio.open_nursery() as nursery:
        load = CheckedLoad(lambda: [node.line_address for node in nodes.all if node.state == "serving"], writers=8)
        nursery.start_soon(load.run, random.Random(1))
        for number in range(1, 21):
            with trio.fail_after(HANGS_S):
                while load.count < 1000 * number:
                    await load.wait_progress()
            leader = await leader_of(nodes.cluster, nodes.all[0])
            await (ask(leader, "QUORUM TRANSFER") if number % 5 else nodes.restart(leader))
        nursery.cancel_scope.cancel()
    for node in nodes.all:
        assert "log trimmed" in node.log_path.read_text()
        assert "damage" not in node.log_path.read_text()
