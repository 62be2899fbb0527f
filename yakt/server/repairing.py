"""Runs a node whose data directory was refused, until its log is repaired. `yakt.repair` explains the repair itself.

A node that cannot finish keeps running, because damaged nodes in a restart loop might never meet one another. It opens
only its peer port and its HTTP port, so clients and brokers go to another node as they do when it is down.
"""

import gc
import math
from collections.abc import Mapping
from contextlib import AsyncExitStack, ExitStack, closing
from functools import partial
from pathlib import Path

import attrs
import trio

from yakt import __version__
from yakt.config.settings import Config
from yakt.errors import DamagedDirectoryError, StorageError
from yakt.ids import NodeId
from yakt.logger import logger
from yakt.net.credentials import Credentials
from yakt.peer.addresses import KnownNodes
from yakt.peer.connection import DEFAULT_LIMITS
from yakt.peer.dial import dial_text
from yakt.peer.local_end import HelloEnd
from yakt.peer.messages import Identity
from yakt.peer.repair_codec import REPAIR_PROTOCOL
from yakt.peer.repair_connection import RepairServer
from yakt.peer.repair_links import Answer, RepairLinks
from yakt.repair import exchange
from yakt.repair.attempt import Repair, Repaired, Waiting
from yakt.repair.own_outline import lacks_only_recovery_point, own_offer
from yakt.repair.remains import Remains
from yakt.repair.sources import RemainsSource
from yakt.repair.start import RefusedDirectory, lock_for_repair
from yakt.server import service_manager
from yakt.server.certificates import CertificateKeeper, load_credentials
from yakt.server.damaged_directory import with_advice
from yakt.server.listeners import OpenListener, borrow_sockets, open_listener
from yakt.server.parts import new_uuid
from yakt.server.repair_probes import answer_probes
from yakt.server.settings import log_limits, peer_security
from yakt.server.signals import handle_signals, until
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk
from yakt.storage.files import OsFiles
from yakt.storage.store import Store, open_store
from yakt.tasks import start_supervised

PATIENCE_S = 5.0
"""How long an absent peer is awaited before the node gives up history that the peer may have."""
PAUSE_S = 0.5
"""The shortest pause between two attempts. After an attempt that has copied in vain, the pause is ten times as long as
the attempt, up to REMIND_S."""
REMIND_S = 60.0

_DELETE_RECOVERY_POINT = (
    ". All batches of the log are intact. If no leader can help, then before you recover or restore anything, delete "
    f"{fmt.RECOVERY_POINT} and start this node again. That loses writes only if the end of the log was cut off too, "
    "which the node cannot rule out without that file"
)


async def open_or_repair(config: Config, stop: trio.Event, file: Path | None) -> Store | None:
    """Open the node's data directory, after a repair if it needs one. Returns None if the node is stopped before that.

    Raises StorageError or ConfigError, possibly in an exception group.
    """
    voters = {voter.id: str(voter.address) for voter in config.cluster.voters}
    files, limits = OsFiles(config.node.data), log_limits(config)

    def opened() -> Store:
        try:
            return open_store(files, config.cluster.id, config.node.id, new_uuid, voters=voters, limits=limits)
        except DamagedDirectoryError as exc:
            raise with_advice(exc, config, file) from None

    try:
        store = opened()
    except StorageError as refusal:
        with lock_for_repair(files, refusal, config.cluster.id, config.node.id) as directory:
            await _DamagedNode(config, file, voters, directory).run(stop)
    else:
        exchange.discard_staged(files)  # The read error that started an earlier repair may have gone away.
        return store
    if stop.is_set():
        logger.info("stopping")
        return None
    store = opened()
    store.damage.repairs += 1
    return store


@attrs.define(eq=False)
class _DamagedNode:
    """A node between the refusal of its directory and the repair. It holds the directory's lock."""

    _config: Config
    _file: Path | None
    _configured: Mapping[NodeId, str]
    _directory: RefusedDirectory
    _status: str = "reading the intact parts"
    _first_advice: str = ""
    """What the operator should try before a recovery or a restore, as sentences to append to the refusal."""

    async def run(self, stop: trio.Event) -> None:
        """Return when the log is repaired or `stop` is set. Raises the refusal if waiting cannot help."""
        if self._directory.complete_interrupted_repair():
            logger.warning("completed the repair of the log that a crash has interrupted; check the disk")
            return
        config = self._config
        credentials = None if config.tls is None else load_credentials(config.tls)
        keeper = None if credentials is None else CertificateKeeper(credentials, config)
        with ExitStack() as cleanup:
            if not gc.isenabled():  # A starting node collects no garbage, but this one may wait for days.
                gc.enable()
                cleanup.callback(gc.disable)
            async with until(stop), trio.open_nursery() as nursery:
                await nursery.start(handle_signals, stop, keeper and keeper.read_again)
                if keeper is not None:
                    start_supervised(nursery, "certificates", keeper.run)
                start_supervised(nursery, "service manager", service_manager.report_repair, lambda: self._status)
                listener = cleanup.enter_context(closing(await open_listener(config.peer, "peer")))
                if config.http is not None:
                    http = cleanup.enter_context(closing(await open_listener(config.http, "http")))
                    start_supervised(
                        nursery, "http listener", answer_probes, http, credentials if config.http.tls else None
                    )
                repair = await self._begin_repair()
                links = self._links(repair.remains, listener, credentials)
                start_supervised(nursery, "peer links", _serve_peers, links, listener)
                self._log_repair(await self._keep_trying(repair, links), repair.remains)
                nursery.cancel_scope.cancel()

    async def _begin_repair(self) -> Repair:
        segment_bytes = log_limits(self._config).segment_bytes
        repair = await trio.to_thread.run_sync(
            self._directory.begin_repair, self._configured, segment_bytes, trio.from_thread.check_cancelled
        )
        repair.on_progress = self._check_in_thread
        fault = self._directory.refusal.fault
        logger.warning("the log is damaged: trying to repair it", reason=fault)
        if fmt.RECOVERY_POINT in fault and lacks_only_recovery_point(repair.remains):
            self._first_advice = _DELETE_RECOVERY_POINT
        return repair

    def _links(self, remains: Remains, listener: OpenListener, credentials: Credentials | None) -> RepairLinks:
        config, identity = self._config, self._directory.identity
        named, logged = identity.addresses(remains, self._configured)
        members = KnownNodes(config.node.id, {node: dial_text(address) for node, address in named.items()})
        members.name_voters({node: address for node, address in logged.items() if address != named.get(node)})
        me = Identity(
            protocol_min=REPAIR_PROTOCOL,
            protocol_max=REPAIR_PROTOCOL,
            cluster_id=config.cluster.id,
            node_id=config.node.id,
            directory_id=identity.key.directory_id,
            peer=str(listener.address),
            release=__version__,
        )
        security = None if credentials is None else peer_security(config, credentials, named)
        end = HelloEnd(me, members, DEFAULT_LIMITS, security, partial(identity.standing, remains))
        return RepairLinks(
            end, RepairServer(partial(own_offer, remains), RemainsSource(self._directory.files, remains))
        )

    async def _keep_trying(self, repair: Repair, links: RepairLinks) -> Repaired:
        absent_since: dict[NodeId, float] = {}
        remind_at, lacked_room = -math.inf, False
        while True:
            self._check_directory()
            async with AsyncExitStack() as connections:
                answers = await links.ask_all(connections)
                now = trio.current_time()
                absent_since = {node: absent_since.get(node, now) for node, one in answers.items() if one.is_absent}
                has_waited = all(now - since >= PATIENCE_S for since in absent_since.values())
                peers = {node: one.supply for node, one in answers.items() if one.supply is not None}
                outcome = await trio.to_thread.run_sync(partial(repair.attempt, peers, may_lose_history=has_waited))
            if isinstance(outcome, Repaired):
                return outcome
            self._status = links.reason = outcome.reason
            if not outcome.lacks_room and all(answer.has_refused for answer in answers.values()):
                logger.warning("the log cannot be repaired", reason=outcome.reason, peers=_described(answers))
                raise self._advised()
            if now >= remind_at or outcome.lacks_room > lacked_room:
                remind_at, lacked_room = now + REMIND_S, outcome.lacks_room
                self._log_waiting(outcome, answers)
            await trio.sleep(min(max(PAUSE_S, 10 * (trio.current_time() - now)), REMIND_S))

    def _check_in_thread(self) -> None:
        trio.from_thread.check_cancelled()
        self._check_directory()

    def _check_directory(self) -> None:
        """End the node if its directory is gone. Whatever has that path now must not be changed."""
        files = self._directory.files
        if fmt.META_PROPERTIES not in FailStopDisk(files).list("") or files.keep_lock() is not None:
            logger.warning("the data directory was moved away during the repair", path=str(self._config.node.data))
            raise self._advised()

    def _advised(self) -> DamagedDirectoryError:
        fault = self._directory.refusal.fault
        return with_advice(DamagedDirectoryError(fault + self._first_advice), self._config, self._file)

    def _log_waiting(self, outcome: Waiting, answers: Mapping[NodeId, Answer]) -> None:
        advice = "Nothing was changed. The repair continues by itself when there is enough space"
        if not outcome.lacks_room:
            advice = (
                "Start the other nodes, even if they are damaged too: the repair then continues by itself. Only if "
                f"that does not help, stop this node and read on. {self._advised()}"
            )
        logger.warning("waiting to repair the log", reason=outcome.reason, peers=_described(answers), advice=advice)

    def _log_repair(self, repaired: Repaired, remains: Remains) -> None:
        plan = repaired.plan
        sources = [f"{count} records from node {node}" for node, count in sorted(repaired.fetched_records.items())]
        if plan.download is not None:
            sources.append(f"the snapshot at offset {plan.start.offset} from node {plan.download.node}")
        logger.warning(
            "repaired the log; check the disk",
            fetched=", ".join(sources) or "nothing",
            log="this node's own" if plan.outline.leader_epoch is None else "a copy of the leader's",
            history_starts_at=plan.start.offset,
            history_started_at=remains.history_start,
            end_offset=plan.end,
            old_files=self._directory.files.path(exchange.DAMAGED_DIRECTORY),
        )


async def _serve_peers(links: RepairLinks, listener: OpenListener) -> None:
    with borrow_sockets(listener) as borrowed:
        await links.serve(borrowed.sockets)


def _described(answers: Mapping[NodeId, Answer]) -> str:
    return "; ".join(f"node {node}: {answer.text}" for node, answer in answers.items()) or "none are known"
