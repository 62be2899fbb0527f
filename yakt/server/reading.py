"""Serves the clients of a node that only reads: that of `yakt open` or of `yakt follow`. It has no peers."""

import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import trio

from yakt.config.settings import AccessConfig, ClusterConfig, Config, Listener, LogConfig, NodeConfig, TlsConfig
from yakt.errors import YaktError
from yakt.logfiles.findings import doubts_about
from yakt.logger import logger
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.net.listening import is_loopback
from yakt.node.flusher import Flusher
from yakt.node.interface import Traffic
from yakt.node.log_view import READER_ID
from yakt.node.reads import ReadService
from yakt.server import memory
from yakt.server.client_listeners import client_listeners, start_listeners
from yakt.server.listeners import ListenError, OpenListener, open_listener
from yakt.server.running_node import RunningNode
from yakt.tasks import start_supervised

STOP_S = 3.0
"""How long HTTP responses may take to end."""
DOUBTS_S = 1.0
"""How often the node looks for skipped records and unknown levels, to log a warning."""
ANY_PORT = Address("127.0.0.1", 0)


def reading_config(
    cluster_id: str,
    data: Path,
    line: Address,
    http: Address | None,
    *,
    log: LogConfig | None = None,
    access: AccessConfig | None = None,
    tls: TlsConfig | None = None,
) -> Config:
    """The configuration of a read-only node. With `tls`, both listeners use it. The listener for peers is
    never opened.
    """
    return Config(
        cluster=ClusterConfig(cluster_id, ()),
        node=NodeConfig(READER_ID, data),
        peer=Listener(ANY_PORT, ANY_PORT),
        line=Listener(line, line, tls is not None),
        http=None if http is None else Listener(http, http, tls is not None),
        log=log or LogConfig(),
        access=access or AccessConfig(),
        tls=tls,
    )


def refuse_unchosen_exposure(config: Config, advice: str) -> None:
    """Raise YaktError if other machines could read everything, although nobody has chosen that."""
    exposed = [str(one.listen) for one in config.listeners.values() if not is_loopback(one.listen.host)]
    if exposed and config.access.required is None:
        raise YaktError(
            f"anyone who can reach {' or '.join(exposed)} could read all metadata, and download it with its SCRAM "
            f"keys and passwords. {advice}"
        )


async def open_client_listeners(config: Config) -> Mapping[str, OpenListener]:
    """Open the line protocol and HTTP listeners. If an address cannot be used, raises YaktError that names
    its option.
    """
    try:
        return {name: await open_listener(one, name) for name, one in config.listeners.items() if name != "peer"}
    except ListenError as exc:
        raise YaktError(f"--{exc.table}: {exc.reason}") from None


async def serve(
    config: Config,
    service: ReadService,
    listeners: Mapping[str, OpenListener],
    nursery: trio.Nursery,
    stop: trio.Event,
    *,
    flusher: Flusher | None = None,
    credentials: Credentials | None = None,
    announce: bool = True,
) -> None:
    """Start the tasks that serve clients, say where, and return after `stop`. The caller then cancels the nursery."""
    view = service.view
    traffic = {name: Traffic() for name in listeners}
    node = RunningNode(
        config=config, service=service, flusher=flusher, credentials=credentials, traffic=traffic, stop=stop
    )
    start_supervised(nursery, "history", view.history.run)
    start_supervised(nursery, "old images", memory.free_unused, view.present)
    start_supervised(nursery, "garbage collection", memory.collect_garbage)
    done = start_listeners(node, client_listeners(config), listeners, nursery)
    memory.begin_serving()
    if announce:
        start_supervised(nursery, "warnings about the log", _warn_of_doubts, service)
        where = " ".join(f"{name} {one.address}" for name, one in listeners.items())
        with suppress(OSError):  # as for log lines, see `yakt.server.log_lines`
            print(f"yakt {view.role} of {view.name} serving: {where}", file=sys.stderr, flush=True)
    await stop.wait()
    if "http" in done:  # The HTTP listener closes its event streams cleanly; the other listener is cancelled.
        with trio.move_on_after(STOP_S):
            await done["http"].wait()


async def _warn_of_doubts(service: ReadService) -> None:
    """Log a warning whenever there is a new reason to doubt the image; runs until cancelled."""
    told = 0
    while True:
        doubts = doubts_about(service.image)
        if len(doubts) > told:
            for doubt in doubts:
                logger.warning(doubt.text)
        told = len(doubts)
        await trio.sleep(DOUBTS_S)
