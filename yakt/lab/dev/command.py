"""`yakt dev`: runs a cluster on this machine with a live feed and a command line, or plays a tour of a failover."""

import argparse
import functools
import shutil
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import trio

from yakt.client.output import OUTPUT_ERRORS
from yakt.client.tls import choose_for_process
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.lab.broker.access import Access
from yakt.lab.broker.authorizer import rules_of, with_authorizer
from yakt.lab.broker.cluster import Layout, open_brokers
from yakt.lab.broker.config import BrokerConfig, setting_name
from yakt.lab.broker.limits import BROKERS_MAX, MECHANISMS, MEMORY, check_advertised, memory_size
from yakt.lab.broker.options import PORT_MAX, PROTOCOLS, check_first_port, checked_protocols, listeners_for
from yakt.lab.dev.cluster import Cluster, open_cluster, serve_command
from yakt.lab.dev.configs import (
    BASE_PORT,
    CONTROLLER_SETTINGS,
    check_ports,
    consecutive_ports,
    dev_configs,
    for_brokers,
)
from yakt.lab.dev.listeners import ClientListeners, default_protocol
from yakt.lab.dev.processes import first_exception
from yakt.lab.dev.releases import DEFAULT, TRIED, Release, find_release
from yakt.lab.dev.run import DevRun
from yakt.lab.dev.secure import ADMIN, broker_properties, enforcing_acls, secured, simulated_user
from yakt.lab.dev.simulated import SimulatedRun
from yakt.lab.dev.topics import read_topics
from yakt.metadata.broker_keys import HARMLESS_KEYS
from yakt.metadata.config_keys import split_list
from yakt.server.http_packages import install_command
from yakt.terminal import Keyboard, open_ending_signals

OPEN_PREFIXES = ("allow.everyone.", "delegation.", "listener.", "rlmm.", "rsm.", "sasl.", "ssl.", "super.users")
"""Prefixes of real brokers' settings that are secret or defined by plugins, and whose names are not checked."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what may follow `yakt dev`."""
    parser.add_argument("--nodes", type=int, choices=(1, 3, 5), default=3, help="number of nodes (default: 3)")
    parser.add_argument(
        "--data",
        type=Path,
        metavar="DIR",
        help="directory for data and logs, which are then kept (default: a temporary one)",
    )
    parser.add_argument(
        "--base-port",
        type=int,
        metavar="PORT",
        help="node N listens on PORT + N for peers, PORT + 100 + N for the line protocol, PORT + 200 + N for HTTP and "
        f"PORT + 300 + N for Kafka (default: {BASE_PORT}; 0: any free ports)",
    )
    parser.add_argument(
        "--brokers",
        type=int,
        choices=range(1, 10),
        default=0,
        metavar="N",
        help="also run N real Kafka brokers, 1 to 9, with the ids 11, 12, …, on PORT + 400 + id; needs Java",
    )
    parser.add_argument(
        "--simulated",
        type=int,
        metavar="N",
        help=f"also run N simulated Kafka brokers, 1 to {BROKERS_MAX}, with the ids and ports of --brokers; they "
        "need no Java, keep records in memory, and fail when you tell them to",
    )
    parser.add_argument(
        "--simulated-memory",
        metavar="SIZE",
        help="the memory for the records of simulated brokers, beyond which the oldest are deleted "
        f"(default: {MEMORY >> 20}MiB)",
    )
    parser.add_argument(
        "--broker-config",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting of the simulated or real brokers, by Kafka's name, such as num.partitions=3; may be repeated",
    )
    parser.add_argument(
        "--topic",
        action="append",
        default=[],
        metavar="NAME[:PARTITIONS]",
        help="create this topic at the start unless it exists, such as orders:6; may be repeated",
    )
    parser.add_argument(
        "--broker-port",
        type=int,
        metavar="PORT",
        help="the port of the first broker, such as 9092; the other brokers follow, and each further listener takes "
        "the next block of ports",
    )
    parser.add_argument(
        "--security-protocol",
        action="append",
        default=[],
        metavar="PROTOCOL[,…]",
        help=f"give each broker a listener for each of these: {', '.join(PROTOCOLS)}; certificates and passwords are "
        "created as needed (default: PLAINTEXT, or SASL_SSL with --secure)",
    )
    parser.add_argument(
        "--advertise",
        metavar="HOST",
        help="give each listener of a simulated broker a second port, on all interfaces, for clients that reach this "
        "machine as HOST, such as host.docker.internal",
    )
    parser.add_argument(
        "--kafka-version",
        metavar="X.Y.Z[,…]",
        help="the Kafka release of the brokers, or several to use in turn (default: the one in $KAFKA_HOME, else "
        f"{DEFAULT}, which Maven downloads once; tested are {', '.join(TRIED)})",
    )
    parser.add_argument(
        "--secure",
        action="store_true",
        help="turn on TLS, authentication and ACLs, with generated certificates and passwords",
    )
    parser.add_argument(
        "--tour", action="store_true", help="play and explain a failover, then exit; status 1 if something went wrong"
    )


def run(arguments: argparse.Namespace) -> int:
    """Run until told to stop. Raises ConfigError for wrong options, ports in use, or an unusable directory."""
    if arguments.base_port is not None and not 0 <= arguments.base_port <= 65000:
        raise ConfigError([f"yakt dev: --base-port {arguments.base_port} is not from 0 to 65000"])
    if arguments.brokers and arguments.tour:
        raise ConfigError(["yakt dev: --tour runs without brokers; leave out --brokers"])
    if arguments.kafka_version and not arguments.brokers:
        raise ConfigError(["yakt dev: --kafka-version needs --brokers, for instance --brokers 3"])
    memory = _check_simulated(arguments)
    protocols, topics = _read_broker_options(arguments)
    settings = _read_settings(arguments, protocols)
    releases = _find_releases(arguments.brokers, arguments.kafka_version)
    directory = _make_directory(arguments.data)
    try:
        certs = directory / "certs"
        mechanisms = tuple(split_list(settings.get("sasl.enabled.mechanisms", ""))) or MECHANISMS
        listeners = ClientListeners(protocols, certs, arguments.secure, mechanisms)
        configs, ports = _choose_ports(arguments, directory, listeners, settings)
        if arguments.secure:
            configs = secured(configs, certs, ports if releases else ())
        if arguments.simulated:
            configs = with_authorizer(configs, rules_of(settings))
        files = [certs / name for name in ("ca.pem", f"{ADMIN}.pem", f"{ADMIN}.key")] if arguments.secure else []
        choose_for_process(*files)
        certificate = listeners.create_certificates(arguments.advertise)
        nodes = "1 node starts" if len(configs) == 1 else f"{len(configs)} nodes start"
        kind = "simulated Kafka" if arguments.simulated else "Kafka"
        then = f", then {len(ports)} {kind} broker{'s' if len(ports) > 1 else ''}" if ports else ""
        kept = "kept" if arguments.data is not None else "removed at the end"
        print(f"yakt dev: {nodes}{then}; data and logs in {directory}, {kept}", flush=True)
        if install := install_command():
            print(f"yakt dev: without the HTTP API and its page, which need more packages: {install}", flush=True)
        secure = certs if arguments.secure else None
        run_with = functools.partial(
            run_dev, configs, directory, arguments.tour, certs=secure, listeners=listeners, topics=topics
        )
        if arguments.simulated:
            node_user = simulated_user(certs) if arguments.secure else None
            access = Access(protocols, arguments.advertise, certificate, node_user)
            layout = Layout(ports, memory, BrokerConfig(settings, len(ports), *protocols), access)
            return trio.run(functools.partial(run_with, simulated=layout))
        brokers = [(*place, release) for place, release in zip(ports.items(), releases, strict=True)]
        return trio.run(functools.partial(run_with, brokers=brokers, settings=settings, certificate=certificate))
    except BaseExceptionGroup as group:
        expected, others = group.split(
            lambda exc: isinstance(exc, ConfigError) or (isinstance(exc, OSError) and exc.errno in OUTPUT_ERRORS)
        )
        if expected is None or others is not None:
            raise
        raise first_exception(expected) from None
    finally:
        if arguments.data is None:
            shutil.rmtree(directory, ignore_errors=True)


def _check_simulated(arguments: argparse.Namespace) -> int:
    """Check the options of simulated brokers, and return the memory for their records in bytes. Raises ConfigError."""
    if arguments.simulated is None:
        for flag, value in (("simulated-memory", arguments.simulated_memory), ("advertise", arguments.advertise)):
            if value is not None:
                raise ConfigError([f"yakt dev: --{flag} needs --simulated, for instance --simulated 3"])
        return MEMORY
    if not 1 <= arguments.simulated <= BROKERS_MAX:
        raise ConfigError([f"yakt dev: --simulated {arguments.simulated} is not from 1 to {BROKERS_MAX}"])
    for other in ("brokers", "tour"):
        if getattr(arguments, other):
            raise ConfigError([f"yakt dev: --simulated does not work together with --{other}; leave out one of them"])
    try:
        if arguments.advertise is not None:
            check_advertised(arguments.advertise)
    except ValueError as exc:
        raise ConfigError([f"yakt dev: --advertise {exc}"]) from None
    try:
        return MEMORY if arguments.simulated_memory is None else memory_size(arguments.simulated_memory)
    except ValueError as exc:
        raise ConfigError([f"yakt dev: --simulated-memory {exc}"]) from None


def _read_broker_options(arguments: argparse.Namespace) -> tuple[tuple[str, ...], dict[str, int | None]]:
    """The protocols of `--security-protocol` and the topics of `--topic`. Raises ConfigError."""
    for flag in ("topic", "broker-port", "security-protocol"):
        if getattr(arguments, flag.replace("-", "_")) not in (None, []) and not (
            arguments.simulated or arguments.brokers
        ):
            raise ConfigError([f"yakt dev: --{flag} needs brokers: add --simulated 3 or --brokers 3"])
    protocols = ",".join(arguments.security_protocol or [default_protocol(is_secure=arguments.secure)])
    with _errors_of("--security-protocol"):
        checked = checked_protocols(protocols)
    with _errors_of("--topic"):
        return checked, read_topics(arguments.topic)


@contextmanager
def _errors_of(flag: str) -> Iterator[None]:
    """Turn a ValueError into a ConfigError that names the flag."""
    try:
        yield
    except ValueError as exc:
        raise ConfigError([f"yakt dev: {flag}: {exc}"]) from None


def _choose_ports(
    arguments: argparse.Namespace, directory: Path, chosen: ClientListeners, settings: Mapping[str, str]
) -> tuple[tuple[Config, ...], dict[int, int]]:
    """The nodes, and the ports of the brokers' first listener by id. Raises ConfigError unless all ports are free."""
    count, first_port = arguments.brokers or arguments.simulated or 0, arguments.broker_port or 0
    listeners = chosen.of_real_brokers
    if arguments.simulated:
        listeners = listeners_for(chosen.protocols, is_advertised=arguments.advertise is not None)
    needed = count * len(listeners)
    with _errors_of("--broker-port"):
        check_first_port(first_port, needed)
        if arguments.broker_port == 0:
            raise ValueError("0 is not a fixed port; for free ports, use --base-port 0 instead")
    fixed = range(first_port, first_port + needed)
    configs = dev_configs(directory, nodes=arguments.nodes, base_port=arguments.base_port, avoid=fixed)
    ports: dict[int, int] = {}
    if count:
        configs, ports = for_brokers(configs, count, settings)
    # Simulated brokers get free ports from the kernel, because they may outnumber the nodes' reserved range.
    if first_port or (arguments.simulated and arguments.base_port == 0):
        ports = consecutive_ports(first_port, count)
    if (last_port := min(ports.values(), default=0) + needed - 1) > PORT_MAX:
        raise ConfigError([f"yakt dev: the brokers need ports up to {last_port}; use a lower --base-port"])
    check_ports(configs, ports, listeners, has_broker_port=bool(first_port))
    return configs, ports


def _read_settings(arguments: argparse.Namespace, protocols: Sequence[str]) -> dict[str, str]:
    """The settings of `--broker-config`, by Kafka's names. Raises ConfigError."""
    if arguments.broker_config and not (arguments.simulated or arguments.brokers):
        raise ConfigError(["yakt dev: --broker-config needs brokers: add --simulated 3 or --brokers 3"])
    settings = {}
    with _errors_of("--broker-config"):
        for word in arguments.broker_config:
            key, equals, value = word.partition("=")
            settings[name := setting_name(key)] = value
            if not equals or not word.isprintable():
                raise ValueError(f"{word!r} is not KEY=VALUE, such as num.partitions=3")
            if arguments.brokers and name not in HARMLESS_KEYS and not name.startswith(OPEN_PREFIXES):
                raise ValueError(f"Kafka's brokers have no setting {name}; check its spelling")
        if arguments.simulated:
            settings = enforcing_acls(settings) if arguments.secure else settings
            return BrokerConfig(settings, arguments.simulated, *protocols).given
        for_nodes = {name: value for name, value in settings.items() if name in CONTROLLER_SETTINGS}
        return settings | BrokerConfig(for_nodes, arguments.brokers).given  # real brokers check the others


def _find_releases(brokers: int, versions: str | None) -> list[Release]:
    """The release of each broker. Raises ConfigError."""
    if not brokers:
        return []
    wanted = [None] if versions is None else list(dict.fromkeys(versions.replace(",", " ").split()))
    if not wanted:
        raise ConfigError([f"yakt dev: --kafka-version '{versions}' names no release; use for instance {TRIED[-1]}"])
    found = [find_release(version, lambda line: print(f"yakt dev: {line}", flush=True)) for version in wanted]
    return [found[number % len(found)] for number in range(brokers)]


def _make_directory(data: Path | None) -> Path:
    if data is None:
        return Path(tempfile.mkdtemp(prefix="yakt-dev-"))
    try:
        data.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as exc:
        raise ConfigError([f"yakt dev: cannot create {data}: {exc.strerror}; use another --data"]) from None
    return data.resolve()


async def run_dev(
    configs: Sequence[Config],
    directory: Path,
    is_tour: bool,
    command: Callable[[Path], list[str]] = serve_command,
    brokers: Sequence[tuple[int, int, Release]] = (),
    certs: Path | None = None,
    simulated: Layout | None = None,
    settings: Mapping[str, str] | None = None,
    listeners: ClientListeners | None = None,
    certificate: Path | None = None,
    topics: Mapping[str, int | None] | None = None,
) -> int:
    """Run these nodes and real brokers (id, port, release) until told to stop. Returns the exit status.

    Nodes that are `secured` have their certificates and passwords in `certs`. `settings` are for the real brokers,
    and so is `certificate`, which their TLS listeners use unless the cluster is secured.

    `command` returns the command line that runs the node with a configuration file.
    """
    stop = trio.Event()
    listeners = listeners or ClientListeners(("PLAINTEXT",), directory / "certs")
    first_ports = {broker_id: port for broker_id, port, _ in brokers}
    is_new = not any(config.node.data.exists() for config in configs)
    with open_ending_signals() as signals:
        async with open_cluster(configs, directory, _say if is_tour else _report, command=command) as cluster:
            for broker_id, port, release in brokers:
                broker = cluster.add_broker(broker_id, port, release, replication=min(3, len(brokers)))
                if certs is not None:
                    broker.more = broker_properties(certs, broker_id, broker.address)
                if not listeners.is_default:
                    addresses = listeners.real_addresses(first_ports, broker_id)
                    broker.more = {**broker.more, **listeners.broker_properties(addresses, certificate)}
                broker.more = {**broker.more, **(settings or {})}
            dev = DevRun(cluster, _say, _report, stop, listeners, certs, is_new, topics or {})
            async with _open_simulated(configs, simulated) as dev.simulated, trio.open_nursery() as nursery:
                nursery.start_soon(_stop_on_signal, signals, stop, cluster)
                status = await (dev.run_tour() if is_tour else dev.run_live(Keyboard()))
                if not is_tour:
                    _say("stopping")
                await cluster.stop()
                nursery.cancel_scope.cancel()
    return status


@asynccontextmanager
async def _open_simulated(configs: Sequence[Config], layout: Layout | None) -> AsyncIterator[SimulatedRun | None]:
    if layout is None:
        yield None
        return
    async with open_brokers(configs, layout, _report) as brokers:
        yield SimulatedRun(brokers, _say, _report)


async def _stop_on_signal(signals: AsyncIterator[int], stop: trio.Event, cluster: Cluster) -> None:
    """Stop gracefully after the first signal, and immediately after the second."""
    async for _ in signals:
        if stop.is_set():
            cluster.kill_all()
        stop.set()


def _say(line: str) -> None:
    print(line, flush=True)


def _report(line: str) -> None:
    now = time.time()
    print(f"{time.strftime('%H:%M:%S', time.localtime(now))}.{int(now % 1 * 1000):03} {line}", flush=True)
