"""Two disks are rolled back, and the third node returns after the other two have trimmed their logs."""

import copy

import pytest

from tests.node.cluster import Cluster
from tests.node.scrubbed import Scrubbed, write
from yakt.logfiles.state import load_image
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits


def stop(cluster):
    for node in cluster.up():
        node.store.close()
        node.is_up = False
    cluster.mail.clear()


def restart(cluster, nodes):
    stop(cluster)
    for node in nodes:
        node.boot()
    return cluster.elect()


async def trim(node):
    snapshots = Scrubbed(node).snapshots
    await snapshots.take()
    snapshots.trim()


async def rolled_back(*, is_epoch_earlier, has_snapshot):
    """Return the third node, which runs again, and the hash of the metadata that only it had."""
    cluster = Cluster(limits=LogLimits(segment_bytes=700, retention_bytes=1))
    leader = cluster.elect()
    intact = cluster.others(leader)[0]
    others = cluster.others(intact)
    copies = [copy.deepcopy(node.files) for node in others]
    for _ in range(4 if is_epoch_earlier else 0):
        leader = restart(cluster, [intact, *others])
    write(leader, 5)
    if has_snapshot:
        await trim(intact)
    write(leader, 10)
    cluster.run(1)
    image = intact.driver.loader.image

    stop(cluster)
    for node, files in zip(others, copies, strict=True):
        files.end_process()
        node.files = files
    write(restart(cluster, others), 60)
    cluster.run(1)
    for node in others:
        await trim(node)
        assert (node.store.newest_snapshot.id.epoch < image.epoch) == is_epoch_earlier
        node.store.save_election(image.epoch + 5, None, None)  # as after elections that had no winner
    restart(cluster, others)
    intact.boot()
    cluster.run(3)
    return intact, image.hash


@pytest.mark.parametrize("has_snapshot", [True, False])
async def test_a_snapshot_of_an_earlier_epoch_is_refused_and_the_node_starts_again(autojump_clock, has_snapshot):
    node, precious = await rolled_back(is_epoch_earlier=True, has_snapshot=has_snapshot)
    node.cluster.kill(node)
    node.boot()
    node.cluster.run(3)
    assert node.driver.loader.image.hash == precious
    assert node.driver.core.statistics(node.now()).verdicts.refused


@pytest.mark.parametrize("has_snapshot", [True, False])
async def test_the_metadata_that_a_snapshot_of_a_later_epoch_replaces_is_kept(autojump_clock, tmp_path, has_snapshot):
    node, precious = await rolled_back(is_epoch_earlier=False, has_snapshot=has_snapshot)
    await trim(node)
    node.cluster.kill(node)
    node.boot()
    node.cluster.run(3)
    assert node.driver.loader.image.hash == node.cluster.elect().driver.loader.image.hash != precious
    assert await Scrubbed(node).find() == []

    for name in node.files.list(fmt.REPLACED_DIRECTORY):
        (tmp_path / name).write_bytes(node.files.content(f"{fmt.REPLACED_DIRECTORY}/{name}"))
    assert load_image(tmp_path).hash == precious
