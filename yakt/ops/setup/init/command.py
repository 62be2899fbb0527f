"""The arguments and the stages of `yakt init`. Nothing is written before all input is validated."""

import argparse
import os
import shlex
from collections.abc import Iterable
from pathlib import Path

from yakt.client.exit_status import DONE
from yakt.client.invocation import find_program
from yakt.client.output import complain
from yakt.config.arguments import directory_path
from yakt.config.example import new_cluster_id
from yakt.metadata.kafka_releases import NEWEST_RELEASE
from yakt.ops.setup.init import contents, logins, steps
from yakt.ops.setup.init.layout import ADMIN_DIRECTORY, Server, plan_brokers, plan_cluster, refusal
from yakt.ops.setup.init.manifest import read_manifest
from yakt.ops.setup.init.writing import write_files

_SERVERS = "HOST[=RACK],…"
_EXAMPLE = f"yakt init cluster --hosts n1,n2,n3 --brokers b1,b2,b3 --release-version {NEWEST_RELEASE}"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt init`."""
    parser.add_argument(
        "directory", type=directory_path, metavar="DIR", help="the directory for the files; none is ever overwritten"
    )
    new = parser.add_argument_group("a new cluster")
    new.add_argument(
        "--hosts", action="append", metavar=_SERVERS,
        help="the machines of one, three or five nodes; with 127.0.0.1,127.0.0.2,127.0.0.3, all run on this machine",
    )  # fmt: skip
    new.add_argument(
        "--brokers", action="append", metavar=_SERVERS, help="the machines of the brokers, which may also have a node"
    )
    new.add_argument(
        "--release-version", metavar="RELEASE",
        help=f"the Kafka release of the brokers, such as {NEWEST_RELEASE}; older brokers can never join",
    )  # fmt: skip
    later = parser.add_argument_group("later, with the same directory")
    later.add_argument("--add-brokers", action="append", metavar=_SERVERS, help="write the files of more brokers")
    later.add_argument("--add-clients", action="append", metavar="NAME,…", help="write the logins of applications")


def run(arguments: argparse.Namespace) -> int:
    """Write the files, and print what to do with them. Raises ConfigError."""
    for_new_cluster = {
        "--hosts": arguments.hosts,
        "--brokers": arguments.brokers,
        "--release-version": arguments.release_version,
    }
    given = [option for option, value in for_new_cluster.items() if value is not None]
    missing = [option for option in for_new_cluster if option not in given]
    directory = Path(os.path.realpath(arguments.directory))

    if arguments.add_brokers or arguments.add_clients:
        if given:
            raise refusal(f"{given[0]} is for a new cluster: use --add-brokers and --add-clients in a later command")
        _extend_cluster(directory, arguments)
    elif missing:
        raise refusal(f"a new cluster needs {' and '.join(missing)}, as in: {_EXAMPLE}")
    else:
        _create_cluster(directory, arguments)
    return DONE


def _create_cluster(directory: Path, arguments: argparse.Namespace) -> None:
    hosts = ",".join(arguments.hosts)
    brokers = ",".join(arguments.brokers)
    layout = plan_cluster(directory, new_cluster_id(), arguments.release_version, hosts, brokers)
    if directory.exists() and any(directory.iterdir()):
        advice = "choose another directory, or extend its cluster with --add-brokers or --add-clients"
        raise refusal(f"{directory} is not empty: {advice}")

    certificates = logins.first_certificates(layout)
    files = contents.in_directory(ADMIN_DIRECTORY, certificates) | contents.admin_files(layout)
    for node in layout.nodes:
        files |= contents.node_files(layout, node, certificates)
    for broker in layout.brokers:
        files |= contents.broker_files(layout, broker, certificates)
    write_files(directory, files)

    _print(steps.Guide(layout, shlex.join(find_program()), arguments.directory).for_cluster())
    for warning in steps.warnings(layout):
        complain("\n" + steps.wrapped(f"warning: {warning}"))


def _extend_cluster(directory: Path, arguments: argparse.Namespace) -> None:
    layout = read_manifest(directory)
    clients = [name.strip() for names in arguments.add_clients or () for name in names.split(",")]
    brokers: tuple[Server, ...] = ()
    if arguments.add_brokers:
        brokers = plan_brokers(layout, "--add-brokers", ",".join(arguments.add_brokers), logins.next_broker_id(layout))

    certificates = logins.further_certificates(layout, brokers, clients)
    files = contents.in_directory(ADMIN_DIRECTORY, certificates)
    for broker in brokers:
        files |= contents.broker_files(layout, broker, certificates)
    for client in clients:
        files |= contents.client_files(layout, client, certificates)
    write_files(directory, files)

    guide = steps.Guide(layout, shlex.join(find_program()), arguments.directory)
    to_do = list(guide.for_added_brokers(brokers)) if brokers else []
    for client in clients:
        to_do += guide.for_client(client)
    _print(to_do)


def _print(to_do: Iterable[steps.Step]) -> None:
    print(*to_do, sep="\n\n", flush=True)
