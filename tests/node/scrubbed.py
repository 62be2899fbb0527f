"""Nodes of `tests.node.cluster` with their scrubbers, and the ways to damage their files."""

from contextlib import asynccontextmanager

import trio

from tests.logs import capture_logs
from tests.node.cluster import SNAPSHOTS_ON_REQUEST, Cluster, at_once
from tests.support.failing_disk import FAULTS, damaged_bytes
from yakt.node.scrubber import Scrubber
from yakt.node.snapshots import Snapshots
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits

ALL_FAULTS = (*FAULTS, "longer")


class Scrubbed:
    """A node with its scrubber."""

    def __init__(self, node, in_thread=at_once):
        self.node, self.store, self.files = node, node.store, node.files
        self.snapshots = Snapshots(node.store, node.driver, SNAPSHOTS_ON_REQUEST, in_thread)
        self.scrubber = Scrubber(node.store, self.snapshots, in_thread)

    def names(self, suffix=""):
        """The files on the disk that a start depends on."""
        names = [name for name in self.files.names() if name.endswith(suffix) and "truncated" not in name]
        names = [name for name in names if not name.startswith((fmt.REPLACED_DIRECTORY, fmt.CHECKED))]
        return [name for name in names if not name.endswith((fmt.DELETED, fmt.PART))]

    def damage(self, name, fault, share=0.5):
        data = self.files.content(name)
        if fault == "missing" or not data:
            self.files.unlink(name)
            self.files.sync_directory(name.rpartition("/")[0])
        elif fault == "eio":
            self.files.make_unreadable(name)
        else:
            self.files.overwrite(name, damaged_bytes(data, fault, int(len(data) * share)))

    def fail(self, number, *operations, suffix=""):
        """Let these operations fail on the files with this suffix, and no others."""
        self.files.fail = lambda operation, name: (
            OSError(number, "injected") if operation in operations and name.endswith(suffix) else None
        )

    def heal(self):
        self.fail(0)

    def codes(self):
        return [reason.code for reason in self.scrubber.troubles()]

    async def find(self):
        await self.scrubber.check_quickly()
        await self.scrubber.scrub()
        return list(self.store.damage.unrepaired)

    async def find_and_repair(self):
        await self.find()
        await self.scrubber.repair()


def write(node, number):
    for _ in range(number):
        reply = node.write(f"CONFIG SET client-metrics/m{node.store.end_offset} metrics=a")
        node.cluster.run(0.01)
    return reply


async def with_history(size=1, last_writes=8):
    """A leader with several segments and two snapshots, whose high watermark is durable."""
    one = Scrubbed(Cluster(size=size, limits=LogLimits(segment_bytes=700, tail_bytes=400)).elect())
    for _ in range(2):
        write(one.node, 8)
        await one.snapshots.take()
    if last_writes:
        write(one.node, last_writes)
    probe = one.node.driver.begin_probe()
    probe.run()
    one.node.driver.flushed(probe)
    return one


def check_start(node):
    """After a power failure, the node must start with the same vote, the same end and the same metadata."""
    core, image = node.driver.core, node.driver.loader.image
    node.cluster.kill(node)
    node.boot()
    found = node.store.recovered
    assert (found.epoch, found.end_offset, found.directory_id) == (
        core.epoch,
        core.log_end_offset,
        core.me.directory_id,
    )
    voted = core.quorum.election.voted
    assert (found.voted and found.voted.id) == (voted and voted.id)
    node.cluster.elect()
    assert node.driver.loader.image.hash == image.hash


@asynccontextmanager
async def scrubbing(*nodes):
    """Run the nodes' scrubbers. Yields a function that lets time pass for them and for the cluster."""

    async def run(seconds):
        for _ in range(round(seconds * 4)):
            nodes[0].node.cluster.run(0.25)
            await trio.sleep(0.25)

    with capture_logs() as events:
        async with trio.open_nursery() as nursery:
            for one in nodes:
                nursery.start_soon(one.scrubber.run)
            yield run
            nursery.cancel_scope.cancel()
    assert [event for event in events if event["log_level"] == "error"] == []
