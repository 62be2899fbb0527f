"""Runs one node: opens its data and its listeners, starts all its parts in one nursery, and stops them in order."""

import math
import random
import secrets
import sys
import uuid
from collections.abc import Mapping
from contextlib import suppress

import attrs
import trio

from yakt import __version__
from yakt.config.exposure import port_warnings
from yakt.config.settings import Config, LogConfig
from yakt.errors import ConfigError, YaktError
from yakt.ids import NodeId, Uuid
from yakt.image.access import AccessRules
from yakt.line.port import accept as line_accept
from yakt.line.port import listener as line_listener
from yakt.logger import logger
from yakt.metadata.rows import PROTOCOLS
from yakt.metadata.settings import ControllerSettings
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.node.assembly import build_driver, build_service
from yakt.node.driver import Driver
from yakt.node.figures import disk_bytes
from yakt.node.flusher import Flusher
from yakt.node.interface import Traffic
from yakt.node.leader_log import LeaderLog
from yakt.node.leadership import Leadership
from yakt.node.service import NodeService
from yakt.peer.codec import PROTOCOL_MAX, PROTOCOL_MIN
from yakt.peer.dial import dial_text
from yakt.peer.links import Links
from yakt.peer.messages import Identity
from yakt.peer.security import PeerSecurity
from yakt.raft import events
from yakt.raft.core import RaftConfig
from yakt.server import memory, open_files, service_manager
from yakt.server.certificates import CertificateKeeper, load_credentials
from yakt.server.environment import ServerEnvironment
from yakt.server.http_packages import install_command
from yakt.server.listeners import OpenListener, open_listener
from yakt.server.moving_in import check_movable
from yakt.server.optional_listeners import OptionalListener, optional_listeners
from yakt.server.peer_requests import PeerEventHandler
from yakt.server.registration import FEATURES, endpoints_of, registration_of, security_settings, settings_hash
from yakt.server.running_node import RunningNode
from yakt.server.signals import handle_signals
from yakt.storage.store import LogLimits, Store, open_store

STOP_S = 3.0
"""The limit for each part of an orderly stop: handing over the leadership, and ending HTTP responses."""
FOUNDING_WAIT_S = 0.3
PIECE_BYTES_MIN = 256 * 1024


def new_uuid() -> Uuid:
    """A random UUID that is valid as a directory or topic id.

    Kafka never uses one whose base64url form begins with "-", because its tools would take that for an option.
    """
    while True:
        raw = Uuid(uuid.uuid4().bytes)
        if raw[0] >> 2 != 0b111110:
            return raw


async def run(config: Config, *, stop: trio.Event | None = None) -> None:
    """Run a node until SIGTERM, SIGINT or `stop`. Raises ConfigError or StorageError if it cannot start or go on."""
    sys.setswitchinterval(0.0005)  # so that a worker thread continues soon after it has synced the log
    if config.http is not None and (install := install_command()):
        raise ConfigError([f"HTTP needs further packages: {install}; or remove the table [http] @ $.http"])
    check_movable(config.node.data)
    store = open_store(
        config.node.data,
        config.cluster.id,
        config.node.id,
        new_uuid,
        voters={voter.id: str(voter.address) for voter in config.cluster.voters},
        limits=LogLimits(
            segment_bytes=log_settings(config).segment_bytes,
            retention_bytes=config.log.retention_bytes,
            retention_ms=config.log.retention_ms,
        ),
    )
    try:
        await _run(config, store, trio.Event() if stop is None else stop)
    except BaseExceptionGroup as group:
        store.close(clean=False)
        raise cause_of(group) from None
    except BaseException:
        store.close(clean=False)
        raise
    store.close()


def cause_of(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """The error that ended the node if it is one of YAKt's own; otherwise the whole group, which is a bug."""
    expected, others = group.split(YaktError)
    if expected is None or others is not None:
        return group
    found: BaseException = expected
    while isinstance(found, BaseExceptionGroup):
        found = found.exceptions[0]
    return found


async def _run(config: Config, store: Store, stop: trio.Event) -> None:
    recovered = store.recovered
    for note in recovered.notes:
        logger.warning(note)
    if not recovered.epoch:
        logger.info("new data directory", path=str(config.node.data.absolute()))
    credentials = None if config.tls is None else load_credentials(config.tls)
    for warning in port_warnings(config):
        logger.warning(warning)
    peer = await open_listener(config.peer, "peer")
    line = await open_listener(config.line, "line")
    further = optional_listeners(config)
    opened = {name: await open_listener(config.listeners[name], name) for name in further}
    http, kafka = opened.get("http"), opened.get("kafka")
    identity = Identity(
        protocol_min=PROTOCOL_MIN,
        protocol_max=PROTOCOL_MAX,
        cluster_id=config.cluster.id,
        node_id=config.node.id,
        directory_id=recovered.directory_id,
        line=str(line.address),
        http=None if http is None else str(http.address),
        kafka=None if kafka is None else str(kafka.address),
        features=FEATURES,
        incarnation=new_uuid(),
        settings=settings_hash(config.controller),
        release=__version__,
        peer=str(peer.address),
        security=security_settings(config),
        kafka_protocol=0 if config.kafka is None else PROTOCOLS.index(config.kafka.security_protocol),
    )
    chance = random.Random(secrets.randbits(64)).random
    settings = controller_settings(config)
    environment = ServerEnvironment(store, {voter.id: str(voter.address) for voter in config.cluster.voters})
    driver = build_driver(
        environment,
        store,
        recovered,
        settings,
        voters=[voter.id for voter in config.cluster.voters],
        raft=raft_config(config),
        new_uuid=new_uuid,
        random=chance,
        endpoints=endpoints_of(identity),
        peer_address=identity.peer,
    )
    driver.register_controller(registration_of(identity))
    if driver.core.voters.is_in_log:
        logger.info("the log names the voters", voters=driver.core.voter_ids)
    else:  # The directory may know voters that the configuration no longer names.
        environment.peer_addresses |= {voter: address for voter, address in recovered.voters.items() if address}
    environment.voters = driver.core.voters
    environment.flusher = Flusher(driver.flushed, driver.begin_probe)
    async with trio.open_nursery() as nursery:
        # Signals come first: a process that waits for the line "serving" may stop this one as soon as it reads it.
        if credentials is None:
            await nursery.start(handle_signals, stop)
        else:
            keeper = CertificateKeeper(credentials)
            await nursery.start(handle_signals, stop, keeper.read_again)
            nursery.start_soon(keeper.run)
        service = build_service(
            driver,
            store,
            settings,
            nursery,
            version=__version__,
            snapshots=log_settings(config),
            observers=environment.observers,
            link_trouble=environment.link_trouble,
            random=chance,
            access=AccessRules(config.super_users) if config.access.required else None,
            certificate_trouble=lambda: None if credentials is None else credentials.trouble(),
            disk_bytes=lambda: disk_bytes(config.node.data),
        )
        environment.links = links = Links(
            identity,
            {voter: dial_text(at) for voter, at in environment.peer_addresses.items() if voter != config.node.id},
            PeerEventHandler(identity, driver, service),
            random=chance,
            security=None if credentials is None else peer_security(config, credentials, environment.peer_addresses),
            standing=lambda: driver.core.standing,
        )
        environment.voters_changed()
        nursery.start_soon(environment.flusher.run)
        driver.start()
        nursery.start_soon(links.run, peer.sockets)
        nursery.start_soon(service.node.snapshots.run)
        nursery.start_soon(service.node.history.run)
        nursery.start_soon(memory.free_old_images, driver.loader.old_images)
        nursery.start_soon(service.node.figure_history.run)
        nursery.start_soon(LeaderLog(driver, service.node.explainer).run)
        traffic = {name: Traffic() for name in ("line", "http", "kafka")}
        connections = _share_connections(further)
        tls = credentials if config.line.tls else None
        nursery.start_soon(_serve_lines, service, line, traffic["line"], connections["line"], tls)
        running = RunningNode(
            config=config,
            service=service,
            environment=environment,
            credentials=credentials,
            traffic=traffic,
            stop=stop,
        )
        http_done = trio.Event()
        if kafka is not None:
            nursery.start_soon(further["kafka"].serve, running, kafka, connections["kafka"])
        if http is None:
            http_done.set()
        else:
            nursery.start_soon(_serve_http, further["http"], running, http, connections["http"], http_done)
        memory.begin_serving()
        if driver.core.voter_ids == (config.node.id,) and not driver.core.log_end_offset:
            with trio.move_on_after(2 * FOUNDING_WAIT_S):  # A single voter leads when it says that it serves.
                await service.node.leadership.wait_change()
        _announce(config, line, opened)
        nursery.start_soon(service_manager.report, driver, stop)
        await stop.wait()
        logger.info("stopping")
        await hand_over(driver, service.node.leadership)
        with trio.move_on_after(STOP_S):
            await http_done.wait()
        nursery.cancel_scope.cancel()


def peer_security(config: Config, credentials: Credentials, addresses: Mapping[NodeId, str]) -> PeerSecurity:
    """Whose certificates the links believe."""
    hosts = {voter: Address.parse(address).host for voter, address in addresses.items()}
    return PeerSecurity(credentials, config.cluster.id, hosts, is_optional=config.peer.tls == "optional")


def raft_config(config: Config) -> RaftConfig:
    """The settings of the Raft core, whose times are in seconds."""
    return RaftConfig(
        election_timeout=config.quorum.election_timeout_ms / 1000,
        fetch_timeout=config.quorum.fetch_timeout_ms / 1000,
        kraft_version=config.quorum.kraft_version,
        founding_wait=FOUNDING_WAIT_S if config.peer.listen.port else 0.0,  # nobody knows a port that is chosen now
    )


def log_settings(config: Config) -> LogConfig:
    """The table `[log]`, with segments and distances between snapshots that fit into what is kept.

    Only whole segments before a snapshot can be deleted, so larger ones would fill a small disk.
    """
    log = config.log
    return attrs.evolve(
        log,
        segment_bytes=min(log.segment_bytes, max(log.retention_bytes // 4, PIECE_BYTES_MIN)),
        snapshot_bytes=min(log.snapshot_bytes, max(log.retention_bytes // 2, PIECE_BYTES_MIN)),
    )


def controller_settings(config: Config) -> ControllerSettings:
    """The settings of the active controller."""
    return ControllerSettings(
        cluster_id=config.cluster.id,
        node_id=config.node.id,
        listener_name="" if config.kafka is None else config.kafka.listener_name,
        controller_ids=frozenset(voter.id for voter in config.cluster.voters),
        default_partitions=config.controller.default_partitions,
        default_replication=config.controller.default_replication,
        min_insync_replicas=config.controller.min_insync_replicas,
        broker_session_timeout_ms=config.controller.broker_session_timeout_ms,
        unclean_leader_election=config.controller.unclean_leader_election,
        tiered_storage=config.controller.tiered_storage,
        preferred_election_interval_s=300.0 if config.controller.auto_leader_rebalance else math.inf,
    )


def _share_connections(further: Mapping[str, OptionalListener]) -> dict[str, int]:
    """How many connections each listener may have; fewer than usual if this process may open only few files."""
    wanted = {"line": line_accept.ClientLimits().connections}
    wanted |= {name: listener.connections_max() for name, listener in further.items()}
    files = open_files.raise_limit()
    shared = open_files.share(files, wanted)
    if shared != wanted:
        needed = sum(wanted.values()) + open_files.OWN
        logger.warning(
            "open-file limit is low (ulimit -n): accepting fewer clients", limit=files, wanted=needed, **shared
        )
    return shared


async def _serve_lines(
    service: NodeService, listener: OpenListener, traffic: Traffic, connections: int, tls: Credentials | None
) -> None:
    node = service.node
    await line_listener.serve(
        service,
        [each.socket for each in listener.sockets],
        line_listener.ServerInfo(node=node.node_id, cluster=node.cluster_id, server=f"yakt/{node.version}"),
        line_accept.ClientLimits(connections=connections, connections_an_address=connections * 11 // 12),
        traffic=traffic,
        tls=tls,
    )


async def _serve_http(
    http: OptionalListener, running: RunningNode, listener: OpenListener, connections: int, done: trio.Event
) -> None:
    await http.serve(running, listener, connections)
    done.set()


def _announce(config: Config, line: OpenListener, further: Mapping[str, OpenListener]) -> None:
    """Print the line that says that the node serves, and where."""
    others = "".join(f" {name} {one.address}" for name, one in further.items())
    text = f"yakt node {config.node.id} serving: line {line.address} peer {config.peer.listen}{others}"
    with suppress(OSError):  # as for log lines, see `yakt.server.log_lines`
        print(text, file=sys.stderr, flush=True)


async def hand_over(driver: Driver, leadership: Leadership) -> None:
    """Before a stop: if this node leads, let another node take over, so that none has to notice that it is gone."""
    led = driver.core.is_leader
    driver.take(events.ShutdownRequested())
    driver.end_turn()
    if led:
        with trio.move_on_after(STOP_S):
            await leadership.wait_succeeded()
