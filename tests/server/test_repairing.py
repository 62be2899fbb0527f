"""When a damaged node waits, gives up history or exits. The disks and the connections to its peers are simulated."""

import errno
from types import SimpleNamespace

import attrs
import pytest
import trio

from tests.repair.disks import Node, epoch_batches
from tests.repair.links import Ports
from tests.storage.directories import CLUSTER, read_all
from tests.support.cluster import HANGS_S
from yakt.errors import StorageError
from yakt.lab.dev.configs import dev_configs
from yakt.peer import repair_links
from yakt.repair import exchange
from yakt.repair.sources import StoreSource
from yakt.server import repairing
from yakt.storage import format as fmt
from yakt.storage.disk import Space

LOG = epoch_batches(0, 1, [2] * 12)


class Start:
    """The start of node 1, whose third batch is damaged. It has a snapshot after that batch."""

    def __init__(self, nursery, directory):
        config = dev_configs(directory, nodes=3, base_port=0)[0]
        self.config = attrs.evolve(config, http=None, cluster=attrs.evolve(config.cluster, id=CLUSTER))
        self.ports, self.stop, self._nursery = Ports(nursery), trio.Event(), nursery
        self.disk = Node(1, LOG).write(snapshots=(9,)).disk
        self.disk.flip_batch(LOG[2])
        self._results = None
        self.now = 100.0
        """The time by which the node measures the absence of its peers."""

    def address(self, node_id):
        return str(self.config.cluster.voters[node_id - 1].address)

    def add_peer(self, node_id, *, has_history=True, **options):
        peer = Node(node_id, LOG).write(snapshots=() if has_history else (5,))
        if not has_history:
            peer.disk.flip_batch(LOG[2])
        self.ports.listen(self.address(node_id), peer.start(), **options)

    async def result_after(self, seconds):
        self.now += seconds
        return await self.result()

    async def _run(self):
        try:
            self._results.append(await repairing.open_or_repair(self.config, self.stop, None))
        except* StorageError as errors:
            self._results.append(repr(errors))

    async def result(self):
        """The store, None after a stop, the text of the error, or "waits" after at least two more attempts."""
        if self._results is None:
            self._results = []
            self._nursery.start_soon(self._run)
        self.ports.dialled.clear()
        with trio.fail_after(HANGS_S):
            while not self._results and len(self.ports.dialled) < 7:  # noqa: ASYNC110 (the node has no event for it)
                await trio.sleep(0.001)
        results = self._results
        self._results = None if results else results
        return results[0] if results else "waits"


@pytest.fixture
def start(nursery, tmp_path, monkeypatch):
    async def ignore_signals(*_, task_status):
        task_status.started()

    made = Start(nursery, tmp_path)
    monkeypatch.setattr(repairing, "OsFiles", lambda _: made.disk)
    monkeypatch.setattr(repairing, "dial_text", made.ports.dial_text)
    monkeypatch.setattr(repairing, "handle_signals", ignore_signals)
    monkeypatch.setattr(repairing, "trio", SimpleNamespace(**vars(trio) | {"current_time": lambda: made.now}))
    monkeypatch.setattr(repairing, "REMIND_S", 0.002)
    return made


async def test_a_node_waits_for_the_last_peer_that_may_have_its_history_and_keeps_the_lock(start):
    start.add_peer(2, cluster="other")
    assert await start.result() == "waits"
    assert start.disk.lock(fmt.LOCK) is not None
    start.add_peer(3)
    store = await start.result()
    assert (read_all(store), store.damage.repairs) == (LOG, 1)


async def test_history_is_given_up_when_the_peers_stay_absent_for_five_seconds(start):
    assert await start.result() == await start.result_after(4.5) == "waits"
    assert read_all(await start.result_after(0.5)) == LOG[9:]


async def test_a_peer_that_has_only_a_snapshot_does_not_end_the_wait_for_one_with_the_history(start):
    start.add_peer(2, has_history=False)
    assert await start.result() == await start.result_after(4.5) == "waits"
    start.add_peer(3)
    assert read_all(await start.result()) == LOG


async def test_no_peer_is_awaited_if_all_have_answered_without_the_history(start):
    for node_id in (2, 3):
        start.add_peer(node_id, has_history=False)
    assert read_all(await start.result()) == LOG[5:]


async def test_each_peer_is_awaited_from_its_own_last_answer(start):
    assert await start.result() == "waits"
    start.add_peer(2, has_history=False)
    assert await start.result_after(4) == "waits"
    del start.ports[start.address(2)]
    assert await start.result() == await start.result_after(4) == "waits"
    start.add_peer(2)
    assert read_all(await start.result()) == LOG


@pytest.mark.parametrize(
    ("owner", "step", "error"),
    [
        (repair_links, "reach", trio.TooSlowError),
        (repair_links, "reach", trio.BrokenResourceError),
        (repair_links.RepairClient, "offer", repair_links.SourceLostError),
        (repair_links.RepairClient, "batches", repair_links.SourceLostError),
    ],
)
async def test_a_peer_whose_connection_fails_at_any_step_is_awaited(start, monkeypatch, owner, step, error):
    def fail(*_):
        start.ports.dialled.append("in vain")
        raise error("injected")

    for node_id in (2, 3):
        start.add_peer(node_id)
    with monkeypatch.context() as patched:
        patched.setattr(owner, step, fail)
        assert await start.result() == "waits"
    assert read_all(await start.result()) == LOG


@pytest.mark.parametrize("lacks", ["room", "a batch"])
async def test_a_node_that_all_peers_refuse_waits_only_for_room(start, lacks):
    for node_id in (2, 3):
        start.add_peer(node_id, cluster="other")
    if lacks == "room":
        start.disk.reported_space = Space(1 << 30, 0)
    else:
        start.disk.flip_batch(LOG[10])
    assert ("waits" if lacks == "room" else "DamagedDirectoryError") in await start.result()


async def test_a_waiting_node_stops_with_its_files_unchanged(start):
    before = start.disk.contents()
    assert await start.result() == "waits"
    start.stop.set()
    assert (await start.result(), start.disk.contents(), start.disk.lock(fmt.LOCK)) == (None, before, None)


async def test_a_waiting_node_exits_if_its_directory_is_emptied(start):
    assert await start.result() == "waits"
    start.disk.unlink(fmt.META_PROPERTIES)
    assert "DamagedDirectoryError" in await start.result()


async def test_nothing_is_exchanged_in_a_directory_that_was_moved_during_the_copy(start, monkeypatch):
    before, batches = start.disk.contents(), StoreSource.batches
    monkeypatch.setattr(StoreSource, "batches", lambda *arguments: start.disk.unlock() or batches(*arguments))
    start.add_peer(2)
    assert "DamagedDirectoryError" in await start.result()
    assert start.disk.contents() == before


@pytest.mark.parametrize("cause", ["is using this data directory", "EACCES", "quorum-state"])
async def test_no_repair_is_tried_after_a_refusal_with_another_cause(start, cause):
    if cause == "EACCES":
        errors = iter([OSError(errno.EACCES, "denied")])
        start.disk.fail = lambda *_: next(errors, None)
    elif cause == "quorum-state":
        start.disk.damage(fmt.QUORUM_STATE, "zero")
    else:
        start.disk.lock(fmt.LOCK)
    assert (cause in await start.result(), start.ports.dialled) == (True, [])


async def test_an_exchange_that_failed_is_completed_by_the_next_start_without_a_peer(start):
    failing = ("rename", fmt.segment_name(0) + exchange.STAGED)
    start.disk.fail = lambda *operation: OSError(errno.EIO, "injected") if operation == failing else None
    start.add_peer(2)
    assert "injected" in await start.result()
    start.disk.fail = lambda *_: None
    assert (read_all(await start.result()), start.ports.dialled) == (LOG, [])


async def test_the_files_of_an_unfinished_repair_are_deleted_if_the_damage_has_gone_away(start):
    start.disk = Node(1, LOG).write().disk
    for offset in (0, 5):
        start.disk.put(fmt.segment_name(offset) + exchange.STAGED, b"staged")
    assert (await start.result()).damage.repairs == 0
    assert b"staged" not in start.disk.contents().values()
