"""Assembles a node from its parts. The server, the in-process benchmark and the tests all build their nodes here, each
with its own environment and disk. The driver's callbacks are assigned here and nowhere else.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

import trio

from yakt import budget
from yakt.batch import Endpoint
from yakt.controller.active import ActiveController
from yakt.ids import Epoch, Instant, NodeId, Offset, ReplicaKey, Uuid
from yakt.image.access import AccessRules
from yakt.image.from_log import load_image
from yakt.image.image import MetadataImage
from yakt.image.recent_changes import CHANGES_MAX
from yakt.logger import logger
from yakt.metadata.reasons import Reason
from yakt.metadata.records import Record
from yakt.metadata.request import Options
from yakt.metadata.settings import ControllerSettings
from yakt.node.figure_history import FigureHistory
from yakt.node.leadership import Leadership
from yakt.node.local_node import LocalNode
from yakt.node.observers.fetches import Observers
from yakt.node.observers.foreign_brokers import ForeignBrokers
from yakt.node.quorum.election_log import ElectionLog
from yakt.node.quorum.explain import Explainer
from yakt.node.replica.driver import Driver
from yakt.node.replica.environment import Disk, Environment
from yakt.node.replica.loader import Loader
from yakt.node.replica.voter_plans import VoterPlanner
from yakt.node.scrubber import Scrubber
from yakt.node.service import NodeService
from yakt.node.snapshots import Snapshots, SnapshotSettings
from yakt.node.timer import Timer
from yakt.past.history import History
from yakt.raft.core import ElectionState, LogState, RaftConfig, RaftCore
from yakt.storage.progress import StartProgress
from yakt.storage.store import Recovered, Store
from yakt.wire.batch import seal_control

FAILURE_S = 0.5


def build_driver(
    environment: Environment,
    disk: Disk,
    recovered: Recovered,
    settings: ControllerSettings,
    *,
    voters: Sequence[NodeId],
    raft: RaftConfig,
    new_uuid: Callable[[], Uuid],
    random: Callable[[], float],
    endpoints: tuple[Endpoint, ...] = (),
    peer_address: str = "",
    lenient: bool = False,
    bootstrap: Callable[[], list[Record]] | None = None,
    machine_had_log: bool = False,
) -> Driver:
    """Create a driver from the state that was recovered from the disk. The caller starts it.

    `voters` are the configured voters, and `random` returns numbers in [0, 1). `endpoints` are where Kafka's brokers
    reach this node, and `peer_address` is where the other nodes do. `yakt follow` sets `lenient`: see `MetadataImage`.
    For `bootstrap`, see `ActiveController`, and for `machine_had_log`, `yakt.raft.bootstrap`.

    Raises StorageError if the newest snapshot cannot be loaded, or if this release does not support the log.
    """
    core = RaftCore(
        me=ReplicaKey(NodeId(settings.node_id), recovered.directory_id),
        voters=tuple(recovered.voters or voters),
        config=raft,
        election=ElectionState(recovered.epoch, recovered.leader_id, recovered.voted),
        log=log_state(recovered),
        directories=recovered.directories,
        random=random,
        seal_control=lambda records: seal_control(records, environment.wall_ms()),
        cluster_id=settings.cluster_id,
        endpoints=endpoints,
        peer_address=peer_address,
        named_in_file=tuple(voters),
        machine_had_log=machine_had_log,
    )

    def make_active(image: MetadataImage, epoch: Epoch, end: Offset, now: Instant, now_ms: int) -> ActiveController:
        not_ready = core.statistics(now).kraft_version_waits_for
        if not_ready:
            logger.warning(
                "kraft.version is not upgraded until these voters run with a [kafka] listener", voters=not_ready
            )
        return ActiveController(
            image,
            settings,
            epoch=epoch,
            next_offset=end,
            now=now,
            now_ms=now_ms,
            new_uuid=new_uuid,
            random=random,
            quorum=VoterPlanner(core),
            bootstrap=bootstrap,
        )

    image = MetadataImage(lenient=lenient)
    if recovered.snapshots:
        newest, size = recovered.snapshots[-1]
        batches = StartProgress("loading the snapshot", size).count_bytes(disk.snapshot_batches(newest))
        image = load_image(newest, batches, lenient=lenient)
    loader = Loader(image, disk, make_active)
    if not lenient:
        loader.check_log(recovered.end_offset)
    loader.image.reported_from = recovered.end_offset - CHANGES_MAX  # older changes would be dropped at once
    return Driver(core, disk, loader, environment)


def log_state(recovered: Recovered) -> LogState:
    """What the core needs to know about a recovered log."""
    return LogState(
        start_offset=recovered.start_offset,
        end_offset=recovered.end_offset,
        epochs=recovered.epochs,
        snapshots=recovered.snapshots,
        control=recovered.control,
        committed_offset=recovered.committed_offset,
        lineage_id=recovered.lineage_id,
        marks=recovered.marks,
        given_way_by=recovered.given_way_by,
    )


def build_service(
    driver: Driver,
    store: Store,
    settings: ControllerSettings,
    nursery: trio.Nursery,
    *,
    version: str,
    snapshots: SnapshotSettings,
    link_trouble: Callable[[NodeId], str | None],
    random: Callable[[], float],
    certificate_troubles: Callable[[], list[Reason]] = list,
    expect_peer: Callable[[NodeId, str], None] = lambda _node, _address: None,
    disk_bytes: Callable[[], tuple[int, int] | None] = lambda: None,
    in_thread: Callable[[Callable[[], None]], Awaitable[None]] = trio.to_thread.run_sync,
    access: AccessRules | None = None,
) -> NodeService:
    """Create the service for a driver, and run the driver's timer in `nursery`. The caller starts the background tasks
    of the snapshots, the history and the scrubber.

    `link_trouble` returns why there is no connection to a node, and `disk_bytes` returns the total and free bytes of
    the file system. For `certificate_troubles` and `expect_peer`, see `LocalNode`. `in_thread` runs calls that block on
    the disk. Without `access`, every request is authorized.
    """
    own_snapshots = Snapshots(store, driver, snapshots, in_thread, random)
    node = LocalNode(
        name=f"node {settings.node_id}",
        role="voter",
        settings=settings,
        present=driver.loader,
        commit_seconds=driver.proposals.commit_seconds,
        figure_history=FigureHistory(driver),
        version=version,
        driver=driver,
        store=store,
        history=History(store, driver.loader),
        snapshots=own_snapshots,
        scrubber=Scrubber(store, own_snapshots),
        leadership=Leadership(driver),
        explainer=Explainer(
            driver=driver,
            store=store,
            settings=settings,
            link_trouble=link_trouble,
            disk_bytes=disk_bytes,
        ),
        certificate_troubles=certificate_troubles,
        expect_peer=expect_peer,
    )
    keep_driving(driver, nursery)
    foreign = ForeignBrokers(driver, store.foreign_logs, partial(node.confirm, Options()), in_thread)
    node.refused_broker_ids = foreign.refused_ids
    node.foreign_broker_troubles = foreign.reasons
    observers = Observers(driver, foreign)
    driver.on_commit, driver.on_leader_change = observers.release_all, node.leadership.wake

    def drop_caches() -> None:
        observers.behind.clear()
        node.history.reload_index()

    own_snapshots.on_rewritten = drop_caches
    nursery.start_soon(observers.run, node.leadership)
    return NodeService(node, nursery, observers, access)


def keep_driving(driver: Driver, nursery: trio.Nursery) -> None:
    """Run the timer of a driver in `nursery`, which ends if the driver fails."""
    timer, failed = Timer(driver), trio.Event()
    driver.on_turn, driver.on_failure = timer.adjust, failed.set
    driver.has_time_for_own_work = partial(budget.has_time, budget.OWN_WORK)
    driver.has_time_for_commands = partial(budget.has_time, budget.COMMANDS)
    driver.gathering.are_clients_busy = partial(budget.is_busy, budget.REQUESTS, budget.BROKER_REQUESTS)
    driver.gathering.waits_for_commits = True
    nursery.start_soon(timer.run)
    nursery.start_soon(_end_after_failure, driver, failed)


def log_elections(driver: Driver) -> None:
    """From now on, log the cause of each election in which this node steps down or becomes a candidate."""
    driver.on_role_change = ElectionLog(driver).note


async def _end_after_failure(driver: Driver, failed: trio.Event) -> None:
    """Raise the driver's failure if the task in which it occurred has not ended the node within FAILURE_S."""
    await failed.wait()
    await trio.sleep(FAILURE_S)
    assert driver.failure is not None
    raise driver.failure
