"""`yakt probe FILE`: asks the node of a configuration whether it answers. It is the health check of a container.

The probe needs no secret, however the node is secured. It sends none either, so it need not check the node's
certificate, which is seldom made for the address of the loopback interface.
"""

import argparse
import socket
import ssl
import time
from pathlib import Path

from yakt.client.blocking_connection import BlockingConnection
from yakt.config.file import parse_config, read_text
from yakt.console.exit_status import DONE, REFUSED
from yakt.console.output import complain
from yakt.net.address import Address

ANSWER_S = 20.0
_LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "127.0.0.1"}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt probe`."""
    parser.add_argument("config", type=Path, help="the configuration file of a node on this machine")


def _local(listen: Address) -> Address:
    return listen._replace(host=_LOOPBACK.get(listen.host, listen.host))


def _connect_error(address: Address) -> OSError | None:
    try:
        socket.create_connection((address.host, address.port), timeout=1.0).close()
    except OSError as exc:
        return exc
    return None


def run(arguments: argparse.Namespace) -> int:
    """Probe the node, and return 0 or 1, as container engines expect. Raises ConfigError."""
    config = parse_config(read_text(arguments.config), str(arguments.config))
    line = config.line
    address = _local(line.listen)
    tls = None
    if line.tls:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    try:
        with BlockingConnection(address, tls=tls) as connection:
            connection.send("PING")
            reply = connection.receive_lines(time.monotonic() + ANSWER_S)[0]
    except OSError as exc:
        # A node that repairs its log has opened its peer port, but not its line port. A restart would not help it.
        if isinstance(_connect_error(address), ConnectionRefusedError) and not _connect_error(
            _local(config.peer.listen)
        ):
            print("ok: the node is running, but does not serve clients yet")
            return DONE
        complain(f"yakt: the node at {address} does not answer: {exc.strerror or exc}")
        return REFUSED
    if reply.split()[:1] != [b"OK"]:
        complain(f"yakt: {address} answers PING with {reply[:200]!r}")
        return REFUSED
    print("ok")
    return DONE
