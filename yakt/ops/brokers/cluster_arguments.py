"""The options that name a cluster, and the clients that are created from them."""

import argparse
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, contextmanager
from pathlib import Path
from typing import Any

from yakt.client.blocking_client import BlockingClient
from yakt.client.replies import ReplyRow
from yakt.client.servers import advise_on_defaults, parse_addresses
from yakt.config.arguments import parsed_by
from yakt.console.connection_options import ConnectionOptions, add_connection_options
from yakt.console.exit_status import USAGE
from yakt.errors import NotReachedError, YaktError
from yakt.kafka.client import ClientSettings
from yakt.metadata.properties import ROWS_MAX
from yakt.net.address import Address
from yakt.ops.brokers.admin import Admin
from yakt.ops.brokers.broker_links import BrokerLinks, Unreachable
from yakt.ops.command_config.client_settings import load_client_settings


class UsageError(YaktError):
    """An option, or the environment variable that stands for it, cannot be used."""

    exit_status = USAGE


def add_cluster_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare `--bootstrap-server` and `--command-config`, and `--server` with its login and TLS options."""
    either = parser.add_mutually_exclusive_group()
    either.add_argument(
        "--bootstrap-server",
        type=parsed_by(parse_addresses),
        metavar="HOST:PORT[,…]",
        help="the brokers of a Kafka cluster, with or without YAKt",
    )
    add_connection_options(parser, either)
    parser.add_argument(
        "--command-config",
        type=Path,
        metavar="FILE",
        help="a client properties file as for Kafka's tools, with the TLS and SASL settings for the brokers",
    )


@asynccontextmanager
async def open_admin(arguments: argparse.Namespace) -> AsyncIterator[Admin]:
    """An Admin that has reached a broker. Raises Unreachable, UsageError, or another YaktError for a refusal."""
    async with open_links(arguments, "yakt-reassign") as links:
        yield Admin(links)


@asynccontextmanager
async def open_links(arguments: argparse.Namespace, client_id: str) -> AsyncIterator[BrokerLinks]:
    """Like `open_admin`, for callers that send their own requests. Brokers log the `client_id`."""
    path = arguments.command_config
    settings = ClientSettings() if path is None else load_client_settings(path)
    if arguments.bootstrap_server:
        links = BrokerLinks(arguments.bootstrap_server, settings, client_id=client_id)
    else:
        links = _links_from_node(arguments, settings, client_id)  # This blocks, but no other task runs yet.
    with closing(links):
        try:
            await links.connect()
        except Unreachable as exc:
            if arguments.bootstrap_server:
                raise
            raise Unreachable(
                f"{exc}. These are the brokers' first listeners; --bootstrap-server names others"
            ) from None
        yield links


@contextmanager
def open_node(arguments: argparse.Namespace) -> Iterator[BlockingClient]:
    """A client of `--server`. Raises UsageError, and Unreachable if a request within the block reaches no node."""
    options = ConnectionOptions.from_arguments(vars(arguments))
    try:
        client = options.create_client(options.ask_login())
    except ValueError as exc:
        raise UsageError(str(exc)) from None
    with client:
        try:
            yield client
        except NotReachedError as exc:
            problem = f"{exc}{advise_on_defaults(options.find_servers())}"
            raise Unreachable(f"{problem}; to ask Kafka's brokers instead, give --bootstrap-server HOST:PORT") from None


def all_rows(client: BlockingClient, command: str, **keys: Any) -> Iterator[ReplyRow]:
    """The rows of a list, in pages of the largest size."""
    return client.all_rows(command, limit=ROWS_MAX, **keys)


def _links_from_node(arguments: argparse.Namespace, settings: ClientSettings, client_id: str) -> BrokerLinks:
    """Find the brokers through a node, which lists the first listener of each broker."""
    with open_node(arguments) as client:
        cluster_id = client.ask("STATUS").optional("cluster", str)
        rows = [row for row in all_rows(client, "BROKER LIST", fenced=False) if row.pairs["host"] is not None]
    if not rows:
        raise Unreachable("no broker was reached, because none is alive: `yakt broker list` shows them")
    addresses = [Address(row.value("host", str), row.value("port", int)) for row in rows]
    return BrokerLinks(addresses, settings, cluster_id, client_id=client_id)
